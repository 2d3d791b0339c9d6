/** The nginx configurations of the HTTP API guide and the SQL guide, with only their addresses replaced. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { createServer as createTlsServer, request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { gunzipSync } from "node:zlib";
import { VALUE_BYTES_MAX } from "../../src/base/limits.ts";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { needsTool } from "../kit/tools.ts";
import { parseEvents } from "../server/gateways/api/api_messages.ts";
import { TestAuthority } from "./kit/certificates.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { cleanEnvironment, raftCommand, runRaft } from "./kit/run_raft.ts";
import { HranaStream, SqlCluster } from "./kit/sql_cluster.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";

const HOST = "raft.example.com";

interface Sent {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** `ports` has the API ports of the three nodes, and then the port of nginx. */
function startNginx(folder: string, ports: readonly number[], path: string): OwnProcess {
  const text = readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
  const site = text.replaceAll("/etc/nginx/raft", folder)
    .replace(/10\.0\.0\.(\d):8238/g, (_, id) => `127.0.0.1:${ports[Math.min(id - 1, 3)]}`);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${name};`).join(" ");
  const config = join(folder, "nginx.conf");
  writeFileSync(
    config,
    `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
     http { access_log off; ${paths}\n${site} }`,
  );
  const command = ["nginx", "-p", folder, "-e", "stderr", "-c", config];
  return new OwnProcess({ command, logPath: join(folder, "nginx.log") });
}

it("serves the HTTP API through nginx with the guide's configuration", {
  skip: needsTool("nginx"),
  timeout: TEST_TIMEOUT_MS,
}, async () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-nginx-"));
  const ports = await findFreePorts(7);
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  const peers = addresses.slice(4).map((address, at) => `${at + 1}=${address}`).join(",");
  const environment = { ...plainVariables, RAFT_SECRET: newSecret() };
  const print = async (...args: string[]) => (await runRaft(args, { environment })).stdout;
  const bearer = (await print("tls", "token", "web", "--role", "writer", "-q")).trim();
  const site = await (await TestAuthority.create()).issue({
    name: HOST,
    hosts: [HOST],
    isForServers: true,
  });
  writeFileSync(join(folder, "ca.crt"), await print("secret", "ca"));
  writeFileSync(join(folder, "site.crt"), site.certificate);
  writeFileSync(join(folder, "site.key"), site.key);
  const nodes = [0, 1, 2].map((at) =>
    new OwnProcess({
      command: [
        ...[...raftCommand, "start", "--id", `${at + 1}`, "--data", join(folder, `${at}`)],
        ...["--listen", addresses[4 + at]!, "--peers", peers, "--stop-with-input"],
        ...["--api", addresses[at]!, "--api-allow-host", HOST],
      ],
      logPath: join(folder, `${at}.log`),
      environment: { ...cleanEnvironment(), ...environment },
    })
  );
  const nginx = startNginx(folder, ports, "ops/nginx_api.conf");

  /** Unlike `fetch`, this neither normalizes the path nor decompresses the body. */
  async function open(line: string, { headers, body }: Sent = {}): Promise<IncomingMessage> {
    const [method, path] = line.split(" ");
    const to = { host: "127.0.0.1", port: ports[3], agent: false, ca: site.ca, servername: HOST };
    const own = { host: HOST, authorization: `Bearer ${bearer}` };
    const sent = request({ ...to, method, path, headers: { ...own, ...headers } });
    return (await once(sent.end(body), "response"))[0];
  }

  async function send(line: string, sent?: Sent) {
    const response = await open(line, sent);
    const body = Buffer.concat(await response.toArray());
    return { status: response.statusCode, headers: response.headers, body };
  }

  /**
   * A busy machine can need more than the API's 5 s to replicate the largest value. The client
   * then learns the outcome by repeating the request with the same key.
   */
  function putLarge(value: Uint8Array): Promise<number> {
    const sent = { headers: { "idempotency-key": "large" }, body: value };
    const look = async () => {
      const { status, body } = await send("PUT /v1/kv/large", sent);
      const isUnknown = status === 503 && JSON.parse(`${body}`).code === "unknown_outcome";
      return isUnknown ? null : status!;
    };
    return eventually({ what: "the outcome of the large put", look });
  }

  /** Reads an open watch up to its first put. */
  async function nextPut(watch: IncomingMessage) {
    let text = "";
    for await (const chunk of watch) {
      const put = parseEvents(text += chunk).find(({ event }) => event === "put");
      if (put !== undefined) return put;
    }
    assert.fail(`The watch ended after: ${text}`);
  }

  /** Three successes in a row reach every running node. */
  function untilHealthy(): Promise<true> {
    let count = 0;
    const look = async () => {
      count = (await send("GET /health").catch(() => null))?.status === 200 ? count + 1 : 0;
      return count >= 3 || null;
    };
    return eventually({ what: "healthy nodes behind nginx", look });
  }

  try {
    await untilHealthy();
    assert.equal((await send("GET /v1/kv", { headers: { authorization: "" } })).status, 401);

    const gzip = { "accept-encoding": "gzip" };
    const large = randomBytes(VALUE_BYTES_MAX);
    assert.equal(await putLarge(large), 201);
    const read = await send("GET /v1/kv/large", { headers: gzip });
    assert.ok(gunzipSync(read.body).equals(large));
    assert.match(read.headers.etag!, /^W\//);
    const swap = { headers: { "if-match": read.headers.etag! }, body: "new" };
    for (const status of [200, 412]) {
      assert.equal((await send("PUT /v1/kv/large", swap)).status, status);
    }

    const keys = ["k/%25%20%3F%23+", "k/../x", "k//a", "k/%2F%C3%A9", `k/${"z".repeat(20_000)}`];
    for (const key of keys) assert.equal((await send(`PUT /v1/kv/${key}`)).status, 201);
    const { items } = JSON.parse(`${(await send("GET /v1/kv?prefix=k/")).body}`);
    assert.deepEqual(
      items.map(({ key }: { key: string }) => key),
      keys.map(decodeURIComponent),
    );

    const { id } = JSON.parse(`${(await send("POST /v1/leases?ttl=1h")).body}`);
    const acquired = await send(`POST /v1/locks/a%2Fb?lease=${id}&wait=1h`, { body: "holder" });
    const { token, value } = JSON.parse(`${acquired.body}`);
    const released = await send(`DELETE /v1/locks/a%2Fb?lease=${id}&token=${token}`);
    assert.deepEqual([value, JSON.parse(`${released.body}`)], ["holder", { released: true }]);

    const watch = await open("GET /v1/watch/flag", { headers: gzip });
    await send("PUT /v1/kv/flag", { body: "before" });
    const resume = { headers: { "last-event-id": (await nextPut(watch)).id! } };

    await nodes[0]!.kill();
    for (const body of ["after", "second", "third"]) {
      assert.equal((await send("PUT /v1/kv/flag", { body })).status, 200);
    }
    assert.equal((await nextPut(await open("GET /v1/watch/flag", resume))).data.value, "after");

    const deno = { "user-agent": "Deno/2.8.0" };
    const streamed = { ...deno, "transfer-encoding": "chunked" };
    assert.equal((await send("PUT /v1/kv/flag", { headers: deno, body: "x" })).status, 400);
    assert.equal((await send("PUT /v1/kv/flag", { headers: streamed, body: "x" })).status, 200);

    await Promise.all(nodes.map((node) => node.kill()));
    assert.equal((await send("GET /v1/watch/flag", resume)).status, 502);
    const eventSource = { headers: { accept: "text/event-stream" } };
    const { status, headers } = await send("GET /v1/watch/page.html", eventSource);
    assert.deepEqual([status, headers["content-type"]], [200, "text/event-stream"]);
  } finally {
    await Promise.all([nginx, ...nodes].map((one) => one.kill()));
    rmSync(folder, { recursive: true });
  }
});

it("resends only reads and writes with an Idempotency-Key through nginx", {
  skip: needsTool("nginx"),
  timeout: TEST_TIMEOUT_MS,
}, async () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-nginx-"));
  const ports = await findFreePorts(4);
  const authority = await TestAuthority.create();
  const site = await authority.issue({ name: HOST, hosts: [HOST], isForServers: true });
  writeFileSync(join(folder, "ca.crt"), site.ca);
  writeFileSync(join(folder, "site.crt"), site.certificate);
  writeFileSync(join(folder, "site.key"), site.key);
  /** The first node to receive a request crashes. The third node is not running. */
  let receivedKeys: unknown[] = [];
  const nodes = ports.slice(0, 2).map((port) =>
    createTlsServer({ cert: site.certificate, key: site.key }, ({ socket, headers }, response) => {
      if (receivedKeys.push(headers["idempotency-key"]) === 1) socket.destroy();
      else response.end();
    }).listen(port, "127.0.0.1")
  );

  /** Uses a new nginx, which has not yet seen any node fail. */
  async function send(method: string, headers = {}): Promise<unknown[]> {
    receivedKeys = [];
    const nginx = startNginx(
      folder,
      [ports[2]!, ports[0]!, ports[1]!, ports[3]!],
      "ops/nginx_api.conf",
    );
    const to = { host: "127.0.0.1", port: ports[3], agent: false, ca: site.ca, servername: HOST };
    const look = () =>
      once(request({ ...to, method, headers, path: "/v1/kv/a" }).end(), "response")
        .then(([response]) => response.resume().statusCode, () => null);
    try {
      return [await eventually({ what: "nginx", look }), receivedKeys];
    } finally {
      await nginx.kill();
    }
  }

  try {
    for (const method of ["PUT", "DELETE", "POST"]) {
      assert.deepEqual(await send(method), [502, [undefined]], method);
    }
    assert.deepEqual(await send("GET"), [200, [undefined, undefined]]);
    assert.deepEqual(await send("PUT", { "idempotency-key": "k" }), [200, ["k", "k"]]);
  } finally {
    for (const node of nodes) node.close();
    rmSync(folder, { recursive: true });
  }
});

it("serves SQL through nginx with the guide's configuration, and never resends a POST", {
  skip: needsTool("nginx"),
  timeout: TEST_TIMEOUT_MS,
}, async () => {
  const cluster = await SqlCluster.create();
  const { folder, nodes } = cluster.base;
  const ports = nodes.map((node) => Number(new URL(cluster.urlOf(node)).port));
  const [port] = await findFreePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const nginx = startNginx(folder, [...ports, port!], "ops/nginx_sql.conf");
  let lostCount = 0;
  /** Stands for a node that crashes after it has received a request. */
  const crashing = createServer(({ socket }) => {
    lostCount += 1;
    socket.destroy();
  });
  try {
    await cluster.start();
    const stream = new HranaStream(() => url);
    await eventually({ what: "nginx", look: () => stream.execute("SELECT 1").catch(() => null) });
    assert.equal((await fetch(`${url}/health`)).headers.get("connection"), "close");
    const large = `INSERT INTO t VALUES ('${"x".repeat(2 * 2 ** 20)}')`;
    for (const sql of ["CREATE TABLE t (a)", "BEGIN", large, "COMMIT"]) await stream.execute(sql);

    const follower = await cluster.follower();
    await follower.kill();
    await once(crashing.listen(ports[follower.id - 1], "127.0.0.1"), "listening");
    const requests = [{ type: "execute", stmt: { sql: "INSERT INTO t VALUES (1)" } }];
    const post = { method: "POST", body: JSON.stringify({ requests }) };
    const insert = async () => (await fetch(`${url}/v2/pipeline`, post)).status;
    const statuses = [await insert(), await insert(), await insert()];
    assert.deepEqual([statuses.sort((a, b) => a - b), lostCount], [[200, 200, 502], 1]);

    // nginx tries another node if it cannot connect. It has not yet seen this node fail.
    await once(crashing.close(), "close");
    await cluster.start();
    await cluster.base.caughtUp();
    await cluster.base.others(await cluster.leader()).find((node) => node !== follower)!.kill();
    for (let count = 0; count < 3; count += 1) assert.equal(await insert(), 200);
    assert.deepEqual(await cluster.execute("SELECT count(*) FROM t"), [["6"]]);
  } finally {
    crashing.close();
    await nginx.kill();
    await cluster.base.dispose();
  }
});
