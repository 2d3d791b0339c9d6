/**
 * The interface between a node and a state machine that has watches, and that of those who are told
 * what they find.
 *
 * Watches are of one node and no part of the replicated state. They may be driven at any time
 * between two entries; the machine has no clock, so its node says when.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** A watch as its reader knows it. */
export interface NamedWatch {
  readonly requestId: number;
}

/** Who is told what some watches find. No method throws, blocks or opens a watch. */
export interface WatchReader {
  /** Whether it takes more now. What it does not take it is told later. */
  readonly takesMore: boolean;
  /**
   * These watches are told the same, each once. The list may be reused afterwards. The result may
   * be kept, and is the same object for all readers that are told the same: nobody writes to it.
   */
  told(watches: readonly NamedWatch[], result: Uint8Array): void;
  /**
   * Every watch of this reader is told the same, which says only how far they are.
   *
   * @returns False, and nothing was told, where they have to be named.
   */
  toldAll?(result: Uint8Array): boolean;
  /** These watches have ended, with this last word. */
  ended(watches: readonly NamedWatch[], result: Uint8Array): void;
}

/** A watch that is open. */
export interface WatchHandle {
  /**
   * Has it be told at once how far it has heard everything. One that is behind is told that when it
   * has caught up, one for a revision that is yet to come when that has come.
   */
  tellProgress(): void;
  /** Ends it without a word. */
  end(): void;
}

/** The watches of one machine. */
export interface MachineWatches {
  /** Whether there is anything to watch: not before the cluster has the format for it. */
  readonly isOn: boolean;
  /** How many are open. */
  readonly count: number;
  /** How often one was told of a change since the start. */
  readonly toldCount: number;
  /** Whether some have yet to be told what others know. */
  readonly isBehind: boolean;

  /**
   * Begins a watch; its reader is told at once from where on.
   *
   * @param lastIndex The last entry that was applied, whether or not it was a command; 0 unless
   * given.
   * @returns Null where it has ended already.
   * @throws {RaftError} If it cannot be meant, or there are too many.
   */
  open(
    request: Uint8Array,
    reader: WatchReader,
    requestId: number,
    lastIndex?: Index,
  ): WatchHandle | null;

  /**
   * Tells what has happened since the last call to all who are up to date, or some of it, which
   * takes a few milliseconds at most. Nothing may be applied before they were told all.
   *
   * @returns Whether there is more to tell.
   */
  follow(): boolean;

  /**
   * Tells some of what they missed to those who are behind and take it.
   *
   * @returns Whether there is more that can be told now.
   */
  catchUp(): boolean;

  /** Tells everybody who is up to date how far that is. */
  tellProgress(): void;
}
