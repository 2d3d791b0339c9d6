import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Timer } from "../../../src/core/consensus/input.ts";
import { SuccessionTurns, Timers } from "../../../src/core/driver/timers.ts";
import type { Random } from "../../../src/base/runtime/runtime.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { MembershipWorld } from "../../server/node/cluster/membership_world.ts";
import { ManualClock } from "../../kit/manual_clock.ts";
import { configurationWith } from "../../kit/configurations.ts";

const OPTIONS = { heartbeatMs: 100, electionTimeoutMs: 1_000 };

/** A clock that can fire timers early and simulate a process pause. */
class UnevenClock extends ManualClock {
  override defer = () => assert.fail("timers defer nothing");

  /** Fires the only pending timer `byMs` before it is due. */
  fireEarly(byMs: number): void {
    const [timer] = [...this.timers];
    assert.equal(this.timers.size, 1);
    this.atMs = timer!.dueMs - byMs;
    this.timers.delete(timer!);
    timer!.callback();
  }

  /** Advances time without running timers, then fires those that are overdue. */
  pause(durationMs: number): void {
    this.atMs += durationMs;
    this.advance(this.atMs);
  }
}

/** Returns the part of the consensus state that the timers read. */
function factsOf(
  facts: { voters: number[]; nodeId: number; leaderId: number | null; witness?: number },
) {
  const { voters, nodeId, leaderId, witness } = facts;
  const configuration = { ...configurationOf(voters), ...(witness && { witness }) };
  return { nodeId, leaderId, term: 1, configuration };
}

type Facts = ReturnType<typeof factsOf>;

class TimersWorld {
  readonly clock = new UnevenClock();
  /** Expiries with their times. "turn" is this node's turn to campaign after a leader timeout. */
  readonly expired: [Timer | "turn", number][] = [];
  readonly timers: Timers;
  /** The random value, from 0 to 1, that determines the next election timeout. */
  fraction = 0.5;

  constructor(
    startupPromiseMs = 0,
    consensus: Facts = factsOf({ voters: [], nodeId: 1, leaderId: null }),
  ) {
    const random: Random = {
      uint32: () => Math.floor(this.fraction * 0xffffffff),
      fill: (target) => target,
    };
    this.timers = new Timers(
      { ...OPTIONS, clock: this.clock, random, startupPromiseMs, consensus },
      {
        push: (input) => {
          if (input.type === "leaderSilent") {
            return void this.expired.push([
              "turn",
              this.clock.atMs,
            ]);
          }
          assert.ok(input.type === "timer");
          this.expired.push([input.timer, this.clock.atMs]);
        },
      },
    );
  }

  names(): string[] {
    return this.expired.map(([timer]) => timer);
  }

  arm(timer: Timer): void {
    this.timers.applyChange({ timer, armed: true });
  }

  /** Simulates a message from the leader at `atMs`. */
  heartbeatAt(atMs: number): void {
    this.clock.advance(atMs);
    this.arm("election");
    this.arm("leaderContact");
  }

  /** Advances five seconds and returns each expiry with its delay in milliseconds. */
  nextExpiries(): string[] {
    const { atMs } = this.clock;
    this.expired.length = 0;
    this.clock.advance(atMs + 5_000);
    return this.expired.map(([name, dueMs]) => `${name} ${Math.round(dueMs - atMs)}`);
  }

  cancel(timer: Timer): void {
    this.timers.applyChange({ timer, armed: false });
  }
}

