/** CLI and client behaviour in a cluster of two servers and a witness. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkFsync } from "../../src/cli/commands/doctor/machine_checks.ts";
import { RaftClient } from "../../src/client/raft_client.ts";
import { RefusedError } from "../../src/base/errors.ts";
import { WITNESS_PROBE_MS } from "../../src/base/limits.ts";
import { FileError } from "../../src/base/runtime/runtime.ts";
import {
  planRecovery,
  readSurvivor,
  type SurvivingDirectory,
} from "../../src/server/repair/survivors.ts";
import { nodeAddress, NodeLines } from "./node_lines.ts";
import { textOf } from "./line_world.ts";
import { slicedIt } from "../kit/sliced_it.ts";

const JOIN = `--join ${nodeAddress(1)}`;
const ONE_COPY = /one copy: only node 1 has all the data: .* all writes since \S+ \d\d:\d\d UTC/;

class Pair extends NodeLines {
  /** Starts servers 1 (the leader) and 2, and witness 3 with a capacity of 64 KiB. */
  static async formed(): Promise<Pair> {
    const world = new Pair(1);
    world.startNode(1, "--bootstrap");
    world.startNode(2, JOIN);
    world.startNode(3, `--witness --witness-store 64KiB ${JOIN}`);
    await world.healthy();
    await world.exec("put a 1");
    return world;
  }

  healthy(): Promise<string> {
    return this.exec("wait healthy --voters 3 -t 20s");
  }

  /** Like `exec`, but runs on the machine of a stopped node. */
  async execAt(id: number, line: string, exit = 0): Promise<string> {
    return textOf(await this.outcome(this.start(line, this.machineOf(id))), exit);
  }

  /** Writes 40 KiB and waits for the status to show it. */
  async fill(): Promise<void> {
    await this.exec(`put large ${"x".repeat(40 * 1024)}`);
    await this.pass(3_000);
  }

  async survivor(id: number): Promise<SurvivingDirectory> {
    const machine = this.machineOf(id);
    const survivor = await this.settle(readSurvivor(machine.boot(), `raft-data/${id}`));
    machine.crash("kill");
    return survivor;
  }
}

const slowIt = slicedIt({ oneIn: 3 });

