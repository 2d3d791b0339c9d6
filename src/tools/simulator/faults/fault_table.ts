/**
 * Every kind of fault.
 *
 * To add one: write a {@linkcode FaultAction} in a file of this folder, alone or beside its kin,
 * and name it here. The action is called once for each fault of its kind, when its time comes. It
 *
 * - draws from `scene.prng` and from nothing else, so that leaving a fault out shifts no other;
 * - says what it does by `scene.note`, for the timeline;
 * - undoes what it did by `scene.mend`, which also runs when the time of faults ends: from then on
 *   the cluster must be able to serve;
 * - waits for its moment by `scene.after` or a tap of the cluster, and acts from an event of the
 *   world, never within the code of a node;
 * - does nothing where there is nothing to harm, and never harms more than the cluster promises to
 *   bear.
 *
 * What is done to a cluster on purpose, such as a change of its members, is an action as well: give
 * it a kind here, and a seed will mix it with everything else.
 *
 * @module
 */
import { clockDrift, clockStep, lateTimers, slightClockDrift } from "./clocks.ts";
import {
  crashAfterSync,
  crashBeforeSync,
  crashInDirectory,
  crashInHardState,
  crashLoop,
  electionCrash,
  kill,
  leaderCrashInBatch,
  leaderIsolation,
  leaderSwap,
  pause,
  powerLoss,
  powerLossOfAll,
} from "./crashes.ts";
import {
  bitRot,
  damagedRejoin,
  diskErrors,
  diskFull,
  diskStall,
  earlyWriteBack,
  slowDisk,
  syncError,
} from "./disks.ts";
import type { FaultAction } from "./fault_scene.ts";
import {
  deposedLeader,
  electionStorm,
  gracefulStop,
  lateEntries,
  leadershipTransfer,
  memberDemotion,
  memberRemoval,
} from "./leadership.ts";
import {
  flappingPartition,
  forgottenConnections,
  frameDuplication,
  frameLoss,
  frameReorder,
  halfOpenResets,
  narrowLink,
  oneWayPartition,
  partition,
  raggedPartition,
  resets,
  slowLink,
  slowNetwork,
} from "./network.ts";
import {
  witnessBase,
  witnessCall,
  witnessFull,
  witnessLeads,
  witnessPromotion,
  witnessRest,
} from "./witness.ts";

/** The name of a kind of fault. */
export type FaultKind =
  | "kill"
  | "power_loss"
  | "power_loss_of_all"
  | "crash_loop"
  | "crash_before_sync"
  | "crash_after_sync"
  | "crash_in_hard_state"
  | "crash_in_directory"
  | "election_crash"
  | "election_storm"
  | "leader_crash_in_batch"
  | "leader_isolation"
  | "leader_swap"
  | "pause"
  | "partition"
  | "one_way_partition"
  | "ragged_partition"
  | "flapping_partition"
  | "resets"
  | "half_open_resets"
  | "frame_loss"
  | "frame_reorder"
  | "frame_duplication"
  | "slow_network"
  | "slow_link"
  | "slow_disk"
  | "disk_stall"
  | "sync_error"
  | "disk_errors"
  | "disk_full"
  | "early_write_back"
  | "bit_rot"
  | "clock_step"
  | "clock_drift"
  | "late_timers"
  | "member_removal"
  | "member_demotion"
  | "slight_clock_drift"
  | "leadership_transfer"
  | "graceful_stop"
  | "deposed_leader"
  | "late_entries"
  | "damaged_rejoin"
  | "forgotten_connections"
  | "narrow_link"
  | "witness_call"
  | "witness_base"
  | "witness_rest"
  | "witness_promotion"
  | "witness_full"
  | "witness_leads";

/** The kinds of faults by name. The order counts: seeds draw from it. */
export const faultActions: Readonly<Record<FaultKind, FaultAction>> = {
  kill,
  "power_loss": powerLoss,
  "power_loss_of_all": powerLossOfAll,
  "crash_loop": crashLoop,
  "crash_before_sync": crashBeforeSync,
  "crash_after_sync": crashAfterSync,
  "crash_in_hard_state": crashInHardState,
  "crash_in_directory": crashInDirectory,
  "election_crash": electionCrash,
  "election_storm": electionStorm,
  "leader_crash_in_batch": leaderCrashInBatch,
  "leader_isolation": leaderIsolation,
  "leader_swap": leaderSwap,
  pause,
  partition,
  "one_way_partition": oneWayPartition,
  "ragged_partition": raggedPartition,
  "flapping_partition": flappingPartition,
  resets,
  "half_open_resets": halfOpenResets,
  "frame_loss": frameLoss,
  "frame_reorder": frameReorder,
  "frame_duplication": frameDuplication,
  "slow_network": slowNetwork,
  "slow_link": slowLink,
  "slow_disk": slowDisk,
  "disk_stall": diskStall,
  "sync_error": syncError,
  "disk_errors": diskErrors,
  "disk_full": diskFull,
  "early_write_back": earlyWriteBack,
  "bit_rot": bitRot,
  "clock_step": clockStep,
  "clock_drift": clockDrift,
  "late_timers": lateTimers,
  "member_removal": memberRemoval,
  "member_demotion": memberDemotion,
  "slight_clock_drift": slightClockDrift,
  "leadership_transfer": leadershipTransfer,
  "graceful_stop": gracefulStop,
  "deposed_leader": deposedLeader,
  "late_entries": lateEntries,
  "damaged_rejoin": damagedRejoin,
  "forgotten_connections": forgottenConnections,
  "narrow_link": narrowLink,
  "witness_call": witnessCall,
  "witness_base": witnessBase,
  "witness_rest": witnessRest,
  "witness_promotion": witnessPromotion,
  "witness_full": witnessFull,
  "witness_leads": witnessLeads,
};

/** The names of all kinds. */
export const allFaultKinds = Object.keys(faultActions) as readonly FaultKind[];

/** The kinds that do nothing where there is no witness: only seeds with one draw them. */
export const witnessFaultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  kind.startsWith("witness_")
);

/** The names of the kinds that may happen to any cluster. */
export const faultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  !witnessFaultKinds.includes(kind)
);

/** The kinds that need every connection to be cut into frames. */
export const frameFaultKinds: readonly FaultKind[] = [
  "frame_loss",
  "frame_reorder",
  "frame_duplication",
];
