/** A node persists how long it promised not to vote, so that leader leases survive its restart. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RaftError } from "../../../../src/base/errors.ts";
import type { RaftTiming } from "../../../../src/server/node/options/derived_options.ts";
import {
  savePromiseDuration,
  savePromiseLater,
  startupNoVoteMs,
} from "../../../../src/server/node/storage/remembered_promises.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { decodeSum } from "../../../core/state_machine/counter_machine.ts";
import { type MemberNode, MembershipWorld } from "../cluster/membership_world.ts";

type Directory = Parameters<typeof savePromiseDuration>[0];
type Note = number | null;

/** An in-memory data directory that records each saved promise duration. */
function directoryWith(promiseMs: Note): Directory & { saves: Note[] } {
  const directory = {
    identity: { promiseMs } as Directory["identity"],
    saves: [] as Note[],
    saveIdentity: (identity: Directory["identity"]): Promise<void> => {
      directory.identity = identity;
      directory.saves.push(identity.promiseMs);
      return Promise.resolve();
    },
  };
  return directory;
}

function timing(leaseReads: boolean, electionTimeoutMs = 1_000): RaftTiming {
  return { heartbeatMs: 100, electionTimeoutMs, leaseReads };
}

/** Returns the result of a lease read, or null if the node has no lease. */
async function leaseRead(world: MembershipWorld, { raft }: MemberNode): Promise<number | null> {
  try {
    const asked = raft!.query(new Uint8Array(0), { consistency: "lease", maxAgeMs: 0 });
    return decodeSum((await world.settle(asked)).result);
  } catch (error) {
    assert.ok(error instanceof RaftError, `${error}`);
    return null;
  }
}

describe("a node's promise not to vote during a leader lease", () => {
  it("has its duration saved to disk at startup only if that duration is longer than the one already saved", async () => {
    for (
      const [before, timed, saves, warnings] of [
        [0, timing(true), [1_000], 0],
        [null, timing(true), [1_000], 0],
        [1_000, timing(true), [], 0],
        [1_000, timing(true, 2_500.7), [2_500], 0],
        [1_000, timing(true, 100_000), [65_535], 0],
        [20_000, timing(true), [], 1],
        [20_000, timing(false), [], 1],
        [0, timing(false), [], 0],
        [null, timing(false), [], 0],
      ] as const
    ) {
      const directory = directoryWith(before);
      const warned: string[] = [];
      await savePromiseDuration(directory, timed, { warn: (message) => void warned.push(message) });
      assert.deepEqual([directory.saves, warned.length], [saves, warnings]);
    }
  });

  it("lasts at least one election timeout after a restart, unless the saved duration is zero", () => {
    const waits = [0, null, 1_000, 300, 20_000].map((promiseMs) =>
      startupNoVoteMs({ promiseMs }, { electionTimeoutMs: 1_000 })
    );
    assert.deepEqual(waits, [0, 1_000, 1_000, 1_000, 20_000]);
  });

  it("has its persisted duration lowered to the current setting once the longer earlier promise expires, unless the node has stopped", async () => {
    for (
      const [before, leaseReads, stops, startupPromiseMs, wanted] of [
        [null, false, false, 1_000, [0]],
        [1_000, false, false, 1_000, [0]],
        [20_000, false, false, 20_000, [0]],
        [20_000, true, false, 20_000, [1_000]],
        [20_000, true, true, 20_000, []],
        [1_000, true, false, 1_000, []],
        [0, false, false, 1_000, []],
      ] as const
    ) {
      const clock = new DriverClock();
      const noted: number[] = [];
      savePromiseLater({
        ...timing(leaseReads),
        clock,
        identity: { promiseMs: before },
        identityWriter: { saveUnlessClosed: ({ promiseMs }) => void noted.push(promiseMs!) },
        stopped: stops ? Promise.resolve() : new Promise(() => {}),
      });
      await clock.pass(startupPromiseMs - 1);
      assert.deepEqual(noted, []);
      await clock.pass(2);
      assert.deepEqual(noted, wanted);
    }
  });

  for (const leaseReads of [true, false]) {
    const [how, waits] = leaseReads ? ["with", "waits"] : ["without", "need not wait"];
    it(`a node killed soon after its start ${waits} for an election timeout after it restarts before a leader is elected, ${how} lease reads`, async () => {
      const timing = { leaseReads, electionTimeoutMs: 60_000 };
      const world = await MembershipWorld.grown("early", 3, timing);
      for (const id of [1, 2, 3]) world.kill(id);
      for (const id of [1, 2, 3]) {
        world.start(id, { ...timing, formation: { kind: "existing" } });
      }
      const startMs = world.world.scheduler.nowMs;
      await world.until(() => world.leader !== null, { withinMs: 300_000 });
      const tookMs = world.world.scheduler.nowMs - startMs;
      assert.equal(tookMs >= 60_000, leaseReads, `it took ${tookMs} ms`);
      for (const id of [1, 2, 3]) world.kill(id);
    });
  }

  for (const leaseReads of [true, false]) {
    const how = leaseReads ? "with" : "without";
    it(`is still honored after a restart with a shorter election timeout, ${how} lease reads`, async () => {
      const promised = { leaseReads: true, electionTimeoutMs: 8_000 };
      const world = await MembershipWorld.grown("shorter", 3, promised);
      const old = world.leader!;
      await world.settle(old.raft!.propose(Uint8Array.of(1)));
      await world.pass(500);
      assert.equal(await leaseRead(world, old), 1);
      const others = [1, 2, 3].filter((id) => id !== old.id);
      world.cut(old.id, others);
      const startMs = world.world.scheduler.nowMs;
      // Restart twice, because the promise must survive a second restart too.
      for (let life = 1; life <= 2; life += 1) {
        for (const id of others) world.kill(id);
        for (const id of others) {
          const formation = { kind: "existing" } as const;
          world.start(id, { formation, leaseReads, electionTimeoutMs: 1_000 });
        }
        await world.pass(1_500);
      }
      const leads = () => others.some((id) => world.node(id).raft?.status().role === "leader");
      await world.until(leads);
      const tookMs = world.world.scheduler.nowMs - startMs;
      assert.ok(tookMs > 1_500 + 8_000, `it took ${tookMs} ms`);
      assert.ok(tookMs < 1_500 + 8_000 + 3_000, `it took ${tookMs} ms`);
      const next = world.node(
        others.find((id) => world.node(id).raft!.status().role === "leader")!,
      );
      await world.settle(next.raft!.propose(Uint8Array.of(1)));
      assert.equal(await leaseRead(world, old), null);
      // After the promise has expired, a restart must not wait for it again.
      await world.pass(500);
      world.cut(old.id, others, true);
      await world.pass(2_000);
      for (const id of others) world.kill(id);
      for (const id of others) {
        world.start(id, { formation: { kind: "existing" }, leaseReads, electionTimeoutMs: 1_000 });
      }
      world.kill(old.id);
      await world.until(leads, { withinMs: 4_000 });
    });
  }
});