describe("a cluster with a witness", () => {
  slowIt("is healthy with an idle witness, and degraded if the witness is down", async () => {
    const world = await Pair.formed();
    await world.pass(3_000);
    await world.exec("put a 2");
    const { members, witness, commitIndex } = await world.document("status");
    assert.ok(members[2].matchIndex < commitIndex);
    assert.deepEqual([members[2].lag, members[2].witness, witness.state], [0, true, "at_rest"]);
    assert.match(await world.exec("status"), /\n3 +node-3:7238 +witness, idle +yes/);
    assert.match(await world.exec("member ls"), /\n3 +node-3:7238 +yes +witness/);
    assert.match(await world.exec("doctor"), /\nok +witness +node 3, idle\nok +quorum/);
    world.stopNode(3);
    assert.match(
      await world.exec("health", 4),
      /- the witness is unreachable: if a server fails, writes become unavailable\n/,
    );
  });

  slowIt("reports a server outage, a full witness, lost redundancy, and recovery", async () => {
    const world = await Pair.formed();
    await world.pass(3_000);
    world.stopNode(2);
    await world.exec("put a 2");
    await world.pass(2_000);
    assert.match(
      await world.exec("health", 4),
      /^degraded\n +- node 2 is unreachable and the witness is active: one more failure stops writes\n/,
    );
    await world.fill();
    assert.match(
      await world.exec("status"),
      /witness, stores 40\S+ of 64KiB for node 2, full in/,
    );
    const filling = await world.document("status");
    assert.deepEqual([filling.alarms, filling.witness.alarms[0].name], [[], "witness_filling"]);
    await world.fill();
    await world.exec("put a 3", 10);
    const { canWrite, findings } = JSON.parse(await world.exec("health -o json", 4));
    assert.deepEqual([canWrite, findings[0].code], [false, "witness_full"]);
    assert.match(await world.exec("doctor", 4), /\nproblem +witness /);
    await world.exec("member demote 2");
    await world.exec("put a 3");
    await world.pass(3_000);
    for (const line of ["status", "leader", "member ls", "top --count 1"]) {
      assert.match(await world.exec(line), ONE_COPY, line);
    }
    for (const line of ["health", "doctor", "wait healthy -t 1s"]) {
      assert.equal((await world.exec(line, 4)).split(ONE_COPY).length, 2, line);
    }
    const since = (await world.document("status")).witness.oneCopySinceMs;
    assert.ok(since < world.machineOf(1).runtime!.clock.wallMs() - 8_000, "since node 2 is down");
    world.startNode(2);
    await world.pass(5_000);
    await world.exec("health", 4);
    await world.exec("member promote 2");
    await world.healthy();
    await world.pass(2_000);
    const lines = (await world.exec("events -o json")).trim().split("\n");
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).event).filter((name) => /witness|copy/.test(name)),
      ["witness_called", "witness_filling", "witness_full", "one_copy", "one_copy_ended"],
    );
  });

  slowIt(
    "estimates how long the data has had only one copy, even after a server restarts",
    async () => {
      const world = await Pair.formed();
      world.stopNode(2);
      await world.exec("member demote 2");
      world.stopNode(1);
      world.startNode(1);
      await world.exec("wait leader");
      assert.match(await world.exec("health", 4), /one copy: .* UTC or earlier\n/);
    },
  );

  slowIt("allows a rolling restart, but not of two nodes at once", async () => {
    const world = await Pair.formed();
    for (const id of [1, 2, 3]) {
      assert.match(await world.exec(`drain ${id}`), /is not the leader and keeps its vote/);
      assert.notEqual((await world.document("leader")).id, id);
      world.stopNode(id);
      await world.exec(`undrain ${id}`);
      await world.exec(`wait member ${id} voter -t 500ms`, 4);
      assert.match(await world.exec(`drain ${id % 3 + 1}`, 10), /quorum would be lost/);
      await world.exec(`put a ${id}`);
      world.startNode(id);
      await world.exec(`wait member ${id} voter`);
    }
    await world.healthy();
    assert.match(await world.exec("transfer 3", 10), /it is the witness/);
  });

  slowIt("serves clients that know only the witness's address", async () => {
    const world = await Pair.formed();
    const runtime = world.world.addMachine("program").boot();
    const endpoint = nodeAddress(3);
    const client = new RaftClient({ runtime, endpoints: [endpoint], nearest: endpoint });
    await world.settle(client.triggerSnapshot());
    const refusal = await world.outcomeOf(client.triggerSnapshot({ endpoint }));
    assert.ok(refusal instanceof RefusedError);
    const pinned = await world.outcomeOf(client.query(new Uint8Array(), { endpoint }));
    assert.match(String(pinned), /Node 3 is the witness/);
    client.close();
    world.stopNode(2);
    world.endpoints = [endpoint];
    assert.equal(await world.exec("get a --consistency stale"), "1");
    assert.match(await world.exec("watch a --initial --count 1"), /put +a +1/);
    assert.match(await world.exec("snapshot save backup --consistency stale"), /from node 1,/);
    // Only the witness gets a copy of this entry, so it leads until node 2 has caught up.
    await world.exec("put a 2");
    world.stopNode(1);
    const read = world.start("get a -t 20s");
    const write = world.start("put b 1 -t 20s");
    world.startNode(2);
    assert.equal(textOf(await world.outcome(read), 0), "2");
    textOf(await world.outcome(write), 0);
    assert.match(await world.exec("events"), /node 3 became leader[^]*node 2 became leader/);
  });

  slowIt("readmits a server and a witness after raft recover rejoin", async () => {
    const world = await Pair.formed();
    for (const id of [2, 3]) {
      world.stopNode(id);
      const line = `recover rejoin --data raft-data/${id} --force --keep-nothing`;
      assert.equal((await world.execAt(id, line)).includes("one copy"), id === 2);
      world.startNode(id);
      await world.healthy();
    }
    assert.match(await world.exec("status"), /witness, /);
    world.stopNode(1);
    await world.exec("put a 2");
  });

  slowIt("reports a single copy of the data while a wiped server is replaced", async () => {
    const world = await Pair.formed();
    world.stopNode(2);
    assert.match(await world.exec(`member replace 2 4 ${nodeAddress(4)}`), /one copy/);
    assert.match(await world.exec("health", 4), /one copy: only node 1/);
    world.startNode(4, JOIN);
    await world.healthy();
  });

  slowIt("replaces a witness that lost its disk with a new witness", async () => {
    const world = await Pair.formed();
    world.stopNode(3);
    const refused = await world.outcome(world.startNode(3, `--data card --witness ${JOIN}`));
    assert.match(textOf(refused, 8), /member replace 3 4 [^]*raft start --id 4 .*--witness/);
    assert.doesNotMatch(refused.errors, /--witness.*--witness/);
    const { next } = await world.document(`member replace 3 4 ${nodeAddress(4)}`);
    assert.match(next, /--witness$/);
    world.startNode(4, `--witness ${JOIN}`);
    await world.healthy();
    assert.match(await world.exec("member remove 2"), /witness does not vote[^]*one copy/);
    assert.match(await world.exec("health"), /^healthy/);
    assert.match(await world.exec("doctor"), /node 4 has no vote, because the number of voting/);
  });

  slowIt("warns if the round trip to the witness is too long", async () => {
    const world = await Pair.formed();
    for (const [from, to] of [["node-1", "node-3"], ["node-3", "node-1"]]) {
      world.world.network.link(from!, to!).latency = {
        minMs: 200,
        typicalMs: 201,
        tailChance: 0,
        tailMs: 0,
      };
    }
    await world.pass(20_000);
    assert.match(await world.exec("doctor"), /more than a quarter of the election timeout of 1s/);
  });
});

