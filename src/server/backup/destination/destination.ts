/**
 * The interface of a backup destination: a set of files, each of which is written atomically. A name
 * may start with one folder. Every call has a timeout, and no call blocks the event loop.
 *
 * @module
 */
import { AbortedError, DeniedError, NotFoundError } from "../../../base/errors.ts";
import type { BackupKeys } from "../encryption/backup_keys.ts";
import type { FileContent } from "../file_content.ts";

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

/** A partially written file. The write is either still in progress or was abandoned. */
export interface UnfinishedFile {
  /** The name that the file would have after the write completes. */
  readonly name: string;
  discard(): Promise<void>;
}

export interface ByteRange {
  readonly offset: number;
  readonly bytes: number;
}

/**
 * File operations that are bound to an abort signal. After an abort, calls fail and clean up their
 * partial writes.
 */
export interface DestinationIo {
  /** The keys for the backups and chunks. `read` and `write` pass the stored bytes unchanged. */
  readonly keys: BackupKeys;
  /** Lists only complete files. May omit the names up to `after`. */
  list(prefix: string, after?: string): Promise<StoredFile[]>;
  /**
   * Yields pages of names in ascending order. `folder` ends with a slash. A missing folder is empty.
   * May omit the names before `after`.
   */
  listFolder(folder: string, after: string): AsyncIterable<string[]>;
  listUnfinished(prefix: string): Promise<UnfinishedFile[]>;
  /** The file is durable when the promise resolves. The caller must choose a unique name. */
  write(name: string, content: FileContent): Promise<void>;
  /** Returns fewer bytes only at the end of the file. `cancel` may end the read early. */
  read(name: string, range: ByteRange, cancel?: AbortSignal): Promise<Uint8Array>;
  /** Succeeds if the file does not exist. */
  remove(name: string): Promise<void>;
}

export interface OpenOptions {
  /**
   * If true, a call does not wait for the end of an outage. A periodic task sets it, so that health
   * shows the failure at once, and so that a stopping node does not wait for the task.
   */
  readonly failsFast?: boolean;
}

export interface Destination {
  /** The path or URL to show in messages. It never contains credentials. */
  readonly name: string;
  open(signal: AbortSignal, options?: OpenOptions): DestinationIo;
}

/** The credentials are valid, but their policy forbids the request. */
export class PolicyDeniedError extends DeniedError {}

/** The bucket or the endpoint is wrong, so it is unknown whether the requested file exists. */
export class NoDestinationError extends NotFoundError {}

/** Treats a folder as empty if the policy forbids listing it. All other failures still reject. */
export function withoutDeniedFolders(
  io: DestinationIo,
  onDenied?: (error: Error) => void,
): DestinationIo {
  return {
    keys: io.keys,
    list: (prefix, after) => io.list(prefix, after),
    async *listFolder(folder, after) {
      try {
        yield* io.listFolder(folder, after);
      } catch (error) {
        if (!(error instanceof PolicyDeniedError)) throw error;
        onDenied?.(error);
      }
    },
    listUnfinished: (prefix) => io.listUnfinished(prefix),
    write: (name, content) => io.write(name, content),
    read: (name, range, cancel) => io.read(name, range, cancel),
    remove: (name) => io.remove(name),
  };
}

export function throwIfAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new AbortedError(signal, "no");
}
