/** CLI tests for clusters that use discovery and automatic replacement. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  DAMAGED_DIRECTORY_FIX,
  DAMAGED_IDENTITY_FIX,
} from "../../src/core/storage/storage_advice.ts";
import { withFindAdvice } from "../../src/cli/commands/start/find_advice.ts";
import { loadLeave, loadSupervisor } from "../../src/server/library/optional_parts.ts";
import { toErrorReport } from "../../src/cli/errors/error_report.ts";
import { RaftClient } from "../../src/client/raft_client.ts";
import { BadDataError } from "../../src/base/errors.ts";
import { ClusterWatcher } from "../../src/server/pages/feeds/cluster_watcher.ts";
import type { SimulatedMachine } from "../../src/tools/simulator/world/simulated_runtime.ts";
import { FakeHost } from "./fake_host.ts";
import { LineWorld, type RunningLine, textOf } from "./line_world.ts";
import { nodeAddress, NodeLines } from "./node_lines.ts";
import { runLine } from "./run_line.ts";
import { slicedIt } from "../kit/sliced_it.ts";

await Promise.all([loadSupervisor(), loadLeave()]);

const FIND = "--find m1,m2,m3 --voters 3 --replace-after 10s";

/** Machines m1, m2 and so on, with the same command. The first three get the ids 1 to 3. */
class Fleet extends LineWorld {
  readonly lines = new Map<number, RunningLine>();
  flags = "";
  readonly #machines = new Map<number, SimulatedMachine>();

  constructor() {
    super(1, { nodeCount: 0 });
    this.endpoints = ["m1:7238", "m2:7238", "m3:7238"];
  }

  /** Starts `count` machines and makes node 1 the leader. */
  static async of(count: number, flags = ""): Promise<Fleet> {
    const fleet = new Fleet();
    fleet.flags = flags;
    for (let number = 1; number <= count; number += 1) {
      fleet.up(number);
      if (number >= 3) await fleet.exec(`wait member ${number} caught-up -t 20s`);
    }
    await fleet.exec("transfer 1");
    return fleet;
  }

  up(number: number, data = "data"): void {
    const machine = this.#machines.get(number) ?? this.world.addMachine(`m${number}`);
    this.#machines.set(number, machine);
    const where = `--listen m${number}:7238 --advertise m${number}:7238 --data ${data}`;
    const line = `start ${FIND} ${where} --insecure ${this.flags}`.trim();
    this.lines.set(number, this.start(line, machine));
  }

  kill(number: number): void {
    this.#machines.get(number)!.crash("kill");
  }

  /** Sends SIGTERM to these nodes together, expects exit code 0, and returns all nodes' logs. */
  async stop(...numbers: number[]): Promise<string> {
    const lines = numbers.map((number) => this.lines.get(number)!);
    for (const { host } of lines) host.signal("SIGTERM");
    for (const ran of await this.settle(Promise.all(lines.map(({ ended }) => ended)))) {
      textOf(ran, 0);
    }
    return [...this.lines.values()].map(({ host }) => host.standardError.text).join("");
  }

  async voters(): Promise<number[]> {
    const { members } = JSON.parse((await this.run("member ls -o json")).output);
    return members.flatMap(({ id, voter }: { id: number; voter: boolean }) => voter ? id : []);
  }
}

const slowIt = slicedIt({ oneIn: 5 });

