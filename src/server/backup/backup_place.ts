/**
 * The interface of a backup destination: a flat set of files, each of which is written atomically.
 * Every call has a timeout, and no call blocks the event loop.
 *
 * @module
 */
import { AbortedError } from "../../base/errors.ts";

/** An entry in the listing of a backup destination. */
export interface PlacedFile {
  readonly name: string;
  readonly bytes: number;
}

/** A partially written file. The write is either still in progress or was abandoned. */
export interface UnfinishedFile {
  /** The name that the file would have after the write completes. */
  readonly name: string;
  discard(): Promise<void>;
}

/** The data to write to a file. */
export interface FileContent {
  readonly totalBytes: number;
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** A byte range in a file. */
export interface Stretch {
  readonly offset: number;
  readonly bytes: number;
}

/**
 * The file operations of a backup destination, bound to an abort signal. After the signal is
 * aborted, calls fail and clean up their partial writes.
 */
export interface PlaceVisit {
  /** Lists the complete files whose names start with `prefix`. */
  list(prefix: string): Promise<PlacedFile[]>;
  /** Lists the partially written files whose names start with `prefix`. */
  listUnfinished(prefix: string): Promise<UnfinishedFile[]>;
  /**
   * Creates a file, which is durable when the promise resolves. The caller must choose a unique
   * name.
   */
  write(name: string, content: FileContent): Promise<void>;
  /** Reads a byte range. Returns fewer bytes only if the file ends before the end of the range. */
  read(name: string, stretch: Stretch): Promise<Uint8Array>;
  /** Removes a file. Succeeds if the file does not exist. */
  remove(name: string): Promise<void>;
}

export interface BackupPlace {
  /** The path or URL to show in messages. It never contains credentials. */
  readonly name: string;
  visit(signal: AbortSignal): PlaceVisit;
}

/** Throws an `AbortedError` if the signal was aborted. */
export function checkWanted(signal: AbortSignal): void {
  if (signal.aborted) throw new AbortedError(signal, "no");
}
