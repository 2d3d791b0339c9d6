import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHmac, generateKeyPairSync } from "node:crypto";
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { connect } from "node:tls";
import { defineStateMachine, KeyValueClient, Raft, type StartOptions } from "../../../../mod.ts";
import { splitAtPort } from "../../../../src/base/address.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { systemMachine } from "../../../../src/adapters/system_machine.ts";
import { SystemUserFiles } from "../../../../src/cli/host/system_user_files.ts";
import { signToken } from "../../../../src/server/gateways/api/bearer_token.ts";
import { findFreePorts } from "../../../e2e/kit/free_ports.ts";
import { FakeHost } from "../../../cli/fake_host.ts";
import { runLine } from "../../../cli/run_line.ts";
import { type Answer, parseAnswer, requestBytes } from "./api_messages.ts";

const LOOPBACK = { host: "127.0.0.1", port: 0 };

describe("bearer tokens", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-token-"));
  const read = (name: string) => readFileSync(join(folder, name), "utf8");
  const logged: string[] = [];
  let leader: Raft;
  let follower: Raft;

  /** Runs `raft tls …`. An `@` expands to the test's folder. */
  async function tls(words: string) {
    const files = new SystemUserFiles();
    const host = Object.assign(new FakeHost(), { files, resources: systemMachine });
    const line = ["tls", ...words.replaceAll("@", `${folder}/`).split(" "), "-o", "json"];
    const { exit, output, errors } = await runLine(line, { host });
    assert.equal(exit, 0, errors);
    return JSON.parse(output);
  }

  const issue = async (words: string, ca = "tls"): Promise<string> =>
    (await tls(`token ${words} --ca @${ca}`)).token;

  async function start(nodeId: number, more: Partial<StartOptions> = {}): Promise<Raft> {
    await tls(`issue ${nodeId} --ca @tls`);
    const log = (...line: unknown[]) => void logged.push(JSON.stringify(line));
    const node = await Raft.start({
      nodeId,
      clusterName: "prod",
      dataPath: join(folder, `data-${nodeId}`),
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 64 * 1024,
      tls: { directory: join(folder, "tls", `node-${nodeId}`) },
      api: { ...LOOPBACK, tokens: true },
      logger: { debug: log, info: log, warn: log, error: log },
      ...more,
    });
    await node.ready("leader", { timeoutMs: 60_000 });
    return node;
  }

  const request = (line: string, token: string | null, headers = {}) =>
    requestBytes(line, {
      headers: { ...(token !== null && { authorization: `Bearer ${token}` }), ...headers },
    });

  /** Resolves with everything that the node sent before it closed the connection. */
  function exchange(node: Raft, bytes: Uint8Array, { client = "", started = () => {} } = {}) {
    const { host, port } = splitAtPort(node.apiAddress!)!;
    const own = client === ""
      ? {}
      : { cert: read(`tls/${client}/client.crt`), key: read(`tls/${client}/client.key`) };
    const socket = connect({ host, port, ca: read("tls/ca.crt"), ...own }, () => {
      socket.write(bytes);
    });
    const chunks: Uint8Array[] = [];
    socket.on("data", (chunk: Uint8Array) => chunks.push(chunk) === 1 && started());
    return new Promise<Uint8Array>((resolve, reject) => {
      socket.on("error", reject).on("close", () => resolve(joinBytes(chunks)));
    });
  }

  const send = async (line: string, token: string | null, node = follower): Promise<Answer> =>
    parseAnswer(await exchange(node, request(line, token)));

  const statusesOf = (bytes: Uint8Array) =>
    Array.from(Buffer.from(bytes).toString().matchAll(/HTTP\/1\.1 (\d+)/g), ([, n]) => Number(n));

  before(async () => {
    await tls("ca --cluster prod --out @tls");
    await tls("ca --cluster prod --out @other");
    leader = await start(1);
    follower = await start(2, {
      formation: { kind: "join", endpoints: [leader.address], learner: true },
    });
  });

  after(async () => {
    await follower.stop();
    await leader.stop();
    rmSync(folder, { recursive: true });
  });

  it("rejects every invalid token with 401, although the cluster has no rules", async () => {
    const valid = await issue("ci --role operator");
    assert.equal((await send("PUT /v1/kv/a", valid)).status, 201);
    const [head, body, signature] = valid.split(".") as [string, string, string];
    const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
    const claims = JSON.parse(Buffer.from(body, "base64url").toString());
    const hmac = `${encode({ alg: "HS256", typ: "raft+jwt" })}.${body}`;
    const last = String.fromCharCode(signature.charCodeAt(85) + 1);
    const past = { id: "0".repeat(32), name: "ci", role: null, cluster: "prod", expiresAtMs: 1e12 };
    const invalid = {
      missing: null,
      empty: "",
      expired: (await signToken(past, read("tls/ca.key")))!,
      altered: `${head}.${encode({ ...claims, sub: "other" })}.${signature}`,
      "with unused bits set": `${valid.slice(0, -1)}${last}`,
      unsigned: `${encode({ alg: "none", typ: "raft+jwt" })}.${body}.`,
      "signed with the public certificate": `${hmac}.` +
        createHmac("sha256", read("tls/ca.crt")).update(hmac).digest("base64url"),
      "for another cluster": await issue("ci --role operator --cluster staging"),
      "from another CA": await issue("ci --role operator", "other"),
    };
    for (const [kind, token] of Object.entries(invalid)) {
      const { status, headers, json, body } = await send("GET /v1/kv/a", token);
      const result = [status, headers["www-authenticate"], json.code, body.includes("eyJ")];
      assert.deepEqual(result, [401, "Bearer", "denied", false], kind);
    }
    assert.deepEqual(logged.filter((line) => line.includes("eyJ")), []);
  });

  it("denies writes to a token that has the reader role, whatever its name", async () => {
    const statusOf = async (words: string) =>
      (await send("PUT /v1/kv/a", await issue(words))).status;
    assert.equal(await statusOf("reader --role reader"), 403);
    assert.equal(await statusOf("operator --role reader"), 403);
  });

  it("does not repeat a token in the error if the client sent it in the wrong place", async () => {
    const token = await issue("ci --role writer");
    for (const line of [`GET /v1/kv/a?${token}`, `GET /${token}`]) {
      assert.doesNotMatch((await send(line, token)).body, /eyJ/);
    }
    for (const words of [`tls revoke Bearer ${token}`, `get a --token=${token} -o json`]) {
      const { exit, output, errors } = await runLine(words.split(" "), { host: new FakeHost() });
      assert.equal(exit, 2);
      assert.doesNotMatch(output + errors, /eyJ/);
    }
  });

  it("applies each request's own role and rules on a shared connection", async () => {
    const store = new KeyValueClient(leader);
    const rules = [{ name: "web", may: "write", prefix: "web/" }] as const;
    await store.setAccess({ rules, revision: 0 });
    await store.put("web/a", "");
    const [writer, reader] = [await issue("web --role writer"), await issue("web --role reader")];
    const steps = [
      ["PUT /v1/kv/web/b", writer, 201],
      ["PUT /v1/kv/web/c", reader, 403],
      ["GET /v1/kv/web/a", reader, 200],
      ["PUT /v1/kv/b", writer, 403],
      ["GET /v1/kv/web/a", await issue("operator --role writer"), 403],
    ] as const;
    const headers = { connection: "keep-alive", host: "balancer.example" };
    const requests = steps.map(([line, token]) => request(line, token, headers));
    const bytes = joinBytes([...requests, request("PUT /v1/kv/b", null)]);
    const expected = steps.map((step) => step[2]);
    assert.deepEqual(statusesOf(await exchange(follower, bytes)), [...expected, 401]);
    // A proxy's own certificate applies only to the requests without a token.
    await tls("client proxy --role operator --ca @tls");
    const proxied = await exchange(follower, bytes, { client: "proxy" });
    assert.deepEqual(statusesOf(proxied), [200, ...expected.slice(1), 201]);
  });

  it("ends a watch after its token is revoked, or after its CA is removed", async () => {
    const caFile = join(folder, "tls/node-2/ca.crt");
    appendFileSync(caFile, read("other/ca.crt"));
    await follower.renewCertificate();
    const revoked = await issue("ci --role operator");
    const endings = new Map<string, () => unknown>([
      [revoked, () => tls(`revoke ${revoked} --ca @tls`)],
      [await issue("ci --role operator", "other"), () => writeFileSync(caFile, read("tls/ca.crt"))],
    ]);
    await Promise.all([...endings].map(async ([token, end]) => {
      const started = async () => {
        await end();
        await follower.renewCertificate();
      };
      const watch = await exchange(follower, request("GET /v1/watch", token), { started });
      assert.deepEqual(statusesOf(watch), [200]);
      assert.equal((await send("GET /v1/kv/a", token)).status, 401);
    }));
    assert.equal((await send("GET /v1/kv/a", await issue("ci --role operator"))).status, 200);
  });

  it("streams a live query to a reader until its token is revoked", async () => {
    const definition = defineStateMachine({ total: 7 }).query("total", ({ total }) => total);
    await using node = await start(9, { stateMachine: definition() });
    const [line, token] = ["GET /v1/subscribe/total", await issue("page --role reader")];
    assert.equal((await send(line, null, node)).status, 401);
    const started = async () => {
      await tls(`revoke ${token} --ca @tls`);
      await node.renewCertificate();
    };
    const stream = await exchange(node, request(line, token), { started });
    assert.match(Buffer.from(stream).toString(), /data: \{"result":7\}/);
    assert.equal((await send(line, token, node)).status, 401);
  });

  it("defers a token until a joining node has learned the name of its cluster", async () => {
    const token = await issue("page --role reader");
    await tls("issue 10 --ca @tls");
    await tls("issue 11 --ca @tls");
    const optionsOf = (nodeId: number) => ({
      nodeId,
      dataPath: join(folder, `data-${nodeId}`),
      segmentBytes: 64 * 1024,
      tls: { directory: join(folder, "tls", `node-${nodeId}`) },
    });
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    await using joining = await Raft.start({
      ...optionsOf(11),
      listen: "127.0.0.1:0",
      formation: { kind: "join", endpoints: [address], learner: true },
      api: { ...LOOPBACK, tokens: true },
    });
    const watch = request("GET /v1/watch", token, { accept: "text/event-stream" });
    assert.deepEqual(statusesOf(await exchange(joining, watch)), [200]);
    assert.equal((await send("GET /v1/kv/a", token, joining)).status, 503);
    assert.equal((await send("GET /v1/kv/a", `${token}x`, joining)).status, 401);

    await using _first = await Raft.start({
      ...optionsOf(10),
      clusterName: "prod",
      listen: address,
      formation: { kind: "bootstrap" },
    });
    await joining.ready("leader", { timeoutMs: 60_000 });
    assert.equal((await send("GET /v1/kv/a", token, joining)).status, 404);
  });

  it("accepts no token by default, and none without HTTPS", async () => {
    const token = await issue("ci --role operator");
    await using usual = await start(3, { api: LOOPBACK });
    assert.equal((await send("GET /v1/kv", token, usual)).status, 401);
    await using optional = await start(4, { tlsOptional: true });
    const plain = await fetch(`http://${optional.apiAddress}/v1/kv`, {
      headers: { authorization: `Bearer ${token}` },
    });
    assert.deepEqual([plain.status, (await plain.json()).code], [401, "denied"]);
    await assert.rejects(start(5, { tls: undefined }), { code: "invalid_request" });
  });

  it("cannot be signed with a key on another curve", async () => {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-384" });
    const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
    const claims = { id: "0".repeat(32), name: "ci", role: null, cluster: "prod", expiresAtMs: 0 };
    assert.equal(await signToken(claims, key), null);
  });
});
