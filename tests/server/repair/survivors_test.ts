/** Tests which surviving data directory a recovery keeps, and whether writes may be lost. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { describe, it } from "node:test";
import { hasQuorum } from "../../../src/core/consensus/quorum.ts";
import { HardStateFile } from "../../../src/core/storage/directory/hard_state_file.ts";
import { readIdentity, writeIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import {
  planRecovery,
  readSurvivor,
  type RecoveryPlan,
  type SurvivingDirectory,
  votersOf,
} from "../../../src/server/repair/survivors.ts";
import type { Configuration, Member, NodeId } from "../../../src/base/types.ts";
import type { Identity } from "../../../src/wire/messages/storage_codec.ts";
import { DataWorld, putEntry } from "../../cli/commands/log/data_world.ts";

function instanceOf(id: NodeId): string {
  return `${id}`.repeat(32);
}

function membersOf(ids: readonly NodeId[]): Member[] {
  return ids.map((id) => ({ id, address: `n${id}:1`, instanceId: instanceOf(id) }));
}

function configurationOf(
  voters: readonly NodeId[],
  votersOld: readonly NodeId[] = [],
): Configuration {
  const members = { voters: membersOf(voters), votersOld: membersOf(votersOld) };
  return { ...members, learners: [], promotions: [], drained: [], format: 1 };
}

/** An intact data directory of node `id` in a cluster of three voters. */
function survivor(id: NodeId, other: Partial<SurvivingDirectory> = {}): SurvivingDirectory {
  return {
    path: `d${id}`,
    identity: { nodeId: id, instanceId: instanceOf(id) } as Identity,
    term: 5,
    votedFor: 0,
    lastIndex: 10,
    lastTerm: 5,
    snapshotIndex: 0,
    configuration: { index: 1, configuration: configurationOf([1, 2, 3]) },
    problems: [],
    excluded: null,
    isInUse: false,
    ...other,
  };
}

function outcome({ keep, hasQuorum, mayLose, missing }: RecoveryPlan) {
  return { keep: keep?.identity.nodeId ?? null, hasQuorum, mayLose, missing };
}

function subsets(ids: readonly NodeId[]): NodeId[][] {
  return ids.reduce<NodeId[][]>((all, id) => [...all, ...all.map((set) => [...set, id])], [[]]);
}

describe("planRecovery", () => {
  it("keeps the log with the highest last term, and the longest log on a tie", () => {
    const short = survivor(1, { lastTerm: 6, lastIndex: 3 });
    const long = survivor(2, { lastTerm: 5, lastIndex: 300 });
    const longer = survivor(3, { lastTerm: 6, lastIndex: 4 });
    assert.equal(planRecovery([long, short]).keep, short);
    assert.equal(planRecovery([short, long]).keep, short);
    assert.equal(planRecovery([short, longer, long]).keep, longer);
  });

  it("never keeps a survivor that is damaged, excluded or has no configuration", () => {
    const best = { lastTerm: 9, lastIndex: 99 };
    const sound = survivor(1);
    for (
      const fault of [{ problems: ["bad"] }, { excluded: "it was removed" }, {
        configuration: null,
      }]
    ) {
      const plan = planRecovery([survivor(2, { ...best, ...fault }), sound]);
      assert.deepEqual(outcome(plan), { ...outcome(planRecovery([sound])), keep: 1 });
      assert.deepEqual(plan.missing, [2, 3]);
      assert.deepEqual(outcome(planRecovery([survivor(2, fault)])), {
        keep: null,
        hasQuorum: false,
        mayLose: true,
        missing: [],
      });
    }
  });

  it("reports whether a quorum survives and whether writes may be lost if 1 of 3, 2 of 3 or 2 of 4 voters survive", () => {
    assert.deepEqual(outcome(planRecovery([survivor(2)])), {
      keep: 2,
      hasQuorum: false,
      mayLose: true,
      missing: [1, 3],
    });
    assert.deepEqual(outcome(planRecovery([survivor(1), survivor(3)])), {
      keep: 1,
      hasQuorum: true,
      mayLose: false,
      missing: [2],
    });
    const configuration = { index: 1, configuration: configurationOf([1, 2, 3, 4]) };
    assert.deepEqual(
      outcome(planRecovery([survivor(1, { configuration }), survivor(2, { configuration })])),
      { keep: 1, hasQuorum: false, mayLose: false, missing: [3, 4] },
      "every majority of four includes one of the two",
    );
  });

  it("does not count a data directory as a voter if it has a voter's node id but was wiped and has a new instance id", () => {
    const wiped = survivor(2, { identity: { nodeId: 2, instanceId: instanceOf(8) } as Identity });
    assert.deepEqual(outcome(planRecovery([survivor(1), wiped])), {
      keep: 1,
      hasQuorum: false,
      mayLose: true,
      missing: [2, 3],
    });
  });

  it("agrees with an exhaustive search of all quorums on whether a quorum survives and whether committed writes may be lost", () => {
    let plans = 0;
    for (const [voters, old] of [[[1, 2, 3], []], [[1, 2, 3, 4], []], [[1, 2, 3], [3, 4, 5]]]) {
      const configuration = configurationOf(voters!, old!);
      const ids = votersOf(configuration);
      assert.deepEqual(ids, [...new Set([...voters!, ...old!])].sort((a, b) => a - b));
      const quorums = subsets(ids).filter((set) =>
        hasQuorum(configuration, (id) => set.includes(id))
      );
      for (const given of subsets(ids)) {
        if (given.length === 0) continue;
        const stored = { index: 1, configuration };
        const plan = planRecovery(given.map((id) => survivor(id, { configuration: stored })));
        const isOutside = (set: readonly NodeId[]) => set.every((id) => !given.includes(id));
        assert.deepEqual(
          { mayLose: plan.mayLose, hasQuorum: plan.hasQuorum, missing: plan.missing },
          {
            mayLose: quorums.some(isOutside),
            hasQuorum: quorums.some((set) => set.every((id) => given.includes(id))),
            missing: ids.filter((id) => !given.includes(id)),
          },
          `${given} of ${voters} and ${old}`,
        );
        plans += 1;
      }
    }
    assert.equal(plans, 7 + 15 + 31);
  });
});

