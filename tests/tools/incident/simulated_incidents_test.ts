/** Compares incidents of simulated clusters with what really happened in the simulator. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findSections, PAGE_BYTES } from "../../../src/server/black_box/pages.ts";
import type { IncidentTurn } from "../../../src/tools/incident/incident_file.ts";
import { makeIncident, type RecorderData } from "../../../src/tools/incident/make_incident.ts";
import { replayIncident } from "../../../src/tools/incident/replay_incident.ts";
import { identifiesSendTime } from "../../../src/tools/incident/runs.ts";
import { BLACK_BOX_BYTES_MIN } from "../../../src/base/limits.ts";
import type { FaultKind } from "../../../src/tools/simulator/faults/fault_table.ts";
import { INCIDENT_SEEDS, IS_FULL_RUN, seedsOf } from "../../kit/slice.ts";
import { type RecordedSeed, recordSeed, turnsOf } from "./simulated_incident.ts";

/** Two of three runs use these faults. The others use random faults, including clock drift. */
const KINDS: FaultKind[] = [
  ...["kill", "power_loss", "partition", "leader_isolation", "one_way_partition"] as const,
  ...["member_removal", "leadership_transfer", "disk_stall", "clock_step"] as const,
];

/**
 * Corrupts every third section of the recordings, so that the replay must resume from checkpoints.
 */
function withGaps(boxes: readonly RecorderData[]): RecorderData[] {
  return boxes.map(({ source, pages: whole }, box) => {
    const pages = whole.slice();
    for (const { number, pageSlots } of findSections(whole).sections) {
      if ((number + box) % 3 === 0) pages[pageSlots[0]! * PAGE_BYTES]! ^= 1;
    }
    return { source, pages };
  });
}

/** Returns how often the message with this key was sent. */
function countSends(turns: readonly IncidentTurn[], key: string): number {
  return turns.flatMap(({ nodeId, records }) =>
    records.filter((one) => one.type === "send" && keyOfSend(nodeId, one.send) === key)
  ).length;
}

/**
 * Asserts that each received message matches an earlier send. Returns the number of pairs. `intact`
 * has the same recordings without gaps.
 */
function checkOrder(turns: readonly IncidentTurn[], intact: readonly IncidentTurn[]): number {
  const sendings = [""];
  const firstSent = new Map<string, number>();
  const unpaired: [said: string, turn: number][] = [];
  const taken = new Set<number>();
  const recordsSinceMs = new Map<number, number>();
  for (const [turn, { nodeId, atMs, records }] of turns.entries()) {
    for (const one of records) {
      if (one.type === "begin" && !recordsSinceMs.has(nodeId)) recordsSinceMs.set(nodeId, atMs);
      else if (one.type === "end") recordsSinceMs.delete(nodeId);
      else if (one.type === "send") {
        const key = keyOfSend(nodeId, one.send);
        sendings[one.number] = key;
        if (!firstSent.has(key)) firstSent.set(key, turn);
      } else if (one.type === "input" && one.input.type === "message") {
        const key = keyOf(one.input.from, nodeId, one.input.message);
        if (one.cause !== 0) assert.equal(sendings[one.cause], key);
        // Near a gap, the real send may be unrecorded and an equal message may be sent later.
        else if (atMs > (recordsSinceMs.get(one.input.from) ?? Infinity) + 1_000) {
          unpaired.push([key, turn]);
        }
        assert.ok(one.cause === 0 || !taken.has(one.cause), `${key} is sent once and comes twice`);
        taken.add(one.cause);
      }
    }
  }
  const early = unpaired.filter(([key, turn]) => (firstSent.get(key) ?? -1) > turn);
  // A partition can delay a message for seconds, so its send may lie in an earlier gap.
  const isSentInGap = (key: string): boolean => countSends(intact, key) > countSends(turns, key);
  assert.deepEqual(early.filter(([key]) => !isSentInGap(key)), []);
  return taken.size;
}

function keyOfSend(from: number, send: { type: string; to: number; message?: object }): string {
  const entries = send.type === "entries";
  return send.message === undefined ? "" : keyOf(from, send.to, { ...send.message, entries });
}

function keyOf(from: number, to: number, message: object): string {
  const entries = "entries" in message && Boolean(message.entries);
  const fields = Object.entries({ ...message, entries }).sort(([a], [b]) => a.localeCompare(b));
  return JSON.stringify([from, to, fields]);
}

/** Asserts that the final state of each running node matches its last recorded turns. */
function checkEnd(turns: readonly IncidentTurn[], { cluster }: RecordedSeed): void {
  for (const { id, running } of cluster.nodes) {
    if (running === null) continue;
    // The node's current data directory is the one with the highest commit index.
    const indexOf = ({ records }: IncidentTurn) =>
      Math.max(0, ...records.map((one) => one.type === "effects" ? one.commitIndex : 0));
    const { track } = turns.filter(({ nodeId }) => nodeId === id)
      .reduce((best, turn) => indexOf(turn) >= indexOf(best) ? turn : best);
    const own = turns.filter((turn) => turn.track === track).flatMap((turn) => turn.records);
    const { role, term } = own.findLast((one) => one.type === "role")!;
    const { commitIndex, lastIndex } = own.findLast((one) => one.type === "effects")!;
    const status = running.status();
    assert.deepEqual([role === "leader", term], [status.role === "leader", status.term]);
    // A leader may append one more entry on its own, because of leases.
    assert.ok(Math.max(status.commitIndex - commitIndex, status.lastIndex - lastIndex) <= 1);
  }
}

