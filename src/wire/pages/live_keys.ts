/**
 * Types of the JSON responses for the key browser of the live page. Every string is safe to
 * display: the server escapes control characters and invalid UTF-8 as `\xNN`.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** A key or a prefix. */
export interface KeyLink {
  /** Identifies the exact bytes in a request. Up to its last slash, it is the id of a prefix. */
  readonly id: string;
  /** The text to display, which can be only a part of the key. */
  readonly label: string;
}

export interface ShownValue {
  readonly text: string;
  /** The size of the whole value. */
  readonly bytes: number;
  readonly isTruncated: boolean;
  /** True if `text` shows some bytes as `\xNN`. */
  readonly isEscaped: boolean;
}

/** The response of `/live/keys`: one page of the keys and prefixes directly below a prefix. */
export interface LiveLevel {
  /** The last levels of the prefix, outermost first. */
  readonly trail: readonly KeyLink[];
  readonly entries: readonly (KeyLink & { readonly isPrefix: boolean })[];
  /** If true, pass the last entry's id as `after` to get the next page. */
  readonly more: boolean;
}

export interface LiveRevision {
  readonly revision: Index;
  readonly operation: "put" | "delete" | "expire";
  /** Null unless the operation is a put. */
  readonly value: ShownValue | null;
}

export interface LiveItem {
  readonly value: ShownValue;
  readonly revision: Index;
  readonly createRevision: Index;
  readonly version: number;
  /** Null if the key does not expire. */
  readonly expiresInMs: number | null;
  /** Null unless the key is attached to a lease. */
  readonly leaseId: Index | null;
}

/** The response of `/live/key`. */
export interface LiveKey {
  readonly trail: readonly KeyLink[];
  readonly name: string;
  /** Null if the key does not exist. */
  readonly item: LiveItem | null;
  /** Newest first. */
  readonly history: readonly LiveRevision[];
  /** If true, pass the last revision as `before` to get older ones. */
  readonly more: boolean;
  /** Changes before this revision are compacted. Null if the history does not reach that point. */
  readonly keptFrom: Index | null;
}

/** A client that holds a lock or waits for it. */
export interface LiveLockClient {
  readonly name: string;
  /** The fencing token. */
  readonly token: Index;
  /** When the client requested the lock, by its own clock. Null if unknown. */
  readonly sinceMs: number | null;
  readonly isHolder: boolean;
}

/** A held lock, or an election that has a leader. */
export interface LiveLock {
  /** Its id is the prefix of the keys of the holder and the waiters. */
  readonly name: KeyLink;
  /** The remaining time of the first holder's lease. */
  readonly expiresInMs: number;
  /** The smallest limit among the holders. It is 1 unless the lock is a semaphore. */
  readonly limit: number;
  readonly holders: number;
  readonly waiters: number;
  /** The holders, and then the waiters in order. The end of a long queue is omitted. */
  readonly queue: readonly LiveLockClient[];
}

/** The last run of a job of `raft once`. */
export interface LiveJob {
  /** Its id is the key of the job's record. */
  readonly name: KeyLink;
  readonly state: "running" | "done" | "failed" | "abandoned" | "interrupted";
  readonly by: string;
  /** Milliseconds since the Unix epoch, by the clock of the job's host. Null if unknown. */
  readonly startedMs: number | null;
  readonly attempts: number;
  readonly failures: number;
}

/** The response of `/live/locks`. */
export interface LiveLocks {
  readonly locks: readonly LiveLock[];
  readonly jobs: readonly LiveJob[];
  /** The keys that were examined. The store omits those that cannot belong to a lock or a job. */
  readonly scannedKeys: number;
  /** False if the scan reached a limit before the last key of the prefix. */
  readonly isComplete: boolean;
}

/** The response for a failed request. */
export interface KeysFailure {
  readonly code:
    | "unauthorized"
    | "denied"
    | "invalid"
    | "no_store"
    | "busy"
    | "unavailable"
    | "cancelled";
  readonly message: string;
  /** For `unauthorized`: true if a token could grant access. */
  readonly takesToken?: boolean;
  /** For `denied`: the prefixes that the viewer may read. */
  readonly readable?: readonly KeyLink[];
}