describe("Timers", () => {
  it("a new lease promise does not shorten a longer promise that was made before the restart", () => {
    for (
      const [startupPromiseMs, wanted] of [[0, [1_400, 7_000]], [5_000, [5_000, 7_000]]] as const
    ) {
      const world = new TimersWorld(startupPromiseMs);
      world.arm("promise");
      world.clock.advance(400);
      world.arm("promise");
      world.clock.advance(6_000);
      world.arm("promise");
      world.clock.advance(9_000);
      assert.deepEqual(world.expired, wanted.map((atMs) => ["promise", atMs]));
    }
  });

  it("expire once each, after their delays", () => {
    const world = new TimersWorld();
    for (const timer of ["heartbeat", "commitNotice", "leaderContact", "quorum"] as const) {
      world.arm(timer);
    }
    world.clock.advance(5_000);
    assert.deepEqual(world.expired, [
      ["commitNotice", 10],
      ["heartbeat", 100],
      ["leaderContact", 1_000],
      ["quorum", 1_000],
    ]);
    assert.equal(world.clock.waiting, 0);
  });

  it("choose a random election timeout between 1 and 2 times the setting", () => {
    const cases = [[0, 1_000, 1_000], [0.5, 1_499, 1_501], [1, 1_999, 2_000]] as const;
    for (const [fraction, fromMs, toMs] of cases) {
      const world = new TimersWorld();
      world.fraction = fraction;
      world.arm("election");
      world.clock.advance(5_000);
      const atMs = world.expired[0]![1];
      assert.ok(atMs >= fromMs && atMs <= toMs, `${atMs} of ${fraction}`);
    }
  });

  it("restart their delay when armed again", () => {
    const world = new TimersWorld();
    world.arm("election");
    for (let atMs = 100; atMs <= 3_000; atMs += 100) {
      world.clock.advance(atMs);
      world.arm("election");
    }
    assert.deepEqual(world.expired, []);
    world.clock.advance(10_000);
    assert.deepEqual(world.names(), ["election"]);
    const atMs = world.expired[0]![1];
    assert.ok(atMs >= 4_499 && atMs <= 4_501, `expired at ${atMs}`);
  });

  it("report an expiry as obsolete if the timer was armed again or cancelled before the expiry was processed (bug: stale lease read)", () => {
    const world = new TimersWorld();
    world.arm("promise");
    world.clock.advance(1_000);
    world.arm("promise");
    assert.equal(world.timers.takeObsoleteExpiry("promise"), true);
    world.clock.advance(2_000);
    assert.equal(world.timers.takeObsoleteExpiry("promise"), false);
    world.arm("promise");
    world.clock.advance(3_000);
    world.cancel("promise");
    assert.equal(world.timers.takeObsoleteExpiry("promise"), true);
    assert.deepEqual(world.names(), ["promise", "promise", "promise"]);
  });

  it("create few runtime timers even if armed often", () => {
    const world = new TimersWorld();
    for (let atMs = 1; atMs <= 3_000; atMs += 1) {
      world.clock.advance(atMs);
      world.arm("election");
      world.arm("leaderContact");
    }
    assert.ok(world.clock.setCount <= 12, `${world.clock.setCount} timers were set`);
    assert.deepEqual(world.expired, []);
  });

  it("expire earlier if armed again with an earlier deadline", () => {
    const world = new TimersWorld();
    world.fraction = 1;
    world.arm("election");
    world.fraction = 0;
    world.arm("election");
    world.clock.advance(1_001);
    assert.deepEqual(world.expired, [["election", 1_000]]);
    world.clock.advance(10_000);
    assert.equal(world.expired.length, 1);
  });

  it("do not expire after cancellation unless armed again", () => {
    const world = new TimersWorld();
    world.arm("heartbeat");
    world.cancel("heartbeat");
    world.clock.advance(50);
    world.arm("heartbeat");
    world.clock.advance(149);
    assert.deepEqual(world.expired, []);
    world.clock.advance(500);
    assert.deepEqual(world.expired, [["heartbeat", 150]]);
    world.arm("quorum");
    world.cancel("quorum");
    world.clock.advance(5_000);
    assert.equal(world.expired.length, 1);
    assert.equal(world.clock.waiting, 0);
  });

  it("expire without spinning if the runtime fires slightly early", () => {
    const world = new TimersWorld();
    world.arm("heartbeat");
    world.clock.fireEarly(0.6);
    assert.equal(world.expired.length, 1);
    assert.equal(world.clock.setCount, 1);
  });

  it("are rescheduled if the runtime fires much too early", () => {
    const world = new TimersWorld();
    world.arm("heartbeat");
    world.clock.fireEarly(40);
    assert.deepEqual(world.expired, []);
    world.clock.advance(1_000);
    assert.deepEqual(world.expired, [["heartbeat", 100]]);
    assert.equal(world.clock.setCount, 2);
  });

  it("an election timer that fires a full timeout late, as after a process pause, restarts instead of starting an election (bug: pause mistaken for a failure)", () => {
    const world = new TimersWorld();
    world.arm("election");
    world.clock.pause(10_000);
    assert.deepEqual(world.expired, []);
    world.clock.advance(11_498);
    assert.deepEqual(world.expired, []);
    world.clock.advance(11_502);
    assert.deepEqual(world.names(), ["election"]);
  });

  it("an election timer still fires, instead of being restarted, if a process pause delayed it only slightly (bug: pause mistaken for a failure)", () => {
    const world = new TimersWorld();
    world.fraction = 0;
    world.arm("election");
    world.clock.pause(2_000);
    assert.deepEqual(world.expired, [["election", 2_000]]);
  });

  it("overdue heartbeat and quorum timers fire immediately when a paused process resumes (bug: pause mistaken for a failure)", () => {
    const world = new TimersWorld();
    world.arm("heartbeat");
    world.arm("quorum");
    world.clock.pause(60_000);
    assert.deepEqual(world.expired, [["heartbeat", 60_000], ["quorum", 60_000]]);
  });

  it("do not expire after close", () => {
    const world = new TimersWorld();
    world.arm("heartbeat");
    world.arm("election");
    world.timers.close();
    assert.equal(world.clock.waiting, 0);
    world.clock.advance(10_000);
    assert.deepEqual(world.expired, []);
  });
});

