import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import {
  detectRuntime,
  KeyValueClient,
  KeyValueStore,
  Raft,
  type StartOptions,
  type TlsOptions,
} from "../../../../mod.ts";
import {
  HASH_SEED,
  hashBytes,
  hashInteger,
} from "../../../../src/core/state_machine/content_hash.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";

type Json = Readonly<Record<string, unknown>>;

describe("etcd port", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-etcd-"));
  after(() => rmSync(folder, { recursive: true }));

  const optionsOf = (nodeId: number, more: Partial<StartOptions> = {}): StartOptions => ({
    nodeId,
    dataPath: join(folder, `${nodeId}`),
    listen: "127.0.0.1:0",
    formation: { kind: "bootstrap" },
    segmentBytes: 64 * 1024,
    etcd: { host: "127.0.0.1", port: 0 },
    ...more,
  });

  async function ask(node: Raft, path: string, body: unknown): Promise<Response> {
    const init = { method: "POST", body: JSON.stringify(body) };
    return await fetch(`http://${node.etcdAddress}/v3/${path}`, init);
  }

  it("accepts a put on a learner, lists the client URL of every member, and ends watches with an error when the node stops", async () => {
    await using first = await Raft.start(optionsOf(1));
    await first.ready("leader", { timeoutMs: 30_000 });
    const formation = { kind: "join", endpoints: [first.address], learner: true } as const;
    // A node that listens on all addresses advertises the host of its peer address.
    const etcd = { host: "0.0.0.0", port: 0 };
    await using second = await Raft.start(optionsOf(2, { formation, etcd, insecure: true }));
    await second.ready("leader", { timeoutMs: 30_000 });
    // The learner forwards the write to the leader.
    const put = await ask(second, "kv/put", { key: btoa("greeting"), value: btoa("hello") });
    assert.equal(put.status, 200);
    await put.body?.cancel();
    assert.equal(await new KeyValueClient(first).getText("greeting"), "hello");
    const { members } = await (await ask(first, "cluster/member/list", {})).json();
    const port = second.etcdAddress?.split(":")[1];
    assert.deepEqual(
      members.map((member: Record<string, unknown>) => [member["name"], member["clientURLs"]]),
      [["node1", [`http://${first.etcdAddress}`]], ["node2", [`http://127.0.0.1:${port}`]]],
    );
    const watch = await ask(first, "watch", { create_request: { key: btoa("greeting") } });
    const told = watch.text();
    await first.stop({ handOver: false });
    // This error makes a client reconnect to another node.
    assert.match(await told, /"created":true.*\n.*server stopped/);
  });

  it("returns the correct revision for each of many concurrent puts", async () => {
    await using node = await Raft.start(optionsOf(71));
    await node.ready("leader", { timeoutMs: 30_000 });
    const store = new KeyValueClient(node);
    const keys = Array.from({ length: 16 }, (_, number) => `key${number}`);
    const revisions = await Promise.all(keys.map(async (key) => {
      const response = await ask(node, "kv/put", { key: btoa(key), value: btoa("1") });
      return Number((await response.json()).header.revision);
    }));
    const stored = await Promise.all(keys.map((key) => store.get(key)));
    assert.deepEqual(revisions, stored.map((item) => item!.revision));
  });

  it("changes HashKV if a key changes, even if a later key has an empty value", async () => {
    await using node = await Raft.start(optionsOf(70));
    await node.ready("leader", { timeoutMs: 30_000 });
    const store = new KeyValueClient(node);
    const hash = async (): Promise<unknown> =>
      (await (await ask(node, "maintenance/hashkv", {})).json())["hash"];
    const { revision } = await store.put("a", "1");
    const ofKey = hashBytes(hashBytes(HASH_SEED, Uint8Array.of(97)), Uint8Array.of(49));
    const released = [revision, revision, 1, 0].reduce(hashInteger, ofKey) >>> 0;
    assert.equal(await hash(), released, "a store without empty values keeps its hash");
    await store.put("b", "");
    const before = await hash();
    await store.put("a", "2");
    assert.notEqual(await hash(), before);
  });

  it("reports node status, and suggests alternatives to unsupported calls", async () => {
    await using first = await Raft.start(optionsOf(5));
    await first.ready("leader", { timeoutMs: 30_000 });
    const formation = { kind: "join", endpoints: [first.address], learner: true } as const;
    await using second = await Raft.start(optionsOf(6, { formation }));
    await second.ready("leader", { timeoutMs: 30_000 });
    const answer = async (node: Raft, path: string, body: unknown = {}): Promise<Json> =>
      await (await ask(node, path, body)).json();
    const store = new KeyValueClient(second);
    const { revision } = await store.put("a", "1");
    const before = await answer(first, "maintenance/hashkv");
    await store.put("a", "2");
    // After a linearizable read, the node has applied all acknowledged writes.
    const catchUp = () => answer(second, "kv/range", { key: btoa("a") });
    await catchUp();
    const hashes = await Promise.all(
      [first, second].map((node) => answer(node, "maintenance/hashkv")),
    );
    assert.equal(hashes[0]!["hash"], hashes[1]!["hash"]);
    assert.notEqual(hashes[0]!["hash"], before["hash"]);
    assert.equal(
      (await answer(second, "maintenance/hashkv", { revision }))["hash"],
      before["hash"],
    );

    assert.equal((await answer(first, "maintenance/alarm"))["alarms"], undefined);
    await store.setQuota(1);
    assert.deepEqual((await answer(first, "maintenance/alarm"))["alarms"], [
      { memberID: "5", alarm: "NOSPACE" },
    ]);
    await catchUp();
    const { errors, leader, dbSizeQuota } = await answer(second, "maintenance/status");
    assert.deepEqual([errors, leader, dbSizeQuota], [["memberID:6 alarm:NOSPACE "], "5", "1"]);

    const metrics = await (await fetch(`http://${second.etcdAddress}/metrics`)).text();
    assert.match(metrics, /^etcd_server_has_leader 1$/m);

    const refusals: readonly (readonly [Raft, string, unknown, RegExp])[] = [
      [first, "kv/put", { key: btoa("b") }, /database space exceeded/],
      [second, "maintenance/transfer-leadership", { targetID: 5 }, /not leader/],
      [first, "maintenance/transfer-leadership", { targetID: 6 }, /bad leader transferee/],
      [first, "maintenance/transfer-leadership", { targetID: 2 ** 60 }, /bad leader transferee/],
      [first, "auth/authenticate", { name: "a" }, /authentication is not enabled/],
      [first, "auth/user/get", { name: "root" }, /user name not found/],
      [first, "auth/role/get", { role: "root" }, /role name not found/],
      [
        first,
        "auth/user/add",
        { name: "a" },
        /not supported: clients are identified by their certif/,
      ],
      [first, "cluster/member/remove", { ID: 6 }, /not supported: .* raft member/],
      [first, "maintenance/snapshot", {}, /not supported: .* raft snapshot save/],
    ];
    for (const [node, path, body, message] of refusals) {
      assert.match(String((await answer(node, path, body))["message"]), message);
    }
    // Some clients use these calls only as a connectivity check.
    for (const kind of ["user", "role"]) {
      assert.deepEqual(Object.keys(await answer(second, `auth/${kind}/list`)), ["header"]);
    }
  });

  it("applies the node's TLS authentication and authorization", async () => {
    const authority = await TestAuthority.create();
    const tls = await authority.issue({ name: "node-7", isForServers: true });
    await using node = await Raft.start(optionsOf(7, { tls }));
    await node.ready("leader", { timeoutMs: 30_000 });
    const { network } = await detectRuntime();
    const put = async (tls?: TlsOptions): Promise<string> => {
      const [host = "", port] = String(node.etcdAddress).split(":");
      const dial = { host, port: Number(port), timeoutMs: 10_000 };
      const stream = await network.connect(tls === undefined ? dial : { ...dial, tls });
      let answer = "";
      const ended = new Promise<void>((resolve) => {
        const data = (chunk: Uint8Array) => void (answer += new TextDecoder().decode(chunk));
        stream.start({ data, closed: () => resolve() });
      });
      const body = JSON.stringify({ key: btoa("a") });
      const head = `Host: a\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n`;
      stream.write(new TextEncoder().encode(`POST /v3/kv/put HTTP/1.1\r\n${head}${body}`));
      await ended;
      return answer;
    };
    assert.match(
      await put(await authority.issue({ name: "alice" })),
      /^HTTP\/1.1 200 .*"revision"/s,
    );
    const reader = await authority.issue({ name: "reader" });
    assert.match(await put(reader), /^HTTP\/1.1 403 .*etcdserver: permission denied/s);
    assert.match(await put(), /^HTTP\/1.1 400 .*this node takes encrypted connections only/s);
  });

  it("fails before writing data if the port is in use or the state machine is custom", async () => {
    await using first = await Raft.start(optionsOf(3));
    const port = Number(first.etcdAddress?.split(":")[1]);
    const taken = optionsOf(4, { etcd: { host: "127.0.0.1", port } });
    await assert.rejects(Raft.start(taken), { code: "EADDRINUSE" });
    const { apply, query, takeSnapshot, restoreSnapshot } = new KeyValueStore();
    const stateMachine = { apply, query, takeSnapshot, restoreSnapshot };
    await assert.rejects(
      Raft.start(optionsOf(4, { stateMachine })),
      /requires the built-in key-value store/,
    );
    assert.equal(existsSync(join(folder, "4")), false);
  });
});
