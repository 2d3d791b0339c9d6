/**
 * Types and helpers shared by all clients of a simulated cluster.
 *
 * Each client runs on its own simulated host. It sees only the outcome of a command: applied, not
 * applied or unknown. After an unknown outcome, it may retry with the same command id.
 *
 * @module
 */
import { RaftClient } from "../../../client/raft_client.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { encodeCommandPayload } from "../../../core/state_machine/exactly_once/command_gate.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { type Address, EntryKind, type Index, type NodeId } from "../../../base/types.ts";
import type { ReferenceStore } from "../checkers/reference_store.ts";
import type { SafetyCheckers } from "../checkers/safety_checkers.ts";
import { payloadHash } from "../cluster/node_watch.ts";
import type { SimulatedCluster, SimulatedClusterOptions } from "../cluster/simulated_cluster.ts";
import type { Timeline } from "../cluster/timeline.ts";
import { isExpectedError } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type { PartyPlan, WorkloadPlan } from "../simulation_plan.ts";
import type { SimulatedRuntime, SimulatedWorld } from "../world/simulated_runtime.ts";

export interface WorkloadOptions extends WorkloadPlan {
  readonly world: SimulatedWorld;
  readonly endpoints: readonly Address[];
  readonly observations: SafetyCheckers;
  /** Receives any violation or unexpected error. */
  readonly found: (error: unknown) => void;
}

/** Options for the watch, transaction and lock clients. */
export interface MixedOptions extends WorkloadOptions, PartyPlan {
  readonly referenceStore: ReferenceStore;
  /**
   * True if clock drift is small enough that a holder always detects the loss of its lock before
   * the lock expires.
   */
  readonly clocksAgree: boolean;
}

export interface Workload {
  /** The number of operations started. `answeredCount` is the number that received a result. */
  readonly calledCount: number;
  readonly answeredCount: number;
  /** Set to true to make every client stop after its current operation. */
  stopping: boolean;
  /** True if every client has stopped. */
  readonly idle: boolean;
  /** Describes what the clients are still waiting for. */
  readonly unfinished?: string;
  /** Checks liveness: retries a write until it succeeds, and then calls `served`. */
  probe(served: () => void): void;
  /**
   * Checks the clients' responses at the end of a run. Returns the number of keys for which the
   * check reached its step limit.
   *
   * @throws {PropertyViolation} If the responses violate a property.
   */
  check(): number;
  /** Returns the most recent operations related to a violation message, one per line. */
  lastOperations(violation: string): string[];
}

export interface SubjectContext {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly timeline: Timeline;
  /** Returns true after fault injection has ended. */
  readonly isCalm: () => boolean;
}

/** The state machine that a simulation tests, and the workload that exercises it. */
export interface SimulationSubject
  extends
    Pick<SimulatedClusterOptions, "effects" | "holdsVersion" | "explains" | "olderChance">,
    Pick<SimulatedClusterOptions, "priorityOptionsOf"> {
  /** If true, the nodes serve the HTTP API. */
  readonly answersApi?: boolean;
  /** Called before the first node starts. */
  readonly begin?: (context: SubjectContext) => void;
  /** Awaited after `begin`, before virtual time starts. */
  readonly prepare?: () => Promise<void>;
  /** Describes work that must finish before the cluster may settle, or returns null. */
  readonly unfinished?: () => string | null;
  /** Called each time that a node starts. */
  readonly createMachine: (id: NodeId) => StateMachine;
  /** Releases the state machines after the run, even if the run failed. */
  readonly close?: () => Promise<void>;
  /** Creates and starts the clients. */
  readonly hire: (options: WorkloadOptions) => Workload;
}

/** A simulated client with its own host and random number generator. */
export interface Worker {
  readonly name: string;
  readonly runtime: SimulatedRuntime;
  readonly prng: Prng;
  readonly client: RaftClient;
}

/** Adds a simulated host and creates a client on it. */
export function spawnWorker(
  name: string,
  { world, endpoints, timeoutMs }: WorkloadOptions,
): Worker {
  const runtime = world.addMachine(name).boot();
  const client = new RaftClient({ runtime, endpoints, timeoutMs });
  return { name, runtime, prng: world.prng.fork(name), client };
}

export function pauseRandomly({ runtime, prng }: Worker, msMax: number): Promise<void> {
  return sleep(runtime.clock, prng.range(0, msMax));
}

const RETRY_PAUSE_MS_MAX = 400;

/**
 * Proposes a command. After an unknown outcome, retries with the same command id. Trusts `applied:
 * "no"` from any attempt, so that the checkers detect a wrong "no".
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
      if (!isExpectedError(error)) throw error;
      if (error.applied === "no") {
        if (id !== null) observations.retryRule.onRejected({ payloadHash: hashWith(id), label });
        return "notApplied";
      }
      id = error.commandId;
      if (id === null || left === 0) return "unknown";
      await pauseRandomly(worker, RETRY_PAUSE_MS_MAX);
    }
  }
}

/** The base class of the additional clients in the mixed workload. */
export abstract class MixedClient {
  calledCount = 0;
  answeredCount = 0;
  protected readonly options: MixedOptions;
  protected readonly worker: Worker;

  constructor(name: string, options: MixedOptions) {
    this.options = options;
    this.worker = spawnWorker(name, options);
  }
}
