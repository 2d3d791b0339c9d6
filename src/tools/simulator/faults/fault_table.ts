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
import * as clocks from "./clocks.ts";
import * as crashes from "./crashes.ts";
import * as disks from "./disks.ts";
import type { FaultAction } from "./fault_context.ts";
import * as leadership from "./leadership.ts";
import * as memory from "./memory.ts";
import * as network from "./network.ts";
import * as witness from "./witness.ts";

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
  | "memory_short"
  | "witness_call"
  | "witness_base"
  | "witness_rest"
  | "witness_promotion"
  | "witness_full"
  | "witness_leads";

/** Changing the order changes which faults a given seed picks. */
export const faultActions: Readonly<Record<FaultKind, FaultAction>> = {
  "kill": crashes.kill,
  "power_loss": crashes.powerLoss,
  "power_loss_of_all": crashes.powerLossOfAll,
  "crash_loop": crashes.crashLoop,
  "crash_before_sync": crashes.crashBeforeSync,
  "crash_after_sync": crashes.crashAfterSync,
  "crash_in_hard_state": crashes.crashInHardState,
  "crash_in_directory": crashes.crashInDirectory,
  "election_crash": crashes.electionCrash,
  "election_storm": leadership.electionStorm,
  "leader_crash_in_batch": crashes.leaderCrashInBatch,
  "leader_isolation": crashes.leaderIsolation,
  "leader_swap": crashes.leaderSwap,
  "pause": crashes.pause,
  "partition": network.partition,
  "one_way_partition": network.oneWayPartition,
  "ragged_partition": network.partialPartition,
  "flapping_partition": network.flappingPartition,
  "resets": network.resets,
  "half_open_resets": network.halfOpenResets,
  "frame_loss": network.frameLoss,
  "frame_reorder": network.frameReorder,
  "frame_duplication": network.frameDuplication,
  "slow_network": network.slowNetwork,
  "slow_link": network.slowLink,
  "slow_disk": disks.slowDisk,
  "disk_stall": disks.diskStall,
  "sync_error": disks.syncError,
  "disk_errors": disks.diskErrors,
  "disk_full": disks.diskFull,
  "early_write_back": disks.earlyWriteBack,
  "bit_rot": disks.flipBit,
  "clock_step": clocks.clockStep,
  "clock_drift": clocks.clockDrift,
  "late_timers": clocks.lateTimers,
  "member_removal": leadership.memberRemoval,
  "member_demotion": leadership.memberDemotion,
  "slight_clock_drift": clocks.slightClockDrift,
  "leadership_transfer": leadership.leadershipTransfer,
  "graceful_stop": leadership.gracefulStop,
  "deposed_leader": leadership.deposedLeader,
  "late_entries": leadership.lateEntries,
  "damaged_rejoin": disks.damagedRejoin,
  "forgotten_connections": network.droppedConnections,
  "narrow_link": network.lowBandwidthLink,
  "memory_short": memory.memoryShort,
  "witness_call": witness.witnessCall,
  "witness_base": witness.witnessBase,
  "witness_rest": witness.witnessRest,
  "witness_promotion": witness.witnessPromotion,
  "witness_full": witness.witnessFull,
  "witness_leads": witness.witnessLeads,
};

export const allFaultKinds = Object.keys(faultActions) as readonly FaultKind[];

export const witnessFaultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  kind.startsWith("witness_")
);

/** The fault kinds that need neither a witness nor nodes with a memory limit. */
export const faultKinds: readonly FaultKind[] = allFaultKinds.filter((kind) =>
  !witnessFaultKinds.includes(kind) && kind !== "memory_short"
);

/** These kinds need the simulated network to split every byte stream into frames. */
export const frameFaultKinds: readonly FaultKind[] = [
  "frame_loss",
  "frame_reorder",
  "frame_duplication",
];
