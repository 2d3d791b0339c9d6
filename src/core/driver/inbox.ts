/**
 * The inbox that the parts of a driver share: the one way back into the driver, and what may be
 * read of it at any time. A part that is told more than that by another one knows it directly.
 *
 * @module
 */
import type { Input } from "../consensus/input.ts";
import type { IndexedConfiguration } from "../consensus/membership.ts";
import type { Index, LogTimeMs, Term } from "../../base/types.ts";

/** The one way back into a driver. Nothing is done within these calls but noting them. */
export interface Inbox {
  /** Takes an input, together with all that come before the code that runs now ends. */
  push(input: Input): void;
  /** The node cannot go on: it ends. */
  fail(error: unknown): void;
  /** Something that waited can go on, in a turn behind the events that are ready now. */
  wake(): void;
}

/** What may be read of a node at any time; it is that of the moment. */
export interface Facts {
  readonly isLeader: boolean;
  readonly term: Term;
  /** The last entry that is known to be committed. */
  readonly commitIndex: Index;
  /** How far the log may be compacted without harm to a follower that keeps up. */
  readonly compactableIndex: Index;
  /** The last entry applied, and its term; 0 where none was since the start. */
  readonly appliedIndex: Index;
  readonly appliedTerm: Term;
  /** Whether a snapshot replaces the state. */
  readonly isRestoring: boolean;
  /**
   * The last entry applied to the state as it may be asked now; -1 where it may not, nor a snapshot
   * be taken of it: a snapshot replaces it, or an entry is applied in part.
   */
  readonly readableIndex: Index;
  /** Milliseconds since the state is known to have held all that was committed; maybe infinite. */
  readonly stateAgeMs: number;
  readonly logTimeMs: LogTimeMs;
}

/** Where the state machine stands. */
export interface AppliedPosition {
  /** The last entry applied. */
  readonly index: Index;
  /** Its term and its log time; 0 where nothing was applied. */
  readonly term: Term;
  readonly logTimeMs: LogTimeMs;
  /** The latest configuration at or before it; null where there is none. */
  readonly configuration: IndexedConfiguration | null;
  /** The bytes of the records that this process has applied. */
  readonly appliedBytes: number;
  /** The time that this process has spent applying them, in milliseconds. */
  readonly applyMs: number;
}
