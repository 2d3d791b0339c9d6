/** Snapshots and configurations for tests of the consensus core. */
import { assert } from "../../src/base/assert.ts";
import {
  type Configuration,
  type NodeId,
  type Term,
  WITNESS_FORMAT,
} from "../../src/base/types.ts";
import type { IndexedConfiguration } from "../../src/core/consensus/membership.ts";
import {
  configurationOf,
  type CoreSnapshot,
  entriesOfTerms,
} from "../../src/tools/simulator/cores/log.ts";

/** Returns a snapshot of a log whose entries have these terms. */
export function snapshotOf(
  terms: readonly Term[],
  carried: IndexedConfiguration = { index: 0, configuration: configurationOf([1, 2, 3]) },
): CoreSnapshot {
  const last = terms[terms.length - 1];
  assert(last !== undefined, "the snapshot has no entries");
  return {
    snapshotId: `${terms.length}@${last}`,
    lastIncludedIndex: terms.length,
    lastIncludedTerm: last,
    configurationIndex: carried.index,
    configuration: carried.configuration,
    entries: entriesOfTerms(terms),
  };
}

/** The witness is a voter if the number of servers is even, and a learner otherwise. */
export function configurationWithWitness(
  servers: readonly NodeId[],
  witness: NodeId,
): Configuration {
  const configuration = servers.length % 2 === 0
    ? configurationOf([...servers, witness].sort((a, b) => a - b))
    : configurationOf(servers, { learners: [witness] });
  return { ...configuration, format: WITNESS_FORMAT, witness };
}