describe("raft leave", () => {
  slowIt("transfers leadership, and swaps in a spare in one membership change", async () => {
    const fleet = await Fleet.of(4);
    await fleet.pass(5_000);
    assert.match(await fleet.exec("leave", 2), /several endpoints/);
    assert.match(await fleet.exec("leave 9", 3), /node 9 is not a member/);
    assert.match(
      await fleet.exec("leave -e m1:7238"),
      /node 1 at m1:7238 has left the cluster: node 4 replaces it as a voter/,
    );
    assert.deepEqual(await fleet.voters(), [2, 3, 4]);
    const events = await fleet.exec("events");
    assert.match(
      events,
      /became leader, term[^]*^(\S+) +node 4 became a voter\n\1 +node 1 was removed/m,
    );
    const ended = textOf(await fleet.outcome(fleet.lines.get(1)!), 8);
    assert.match(
      ended,
      /fix: +an operator removed this node; to add it again with a new id, empty/,
    );
    assert.doesNotMatch(ended, /raft start --id/);
    fleet.up(1);
    textOf(await fleet.outcome(fleet.lines.get(1)!), 8);
    fleet.up(1, "empty");
    await fleet.exec("wait member 5 caught-up -t 20s");
  });

  slowIt("skips a spare that is drained or has a full disk", async () => {
    const fleet = await Fleet.of(6);
    await fleet.exec("drain 4");
    const { disk } = fleet.lines.get(5)!.machine;
    disk.faults.capacityBytes = disk.usedBytes;
    for (let count = 0; count < 4; count += 1) await fleet.exec(`put a ${"x".repeat(30_000)}`);
    await fleet.pass(2_000);
    assert.match(await fleet.exec("status"), /node 5.*room/);
    assert.match(await fleet.exec("leave 3"), /node 6 replaces it as a voter/);
  });

  slowIt("refuses if the quorum would be lost or the node is the last voter", async () => {
    const fleet = await Fleet.of(3);
    fleet.kill(3);
    await fleet.pass(6_000);
    assert.match(await fleet.exec("leave 1", 10), /quorum would be lost[^]*start node 3 first/);
    assert.match(await fleet.exec("leader"), /^1 /);
    assert.match(await fleet.exec("leave 3"), /has one fewer voter/);
    await fleet.exec("leave 2");
    assert.match(await fleet.exec("leave 1", 10), /last voter/);
    await fleet.pass(2_000);
    assert.match(
      await fleet.exec("health", 4),
      /the cluster has 1 voter of 3: no spare is available/,
    );
    assert.match(await fleet.exec("status"), /note: node 1: the cluster has 1 voter of 3/);
  });

  slowIt("requires a node id if the endpoint is not the advertised address", async () => {
    const world = new NodeLines(1);
    world.startNode(1, "--bootstrap --advertise elsewhere:7238");
    await world.document("wait leader");
    const text = textOf(await world.run("leave"), 2);
    assert.match(text, /node-1:7238 may route to several nodes[^]*raft leave 1 -e node-1:7238/);
  });
});

describe("raft start --leave-on-stop", () => {
  slowIt("gives the vote to a spare, and exits with code 0", async () => {
    const fleet = await Fleet.of(4, "--leave-on-stop");
    assert.match(await fleet.stop(1), /Left the cluster/);
    assert.deepEqual(await fleet.voters(), [2, 3, 4]);
  });

  slowIt("stops all nodes at once within the timeout, and they can restart", async () => {
    const fleet = await Fleet.of(4, "--leave-on-stop");
    await fleet.exec("put a kept");
    const startMs = fleet.nowMs;
    const text = await fleet.stop(1, 2, 3, 4);
    assert.ok(fleet.nowMs - startMs < 4_500, `took ${fleet.nowMs - startMs} ms`);
    assert.match(text, /Stopping without leaving the cluster/);
    for (const number of [1, 2, 3, 4]) fleet.up(number);
    await fleet.exec("wait healthy --voters 3 -t 25s");
    assert.match(await fleet.exec("get a"), /^kept/);
  });

  slowIt("stops without leaving, and logs that, if there is no leader", async () => {
    const fleet = await Fleet.of(3, "--leave-on-stop --stop-timeout 1s");
    fleet.kill(1);
    fleet.kill(3);
    assert.match(await fleet.stop(2), /Stopping without leaving the cluster.*raft leave 2/);
  });

  slowIt("also works for a node started with --id", async () => {
    const world = new NodeLines(1);
    world.startNode(1, "--bootstrap");
    const flags = `--listen ${nodeAddress(2)} --insecure --join ${nodeAddress(1)} --leave-on-stop`;
    const second = world.start(`start --id 2 ${flags}`, world.world.addMachine("node-2"));
    await world.document("wait healthy --voters 2 -t 20s");
    // A paused client delays the shutdown, so the node learns of its removal while stopping.
    const slow = world.start(`status --watch -e ${nodeAddress(2)}`);
    await world.pass(500);
    slow.machine.runtime!.process.pause();
    second.host.signal("SIGTERM");
    const text = textOf(await world.outcome(second), 0);
    assert.match(text, /This node was removed/);
    assert.doesNotMatch(text, /\berror\b|Node is stopping because of an error/i);
    await world.document("wait healthy --voters 1");
  });
});

