/** Checks the trace of a simulated cluster against docs/internals/traces.md. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import type {
  Transition,
  TransitionMessage,
  TransitionName,
} from "../../../src/core/consensus/tracing.ts";
import { simulate } from "../../../src/tools/simulator/simulation.ts";
import { drain } from "../../kit/microtask_drain.ts";

/** The tests should pass with any seed. */
const OPTIONS = { seed: 22, durationMs: 8_000 };

/** This fault causes membership changes with every seed, and a snapshot with one in four. */
const CHANGES = { durationMs: 20_000, kinds: ["member_removal"] } as const;

/** The maximum number of seeds tried when searching for an event. */
const SEEDS_MAX = 30;

/** The search starts here because this seed has a short trace with every event. */
const FIRST_SEED = 5;

const NAMES: readonly TransitionName[] = [
  "InitState",
  "BecomeCandidate",
  "BecomeFollower",
  "BecomeLeader",
  "Commit",
  "Replicate",
  "ChangeConf",
  "ApplyConfChange",
  "Ready",
  "Sync",
  "SendAppendEntriesRequest",
  "ReceiveAppendEntriesRequest",
  "SendAppendEntriesResponse",
  "ReceiveAppendEntriesResponse",
  "SendRequestVoteRequest",
  "ReceiveRequestVoteRequest",
  "SendRequestVoteResponse",
  "ReceiveRequestVoteResponse",
  "SendSnapshot",
  "ReceiveSnapshot",
];

async function traced(
  options: Parameters<typeof simulate>[0] = OPTIONS,
): Promise<{ lines: Transition[]; traceHash: string }> {
  const lines: Transition[] = [];
  const { traceHash } = await simulate(options, { drain, tracer: (line) => lines.push(line) });
  return { lines, traceHash };
}

/** Caches the traces with membership changes by seed, because two tests use them. */
const changing = new Map<number, Promise<Transition[]>>();

function linesOfChanges(seed: number): Promise<Transition[]> {
  const lines = changing.get(seed) ?? traced({ ...CHANGES, seed }).then((run) => run.lines);
  changing.set(seed, lines);
  return lines;
}

/** Returns the lines where a node's voters change without a configuration event. */
function suddenChanges(lines: readonly Transition[]): Transition[] {
  const last = new Map<string, string>();
  return lines.filter(({ nid, name, conf }) => {
    const shown = JSON.stringify(conf);
    const before = last.get(nid);
    last.set(nid, shown);
    const isExplained = ["InitState", "ChangeConf", "ApplyConfChange"].includes(name);
    return before !== undefined && before !== shown && !isExplained;
  });
}

/** Returns a key that matches a received message to its send. */
function keyOf(message: TransitionMessage): string {
  const { type, from, to, term } = message;
  return JSON.stringify(type === "MsgSnap" ? [type, from, to, term] : Object.values(message));
}

/** Returns receives without an earlier send. The network may deliver one send twice. */
function unexplained(lines: readonly Transition[]): Transition[] {
  const sent = new Set<string>();
  return lines.filter(({ name, msg }) => {
    if (msg === undefined || msg.from === msg.to) return false;
    if (name.startsWith("Send")) sent.add(keyOf(msg));
    return name.startsWith("Receive") && !sent.has(keyOf(msg));
  });
}

/** Returns acknowledgements sent to other nodes before the entries were durable. */
function earlyAcks(lines: readonly Transition[]): Transition[] {
  const durable = new Map<string, number>();
  const snapshots = new Map<string, number>();
  return lines.filter(({ name, nid, log, msg, prop }) => {
    // Truncated entries are no longer durable.
    let index = Math.min(durable.get(nid) ?? 0, log);
    if (name === "InitState") index = log;
    if (name === "Sync") index = prop!.durable!;
    if (name === "ReceiveAppendEntriesResponse" && msg!.from === nid) index = msg!.index;
    // The log covers a snapshot's index only after the entire snapshot has arrived.
    if (name === "ReceiveSnapshot") snapshots.set(nid, msg!.entries);
    const covered = snapshots.get(nid) ?? 0;
    if (log >= covered) index = Math.max(index, covered);
    durable.set(nid, index);
    if (name !== "SendAppendEntriesResponse" || msg!.to === nid) return false;
    return !msg!.reject && msg!.index > index;
  });
}

