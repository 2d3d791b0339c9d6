/**
 * The interfaces through which the driver's components use the driver: `Inbox` to call back into
 * it, and `Facts` to read its current state. A component that needs more than this from another
 * component holds a direct reference to that component.
 *
 * @module
 */
import type { Input } from "../consensus/input.ts";
import type { IndexedConfiguration } from "../consensus/membership.ts";
import type { Index, LogTimeMs, Term } from "../../base/types.ts";

/**
 * The only way for a component to call back into the driver. Inputs are queued and are never
 * processed inside these calls.
 */
export interface Inbox {
  /**
   * Queues an input for the consensus core. All inputs queued by the current synchronous code are
   * processed together.
   */
  push(input: Input): void;
  /** Stops the node because of a fatal error. */
  fail(error: unknown): void;
  /**
   * Schedules a driver loop iteration after the pending I/O events, so that waiting work can
   * continue.
   */
  wake(): void;
}

/** A read-only view of the driver's current state. It may be read at any time. */
export interface Facts {
  readonly isLeader: boolean;
  readonly term: Term;
  /** The index of the last entry that is known to be committed. */
  readonly commitIndex: Index;
  /**
   * The index up to which the log can be compacted without removing entries that a healthy follower
   * still needs.
   */
  readonly compactableIndex: Index;
  /**
   * The index and term of the last applied entry. Both are 0 if the state machine is still empty.
   */
  readonly appliedIndex: Index;
  readonly appliedTerm: Term;
  /** True while the state machine is being restored from a snapshot. */
  readonly isRestoring: boolean;
  /**
   * The applied index if the state machine can be queried or snapshotted now. It is -1 while a
   * snapshot is being restored or an entry is only partly applied.
   */
  readonly readableIndex: Index;
  /**
   * Milliseconds since the state was last known to include all committed entries. `Infinity` if
   * unknown.
   */
  readonly stateAgeMs: number;
  readonly logTimeMs: LogTimeMs;
}

/** The position of the state machine in the log. */
export interface AppliedPosition {
  /** The index of the last applied entry. */
  readonly index: Index;
  /** The term and log time of the last applied entry. Both are 0 if nothing has been applied. */
  readonly term: Term;
  readonly logTimeMs: LogTimeMs;
  /** The latest membership configuration at or before `index`, or null if there is none. */
  readonly configuration: IndexedConfiguration | null;
  /** The total size of the log records that this process has applied, in bytes. */
  readonly appliedBytes: number;
  /** The total time that this process has spent applying entries, in milliseconds. */
  readonly applyMs: number;
}