describe("a cluster with spares", () => {
  slowIt("labels them as spares, and removes a dead one like a learner", async () => {
    const fleet = await Fleet.of(4);
    assert.match(await fleet.exec("status"), /^4 +m4:7238 +spare +no +yes/m);
    assert.match(await fleet.exec("member ls"), /^3 +m3:7238 +yes +server\n4 +m4:7238 +no +spare/m);
    assert.match(await fleet.exec("top --count 1"), /^4 +m4:7238 +spare/m);
    assert.match((await fleet.run("doctor")).output, /m4:7238 responded as spare/);
    assert.match(await fleet.exec("wait member 4 voter -t 1s", 4), /node 4 is a spare/);
    for (const line of ["status", "member ls", "top --count 1"]) {
      const { members } = JSON.parse((await fleet.run(`${line} -o json`)).output);
      const spares = members.map(({ spare }: { spare?: true }) => spare);
      assert.deepEqual(spares, [undefined, undefined, undefined, true], line);
    }
    fleet.kill(4);
    assert.match(
      await fleet.exec("health", 4),
      /- spare 4 at m4:7238 is unreachable: [^]* raft member remove 4\n$/,
    );
    await fleet.exec("wait healthy -t 20s");
    const events = await fleet.exec("events");
    assert.match(events, /node 4 at m4:7238 was added to the cluster, as a spare/);
    assert.match(
      events,
      /Z +removed a learner, because node 4 has been unreachable for more than 10s/,
    );
  });

  slowIt("makes a drained spare available again after `raft undrain`", async () => {
    const fleet = await Fleet.of(4);
    await fleet.exec("drain 4");
    assert.match(await fleet.exec("status"), /node 4 is drained/);
    assert.match(await fleet.exec("undrain 4"), /node 4 is a spare/);
    await fleet.exec("wait healthy");
    assert.match(await fleet.exec("member ls"), /^4 +m4:7238 +no +spare/m);
    assert.match(await fleet.exec("events"), /node 4 is no longer drained: it is a spare again/);
  });

  slowIt("reports only once that no spare is available, even after a leader change", async () => {
    const fleet = await Fleet.of(3);
    const waits = /node 3 has been unreachable for more than 10s: no spare is available/g;
    fleet.kill(3);
    for (const leader of [1, 2]) {
      await fleet.exec(`transfer ${leader}`);
      await fleet.pass(15_000);
      assert.equal((await fleet.exec("health", 4)).match(waits)?.length, 1);
    }
    assert.equal((await fleet.exec("status")).match(waits)?.length, 1);
    fleet.up(4);
    await fleet.exec("wait healthy -t 20s");
    const events = await fleet.exec("events");
    assert.equal(events.match(waits)?.length, 1, events);
    assert.match(events, /Z +replaced node 3 with spare 4, because node 3 has been unreachable/);
  });

  slowIt("reports a dead voter as down even if a new node responds at its address", async () => {
    const fleet = await Fleet.of(3);
    fleet.kill(3);
    fleet.up(3, "empty");
    await fleet.exec("wait member 4 caught-up");
    const fault = /voter 3 at m3:7238 is unreachable: node 4 now uses its address/;
    const status = await fleet.exec("status -e m3:7238");
    assert.match(status, /^3 +m3:7238 +unknown +yes +NO.*\n4 +m3:7238 +spare +no +yes/m);
    assert.match(status, fault);
    assert.match(await fleet.exec("health", 4), fault);
    assert.match((await fleet.run("doctor")).output, /raft leave 3/);
    await fleet.exec("put a 1 -e m3:7238");
    const runtime = fleet.world.addMachine("program").boot();
    const client = new RaftClient({ runtime, endpoints: ["m3:7238"] });
    const all = await fleet.settle(client.statusOfAll());
    assert.deepEqual(all.map(({ id, voter, status }) => [id, voter, status?.nodeId]), [
      ...[[1, true, 1], [2, true, 2], [3, true, undefined], [4, false, 4]],
    ]);
    const watcher = new ClusterWatcher({ client, clock: runtime.clock, servedBy: 1 });
    const { members } = await fleet.settle(watcher.view(false));
    assert.deepEqual(members.map(({ status }) => status !== null), [true, true, false, true]);
    assert.equal(members[3]!.isSpare, true);
    watcher.close();
    client.close();
    fleet.kill(1);
    assert.match(await fleet.exec("put a 2 -t 3s", 6), /2 of 3 voters are needed, 1 responded/);
  });

  slowIt("explains how to recover if two of three disks are lost", async () => {
    const fleet = await Fleet.of(3);
    await fleet.exec("put a kept");
    await fleet.exec("wait member 3 caught-up");
    for (const number of [1, 2]) fleet.kill(number);
    for (const number of [1, 2]) fleet.up(number, "empty");
    await fleet.pass(5_000);
    for (const text of [await fleet.exec("health", 6), await fleet.exec("status")]) {
      assert.match(text, /the node at m1:7238 has no id yet: the cluster has no leader/);
      assert.match(text, /start 1 of nodes 1, 2 with its existing data[^]*raft recover plan DIR/);
    }
    const { clusterId } = JSON.parse((await fleet.run("status -o json")).output);
    await fleet.stop(3);
    const apply = `recover apply --data data --id 3 --confirm ${clusterId}`;
    const recovered = await fleet.outcome(fleet.start(apply, fleet.lines.get(3)!.machine));
    assert.match(
      textOf(recovered, 0),
      /run with --find instead: use the same start command as before/,
    );
    fleet.up(3);
    await fleet.exec("wait healthy --voters 3 -t 25s");
    assert.match(await fleet.exec("get a"), /^kept/);
  });
});

