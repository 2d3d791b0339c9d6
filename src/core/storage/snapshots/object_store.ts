/**
 * A store of named objects, such as a database table or a bucket. An application supplies one so
 * that its node keeps snapshots there instead of in files. The store only holds bytes. The node
 * handles the format, verification and the resumption of partly received snapshots.
 *
 * # Contract
 *
 * `put` must be atomic, and the object must be durable when `put` resolves. A crash before that
 * must leave either the old object or the new one, never a mix. The store belongs to one node, and
 * nothing else may add or remove objects.
 *
 * The node waits for each `put` or `remove` to finish before it starts the next. Any number of
 * `get` calls may run at the same time. A name has 1 to 40 characters from `a` to `z`, digits and
 * `-`. An object has at most 1 MiB, and may be empty. A snapshot is split into as many objects as
 * needed.
 *
 * If a method rejects, only the operation that called it fails, and the node keeps running. A
 * snapshot that could not be stored is retried later, and the log keeps its entries until then. The
 * exception is startup, which fails because the node needs the stored snapshot.
 *
 * `raft/testing/snapshot_contract` provides tests for this contract.
 *
 * @module
 */
import type { Bytes } from "../../../base/types.ts";

/** A store of named byte arrays, in which a node keeps its snapshots. */
export interface ObjectStore {
  /** Stores an object, replacing any with the same name. The node does not modify `bytes` later. */
  put(name: string, bytes: Bytes): Promise<void>;

  /**
   * Returns an object's bytes, or null if it does not exist. The bytes must not be modified later.
   */
  get(name: string): Promise<Uint8Array | null>;

  /** Removes an object if it exists. The removal does not have to survive a crash. */
  remove(name: string): Promise<void>;

  /** Returns the names of all objects, in any order. */
  list(): Promise<string[]>;

  /** Returns the free space in bytes, or null if it is unknown. */
  freeBytes?(): Promise<number | null>;

  /** Releases the store's resources. Called once, after all other calls have finished. */
  close(): Promise<void>;
}
