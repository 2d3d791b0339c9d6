/** An incident report leads with the impact and its cause, and claims only what was recorded. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Outage } from "../../../../src/tools/incident/report/report.ts";
import type { CrashKind } from "../../../../src/tools/simulator/world/simulated_process.ts";
import { machineName } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { reportOf, ReportWorld, type Size } from "./report_world.ts";

interface Case {
  readonly name: string;
  readonly size?: Size;
  /** Injects the faults. Node 1 is the leader at first. */
  readonly inject: (world: ReportWorld) => Promise<unknown>;
  /** The nodes whose recordings are left out of the file. */
  readonly without?: readonly NodeId[];
  /** The outages as `describeOutage` prints them, oldest first. */
  readonly outages: readonly string[];
  /** The index of the outage in the headline, if it is not the last one. */
  readonly main?: number;
  /** The range of that outage's duration, in seconds. */
  readonly seconds?: readonly [number, number];
}

function describeOutage({ cause, nodes, certainty, isOngoing, isUndated }: Outage): string {
  return [cause, nodes.join(), certainty, isOngoing && "ongoing", isUndated && "undated"]
    .filter(Boolean).join(" ");
}

function crash(world: ReportWorld, ids: readonly NodeId[], kind: CrashKind = "kill"): void {
  for (const id of ids) world.cluster.crash(world.node(id), kind);
}

/** Starts the nodes 400 ms apart, and waits for the cluster to recover. */
async function restart(world: ReportWorld, ids: readonly NodeId[]): Promise<void> {
  for (const id of ids) {
    world.cluster.start(world.node(id));
    await world.write(400);
  }
  await world.write(3_000);
}

async function downFor5s(
  world: ReportWorld,
  ids: readonly NodeId[],
  kind?: CrashKind,
): Promise<void> {
  crash(world, ids, kind);
  await world.write(5_000);
  await restart(world, ids);
}

/** Separates the groups from each other for 4 s. */
async function partition(world: ReportWorld, ...groups: NodeId[][]): Promise<void> {
  const selections = groups.slice(1).map((group, index) => ({
    from: group.map(machineName),
    to: groups.slice(0, index + 1).flat().map(machineName),
    bothWays: true,
  }));
  for (const selection of selections) world.world.network.cut(selection);
  await world.write(4_000);
  for (const selection of selections) world.world.network.mend(selection);
  await world.write(4_000);
}

async function pause(world: ReportWorld, id: NodeId): Promise<void> {
  const { process } = world.node(id).machine.runtime!;
  process.pause();
  await world.write(4_000);
  process.resume();
  await world.write(3_000);
}

/** The simulator restarts a stopped node after 500 ms. */
async function stopAll(world: ReportWorld): Promise<void> {
  for (const id of [3, 2, 1]) await world.settle(world.node(id).running!.stop({ handOver: false }));
}

