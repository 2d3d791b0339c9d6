/**
 * The simulated disk of a `CoreNode`: the state that survives a crash in tests of the consensus
 * core.
 *
 * @module
 */
import type { Index, NodeId, Term } from "../../../base/types.ts";
import type { CoreEntry, CoreSnapshot } from "./log.ts";

/** A log change that is waiting for an fsync. A crash preserves or loses it atomically. */
export type StoredChange =
  | { readonly type: "append"; readonly entry: CoreEntry }
  | { readonly type: "truncate"; readonly lastIndexKept: Index }
  | { readonly type: "install"; readonly snapshot: CoreSnapshot };

export interface CoreStorage {
  currentTerm: Term;
  votedFor: NodeId;
  /**
   * All entries from index 1, so that tests can inspect them. Entries up to `baseIndex` are
   * compacted, and the node must not read them.
   */
  entries: CoreEntry[];
  baseIndex: Index;
  snapshot: CoreSnapshot | null;
  /** True if the log has ever listed this node with this data directory. */
  hasJoined: boolean;
}

export function emptyStorage(): CoreStorage {
  return {
    currentTerm: 0,
    votedFor: 0,
    entries: [],
    baseIndex: 0,
    snapshot: null,
    hasJoined: false,
  };
}

/** Makes log changes durable. Callers pass a prefix of the pending changes. */
export function persistChanges(storage: CoreStorage, changes: readonly StoredChange[]): void {
  for (const change of changes) {
    if (change.type === "append") storage.entries.push(change.entry);
    else if (change.type === "truncate") storage.entries.length = change.lastIndexKept;
    else {
      storage.entries = [...change.snapshot.entries];
      storage.baseIndex = change.snapshot.lastIncludedIndex;
    }
  }
}

/**
 * Returns true if the log does not contain the snapshot's last entry. This happens if the node
 * crashed after it stored a snapshot but before it discarded the old log.
 */
export function logIsObsolete({ snapshot, entries }: CoreStorage): boolean {
  if (snapshot === null) return false;
  return entries[snapshot.lastIncludedIndex - 1]?.term !== snapshot.lastIncludedTerm;
}

export function lastSnapshotIndex({ snapshot }: CoreStorage): Index {
  return snapshot?.lastIncludedIndex ?? 0;
}

/** Returns the entry at `index` that would survive a crash. */
export function durableEntry(storage: CoreStorage, index: Index): CoreEntry | undefined {
  const { snapshot, entries } = storage;
  if (index <= lastSnapshotIndex(storage)) return snapshot!.entries[index - 1];
  return logIsObsolete(storage) ? undefined : entries[index - 1];
}
