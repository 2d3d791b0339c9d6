/**
 * Log entries, snapshots and configurations for tests of the consensus core. The core itself sees
 * only indexes and terms, not payloads.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { LogChange } from "../../../core/consensus/effects.ts";
import type { SnapshotSummary } from "../../../core/consensus/input.ts";
import type { IndexedConfiguration } from "../../../core/consensus/membership.ts";
import type { EntriesSlice } from "../../../core/consensus/messages.ts";
import {
  type Configuration,
  EntryKind,
  FORMAT_MIN,
  type Index,
  type Member,
  type NodeId,
  type Term,
  type TermRun,
} from "../../../base/types.ts";

/** The entry with index i is stored at array position i - 1. */
export interface CoreEntry {
  readonly term: Term;
  /** Entries with the same index and term must have the same payload. */
  readonly payload: string;
  readonly configuration?: Configuration;
  /** Set on the no-op entry that a new leader appends (Raft paper, §8). */
  readonly isNoop?: true;
}

/** Contains the entries that it covers, from index 1, instead of state machine data. */
export interface CoreSnapshot extends SnapshotSummary {
  readonly entries: readonly CoreEntry[];
  /**
   * Set on a witness's base (a snapshot without data). `entries` is then only for tests to inspect.
   */
  readonly isBase?: true;
}

/** The `source` of an `EntriesSlice` in tests. */
export interface CoreEntriesSource {
  readonly firstIndex: Index;
  readonly entries: readonly CoreEntry[];
}

export function membersOf(ids: readonly NodeId[]): Member[] {
  return ids.map((id) => ({
    id,
    address: `node${id}:7000`,
    instanceId: id.toString(16).padStart(32, "0"),
  }));
}

/** Builds a configuration from node ids. Set `votersOld` for a joint configuration. */
export function configurationOf(
  voters: readonly NodeId[],
  others: { readonly votersOld?: readonly NodeId[]; readonly learners?: readonly NodeId[] } = {},
): Configuration {
  return {
    voters: membersOf(voters),
    votersOld: membersOf(others.votersOld ?? []),
    learners: membersOf(others.learners ?? []),
    promotions: [],
    drained: [],
    format: FORMAT_MIN,
  };
}

/**
 * Returns one entry for each element of `terms`. The payload depends only on the index and the
 * term.
 */
export function entriesOfTerms(terms: readonly Term[], firstIndex: Index = 1): CoreEntry[] {
  return terms.map((term, position) => ({ term, payload: `${firstIndex + position}@${term}` }));
}

export function termRunsOf(entries: readonly CoreEntry[], firstIndex: Index = 1): TermRun[] {
  return entries.flatMap(({ term }, position) =>
    entries[position - 1]?.term === term ? [] : [{ term, firstIndex: firstIndex + position }]
  );
}

export function configurationsOf(
  entries: readonly CoreEntry[],
  firstIndex: Index = 1,
): IndexedConfiguration[] {
  const found: IndexedConfiguration[] = [];
  entries.forEach((entry, position) => {
    if (entry.configuration === undefined) return;
    found.push({ index: firstIndex + position, configuration: entry.configuration });
  });
  return found;
}

export function sliceOf(firstIndex: Index, entries: readonly CoreEntry[]): EntriesSlice {
  assert(entries.length > 0, () => `the slice at index ${firstIndex} has no entries`);
  const source: CoreEntriesSource = { firstIndex, entries };
  return {
    firstIndex,
    lastIndex: firstIndex + entries.length - 1,
    termRuns: termRunsOf(entries, firstIndex),
    configurations: configurationsOf(entries, firstIndex),
    source,
  };
}

/**
 * Returns the entries for an append effect. A follower takes them from the leader's message, and a
 * leader creates them.
 */
export function entriesToAppend(
  append: (LogChange & { type: "append" })["append"],
): CoreEntry[] {
  const count = append.lastIndex - append.firstIndex + 1;
  if (append.kind === null) {
    const source = append.source as CoreEntriesSource;
    const start = append.firstIndex - source.firstIndex;
    assert(
      start >= 0 && start + count === source.entries.length,
      () => `the entries from offset ${start} do not end with the message`,
    );
    return source.entries.slice(start);
  }
  if (append.kind === EntryKind.configuration) {
    const configuration = append.source as Configuration;
    const payload = `configuration@${append.term} ${JSON.stringify(configuration)}`;
    return [{ term: append.term, payload, configuration }];
  }
  const payloads = append.source as readonly string[] | null;
  if (payloads === null) {
    return [{ term: append.term, payload: `noop@${append.term}`, isNoop: true }];
  }
  assert(payloads.length === count, () => `${payloads.length} payloads for ${count} entries`);
  return payloads.map((payload) => ({ term: append.term, payload }));
}