describe("Timers of a node whose leader is unreachable", () => {
  const FOLLOWER = { voters: [1, 2, 3], nodeId: 3, leaderId: 2 };

  it("schedule a campaign between the leader contact timeout and the election timeout, earlier for a lower node id", () => {
    for (const [nodeId, turn] of [[1, "turn 1050"], [3, "turn 1100"]] as const) {
      const world = new TimersWorld(0, factsOf({ ...FOLLOWER, nodeId }));
      world.fraction = 0.1;
      world.heartbeatAt(0);
      assert.deepEqual(world.nextExpiries(), ["leaderContact 1000", turn, "election 1235"]);
    }
  });

  it("schedule no early campaign on a witness", () => {
    const world = new TimersWorld(0, factsOf({ ...FOLLOWER, witness: 3 }));
    world.heartbeatAt(0);
    assert.deepEqual(world.nextExpiries(), ["leaderContact 1000", "election 2500"]);
  });

  it("skip the early election and use a longer election timeout if one of the leader's heartbeats arrived late in the last 30 s", () => {
    for (const [untilMs, hasTurn] of [[29_000, false], [31_000, true]] as const) {
      const world = new TimersWorld(0, factsOf(FOLLOWER));
      world.heartbeatAt(0);
      for (let atMs = 300; atMs < untilMs; atMs += 100) world.heartbeatAt(atMs);
      const wanted = hasTurn ? ["turn 1100", "election 1575"] : ["election 1750"];
      assert.deepEqual(world.nextExpiries(), ["leaderContact 1000", ...wanted]);
    }
  });

  it("do not count the leaderless gap before a new leader's first heartbeat as a late heartbeat", () => {
    const facts = factsOf(FOLLOWER);
    const world = new TimersWorld(0, facts);
    world.heartbeatAt(0);
    facts.term += 1;
    world.heartbeatAt(1_060);
    assert.deepEqual(world.nextExpiries(), ["leaderContact 1000", "turn 1100", "election 1575"]);
  });

  it("do not start a campaign before the election timeout if the leader only seemed unreachable because this process was paused (bug: pause mistaken for a failure)", () => {
    for (const fromMs of [0, 1_050]) {
      const world = new TimersWorld(0, factsOf(FOLLOWER));
      world.heartbeatAt(0);
      world.clock.advance(fromMs);
      world.clock.pause(1_300 - fromMs);
      assert.deepEqual(world.names(), ["leaderContact"]);
      assert.match(world.nextExpiries().join(), /^election \d+$/);
    }
  });
});

