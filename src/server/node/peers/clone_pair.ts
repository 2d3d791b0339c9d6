/**
 * Decides which of two processes with the same member identity keeps running. The other process is
 * the clone, and must exit.
 *
 * The process that started earlier survives, unless the later one holds committed entries that the
 * earlier one lacks. The member may have been part of the quorum for those entries, so they could be
 * lost without the later process. Only a commit index proves this, because a commit index always
 * comes from a leader. A longer log or a higher term proves nothing.
 *
 * An observer (a node that has seen both processes) proposes a pair, and sends it to both processes
 * in a notice. Two observers can propose different pairs, because they see the processes at
 * different times. So each process records the first pair that it receives, and acknowledges every
 * notice with that pair. The pair recorded by the process with the smaller id is final. All
 * observers therefore agree, without using a wall clock.
 *
 * An acknowledgement contains the random id of the other process. This proves that its sender was
 * still running after the other process started. So an ordinary restart is never mistaken for a
 * clone: the previous process cannot send such an acknowledgement.
 *
 * @module
 */
import type { Address, Index, NodeId, Term } from "../../../base/types.ts";
import type { Consensus } from "../../../core/consensus/consensus.ts";
import type { ClonePair, LogState } from "../../../wire/messages/hello.ts";

export interface SeenProcess {
  readonly id: string;
  readonly address: Address;
  /** The start time of the process, on the observer's monotonic clock. */
  readonly startedAtMs: number;
  readonly log?: LogState | undefined;
}

export interface Observation {
  /** The member that both processes run as. */
  readonly nodeId: NodeId;
  /** The observer's Raft core, if it has started. */
  readonly consensus?: Pick<Consensus, "commitIndex" | "configuration" | "termAt"> | undefined;
}

/** The limit on the processes, and on the pairs, that are stored for one member. */
const REMEMBERED_MAX = 16;

/**
 * Chooses which of two processes with the same identity survives. The proposal may become final, so
 * the log states must be recent.
 */
export function proposePair(
  first: SeenProcess,
  second: SeenProcess,
  observation: Observation,
): ClonePair {
  const [earlier, later] = first.startedAtMs <= second.startedAtMs
    ? [first, second]
    : [second, first];
  const isOutdated = lacksCommitted(earlier.log, later.log, observation);
  const [survivor, clone] = isOutdated ? [later, earlier] : [earlier, later];
  return {
    survivorId: survivor.id,
    cloneId: clone.id,
    survivorAddress: survivor.address,
    cloneAddress: clone.address,
    isConfirmed: false,
    isOutdated,
  };
}

/** Returns true if the log `other` provably has a committed entry that the log `own` lacks. */
function lacksCommitted(
  own: LogState | undefined,
  other: LogState | undefined,
  { nodeId, consensus }: Observation,
): boolean {
  if (own === undefined || other === undefined || consensus === undefined) return false;
  // Each copy of the only voter commits entries by itself, so its commit index proves nothing.
  if (consensus.configuration.voters.every(({ id }) => id === nodeId)) return false;
  const lacks = (index: Index, term: Term): boolean =>
    index > own.commitIndex &&
    (own.lastTerm === term ? own.lastIndex < index : own.lastTerm < term);
  if (lacks(other.commitIndex, other.commitTerm)) return true;
  // A process that has just restarted has not received the leader's commit index yet.
  const index = Math.min(other.lastIndex, consensus.commitIndex);
  const term = consensus.termAt(index);
  return term !== null && other.lastTerm >= term && lacks(index, term);
}

/** Returns the final pair from acknowledgements keyed by process id, or null until both arrive. */
export function confirmPair(acks: ReadonlyMap<string, ClonePair>): ClonePair | null {
  if (acks.size < 2) return null;
  const deciderId = [...acks.keys()].reduce((a, b) => a < b ? a : b);
  return { ...acks.get(deciderId)!, isConfirmed: true };
}

/** Returns the id of the other process in the pair, or null if `id` is not in the pair. */
export function otherInPair({ survivorId, cloneId }: ClonePair, id: string): string | null {
  if (survivorId === cloneId) return null;
  return id === survivorId ? cloneId : id === cloneId ? survivorId : null;
}

/** Sets an entry, and evicts the least recently set entry if the map is full. */
export function remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}
