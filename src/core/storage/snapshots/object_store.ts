/**
 * A store of named objects, such as a table of a database or a bucket, which a program supplies so
 * that its node keeps snapshots elsewhere than in files. What the objects hold, how it is verified,
 * and how a snapshot that was half received goes on is none of its business.
 *
 * # Contract
 *
 * An object is written as a whole and is durable when `put` resolves: a crash before that leaves
 * the object of before or the new one, never some of each. The store belongs to one node, and
 * nobody else puts or removes anything in it.
 *
 * The node waits for each `put` and `remove` before the next one; any number of `get` may be under
 * way meanwhile. Names have 1 to 40 characters, of `a` to `z`, digits and `-`. An object has at
 * most 1 MiB, and may be empty; a snapshot is as many objects as it takes.
 *
 * What a method rejects with ends the call that needed it, not the node: a snapshot that cannot be
 * stored is taken again later, and until then the log keeps what it would have covered. The start
 * of a node is different, as it cannot do without what is stored.
 *
 * `raft/testing/snapshot_contract` has these sentences as tests.
 *
 * @module
 */
import type { Bytes } from "../../../base/types.ts";

/** Named objects of bytes. */
export interface ObjectStore {
  /** Stores an object in place of the one of this name. Nobody changes `bytes` afterwards. */
  put(name: string, bytes: Bytes): Promise<void>;

  /** The bytes of an object, or null where there is none. Nobody changes them afterwards. */
  get(name: string): Promise<Uint8Array | null>;

  /** Removes an object, if there is one. A crash may bring it back. */
  remove(name: string): Promise<void>;

  /** The names of all objects, in any order. */
  list(): Promise<string[]>;

  /** How many bytes more there is room for. Leave it out where that is not known. */
  freeBytes?(): Promise<number | null>;

  /** Frees what is held: called once, when nothing is under way. */
  close(): Promise<void>;
}
