import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { afterEach, beforeEach, describe, it } from "node:test";
import { eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { NotifySocket } from "./kit/notify_socket.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, describeRun, runRaft } from "./kit/run_raft.ts";
import { assertStopped } from "./kit/test_node.ts";
import { Workbench } from "./kit/workbench.ts";

describe("raft start", () => {
  let bench: Workbench;
  let address: string;

  beforeEach(async () => {
    bench = new Workbench();
    address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  });

  afterEach(() => bench.dispose());

  function node(...words: string[]): OwnProcess {
    return bench.start("node", ["--data", "data", "--listen", address, ...words]);
  }

  async function waitForLeader(): Promise<void> {
    const waited = await runRaft(["wait", "leader", "-e", address]);
    assert.equal(waited.exit, 0, describeRun(waited) + bench.log("node"));
  }

  async function readyNode(...words: string[]): Promise<OwnProcess> {
    const started = node("--id", "1", ...words);
    await waitForLeader();
    return started;
  }

  it("writes the --ready-file, keeps its data across a restart, and refuses a second node on the same data directory", async () => {
    const file = bench.path("ready");
    const first = await readyNode("--bootstrap", "--ready-file", file, "--ready", "leader");
    await eventually({ what: "the ready file", look: () => existsSync(file) || null });
    const { clusterId, pid, ...ready } = JSON.parse(readFileSync(file, "utf8"));
    assert.deepEqual(ready, { ready: "leader", nodeId: 1, address });
    assert.equal(pid, first.pid);
    assert.match(clusterId, /^[0-9a-f]{32}$/);
    assertExit(await runRaft(["put", "k", "v", "-e", address]), 0);

    const again = ["start", "--data", bench.path("data"), "--ready-file", file];
    const elsewhere = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const second = await runRaft([...again, "--id", "1", "--listen", elsewhere, "-o", "json"]);
    assertExit(second, 9);
    const line = second.stderr.split("\n").find((text) => text.startsWith('{"error"'));
    const { error } = JSON.parse(line ?? "");
    assert.equal(error.code, "bad_data");
    assert.match(JSON.stringify(error), new RegExp(String(first.pid)));
    assert.ok(first.isRunning && existsSync(file));

    await first.kill();
    // The directory belongs to another id, so this node never becomes ready.
    assertExit(await runRaft([...again, "--id", "2", "--listen", address]), 8);
    assert.ok(!existsSync(file));
    assert.equal((await node("--id", "1", "--cluster", "other").ended).code, 8, bench.log("node"));
    await readyNode();
    assert.equal((await runRaft(["get", "k", "-e", address])).stdout, "v");
  });

  it("exits with an error if the ready file cannot be written", async () => {
    const file = bench.path("no/such/file");
    const words = ["start", "--id", "1", "--data", bench.path("data"), "--listen", address];
    const answer = await runRaft([...words, "--bootstrap", "--ready-file", file]);
    assertExit(answer, 3);
    assert.match(answer.stderr, /^error: Cannot write ".*no\/such\/file": no such file/m);
    assert.doesNotMatch(answer.stderr, /\.ts:\d+/);
  });

  it("notifies systemd when it is ready and when it stops", async () => {
    const socket = await NotifySocket.bind(bench.path("notify"));
    try {
      const words = ["--id", "1", "--listen", address, "--bootstrap", "--ready", "leader"];
      const started = bench.start("node", words, { NOTIFY_SOCKET: socket.path });
      assert.equal(await socket.next(), `READY=1\nSTATUS=Node 1 at ${address}`);
      started.signal("SIGTERM");
      assert.equal(await socket.next(), "STOPPING=1");
      assertStopped(await started.ended, bench.log("node"));
    } finally {
      socket.close();
    }
  });

  it("exits with code 1 on an uncaught error", async () => {
    const machine = `export default class {
      apply() { setTimeout(() => { throw new Error("a defect"); }); return new Uint8Array(); }
      query() { return new Uint8Array(); }
      *takeSnapshot() {}
      async restoreSnapshot() {}
    }`;
    writeFileSync(bench.path("machine.js"), machine);
    const started = await readyNode("--bootstrap", "--state-machine", "machine.js");
    await runRaft(["propose", "anything", "-e", address, "--timeout", "1s"]);
    await eventually({ what: "the node to end", look: () => !started.isRunning || null });
    assert.equal((await started.ended).code, 1);
    assert.match(bench.log("node"), /a defect/);
  });

  it("shuts down gracefully on SIGINT", async () => {
    const started = await readyNode("--bootstrap");
    started.signal("SIGINT");
    assertStopped(await started.ended, bench.log("node"));
  });

  const skip = process.platform === "linux" ? false : "needs /proc, and is done on Linux only";
  it("applies its memory settings without changing its pid", { skip }, async () => {
    const first = await readyNode("--bootstrap");
    const environment = readFileSync(`/proc/${first.pid}/environ`, "utf8").split("\0");
    const settings = [
      "MIMALLOC_PURGE_DELAY=10000",
      "MIMALLOC_PURGE_HOLES=0",
      "UV_THREADPOOL_SIZE=16",
      "BUN_JSC_gcMaxHeapSize=10485760",
      "BUN_JSC_thresholdForOptimizeAfterWarmUp=100",
    ];
    for (const one of settings) assert.ok(environment.includes(one), environment.join(" "));
    const words = readFileSync(`/proc/${first.pid}/cmdline`, "utf8").split("\0");
    assert.equal(words[1], "start");
    assert.ok(words.includes(address), words.join(" "));
  });

  it("exits with code 2 on invalid flags, and creates no files", async () => {
    for (const line of ["start", "start --id 1 --bootstrap --listen 0.0.0.0:7238"]) {
      assertExit(await runRaft(line.split(" "), { folder: bench.folder }), 2);
    }
    assert.equal(existsSync(bench.path("raft-data")), false);
  });

  it("refuses to start if the address is in use, or if the data directory is uninitialized and --bootstrap is missing", async () => {
    await readyNode("--bootstrap");
    const taken = bench.start("taken", ["--id", "1", "--bootstrap", "--listen", address]);
    assert.equal((await taken.ended).code, 1, bench.log("taken"));
    assert.match(bench.log("taken"), /another process.* listens on this address/);
    const [port] = await findFreePorts(1);
    const empty = bench.start("empty", ["--id", "1", "--data", "e", "--listen", `[::1]:${port}`]);
    const { code } = await empty.ended;
    assert.notEqual(code, 0);
    assert.match(bench.log("empty"), /--bootstrap/);
  });

  it("reads its settings from a file, and reloads the log level on SIGHUP", async () => {
    const file = bench.path("raft.json");
    const settings = { id: 1, data: "data", listen: address, bootstrap: true };
    writeFileSync(file, JSON.stringify({ ...settings, logLevel: "error" }));
    const started = bench.start("node", ["--config", file]);
    await waitForLeader();
    assert.doesNotMatch(bench.log("node"), / INFO /);
    writeFileSync(file, JSON.stringify({ ...settings, logLevel: "info" }));
    started.signal("SIGHUP");
    await eventually({
      what: "the line about the level",
      look: () => bench.log("node").includes("reloaded the log level") || null,
    });
  });
});