describe("readSurvivor", () => {
  const read = (world: DataWorld) => readSurvivor(world.runtime, world.path);

  it("reports the state of an intact directory, and whether it is in use", async () => {
    const world = await DataWorld.create([[putEntry("a", "1")], [putEntry("b", "2")]]);
    const found = await read(world);
    assert.deepEqual(
      [found.term, found.votedFor, found.lastIndex, found.lastTerm, found.snapshotIndex],
      [1, 1, 3, 1, 0],
    );
    assert.deepEqual([found.problems, found.excluded, found.isInUse], [[], null, false]);
    assert.equal(found.configuration?.index, 1);
    const lock = await world.runtime.files.lock(`${world.path}/lock`);
    assert.equal((await read(world)).isInUse, true);
    await lock.release();
    await world.dispose();
  });

  it("takes the last index from a snapshot that is ahead of the log", async () => {
    const world = await DataWorld.create([[putEntry("a", "1")]]);
    await world.writeSnapshot(9, [Uint8Array.of(1)]);
    const found = await read(world);
    assert.deepEqual([found.lastIndex, found.lastTerm, found.snapshotIndex], [9, 1, 9]);
    await world.dispose();
  });

  it("reports a damaged log, hard state or snapshot, and the plan skips it", async () => {
    const template = await DataWorld.create([[putEntry("a", "1")], [putEntry("b", "2")]]);
    const cases: readonly (readonly [(world: DataWorld) => Promise<void>, RegExp])[] = [
      [(world) => world.flip(world.segment(), 512 + 70), /checksum mismatch/],
      [(world) => rm(`${world.path}/hard_state`), /hard_state/],
      [
        (world) => world.change(`${world.path}/hard_state`, () => new Uint8Array(8192)),
        /hard_state: copy A is damaged.*\nhard_state: copy B is damaged/,
      ],
      [(world) => rm(`${world.path}/log`, { recursive: true }), /log/],
      [
        async (world) => {
          const path = await world.writeSnapshot(2, [new Uint8Array(700)]);
          await world.flip(path, 700);
        },
        /snapshot/,
      ],
      [
        async (world) => {
          await HardStateFile.create(world.runtime, `${world.path}/hard_state`);
        },
        /hard_state: its term is 0, but entry 3 has term 1/,
      ],
    ];
    for (const [harm, wanted] of cases) {
      const world = await template.copy();
      await harm(world);
      const { problems, lastIndex } = await read(world);
      assert.match(problems.join("\n"), wanted);
      assert.ok(lastIndex <= 3);
      assert.equal(planRecovery([await read(world)]).keep, null);
      await world.dispose();
    }
    await template.dispose();
  });

  it("excludes a node that was removed, never joined or was partly recovered", async () => {
    const cases = [
      [{ removed: true }, /it was removed/],
      [{ born: false }, /never joined/],
      [
        { recovery: { clusterId: "d".repeat(32), instanceId: instanceOf(4) } },
        /interrupted in this directory/,
      ],
    ] as const;
    const template = await DataWorld.create();
    for (const [change, wanted] of cases) {
      const world = await template.copy();
      const { runtime, path } = world;
      await writeIdentity(runtime, path, { ...await readIdentity(runtime, path), ...change });
      const found = await read(world);
      assert.match(found.excluded ?? "", wanted);
      assert.deepEqual(found.problems, []);
      await world.dispose();
    }
    await template.dispose();
  });
});