/** Waits until a node other than `id` is the leader, and returns the elapsed milliseconds. */
async function untilNewLeader(world: MembershipWorld, id: number): Promise<number> {
  const startMs = world.world.scheduler.nowMs;
  await world.until(() => world.leader !== null && world.leader.id !== id);
  return world.world.scheduler.nowMs - startMs;
}

describe("SuccessionTurns", () => {
  it("staggers early campaigns by node id, and backs off exponentially until a leader is elected", () => {
    const voters = [1, 2, 3].map((id) => ({ id, address: `node-${id}:1`, instanceId: "" }));
    const configuration = configurationWith(voters);
    const consensus = { nodeId: 3, leaderId: 1 as number | null, configuration };
    const random = { uint32: () => 0, fill: (target: Uint8Array) => target };
    const turns = new SuccessionTurns({ consensus, random, heartbeatMs: 100 });
    const seen = [turns.delayMs()];
    consensus.leaderId = null;
    for (let turn = 0; turn < 3; turn += 1) {
      turns.backOff();
      seen.push(turns.delayMs());
    }
    assert.deepEqual(seen, [50, 300, 600, 1200]);
    consensus.leaderId = 2;
    assert.equal(turns.delayMs(), 50);
  });
});

describe("leader failover", () => {
  it("elects a new leader within 250 ms after the leader's process is killed", async () => {
    for (const [count, seed] of [[3, "a"], [3, "b"], [5, "c"], [5, "d"]] as const) {
      const world = await MembershipWorld.grown(seed, count);
      await world.pass(2_000);
      const { id } = world.leader!;
      world.kill(id);
      const tookMs = await untilNewLeader(world, id);
      assert.ok(tookMs < 250, `it took ${tookMs} ms with ${count} nodes`);
      const others = [1, 2, 3, 4, 5].slice(0, count).filter((other) => other !== id);
      await world.works(others);
    }
  });

  it("followers elect a new leader only after the election timeout if the leader is partitioned rather than crashed", async () => {
    const world = await MembershipWorld.grown("cut", 3);
    await world.pass(2_000);
    const { id } = world.leader!;
    world.cut(id, [1, 2, 3].filter((other) => other !== id));
    const tookMs = await untilNewLeader(world, id);
    assert.ok(tookMs >= 900, `it took ${tookMs} ms`);
  });

  it("the leader and the term stay the same if all connections of a running leader are reset", async () => {
    const world = await MembershipWorld.grown("broken", 3);
    await world.pass(2_000);
    const { id, raft } = world.leader!;
    const { term } = raft!.status();
    world.world.network.reset({ hosts: [`node-${id}`] });
    await world.pass(3_000);
    assert.deepEqual([world.leader?.id, world.leader?.raft?.status().term], [id, term]);
  });

  it("elects a leader as soon as a quorum connects after all nodes restart", async () => {
    for (const [count, seed] of [[3, "e"], [5, "f"]] as const) {
      const world = await MembershipWorld.grown(seed, count);
      await world.pass(2_000);
      const ids = [1, 2, 3, 4, 5].slice(0, count);
      for (const id of ids) world.kill(id);
      for (const id of ids) world.start(id, { formation: { kind: "existing" } });
      const startMs = world.world.scheduler.nowMs;
      await world.until(() => world.leader !== null);
      const tookMs = world.world.scheduler.nowMs - startMs;
      assert.ok(tookMs < 300, `it took ${tookMs} ms with ${count} nodes`);
      await world.works(ids);
    }
  });

  it("keeps the leader if a follower restarts", async () => {
    const world = await MembershipWorld.grown("beside", 3);
    await world.pass(2_000);
    const { id, raft } = world.leader!;
    const { term } = raft!.status();
    for (const other of [1, 2, 3].filter((other) => other !== id)) {
      world.kill(other);
      world.start(other, { formation: { kind: "existing" } });
      await world.pass(2_000);
    }
    assert.deepEqual([world.leader?.id, world.leader?.raft?.status().term], [id, term]);
  });
});