describe("the trace of a simulated cluster", () => {
  const run = traced();
  after(() => changing.clear());

  it("contains every event type, and a send before each receive", async () => {
    const names = new Set<TransitionName>();
    for (let seed = FIRST_SEED; NAMES.some((name) => !names.has(name)); seed += 1) {
      assert.ok(seed < FIRST_SEED + SEEDS_MAX, `only ${[...names]}`);
      const lines = await linesOfChanges(seed);
      for (const { name } of lines) names.add(name);
      assert.deepEqual(unexplained(lines), []);
      assert.deepEqual(suddenChanges(lines), []);
      assert.deepEqual(earlyAcks(lines), []);
    }
    assert.equal(names.size, NAMES.length);
    const { lines } = await run;
    const first = lines.findIndex(({ name }) => name === "ReceiveAppendEntriesRequest");
    const late = [lines[first]!, ...lines.slice(0, first), ...lines.slice(first + 1)];
    assert.equal(unexplained(late)[0], lines[first], "the check finds a receive before its send");
    const unsynced = lines.filter(({ name }) => name !== "Sync");
    assert.notDeepEqual(
      earlyAcks(unsynced),
      [],
      "the check finds an acknowledgement before its sync",
    );
  });

  it("shows the steps of a joint consensus change in order: proposed, joint configuration applied, committed, final configuration applied", async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS_MAX; seed += 1) {
      const lines = await linesOfChanges(seed);
      const begins = lines.findIndex(({ name, conf }) =>
        name === "ChangeConf" && conf[1].length > 0
      );
      const { nid, conf } = lines[begins] ?? { nid: "", conf: [] };
      const own = lines.slice(begins).filter((line) => line.nid === nid);
      const isLeft = (line: Transition) => line.conf[1].length === 0;
      const leaves = own.findIndex(isLeft);
      // Skip this seed if leadership changed, because another leader may have finished the change.
      if (begins < 0 || own.slice(0, leaves).some(({ role }) => role !== "StateLeader")) continue;
      assert.equal(own[1]?.name, "ApplyConfChange");
      assert.deepEqual(own[1].prop?.cc?.newconf, conf[0]);
      const commits = own.findIndex(({ name }) => name === "Commit");
      assert.ok(commits > 1 && commits < leaves, `committed at ${commits}, left at ${leaves}`);
      assert.equal(own[leaves]!.name, "ApplyConfChange");
      assert.deepEqual([own[leaves]!.conf, own[leaves]!.prop?.cc?.newconf], [
        [conf[0], []],
        conf[0],
      ]);
      return;
    }
    assert.fail(`none of ${SEEDS_MAX} seeds took a joint change from its begin to its end`);
  });

  it("does not affect the run, and is identical for the same seed", async () => {
    const { lines, traceHash } = await run;
    assert.deepEqual((await traced()).lines, lines);
    assert.equal((await simulate(OPTIONS, { drain })).traceHash, traceHash);
  });

  it("shows that a node's term and commit index never decrease while it runs", async () => {
    const { lines } = await run;
    const last = new Map<string, Transition>();
    for (const line of lines) {
      const before = last.get(line.nid);
      last.set(line.nid, line);
      if (before === undefined || line.name === "InitState") continue;
      assert.ok(line.state.term >= before.state.term, JSON.stringify([before, line]));
      assert.ok(line.state.commit >= before.state.commit, JSON.stringify([before, line]));
    }
  });
});