/** A union-find structure over recordings. */
class Groups {
  readonly #parents = new Map<number, number>();

  rootOf(run: number): number {
    const parent = this.#parents.get(run) ?? run;
    return parent === run ? run : this.rootOf(parent);
  }

  join(one: number, other: number): void {
    this.#parents.set(this.rootOf(one), this.rootOf(other));
  }
}

/**
 * For each turn, a number that is equal for all turns whose distance in time the incident must show.
 *
 * Dated messages in both directions link two recordings. Messages in one direction do not, because
 * a partition may have delayed them. The wall clock of a node links its recordings across a gap,
 * but only if the clock was not stepped and no dated messages connect them.
 */
function linkedGroupsOf(turns: readonly IncidentTurn[], durationMs: number): number[] {
  const [linked, connected] = [new Groups(), new Groups()];
  const directions = new Set<string>();
  const gaps: [before: number, after: number][] = [];
  const senders: number[] = [];
  const tracks = new Map<number, { run: number; wallMs: number; hasEnded: boolean }>();
  const runs = turns.map(({ track, records }, turn) => {
    const before = tracks.get(track);
    const run = before?.hasEnded === false ? before.run : turn;
    let wallMs = before?.wallMs ?? NaN;
    for (const one of records) {
      if (one.type === "begin" || one.type === "clock") {
        const isStepped = one.wallMs < wallMs || one.wallMs > wallMs + durationMs;
        if (one.type === "begin" && before !== undefined && !isStepped) {
          gaps.push([before.run, run]);
        }
        wallMs = one.wallMs;
      } else if (one.type === "send") senders[one.number] = run;
      else if (one.type === "input" && one.input.type === "message" && one.cause !== 0) {
        if (!identifiesSendTime(one.input.message)) continue;
        const sender = senders[one.cause]!;
        connected.join(run, sender);
        directions.add(`${sender}>${run}`);
        if (directions.has(`${run}>${sender}`)) linked.join(run, sender);
      }
    }
    tracks.set(track, { run, wallMs, hasEnded: records.at(-1)!.type === "end" });
    return run;
  });
  for (const [before, after] of gaps) {
    if (connected.rootOf(before) !== connected.rootOf(after)) linked.join(before, after);
  }
  return runs.map((run) => linked.rootOf(run));
}

/** The largest error, in milliseconds, in the time between two elections of linked recordings. */
function worstErrorMs(turns: readonly IncidentTurn[], { report }: RecordedSeed): number {
  const groups = linkedGroupsOf(turns, report.virtualMs);
  const errors = new Map<number, number[]>();
  for (const [turn, { nodeId, atMs, records }] of turns.entries()) {
    for (const one of records) {
      if (one.type !== "role" || one.role !== "leader" || records[0]!.type === "begin") continue;
      const text = `node ${nodeId} is leader of term ${one.term}`;
      const real = report.timeline.find((entry) => entry.text === text);
      // A leader that upgrades the format waits for its disk before the simulator is notified.
      const waits = records.some(({ type }) => type === "members");
      if (real === undefined || waits) continue;
      errors.set(groups[turn]!, [...errors.get(groups[turn]!) ?? [], atMs - real.atMs]);
    }
  }
  return Math.max(0, ...[...errors.values()].map((own) => Math.max(...own) - Math.min(...own)));
}

const KEPT_SEEDS = [
  // A vote matches its send only after other pairs have corrected a clock.
  31511,
  // Nodes restart many times after a clock was corrected.
  321152,
  // A follower refuses snapshots.
  33015,
  // A pre-vote response from a gap arrives 3.6 seconds later.
  33767,
  // A disk is full until the end of the faults.
  3576,
];

describe("a simulated incident", () => {
  for (const seed of [...seedsOf(INCIDENT_SEEDS), ...IS_FULL_RUN ? KEPT_SEEDS : []]) {
    it(`replays to the same states in causal order in seed ${seed}`, async () => {
      const faults = seed % 3 === 0 ? {} : { kinds: KINDS, nodeCount: seed % 3 === 1 ? 3 : 5 };
      const options = { seed, durationMs: 15_000, witness: seed % 5 === 0, ...faults };
      const recorded = await recordSeed(options, BLACK_BOX_BYTES_MIN);
      let intactTurns: readonly IncidentTurn[] = [];
      for (const boxes of [recorded.boxes, withGaps(recorded.boxes)]) {
        const isIntact = boxes === recorded.boxes;
        if (!isIntact && boxes.every(({ pages }) => findSections(pages).sections.length === 0)) {
          continue;
        }
        const { bytes, header } = await makeIncident(boxes);
        const { findings, inputsCount } = await replayIncident(bytes);
        assert.deepEqual(findings, []);
        const turns = await turnsOf(bytes);
        if (isIntact) intactTurns = turns;
        const pairsCount = checkOrder(turns, intactTurns);
        if (!isIntact) continue;
        assert.ok(inputsCount > 100 && (pairsCount > 20 || header.tracks.length === 1));
        checkEnd(turns, recorded);
        if (seed % 3 === 0) continue;
        const errorMs = worstErrorMs(turns, recorded);
        assert.ok(errorMs < recorded.report.plan.heartbeatMs, `elections are off by ${errorMs} ms`);
      }
    });
  }
});
