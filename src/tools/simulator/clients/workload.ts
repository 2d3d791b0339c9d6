/**
 * The common part of the clients of a simulated cluster, whatever they ask it: each is on a machine
 * of its own, sees the three outcomes of a command and nothing else, and may ask again with the
 * same id where it was told nothing.
 *
 * @module
 */
import { RaftClient } from "../../../client/raft_client.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { encodeCommandPayload } from "../../../core/state_machine/exactly_once/command_gate.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { type Address, EntryKind, type Index, type NodeId } from "../../../base/types.ts";
import type { KeyValueChronicle } from "../checkers/key_value_chronicle.ts";
import type { SafetyCheckers } from "../checkers/safety_checkers.ts";
import { payloadHash } from "../cluster/node_watch.ts";
import type { SimulatedCluster, SimulatedClusterOptions } from "../cluster/simulated_cluster.ts";
import type { Timeline } from "../cluster/timeline.ts";
import { isExpected } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type { PartyPlan, WorkloadPlan } from "../simulation_plan.ts";
import type { SimulatedRuntime, SimulatedWorld } from "../world/simulated_runtime.ts";

/** How the clients of a run work, and where. */
export interface WorkloadOptions extends WorkloadPlan {
  readonly world: SimulatedWorld;
  readonly endpoints: readonly Address[];
  readonly observations: SafetyCheckers;
  /** Takes what a client found wrong. */
  readonly found: (error: unknown) => void;
}

/** The same of those that are there in some runs, and what they compare with. */
export interface PartyOptions extends WorkloadOptions, PartyPlan {
  readonly chronicle: KeyValueChronicle;
  /** Whether clocks run so evenly that no lock ends before its holder knows. */
  readonly clocksAgree: boolean;
}

/** The clients of a run. */
export interface Workload {
  /** Operations that were called, and those that were answered. */
  readonly calledCount: number;
  readonly answeredCount: number;
  /** Set to have every client stop after what it is doing. */
  stopping: boolean;
  /** Whether every client has stopped. */
  readonly idle: boolean;
  /** What those who have not still wait for, where they can say so. */
  readonly unfinished?: string;
  /** Writes until one write is done, and calls `served` then: for the check of liveness. */
  probe(served: () => void): void;
  /**
   * Checks what the clients saw, at the end of a run. Returns for how many keys it gave up.
   *
   * @throws {PropertyViolation} If something was seen that may not be.
   */
  check(): number;
  /** The last operations that a violation is about, a line each. */
  lastOperations(violation: string): string[];
}

/** Where a run takes place. */
export interface SubjectScene {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly timeline: Timeline;
  /** Whether the time of faults is over. */
  readonly isCalm: () => boolean;
}

/** What a run is about. */
export interface SimulationSubject
  extends Pick<SimulatedClusterOptions, "holdsVersion" | "explains" | "olderChance"> {
  /** Called before the first node starts. */
  readonly begin?: (scene: SubjectScene) => void;
  /** What has to be done, faults or not, before the cluster may come to rest; null for nothing. */
  readonly unfinished?: () => string | null;
  /** Makes the state machine of a node, at each of its starts. */
  readonly createMachine: (id: NodeId) => StateMachine;
  /** Sets clients to work that know what to ask it. */
  readonly hire: (options: WorkloadOptions) => Workload;
}

/** One client. */
export interface Worker {
  readonly name: string;
  readonly runtime: SimulatedRuntime;
  readonly prng: Prng;
  readonly client: RaftClient;
}

/** Has a client on a machine of its own. */
export function hire(name: string, { world, endpoints, timeoutMs }: WorkloadOptions): Worker {
  const runtime = world.addMachine(name).boot();
  const client = new RaftClient({ runtime, endpoints, timeoutMs });
  return { name, runtime, prng: world.prng.fork(name), client };
}

/** Waits for some time. */
export function pause({ runtime, prng }: Worker, msMax: number): Promise<void> {
  return sleep(runtime.clock, prng.range(0, msMax));
}

const RETRY_PAUSE_MS_MAX = 400;

/**
 * Proposes a command, and follows the documented retry rule. After `unknown`, it retries with the
 * same id, at most `retries` times. It trusts `applied: "no"` from any attempt, so the checkers
 * detect a client that reports "no" for a command that is applied.
 */
export async function proposeUntilKnown(
  worker: Worker,
  command: Uint8Array,
  { retries, label, observations }: Pick<WorkloadOptions, "observations"> & {
    readonly retries: number;
    readonly label: string;
  },
): Promise<{ readonly index: Index; readonly result: Uint8Array } | "notApplied" | "unknown"> {
  const hashWith = (commandId: Uint8Array): string =>
    payloadHash(EntryKind.command, encodeCommandPayload(commandId, command));
  let id: Uint8Array | null = null;
  for (let left = retries;; left -= 1) {
    try {
      const { index, commandId, result } = await worker.client.propose(
        command,
        id === null ? {} : { commandId: id },
      );
      observations.onAcknowledged({ index, payloadHash: hashWith(commandId), label });
      return { index, result };
    } catch (error) {
      if (!isExpected(error)) throw error;
      if (error.applied === "no") {
        if (id !== null) observations.retryRule.onRejected({ payloadHash: hashWith(id), label });
        return "notApplied";
      }
      id = error.commandId;
      if (id === null || left === 0) return "unknown";
      await pause(worker, RETRY_PAUSE_MS_MAX);
    }
  }
}
