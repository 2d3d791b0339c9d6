/**
 * Handles the top-level fields that a developer has added to the initial state of a typed state
 * machine. For example, the code now starts with `{ items: [], count: 0 }`, but the node restores a
 * snapshot that has only `items`.
 *
 * A development server (`raft dev`) has one node, and _fills_ the field: it adds `count: 0` to the
 * restored state. In a cluster, each replica would do that at a different log entry, so their
 * states would differ. Such a node only reports the field as missing. The application must add it
 * in a _migration_, which runs at the same entry on all replicas.
 *
 * @module
 */
import { keysChanged } from "./key_log.ts";
import { type Container, kindOf } from "./values.ts";

/** Stored in snapshots. It can differ between nodes, so the hash of the state excludes it. */
export interface FieldsMeta {
  /**
   * The fields that were reported as missing. A command such as `count += 1` creates the field
   * without its initial value. With this list, the node still reports the field although it exists.
   */
  readonly missingFields?: readonly string[];
  /**
   * The fields that have received their initial value on a development server. If the snapshot
   * lacks one of them, a command has deleted it, so it must not be filled again.
   */
  readonly filledFields?: readonly string[];
}

/** A state can also be an array, a Map or a Set. Only a plain object has fields. */
function fieldsOf(state: Container | null): [string, unknown][] {
  return state !== null && kindOf(state) === "object" ? Object.entries(state) : [];
}

function addFields(root: Container, added: Map<string, unknown>): void {
  // This uses `defineProperty`, because an assignment would not create a field named `__proto__`.
  const attributes = { writable: true, enumerable: true, configurable: true };
  for (const [name, value] of added) Object.defineProperty(root, name, { value, ...attributes });
  // Snapshots read the keys of a large object from a separate list, which needs the new ones too.
  keysChanged(root, { deleted: undefined, added });
}

export class NewFields {
  /** True on a development server. The node sets it before the first restore. */
  fillsNewFields = false;
  /** The new fields that were not filled. The node reports them until a migration has run. */
  missing: readonly string[] = [];
  /**
   * Warnings about missing nested fields and changed types. The state machine sets them on a
   * development server, and the node logs them.
   */
  mismatches: readonly string[] = [];
  /** The fields that have already received their initial value. */
  #filled: readonly string[];

  constructor(initial: Container) {
    this.#filled = fieldsOf(initial).map(([name]) => name);
  }

  /** The metadata for the next snapshot. */
  get meta(): FieldsMeta {
    if (this.fillsNewFields) return { filledFields: this.#filled };
    return this.missing.length === 0 ? {} : { missingFields: this.missing };
  }

  /**
   * Call this after a snapshot was restored as `root`, with the `meta` of that snapshot.
   *
   * On a development server, it modifies `root`, which receives values from `initial` without a
   * copy. On other nodes, it only sets `missing`. If `initial` is null, no field is expected.
   */
  fillOrReport(root: Container, initial: Container | null, meta: FieldsMeta = {}): void {
    // `initial` is null if the fields are unknown, because a migration may have removed some.
    const expected = kindOf(root) === "object" ? fieldsOf(initial) : [];
    const expectedNames = expected.map(([name]) => name);
    const filledEarlier = new Set(meta.filledFields);
    const newFields = new Map<string, unknown>();
    for (const [name, value] of expected) {
      // An absent field already reads as undefined, so that initial value needs no filling.
      const isAbsent = value !== undefined && !Object.hasOwn(root, name);
      if (isAbsent && !filledEarlier.has(name)) newFields.set(name, value);
    }
    if (this.fillsNewFields) {
      this.#filled = expectedNames;
      addFields(root, newFields);
    } else {
      const reported = new Set(meta.missingFields);
      this.missing = expectedNames.filter((name) => newFields.has(name) || reported.has(name));
    }
  }
}