describe("the data directory of a witness", () => {
  slowIt("counts toward a quorum, but cannot be the source of a recovery", async () => {
    const world = await Pair.formed();
    world.stopNode(2);
    await world.exec("put a 2");
    world.stopNode(1);
    world.stopNode(3);
    const plan = planRecovery([await world.survivor(3), await world.survivor(2)]);
    assert.deepEqual(
      [plan.keep?.identity.nodeId, plan.witnessAhead?.identity.nodeId, plan.hasQuorum],
      [2, 3, true],
    );
    const path = "raft-data/3";
    assert.match(
      await world.execAt(3, `recover plan ${path}`, 9),
      /cannot be recovered from its directory/,
    );
    await world.execAt(3, `recover apply --data ${path} --id 3 --confirm raft`, 10);
    await world.execAt(3, `log verify ${path}`);
    const info = JSON.parse(await world.execAt(3, `log info ${path} -o json`));
    assert.deepEqual([info.witness, info.configuration.witness], [true, 3]);
    const base = `${path}/snapshots/${info.snapshots.at(-1).file}`;
    assert.match(
      await world.execAt(3, `snapshot inspect ${base}`),
      /nothing: it is a witness snapshot/,
    );
    assert.match(
      await world.execAt(3, `snapshot restore ${base} --data new --id 1`, 10),
      /is a witness snapshot/,
    );
    await world.execAt(2, "recover apply --data raft-data/2 --id 2 --confirm raft");
    world.startNode(2);
    await world.exec("wait healthy --voters 1");
    assert.equal((await world.document("status")).witness, undefined);
  });

  it("gets a warning if syncs complete faster than an SD card could really write, whereas a server's directory gets none", async () => {
    const world = new Pair(1);
    const syncLatency = { minMs: 0.03125, typicalMs: 0.0625, tailChance: 0, tailMs: 0 };
    const runtime = world.world.addMachine("pi", { syncLatency }).boot();
    await world.settle(runtime.files.makeDirectory("data"));
    assert.equal((await world.settle(checkFsync(runtime, "data"))).status, "ok");
    assert.match((await world.settle(checkFsync(runtime, "data", true))).message, /too fast for/);
  });

  slowIt("does not form a quorum with a server that is no longer a voter", async () => {
    const world = await Pair.formed();
    world.stopNode(2);
    await world.exec("member demote 2");
    await world.fill();
    world.stopNode(3);
    const plan = planRecovery([await world.survivor(2), await world.survivor(3)]);
    assert.deepEqual([plan.keep?.identity.nodeId, plan.hasQuorum, plan.mayLose], [
      2,
      false,
      true,
    ]);
  });
});

describe("raft start --witness", () => {
  it("rejects unsupported flags before it creates a data directory", async () => {
    const world = new Pair(1);
    const refused: readonly (readonly [string, RegExp])[] = [
      [`--witness ${JOIN} --etcd node-3:2379`, /fix: +use --etcd only on the servers/],
      [`--witness ${JOIN} --state-machine counter.ts`, /fix: +use --state-machine only on the/],
      [`--witness ${JOIN} --learner`, /--learner with --witness/],
      ["--witness --bootstrap", /with --bootstrap[^]*--witness --join/],
      [`--witness --peers 3=${nodeAddress(3)}`, /with --peers[^]*--witness --join/],
      ["--witness", /without --join/],
      [`--witness-store 1GiB ${JOIN}`, /not a witness[^]*add --witness/],
    ];
    for (const [flags, message] of refused) {
      assert.match(textOf(await world.outcome(world.startNode(3, flags)), 2), message);
    }
    await world.execAt(3, "log info raft-data/3", 3);
    world.startNode(1, "--bootstrap");
    await world.exec("wait leader");
    world.stopNode(1);
    assert.match(
      textOf(await world.outcome(world.startNode(1, "--witness")), 2),
      /belongs to a server/,
    );
  });
});

describe("raft member add --witness", () => {
});

describe("a witness on a read-only file system", () => {
  it("makes the cluster degraded, and prevents the drain of a server", async () => {
    const world = await Pair.formed();
    world.machineOf(3).disk.faults.onCall = ({ kind, path }) =>
      kind === "open" && path.includes("/spare/") ? new FileError("EROFS", path, "EROFS") : "ok";
    await world.pass(WITNESS_PROBE_MS);
    assert.equal((await world.document("status")).witness.diskFault, "read_only");
    await world.exec("health", 4);
    await world.exec("doctor", 4);
    await world.exec("drain 2", 10);
    await world.exec("drain 3");
  });
});
