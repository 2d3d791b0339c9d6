/**
 * Tools for testing this library and applications that use it: deterministic simulations that run
 * from a seed, and checkers for safety properties and linearizability.
 *
 * @module
 */
export {
  AcknowledgedDurability,
  type AcknowledgeObservation,
  type AppendObservation,
  type ApplyObservation,
  type CommitObservation,
  ElectionSafety,
  LeaderCompleteness,
  type LeaderObservation,
  LogMatching,
  type Observations,
  type ObservedEntry,
  type ObservedLog,
  PropertyViolation,
  type RestoreObservation,
  StateMachineSafety,
} from "../simulator/checkers/raft_properties.ts";
export {
  checkLinearizability,
  History,
  type LinearizabilityOptions,
  type LinearizabilityReport,
  type Operation,
  type PendingOperation,
  type SequentialModel,
} from "../simulator/checkers/linearizability.ts";
export { keyValueModel } from "../simulator/checkers/key_value_model.ts";
export type {
  KeyValueCondition,
  KeyValueInput,
  KeyValueOutput,
  KeyValueSeen,
  KeyValueState,
} from "../simulator/checkers/key_value_model.ts";
export type { ReadObservation } from "../simulator/checkers/read_rules.ts";
export { SafetyCheckers } from "../simulator/checkers/safety_checkers.ts";
export {
  type DiskCall,
  type DiskCallKind,
  type DiskFaults,
  type DiskVerdict,
  SimulatedDisk,
} from "../simulator/world/simulated_disk.ts";
export type { EventOwner, ScheduledEvent } from "../simulator/world/event_queue.ts";
export type { Latency } from "../simulator/world/latency.ts";
export {
  type CrashKind,
  SimulatedCrashError,
  SimulatedProcess,
} from "../simulator/world/simulated_process.ts";
export {
  type RunEnd,
  type RunOptions,
  SimulatedScheduler,
  type SimulatedSchedulerOptions,
} from "../simulator/world/simulated_scheduler.ts";
export type {
  FrameFault,
  FrameVerdict,
  NetworkFaults,
  ObservedFrame,
} from "../simulator/world/simulated_link.ts";
export type { MicrotaskDrain } from "../../base/runtime/runtime.ts";
export { Prng } from "../simulator/prng.ts";
export { ClockSettings, SimulatedClock } from "../simulator/world/simulated_clock.ts";
export { SimulatedNetwork } from "../simulator/world/simulated_network.ts";
export type { LinkSelection } from "../simulator/world/simulated_network.ts";
export {
  SimulatedMachine,
  SimulatedRuntime,
  SimulatedWorld,
} from "../simulator/world/simulated_runtime.ts";
export type { SimulatedWorldOptions } from "../simulator/world/simulated_runtime.ts";
export { SimulatedCluster } from "../simulator/cluster/simulated_cluster.ts";
export type {
  SimulatedClusterOptions,
  SimulatedNode,
} from "../simulator/cluster/simulated_cluster.ts";
export type { TimelineEntry } from "../simulator/cluster/timeline.ts";
export { faultKinds } from "../simulator/faults/fault_table.ts";
export type { FaultKind } from "../simulator/faults/fault_table.ts";
export type { FaultEvent } from "../simulator/faults/simulated_faults.ts";
export { simulate } from "../simulator/simulation.ts";
export {
  SimulationFailure,
  type SimulationFailureFields,
  type SimulationHooks,
  type SimulationOptions,
  type SimulationReport,
} from "../simulator/simulation_report.ts";
export { TraceHash } from "../simulator/trace_hash.ts";
export {
  simulateStateMachine,
  StateMachineSimulationError,
  type StateMachineSimulationOptions,
  type StateMachineSimulationReport,
} from "../simulator/simulate_state_machine.ts";
export {
  type StateMachineTest,
  type StateMachineTestOptions,
  testStateMachine,
} from "./test_state_machine.ts";
export type { ModelMachine } from "../simulator/checked_run.ts";
export { type RehearsalOptions, rehearse } from "../rehearsal/rehearse.ts";
export type { RehearsedCluster } from "../rehearsal/cluster_recording.ts";
export type { MachineMaker } from "../rehearsal/machine_code.ts";
export type {
  RehearsalCheck,
  RehearsalFinding,
  RehearsalReport,
  RehearsedVersion,
} from "../rehearsal/rehearsal_report.ts";
export { type Replay, type ReplayFinding, replayIncident } from "../incident/replay_incident.ts";
