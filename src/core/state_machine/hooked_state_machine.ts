/**
 * Optional hooks that a state machine can implement in addition to the `StateMachine` interface for
 * applications. `CommandGate` calls them. The hooks reduce allocations and latency per command, and
 * let the state machine follow changes of the cluster format. The key-value store implements all of
 * them, and other state machines may implement any subset.
 *
 * @module
 */
import type { RefusedError } from "../../base/errors.ts";
import type { Format, Index } from "../../base/types.ts";
import type { LeaseIds } from "./lease_ids.ts";
import type { LongWork } from "./long_work.ts";
import type { MachineAccess } from "./machine_access.ts";
import type { ToldMachine } from "./machine_snapshot.ts";
import type { MachineWatches } from "./machine_watches.ts";
import type { SnapshotFrameMemory } from "./snapshot_frames.ts";
import type { ApplyContext, CommandsAhead, QueryContext } from "./state_machine.ts";

/** The maximum number of commands in one call of {@linkcode HookedStateMachine.prepare}. */
export const COMMANDS_AHEAD_MAX = 32;

/** See {@linkcode HookedStateMachine.takeSnapshotInParts}. */
export interface SnapshotParts {
  readonly main: Iterator<Uint8Array, void>;
  /** Extra data that is stored separately from `main`, or null if there is none. */
  readonly apart: Iterator<Uint8Array, void> | null;
}

/**
 * A state machine with optional internal hooks.
 *
 * @ignore
 */
export interface HookedStateMachine extends ToldMachine {
  /**
   * Like `apply`, but takes the command as the range from `start` to `end` in `bytes`, which saves
   * one allocation per command. The `context` object is reused between calls.
   *
   * If this method exists, it is called instead of `apply`. A subclass that overrides `apply` must
   * therefore override this method too.
   */
  applyAt?(bytes: Uint8Array, start: number, end: number, context: ApplyContext): Uint8Array;

  /**
   * True if commands must be applied with {@linkcode HookedStateMachine.applyPart}. The state
   * machine must then implement that method.
   */
  readonly appliesInParts?: boolean;

  /**
   * Like `applyAt`, but may return null after a few milliseconds of work on a long command. The
   * method is then called again with the same command, until it returns the result.
   *
   * The event loop runs between these calls. The state is inconsistent during that time, so the
   * state machine receives no other command, tick, query or snapshot request. A snapshot may be
   * restored, which aborts the command.
   */
  applyPart?(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array | null;

  /** True if `beginQuery` handles every query, so that no call takes more than milliseconds. */
  readonly answersInParts?: boolean;

  /**
   * Like `query`, but may return a generator that finishes a long query in steps of a few
   * milliseconds. No entry is applied until the generator finishes, so the result is consistent.
   * Other queries may run between the steps. Returns null to fall back to `query`.
   */
  beginQuery?(query: Uint8Array, context: QueryContext): Uint8Array | LongWork<Uint8Array> | null;

  /**
   * Receives the commands that will be applied next, so that the state machine can prefetch their
   * data into the CPU cache. Independent memory reads overlap, so they are much faster than reading
   * the data command by command. This method must not change the state.
   */
  prepare?(ahead: CommandsAhead): void;

  /**
   * Returns a digest of a command's meaning, as a non-zero signed 32-bit integer. The digest must
   * be the same for every encoding of the command, in every version. It is used to detect and
   * reject a different command that reuses a request id. Default: a digest of the command's bytes.
   */
  digestOf?(command: Uint8Array): number;

  /** The digest of the last applied command, if it was computed while applying the command. */
  readonly lastDigest?: number;

  /**
   * Returns the cluster format that a command requires. Default: the first format.
   *
   * The leader calls this before appending a command, as long as the cluster's format is older than
   * the newest format of this build. If the command requires a newer format, the leader rejects it
   * and reports which nodes must be upgraded.
   */
  formatOf?(command: Uint8Array): Format;

  /**
   * Returns the cluster format that a query requires. The node that serves the query calls this
   * first.
   */
  formatOfQuery?(query: Uint8Array): Format;

  /**
   * Returns the same data as `takeSnapshot`, split into two parts. `restoreSnapshot` receives both
   * as one stream, with `main` first. In a node's snapshot, `apart` is stored in frames that older
   * clients skip, so those clients can still read `main`.
   *
   * Chunks may be allocated from `memory`, and are returned to it after use. Returns null to fall
   * back to `takeSnapshot`.
   */
  takeSnapshotInParts?(memory?: SnapshotFrameMemory): SnapshotParts | null;

  /**
   * True if {@linkcode HookedStateMachine.dropState} must be called before a restore. The state
   * machine must then implement that method.
   */
  readonly dropsState?: boolean;

  /**
   * Called before a snapshot is restored. The state machine may discard its state, so that the node
   * does not need memory for two states. Until the restore finishes, the node does not apply
   * commands or ticks, run queries, request hashes or snapshots, or deliver watch events. If the
   * restore fails, the node stops.
   */
  dropState?(): void;

  /** The estimated size of a snapshot taken now or soon, in bytes. Prefer to overestimate. */
  readonly snapshotBytes?: number;

  /**
   * Sets the cluster format for the following entries, or for the snapshot that is restored next.
   * Before the first call, the state machine must assume the first format.
   *
   * Features of a newer format must not affect the state, its hash or its snapshots before this
   * call. This ensures that all nodes switch at the same log entry.
   */
  useFormat?(format: Format): void;

  /**
   * Changes the index of the last applied entry, after a restore or recovery has created a cluster
   * that replaces another one. Only the first node of the new cluster receives this call. Nodes
   * that join later receive the renumbered state.
   */
  renumber?(index: Index): void;

  /**
   * Returns an error if the state machine has no capacity for the command's writes, or null
   * otherwise. The leader calls this before appending the command.
   */
  shortage?(command: Uint8Array): RefusedError | null;

  /** True if the command creates a lease. The lease id is the command's log index. */
  grantsLease?(command: Uint8Array): boolean;

  hasLease?(id: Index): boolean;

  /** Maps between lease ids and the ids that clients of the etcd API use for the same leases. */
  readonly leaseIds?: LeaseIds;

  /**
   * The state machine's access rules. If absent, only the client's role determines its permissions.
   */
  readonly access?: MachineAccess;

  /**
   * The watches that clients of this node have on the state machine. Absent if watches are not
   * supported.
   */
  readonly watches?: MachineWatches;
}