describe("raft start --find --trace", () => {
  it("can write the trace into a data directory that does not exist yet", async () => {
    const fleet = await Fleet.of(3, "--trace data/trace.jsonl");
    await fleet.stop(1);
    assert.ok(fleet.lines.get(1)!.machine.disk.content("data/trace.jsonl")!.length > 0);
  });
});

describe("an uninitialized node", () => {
  slowIt("reports to clients what it is waiting for", async () => {
    const fleet = new Fleet();
    fleet.up(1);
    await fleet.pass(2_000);
    for (const line of ["put a 1 -t 1s", "status", "health"]) {
      assert.match(await fleet.exec(line, 5), /no id yet: m2:7238 is unreachable, and may be/);
    }
  });
});

describe("raft start --self-repair", () => {
  slowIt("asks for --cluster if the name was lost with a damaged identity file", async () => {
    const fleet = await Fleet.of(3, "--self-repair --cluster shop");
    fleet.kill(3);
    fleet.lines.get(3)!.machine.disk.corrupt({ path: "data/identity", offset: 40, mask: 1 });
    fleet.flags = "--self-repair";
    fleet.up(3);
    await fleet.pass(2_000);
    const { text } = fleet.lines.get(3)!.host.standardError;
    assert.match(text, /if this node belongs to that cluster, start it with --cluster shop/);
  });
});

describe("withFindAdvice", () => {
  it("advises restarting a damaged node with the same command, without --id", () => {
    for (const fix of [DAMAGED_DIRECTORY_FIX, DAMAGED_IDENTITY_FIX]) {
      const report = toErrorReport(withFindAdvice(new BadDataError("It is bad", fix), "d"));
      assert.deepEqual([report.exit, report.message], [9, "It is bad"]);
      assert.match(
        report.fix.join("\n"),
        /raft recover rejoin[^]*rename "d" and restart this node/,
      );
      assert.doesNotMatch(report.fix.join("\n"), /member replace|raft start --id/);
    }
  });
});

describe("the discovery flags", () => {
  const refusals: Readonly<Record<string, RegExp>> = {
    "": /without --id or --find/,
    "--find a": /--find without --expect/,
    "--id 1 --expect 3": /--expect without --find/,
    "--id 1 --voters 3": /--voters without --find/,
    "--find a --expect 3 --replace-after 1m": /--replace-after without --voters/,
    "--find a --voters 3 --id 2": /--id with --find[^]*--data raft-data\/2/,
    "--find a --voters 3 --expect 5": /--expect 5 with --voters 3[^]*omit --expect/,
    "--find a --voters 3 --bootstrap": /--bootstrap with --find/,
    "--find a --voters 3 --peers 1=a:1": /--peers with --find/,
    "--find a --voters 3 --join a:1": /--join with --find/,
    "--find a --voters 3 --replace-after 2s": /at least 3 times --election-timeout/,
    "--find a --voters 3 --listen 127.0.0.1:0": /port 0 with --find/,
    "--find a --voters 3 --advertise 0.0.0.0:1": /wildcard/,
    "--find a --voters 10": /--voters/,
    "--find http://a --voters 3": /it is a URL/,
  };
  for (const [flags, message] of Object.entries(refusals)) {
    it(`are rejected if they are "${flags}"`, async () => {
      assert.match(textOf(await new Fleet().run(`start ${flags}`.trim()), 2), message);
    });
  }

  it("are validated by raft config check", async () => {
    const check = async (settings: object): Promise<string> => {
      const host = new FakeHost();
      host.files.set("raft.json", JSON.stringify(settings));
      const { exit, output, errors } = await runLine("config check raft.json", { host });
      return `${exit} ${output}${errors}`;
    };
    const all = { find: "a,b", expect: 3, voters: 3, replaceAfter: "1m", selfRepair: true };
    assert.match(await check({ ...all, leaveOnStop: true }), /^0 .*6 settings, all valid/);
    assert.match(await check({ ...all, id: 1 }), /would reject .*--id with --find/);
    assert.match(await check({ ...all, find: "a b:x" }), /would reject .*"b:x"/);
  });
});
