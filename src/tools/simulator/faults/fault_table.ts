/**
 * The table of all fault kinds, including deliberate operations such as membership changes.
 *
 * To add a kind, write a {@linkcode FaultAction} in this folder and register it here. The action
 * must follow these rules:
 *
 * - Use only `fault.prng` for randomness, so that omitting one fault does not change the others.
 * - Describe the fault with `fault.note`.
 * - Undo the fault in `fault.onEnd`. The cluster must be able to serve requests afterwards.
 * - Wait for a trigger with `fault.after` or a `ClusterTap`, and act only from a scheduled event.
 * - Do nothing if there is no suitable target.
 * - Never cause more damage than the cluster is designed to tolerate.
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
import type { FaultAction } from "./fault_context.ts";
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

/** Changing the order changes which faults a given seed picks. */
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

export const allFaultKinds = Object.keys(faultActions) as readonly FaultKind[];

export const witnessFaultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  kind.startsWith("witness_")
);

/** The fault kinds that do not need a witness. */
export const faultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  !witnessFaultKinds.includes(kind)
);

/** These kinds need the simulated network to split every byte stream into frames. */
export const frameFaultKinds: readonly FaultKind[] = [
  "frame_loss",
  "frame_reorder",
  "frame_duplication",
];
