import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import * as net from "node:net";
import { afterEach, beforeEach, describe, it } from "node:test";
import { connect as connectTls } from "node:tls";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { openDataDirectory } from "../../src/core/storage/directory/data_directory.ts";
import type { LiveView } from "../../src/wire/pages/live_view.ts";
import { sampleOf } from "../server/observability/prometheus_text.ts";
import { TestAuthority } from "./kit/certificates.ts";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, describeRun, runRaft } from "./kit/run_raft.ts";
import { assertStopped } from "./kit/test_node.ts";
import { Workbench } from "./kit/workbench.ts";

describe("raft start --http", () => {
  let bench: Workbench;
  let address: string;
  let http: string;

  beforeEach(async () => {
    bench = new Workbench();
    [address, http] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
    ];
  });

  afterEach(() => bench.dispose());

  async function start(...args: string[]): Promise<OwnProcess> {
    const flags = ["--id", "1", "--data", "data", "--listen", address, "--http", http];
    const node = bench.start("node", [...flags, ...args]);
    const waited = await runRaft(["wait", "leader", "-e", address]);
    assert.equal(waited.exit, 0, describeRun(waited) + bench.log("node"));
    return node;
  }

  async function liveView(options: RequestInit, scheme = "http"): Promise<LiveView> {
    return await (await fetch(`${scheme}://${http}/live`, options)).json();
  }

  async function page(path: string): Promise<{ status: number; text: string }> {
    const response = await fetch(`http://${http}${path}`);
    return { status: response.status, text: await response.text() };
  }

  it("serves metrics, health and status, and stops with the node", async () => {
    const node = await start("--bootstrap");
    assertExit(await runRaft(["put", "k", "v", "-e", address]), 0);
    const { text } = await page("/metrics");
    assert.equal(sampleOf(text, "raft_is_leader"), 1);
    assert.equal(sampleOf(text, "raft_proposals_total"), 1);
    assert.equal(sampleOf(text, "raft_keys"), 1);
    assert.ok(sampleOf(text, "raft_log_sync_duration_seconds_count")! >= 1);
    assert.ok(sampleOf(text, "process_resident_memory_bytes")! > 2 ** 20);
    const health = await page("/health");
    assert.deepEqual([health.status, JSON.parse(health.text).status], [200, "healthy"]);
    const status = await runRaft(["status", "-o", "json", "-e", address]);
    assert.deepEqual(JSON.parse((await page("/status")).text), JSON.parse(status.stdout));
    const idle = net.connect({ host: "127.0.0.1", port: Number(http.split(":")[1]) });
    idle.on("error", () => {});
    await new Promise((resolve) => idle.once("connect", resolve));
    node.signal("SIGTERM");
    assertStopped(await node.ended, bench.log("node"));
    idle.destroy();
  });

  it("requires the token for events, and explains how to send it", async () => {
    const token = "correct horse battery".replaceAll(" ", "-");
    const node = await start("--bootstrap");
    assert.equal((await page("/events")).status, 403);
    assert.match((await page("/events")).text, /--http-token FILE/);
    node.signal("SIGTERM");
    await node.ended;
    writeFileSync(bench.path("token"), `${token}\n`);
    await start("--http-token", bench.path("token"));
    const ask = (authorization: string) =>
      fetch(`http://${http}/events`, { headers: { authorization } });
    for (const wrong of ["", "Bearer", `Bearer ${token}x`, `Basic ${btoa("me:no")}`, "Basic %"]) {
      const refused = await ask(wrong);
      assert.equal(refused.status, 401, wrong);
      assert.match(await refused.text(), /Authorization: Bearer TOKEN/);
    }
    for (const right of [`Bearer ${token}`, `Basic ${btoa(`me:${token}`)}`]) {
      const { events } = await (await ask(right)).json();
      assert.ok(events.some(({ event }: { event: string }) => event === "started"));
    }
    assert.equal((await page("/health")).status, 200, "/health needs no token");

    assertExit(await runRaft(["put", "color", "blue", "-e", address]), 0);
    const live = async (authorization: string) => await liveView({ headers: { authorization } });
    for (const wrong of ["", `Bearer ${token}x`]) {
      const { members, events, changes, refusal, takesToken } = await live(wrong);
      assert.deepEqual([members.length, events, changes, takesToken], [1, null, null, true], wrong);
      assert.match(refusal!, /requires the token/);
    }
    const seen = await eventually({
      what: "the change",
      look: async () => {
        const view = await live(`Bearer ${token}`);
        return view.changes!.length > 0 && view.events!.length > 0 ? view : null;
      },
    });
    assert.deepEqual([seen.changes![0]!.key, seen.changes![0]!.value], ["color", "blue"]);
    assert.equal(seen.refusal, null);

    writeFileSync(bench.path("token"), "short");
    assert.equal((await ask("Bearer short")).status, 401);
  });

  it("serves over TLS, shows events only to operators, and applies the access rules to keys", async () => {
    const authority = await TestAuthority.create();
    const directory = await authority.node(bench.path("tls"), 1);
    const flags = ["--id", "1", "--data", "data", "--listen", address, "--bootstrap"];
    const tls = ["--http", http, "--http-tls", "--tls-dir", directory];
    bench.start("node", [...flags, ...tls]);
    const shown = async (name?: string, units: readonly string[] = []) => {
      const { ca, certificate, key } = await authority.issue({ name: name ?? "nobody", units });
      const own = name === undefined ? {} : { cert: certificate, key };
      return { tls: { ca, ...own } } as RequestInit;
    };
    const ask = async (path: string, name?: string, units: readonly string[] = []) =>
      await fetch(`https://${http}${path}`, await shown(name, units));
    await eventually({
      what: "the page",
      look: async () => (await ask("/health").catch(() => null))?.status === 200 || null,
    });
    assert.equal((await ask("/events")).status, 403);
    const refused = await ask("/events", "ann", ["reader"]);
    assert.match(
      await refused.text(),
      /requires an operator certificate: the certificate of "ann" has the role reader/,
    );
    assert.equal((await ask("/events", "ann")).status, 403, "a certificate without a role");
    assert.ok((await (await ask("/events", "ann", ["operator"])).json()).events.length > 0);
    assert.match((await page("/health")).text, /https:/);

    const operator = await shown("ann", ["operator"]);
    assert.equal((await liveView(await shown("ann", ["reader"]), "https")).events, null);
    assert.deepEqual((await liveView(operator, "https")).changes, []);
    assert.equal((await liveView(await shown("ann"), "https")).changes, null);
    // Once an access rule exists, only operators can read keys that no rule allows.
    const own = await authority.client(bench.path("ann"), "ann", { units: ["operator"] });
    const args = ["access", "allow", "bob", "read", "web/", "-e", address, "--tls-dir", own];
    assertExit(await runRaft(args), 0);
    assert.deepEqual((await liveView(operator, "https")).changes, []);

    const keys = "/live/keys?prefix=web/";
    assert.equal((await ask(keys, "bob", ["reader"])).status, 200);
    assert.equal((await ask(keys, "ann")).status, 403);
    assert.equal((await ask(keys)).status, 403);
    // After DNS rebinding, a browser reaches this node under a name that is not in its certificate.
    const { ca, certificate: cert, key } = await authority.issue({ name: "bob" });
    const statusLineAs = async (host: string): Promise<string> => {
      const port = Number(http.split(":")[1]);
      const socket = connectTls({ host: "127.0.0.1", port, ca, cert, key });
      socket.write(`GET ${keys} HTTP/1.1\r\nhost: ${host}\r\n\r\n`);
      const [chunk] = await once(socket, "data");
      socket.destroy();
      return String(chunk).slice(0, 12);
    };
    assert.equal(await statusLineAs(http), "HTTP/1.1 200");
    assert.equal(await statusLineAs("rebound.test:9238"), "HTTP/1.1 403");
  });

  it("raises an alarm and returns 503 if the node's state has diverged", async () => {
    const first = await start("--bootstrap");
    first.signal("SIGTERM");
    await first.ended;
    const path = bench.path("data");
    const directory = await openDataDirectory(await detectRuntime(), { path, nodeId: 1 });
    await directory.saveIdentity({ ...directory.identity, deviatesSince: 1 });
    await directory.close();
    bench.start("node", ["--id", "1", "--data", "data", "--http", http]);
    const text = await eventually({
      what: "the node",
      look: async () => {
        const { status, text } = await page("/metrics").catch(() => ({ status: 0, text: "" }));
        return status === 200 && sampleOf(text, 'raft_alarm{alarm="deviates"}') === 1 ? text : null;
      },
    });
    assert.equal(sampleOf(text, 'raft_alarm{alarm="state_divergence"}'), 1);
    assert.equal(sampleOf(text, "raft_is_leader"), 0);
    const health = await page("/health");
    assert.equal(health.status, 503);
    assert.match(health.text, /state of node 1 has diverged from the majority/);
    assert.equal((await page("/readyz")).status, 503);
  });

  it("exits with code 1 and writes no data if the address is in use", async () => {
    const args = ["--id", "1", "--data", "data", "--bootstrap", "--listen", address];
    const occupant = net.createServer();
    const { host, port } = { host: "127.0.0.1", port: Number(http.split(":")[1]) };
    await new Promise<void>((resolve) => occupant.listen({ host, port }, resolve));
    const folder = bench.folder;
    const taken = await runRaft(["start", ...args, "--http", http], { folder });
    occupant.close();
    assertExit(taken, 1);
    assert.match(taken.stderr, /Cannot listen on "127.0.0.1:\d+": address already in use/);
    assertExit(await runRaft(["log", "info", "data"], { folder }), 3);
  });
});