const cases: readonly Case[] = [{
  name: "no outage if a follower is down",
  inject: (world) => downFor5s(world, [2]),
  outages: [],
}, {
  name: "no outage if a follower is isolated",
  inject: (world) => partition(world, [1, 2], [3]),
  outages: [],
}, {
  name: "no outage if the only recorded node restarts",
  inject: (world) => downFor5s(world, [2]),
  without: [1, 3],
  outages: [],
}, {
  name: "both a paused node and a node that failed much earlier as causes",
  async inject(world) {
    crash(world, [3]);
    await world.write(6_000);
    await pause(world, 2);
  },
  outages: ["quorum_lost 2,3 exact"],
  seconds: [4, 6.5],
}, {
  name: "the leader as the only cause, if the other fault leaves a quorum",
  size: { nodeCount: 5 },
  async inject(world) {
    crash(world, [5]);
    await world.write(1_000);
    await pause(world, 1);
  },
  outages: ["leader_lost 1 exact"],
}, {
  name: "an isolated leader",
  inject: (world) => partition(world, [1], [2, 3]),
  outages: ["leader_lost 1 exact"],
  seconds: [1, 2.5],
}, {
  name: "a partition without a majority",
  inject: (world) => partition(world, [1], [2], [3]),
  outages: ["quorum_lost 1,2,3 exact"],
  seconds: [4, 7],
}, {
  name: "a partition while a node is down",
  async inject(world) {
    crash(world, [3]);
    await partition(world, [1], [2]);
  },
  outages: ["quorum_lost 1,2,3 exact"],
}, {
  name: "no certain outage if only the minority is recorded",
  inject: (world) => partition(world, [1], [2, 3]),
  without: [2, 3],
  outages: ["quorum_lost 2,3 unconfirmed"],
}, {
  name: "no outage if the witness is down",
  size: { witness: true },
  inject: (world) => downFor5s(world, [3]),
  outages: [],
}, {
  name: "an outage if a server and the witness are down",
  size: { witness: true },
  inject: (world) => downFor5s(world, [2, 3]),
  outages: ["quorum_lost 2,3 exact"],
  seconds: [5, 8],
}, {
  name: "an outage if both servers are down and only the witness runs",
  size: { witness: true },
  inject: (world) => downFor5s(world, [1, 2]),
  without: [3],
  outages: ["quorum_lost 1,2 at_most"],
  seconds: [5, 8],
}, {
  name: "the longest of several outages first",
  async inject(world) {
    await downFor5s(world, [2, 3]);
    await world.write(2_000);
    crash(world, [world.cluster.leader!.id]);
    await world.write(2_000);
  },
  outages: ["quorum_lost 2,3 exact", "leader_lost 1 exact"],
  main: 0,
}, {
  name: "an ongoing outage first, even if an earlier one was longer",
  async inject(world) {
    await downFor5s(world, [2, 3]);
    crash(world, [2, 3]);
    await world.write(2_000);
  },
  without: [2, 3],
  outages: ["quorum_lost 2,3 exact", "quorum_lost 2,3 at_least ongoing"],
  seconds: [1.5, 2.1],
}, {
  name: "the whole time in which all nodes were down",
  inject: (world) => downFor5s(world, [2, 1, 3]),
  outages: ["quorum_lost 1,2,3 at_most"],
  seconds: [5, 8],
}, {
  name: "a power failure of all nodes, one of which has no recording",
  async inject(world) {
    // The recorder syncs its file one second after the first election.
    await world.write(1_000);
    await downFor5s(world, [2, 1, 3], "power_loss");
  },
  without: [3],
  outages: ["quorum_lost 1,2 at_most"],
  seconds: [5, 9],
}, {
  name: "an unknown outage start if a power failure erased the earlier recordings",
  inject: (world) => downFor5s(world, [2, 3, 1], "power_loss"),
  without: [3],
  outages: ["unknown unconfirmed undated"],
}, {
  name: "an unknown outage start if only one node recorded the outage",
  inject: (world) => downFor5s(world, [2, 1, 3]),
  without: [1, 3],
  outages: ["quorum_lost 1,2,3 at_least undated"],
}, {
  name: "an unknown outage start if the recorders were idle before the outage",
  async inject(world) {
    await world.pass(70_000);
    await downFor5s(world, [2, 1, 3]);
  },
  outages: ["quorum_lost 1,2,3 at_least undated"],
  seconds: [0, 3],
}, {
  name: "the exact length of a clean shutdown of all nodes",
  async inject(world) {
    await stopAll(world);
    await world.write(3_000);
  },
  outages: ["quorum_lost 1,2,3 exact"],
  seconds: [0.5, 3],
}, {
  name: "a cluster that was shut down when the recording ended",
  inject: stopAll,
  outages: ["quorum_lost 2,3 at_least ongoing"],
}];

describe("the report of an incident", () => {
  for (const one of sliceOf(cases, { oneIn: 5 })) {
    it(`shows the expected write outages and headline for ${one.name}`, async () => {
      const world = await ReportWorld.open(one.size);
      assert.equal(world.first.id, 1);
      await one.inject(world);
      const story = await reportOf(await world.save(one.without?.map((id) => world.node(id))));
      const { verdict, episodes, outages, moments } = story;
      const report = [verdict, ...episodes.flatMap(({ sentences }) => sentences)].join("\n  ");
      assert.deepEqual(outages.map(describeOutage), one.outages, report);
      assert.deepEqual(
        moments.filter(({ kind }) => kind === "no_commit").map((m) => [m.atMs, m.untilMs]),
        outages.filter(({ isUndated }) => !isUndated).map(({ span }) => span),
      );
      const main = outages.at(one.main ?? -1);
      if (main === undefined) return assert.match(story.headline, /no interruption of writes/);
      assert.ok(verdict.startsWith(main.headline), report);
      assert.equal(episodes.find(({ isMain }) => isMain)!.sentences[0], main.headline);
      const [least, most] = one.seconds ?? [0, Infinity];
      assert.ok(least * 1_000 <= main.durationMs && main.durationMs <= most * 1_000, report);
    });
  }

  it("dates a node's failure to the last contact with it if the node that observed the failure has itself restarted", async () => {
    const world = await ReportWorld.open();
    await downFor5s(world, [2, 1, 3]);
    const { moments } = await reportOf(await world.save());
    const times = moments.filter(({ kind }) => kind === "ended").map(({ atMs }) => atMs);
    assert.equal(times.length, 3);
    assert.ok(Math.max(...times) - Math.min(...times) < 500, `${times}`);
  });

  it("limits the start and end of an outage to the time that the recordings cover", async () => {
    // With this seed, the power loss takes the last two seconds of the leader's recording.
    const size = { nodeCount: 3, witness: true, segmentBytes: 65_536, blackBoxBytes: 4 << 20 };
    const world = new ReportWorld(4, size);
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    await world.write(3_000);
    crash(world, [1], "power_loss");
    await world.write(500);
    await restart(world, [1]);
    const { outages } = await reportOf(await world.save([world.node(2)]));
    assert.equal(outages.length, 1);
    const { span, durationMs } = outages[0]!;
    assert.ok(span[1] - span[0] <= durationMs + 1, `${span} is longer than ${durationMs} ms`);
  });
});
