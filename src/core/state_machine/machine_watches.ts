/**
 * The interfaces between a node, a state machine that supports watches, and the readers that
 * receive the watch results.
 *
 * Watches are local to one node and are not part of the replicated state. Their methods may be
 * called at any time between two entries. The state machine has no clock, so the node decides when
 * to call them.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** A watch as its reader sees it: identified by the id of the request that opened it. */
export interface NamedWatch {
  readonly requestId: number;
}

/** Receives the results of a set of watches. Its methods must not throw, block or open a watch. */
export interface WatchReader {
  /**
   * True if the reader can accept more results. While it is false, results are held back and
   * delivered later.
   */
  readonly takesMore: boolean;
  /**
   * Delivers one result to each of `watches`. The caller may reuse the array afterwards. The reader
   * may keep `result` but must not modify it, because other readers receive the same object.
   */
  told(watches: readonly NamedWatch[], result: Uint8Array): void;
  /**
   * Delivers a progress notification to all watches of this reader, without listing them.
   *
   * @returns False if the reader needs the watches to be listed. Nothing was delivered in that
   *   case.
   */
  toldAll?(result: Uint8Array): boolean;
  /** Reports that `watches` have ended. `result` is their final message. */
  ended(watches: readonly NamedWatch[], result: Uint8Array): void;
}

/** An open watch. */
export interface WatchHandle {
  /**
   * Requests a progress notification: the revision up to which the watch has received all changes.
   * An up-to-date watch receives it immediately. A lagging watch receives it after catching up, and
   * a watch on a future revision after that revision is reached.
   */
  tellProgress(): void;
  /** Ends the watch without notifying its reader. */
  end(): void;
}

/** The watches of one state machine. */
export interface MachineWatches {
  /** True if watches are available. False until the cluster's format supports them. */
  readonly isOn: boolean;
  /** The number of open watches. */
  readonly count: number;
  /** The number of changes delivered since startup, counted once per watch. */
  readonly toldCount: number;
  /** True if some watches need to catch up. */
  readonly isBehind: boolean;

  /**
   * Opens a watch, and immediately reports its start position to the reader.
   *
   * @param lastIndex The index of the last applied entry of any type. Default: 0.
   * @returns Null if the watch ended immediately.
   * @throws {RaftError} If the request is invalid, or too many watches are open.
   */
  open(
    request: Uint8Array,
    reader: WatchReader,
    requestId: number,
    lastIndex?: Index,
  ): WatchHandle | null;

  /**
   * Delivers the changes since the last call to the up-to-date watches. One call takes at most a
   * few milliseconds, so it may deliver only some of the changes. No entry may be applied until all
   * changes have been delivered.
   *
   * @returns True if changes remain to be delivered.
   */
  follow(): boolean;

  /**
   * Delivers a batch of missed changes to the lagging watches whose readers can accept them.
   *
   * @returns True if another call can deliver more right away.
   */
  catchUp(): boolean;

  /** Sends a progress notification to all up-to-date watches. */
  tellProgress(): void;
}
