/** The simulations of leader priorities. A seed selects the store, and whether there is a witness. */
import assert from "node:assert/strict";
import { LEADER_PRIORITIES, outranks } from "../../../../src/base/types.ts";
import { notesOf } from "../../../../src/wire/messages/status_notes.ts";
import { mixedWorkload } from "../../../../src/tools/simulator/clients/mixed_workload.ts";
import type {
  SimulationSubject,
  SubjectContext,
  Workload,
} from "../../../../src/tools/simulator/clients/workload.ts";
import { frameFaultKinds } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { sqlSubject } from "../../../stores/sql/simulation/simulate_sql.ts";
import { LedgerRun } from "../../../stores/typed/ledger_run.ts";
import { PriorityWorld, WAITS } from "./priority_world.ts";

/** Short enough for several transfers while the faults last. */
const SHORT_WAITS = { firstMs: 500, longestMs: 4_000, resetMs: 5_000 };
/** The time for the clients' last requests, for reconnecting, and for the transfer itself. */
const SLACK_MS = 8_000;
const SAMPLE_MS = 100;

const PARTIES = {
  watcherCount: 1,
  etcdWatcherCount: 0,
  transactionCount: 1,
  holderCount: 0,
  historyMax: null,
  quotaBytes: null,
  clocksAgree: false,
};

export async function runPriorities(seed: number): Promise<void> {
  await cutOtherLinks(seed);
  await crashWheneverLeading(seed);
  await runLongTransactions(seed);
  await runWithFaults(seed);
}

const hasWitness = (seed: number): boolean => seed % 2 === 0;

/** The preferred server reaches only the leader, so it must never get leadership. */
async function cutOtherLinks(seed: number): Promise<void> {
  const nodeCount = new Prng(seed).pick([3, 5]);
  const world = await PriorityWorld.create({ seed, nodeCount, witness: hasWitness(seed) });
  const others = world.others(world.node(1), world.node(2)).map(({ machine }) => machine.name);
  world.world.network.cut({ from: [world.node(2).machine.name], to: others, bothWays: true });
  const { term } = world;
  await world.restart(2, "high");
  await world.pass(5 * WAITS.firstMs);
  assert.equal(world.term, term, "a server with too few connections has caused an election");
  world.world.network.mendAll();
  await world.untilLeads(2);
}

/** Each other server counts its own attempts, and each attempt causes two elections. */
async function crashWheneverLeading(seed: number): Promise<void> {
  const durationMs = 120_000;
  const world = await PriorityWorld.create({ seed, witness: hasWitness(seed) });
  const { cluster, term } = world;
  const preferred = world.node(2);
  let crashCount = 0;
  await world.restart(2, "high");
  await world.pass(durationMs, () => {
    if (cluster.leader !== preferred) return;
    crashCount += 1;
    cluster.crash(preferred, "kill");
    // After a quicker restart, the server could win the election that its crash has caused.
    cluster.startAfter(preferred, 3_000);
  });
  const attemptsMax = (cluster.servers.length - 1) *
    Math.floor(Math.log2(durationMs / WAITS.firstMs));
  assert.ok(crashCount >= 3, `the preferred server has led only ${crashCount} times`);
  // The third term of an attempt allows for a split vote.
  assert.ok(world.term - term <= 3 * attemptsMax, `${world.term - term} terms have passed`);
  assert.ok(crashCount <= attemptsMax, `the preferred server has led ${crashCount} times`);
}

/** A transaction that is young when the pause begins can still outlast the pause. */
async function runLongTransactions(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const world = await PriorityWorld.create({ seed, sql: true, witness: hasWitness(seed) });
  await world.restart(2, "high");
  for (let number = 1; number <= 6; number += 1) {
    const begin = prng.pick([`BEGIN; INSERT ${number}`, "BEGIN TRANSACTION READONLY; SELECT"]);
    const open = await world.sql(begin);
    await world.pass(prng.range(2_200, 3_000));
    await world.sql("COMMIT; close", open);
  }
  await world.untilLeads(2);
}

/** Runs the usual faults and checkers with a random priority on each node. */
async function runWithFaults(seed: number): Promise<void> {
  const options = { seed, durationMs: 10_000, clientCount: 2, witness: hasWitness(seed) };
  // SQL relies on TCP to deliver each frame once, and the ledger on a clock without steps.
  const kinds = drawPlan(seed, options).faults.kinds
    .filter((kind) => !frameFaultKinds.includes(kind) && kind !== "clock_step");
  const stores = [
    () => mixedWorkload(PARTIES),
    (found: (error: unknown) => void) => new LedgerRun(seed).subject(found),
    (found: (error: unknown) => void) => sqlSubject({ pagesMax: 6, isPrompt: false }, found),
  ];
  await simulate({ ...options, kinds: [...kinds, "kill"] }, {
    drain,
    subject: (found) => withPriorities(stores[seed % 3]!(found), seed, found),
  });
}

function withPriorities(
  subject: SimulationSubject,
  seed: number,
  found: (error: unknown) => void,
): SimulationSubject {
  const priorityOf = (id: number) => new Prng(seed).fork(`priority ${id}`).pick(LEADER_PRIORITIES);
  let workload: Workload;
  let context: SubjectContext;
  /** The latest term after the faults. `isFinal` means that its leader must stay. */
  let reign: { term: number; sinceMs: number; isFinal: boolean } | null = null;
  let isSettled = false;

  /** After the faults, every running voter is fit, unless it declines. */
  const isOutranked = (leaderId: number): boolean =>
    context.cluster.servers.some(({ id, running }) => {
      if (running === null || !outranks(priorityOf(id), priorityOf(leaderId))) return false;
      const status = running.status();
      const declines = notesOf(status).some(({ code }) => code === "leader_preferred");
      return status.role === "follower" && !declines;
    });

  const sample = (): void => {
    const { cluster: { leader, nodes }, world: { scheduler }, isCalm } = context;
    if (isSettled) return;
    scheduler.schedule(sample, SAMPLE_MS);
    if (!isCalm() || (subject.unfinished?.() ?? null) !== null) return;
    // Open transactions may postpone a transfer without limit.
    workload.stopping = true;
    if (leader === null) return;
    const term = leader.watch.leadingTerm;
    if (reign?.isFinal && reign.term !== term) found(new Error(`term ${term} has no cause`));
    if (reign?.term !== term) reign = { term, sinceMs: scheduler.nowMs, isFinal: false };
    const ageMs = scheduler.nowMs - reign.sinceMs;
    if (ageMs <= SHORT_WAITS.longestMs + SLACK_MS) return;
    if (isOutranked(leader.id)) {
      const notes = nodes.flatMap(({ running }) => running?.status().warnings ?? []);
      found(new Error(`leader ${leader.id} has been outranked for ${ageMs} ms: ${notes}`));
    }
    reign.isFinal = true;
    isSettled = ageMs > 3 * SHORT_WAITS.longestMs + SLACK_MS;
  };

  return {
    ...subject,
    priorityOptionsOf: (id) => ({ leaderPriority: priorityOf(id), priorityWaits: SHORT_WAITS }),
    hire: (options) => workload = subject.hire(options),
    begin: (given) => {
      context = given;
      subject.begin?.(given);
      given.world.scheduler.schedule(sample, SAMPLE_MS);
    },
    unfinished: () => isSettled ? null : subject.unfinished?.() ?? "the leader still changes",
  };
}
