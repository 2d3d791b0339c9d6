/**
 * The interface of a place for backups: a flat set of files, each there as a whole or not at all.
 * Every call has a deadline, and none holds up the loop.
 *
 * @module
 */
import { AbortedError } from "../../base/errors.ts";

/** A file at a place. */
export interface PlacedFile {
  readonly name: string;
  readonly bytes: number;
}

/** A file that somebody has begun, and is writing still or has left behind. */
export interface UnfinishedFile {
  /** The name that it was to have. */
  readonly name: string;
  discard(): Promise<void>;
}

/** What a file is to hold. */
export interface FileContent {
  readonly totalBytes: number;
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** A stretch of a file. */
export interface Stretch {
  readonly offset: number;
  readonly bytes: number;
}

/** A place while somebody uses it: once its signal is aborted, calls fail, and clear away. */
export interface PlaceVisit {
  /** The files whose names begin so. */
  list(prefix: string): Promise<PlacedFile[]>;
  /** The same for those that are not finished. */
  listUnfinished(prefix: string): Promise<UnfinishedFile[]>;
  /** Makes a file of a name that no other has; it is durable when this resolves. */
  write(name: string, content: FileContent): Promise<void>;
  /** The bytes of a stretch; fewer only where the file ends before. */
  read(name: string, stretch: Stretch): Promise<Uint8Array>;
  /** Removes a file; no error if there is none. */
  remove(name: string): Promise<void>;
}

export interface BackupPlace {
  /** What people call it; holds no secret. */
  readonly name: string;
  visit(signal: AbortSignal): PlaceVisit;
}

/** Throws where the signal was aborted. */
export function checkWanted(signal: AbortSignal): void {
  if (signal.aborted) throw new AbortedError(signal, "no");
}
