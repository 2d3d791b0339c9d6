/** Each kind of fault must take effect, and a three-node cluster must survive it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  allFaultKinds,
  type FaultKind,
  witnessFaultKinds,
} from "../../../src/tools/simulator/faults/fault_table.ts";
import { simulate } from "../../../src/tools/simulator/simulation.ts";
import type { SimulationReport } from "../../../src/tools/simulator/simulation_report.ts";
import { drain } from "../../kit/microtask_drain.ts";
import { sliceOf } from "../../kit/slice.ts";

const DURATION_MS = 6_000;

/** The events that the timeline must show, in order, if only this kind of fault is enabled. */
const traces: Readonly<Record<FaultKind, readonly RegExp[]>> = {
  kill: [/kill of node (\d) for/, /node \d starts/],
  "power_loss": [/power_loss of node \d for/, /node \d starts/],
  "power_loss_of_all": [
    /power_loss of node 1 for/,
    /power_loss of node 2 for/,
    /power_loss of node 3 for/,
    /node \d is leader/,
  ],
  "crash_loop": [/(kill|power_loss) of node/, /starts/, /(kill|power_loss) of node/, /starts/],
  "crash_before_sync": [/power loss of node \d before a sync of the log/, /node \d starts/],
  "crash_after_sync": [/power loss of node \d after a sync of the log/, /node \d starts/],
  "crash_in_hard_state": [
    /power loss of node \d during a write of the hard state/,
    /node \d starts/,
  ],
  "crash_in_directory": [/power loss of node \d during a file operation/, /node \d starts/],
  "election_crash": [/waits for a (preC|c)andidate|waits for a leader/],
  "election_storm": [/election storm/, /is cut off/, /is candidate/, /is leader/],
  "leader_crash_in_batch": [/(kill|power_loss) of node|is cut off/, /is leader/],
  "leader_isolation": [/is leader/, /is cut off/, /is (preC|c)andidate/],
  "leader_swap": [/is cut off/, /is leader/, /is back/],
  pause: [/pause of node \d/],
  partition: [/ partition of node-.* \| node-/],
  "one_way_partition": [/one-way partition of .* → /],
  "ragged_partition": [/partial partition: node-\d → node-\d/],
  "flapping_partition": [/flapping partition of/],
  resets: [/ resets of node \d/],
  "half_open_resets": [/half-open resets of node \d/],
  "narrow_link": [/bandwidth of node \d is limited to \d+ bytes per ms/],
  "forgotten_connections": [/connections (of node \d )?are silently dropped/, /is leader/],
  "frame_loss": [/frames are lost/],
  "frame_reorder": [/frames are delayed/],
  "frame_duplication": [/frames arrive twice/],
  "slow_network": [/slow network/],
  "slow_link": [/slow (out|in)going links/],
  "slow_disk": [/slow disk of node/],
  "disk_stall": [/disk of node \d stalls/],
  "sync_error": [/the next sync of node \d fails/, /node \d stops: .*input or output/, /starts/],
  "disk_errors": [/(writes|reads) of node \d fail/, /stops: .*input or output error/, /starts/],
  "disk_full": [/disks of nodes [\d, ]+ are full for \d+ ms, -?\d+ bytes left/],
  "memory_short": [/nodes [\d, ]+ are short of memory/],
  "early_write_back": [/kernels write back early/],
  "bit_rot": [/bit flip on the disk of node \d/, /node \d starts|stops: .* is damaged/],
  "clock_step": [/clock of node \d jumps by/],
  "clock_drift": [/clock of node \d runs at/],
  "late_timers": [/timers of node \d fire up to/],
  "member_removal": [
    / remove node \d/,
    /stops: Node \d was removed/,
    /node \d rejoins/,
    /node \d starts/,
  ],
  "member_demotion": [/ demote node \d/],
  "slight_clock_drift": [/clocks run up to 4 % too fast/],
  "leadership_transfer": [/node (\d) is asked to transfer leadership/, /node \d is leader/],
  "deposed_leader": [/leader \d cannot reach node/, /is cut off|is paused for/, /is leader/],
  "late_entries": [/slow reads of leader (\d)/, /is cut off/, /is leader/],
  "damaged_rejoin": [
    /(kill|power_loss) of node \d, whose data is corrupted while it is down/,
    /node \d stops: (Cannot|.* is damaged)/,
    /raft recover rejoin on node \d/,
    /node \d rejoins/,
    /node \d is follower of/,
  ],
  "graceful_stop": [/node \d is asked to stop/, /node \d stops: on request/, /node \d starts/],
  "witness_call": [/of node [12] for/, /node 3 installs a base/, /(kill|power_loss) of node 3/],
  "witness_base": [/power loss of node 3 around a base/, /node 3 starts/],
  "witness_rest": [/witness 3 is made idle/, /of node [12] for|is cut off/],
  "witness_promotion": [/ (demote|remove) node \d/, /the members change/],
  "witness_full": [/of node [12] for|is cut off/, /the members change/],
  "witness_leads": [/power_loss of node [12] for/, /node 3 is leader/, /node [12] is leader/],
};

/** The number of seeds to try until one shows the expected events. */
const SEEDS_MAX = 12;

describe("injected faults", () => {
  for (const kind of sliceOf(allFaultKinds, { oneIn: 5 })) {
    it(`${kind} has the expected effect`, async () => {
      for (let seed = 1; seed <= SEEDS_MAX; seed += 1) {
        const options = { seed, durationMs: DURATION_MS, nodeCount: 3, clientCount: 2 };
        const witness = witnessFaultKinds.includes(kind);
        const report = await simulate({ ...options, witness, kinds: [kind] }, { drain });
        assert.ok(report.faults.every((fault) => fault.kind === kind));
        if (shows(report, traces[kind])) return;
      }
      assert.fail(`none of ${SEEDS_MAX} seeds showed ${traces[kind].join(", ")}`);
    });
  }

  it("are unchanged when the same seed is replayed with only a subset of the faults selected", async () => {
    const options = { seed: 10, durationMs: 6_000, nodeCount: 3, clientCount: 2 };
    const all = (await simulate(options, { drain })).faults;
    const kept = all.filter(({ number }) => number % 3 === 0);
    assert.ok(kept.length >= 2);
    const numbers = kept.map(({ number }) => number);
    assert.deepEqual((await simulate({ ...options, faults: numbers }, { drain })).faults, kept);
  });
});

function shows({ timeline }: SimulationReport, patterns: readonly RegExp[]): boolean {
  let next = 0;
  for (const { text } of timeline) {
    if (next < patterns.length && patterns[next]!.test(text)) next += 1;
  }
  return next === patterns.length;
}
