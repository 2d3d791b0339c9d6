/**
 * Checkers for the safety properties in Figure 3 of the Raft paper, and for the durability of
 * acknowledged writes.
 *
 * Checkers receive each change as a plain record and never call into a node, so they cannot affect
 * its behavior.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";

/** Thrown by a checker if a run violates a property. */
export class PropertyViolation extends Error {
  /** The class name, which stays the same after minification. */
  override readonly name = "PropertyViolation";
  /** The name of the violated property, such as "Election Safety". */
  readonly property: string;

  /** Creates the error. `message` describes the observations that conflict. */
  constructor(property: string, message: string) {
    super(`${property}: ${message}`);
    this.property = property;
  }
}

/** An entry in a node's log. */
export interface ObservedEntry {
  /** The position of the entry in the log. */
  readonly index: Index;
  /** The term of the leader that created the entry. */
  readonly term: Term;
  /** A hash of the entry's kind and payload. Equal entries have equal hashes. */
  readonly payloadHash: string;
}

/** The complete log of a node at one point in time. */
export interface ObservedLog {
  /** The last index that the snapshot covers, or 0 if there is no snapshot. */
  readonly lastIncludedIndex: Index;
  /** The term of the entry at `lastIncludedIndex`, or 0 if there is no snapshot. */
  readonly lastIncludedTerm: Term;
  /** The consecutive entries starting at `lastIncludedIndex + 1`. */
  readonly entries: readonly ObservedEntry[];
}

/** Reports that a node won an election. */
export interface LeaderObservation {
  /** The new leader. */
  readonly nodeId: NodeId;
  /** The term in which the node was elected. */
  readonly term: Term;
  /** The node's log at the time of its election. */
  readonly log: ObservedLog;
}

/** Reports that a node appended an entry to its log. */
export interface AppendObservation extends ObservedEntry {
  /** The node that appended the entry. */
  readonly nodeId: NodeId;
  /** The term of the preceding entry, or 0 if there is none. */
  readonly previousTerm: Term;
}

/** Reports that a node learned that an entry is committed. */
export interface CommitObservation extends ObservedEntry {
  /** The node that learned of the commit. */
  readonly nodeId: NodeId;
  /** The node's current term when it learned of the commit. */
  readonly commitTerm: Term;
}

/** Reports that a node applied an entry to its state machine. */
export interface ApplyObservation extends ObservedEntry {
  /** The node that applied the entry. */
  readonly nodeId: NodeId;
}

/** Reports that a node started or installed a snapshot. */
export interface RestoreObservation {
  /** The node whose state was restored. */
  readonly nodeId: NodeId;
  /** The index of the last entry included in the restored state. */
  readonly lastApplied: Index;
}

/** Reports that a command was acknowledged to a client. */
export interface AcknowledgeObservation {
  /** The log index of the command. */
  readonly index: Index;
  /** The hash of the command's log entry. See {@linkcode ObservedEntry}. */
  readonly payloadHash: string;
  /** The name of the command, for violation messages. */
  readonly label: string;
}

/** Receives the events of a test. Each method throws if the event violates a property. */
export interface Observations {
  /** Call this when a node wins an election. */
  onLeader(observation: LeaderObservation): void;
  /** Call this when a node appends an entry to its log. */
  onAppended(observation: AppendObservation): void;
  /** Call this when a node learns that an entry is committed. */
  onCommitted(observation: CommitObservation): void;
  /** Call this when a node applies an entry. */
  onApplied(observation: ApplyObservation): void;
  /** Call this when a node starts or installs a snapshot. */
  onRestored(observation: RestoreObservation): void;
  /** Call this when a command is acknowledged to a client. */
  onAcknowledged(observation: AcknowledgeObservation): void;
}

/**
 * Checks Election Safety (Figure 3 of the Raft paper): "at most one leader can be elected in a
 * given term."
 */
export class ElectionSafety {
  readonly #leaders = new Map<Term, NodeId>();

  /** The number of terms in which a leader was elected. */
  get termCount(): number {
    return this.#leaders.size;
  }

  /** Records an election. Throws if another node was elected in the same term. */
  onLeader(observation: Pick<LeaderObservation, "nodeId" | "term">): void {
    const { nodeId, term } = observation;
    assert(term > 0, () => `term ${term} is not positive`);
    assert(nodeId > 0, () => `nodeId ${nodeId} is not positive`);
    const known = this.#leaders.get(term) ?? nodeId;
    if (known !== nodeId) {
      throw new PropertyViolation(
        "Election Safety",
        `nodes ${known} and ${nodeId} were both elected in term ${term}`,
      );
    }
    this.#leaders.set(term, nodeId);
  }
}

const LOG_MATCHING = "Log Matching";

/**
 * Checks Log Matching (Figure 3 of the Raft paper): "if two logs contain an entry with the same
 * index and term, then the logs are identical in all entries up through the given index."
 *
 * Each append compares the payload and the term of the preceding entry. By induction, all earlier
 * entries are then equal too. `checkLogs` also detects changes that were not reported.
 */
export class LogMatching {
  /** The first observation of each index and term. */
  readonly #entries = new Map<Index, AppendObservation[]>();

  /**
   * Records an appended entry. Throws if it conflicts with an entry of the same index and term, or
   * follows an entry of a higher term.
   */
  onAppended(observation: AppendObservation): void {
    const { index, term, nodeId } = observation;
    assert(index > 0 && term > 0, () =>
      `entry ${index} of term ${term} has an invalid index or ` +
      "term");
    if (observation.previousTerm > term) {
      throw new PropertyViolation(
        LOG_MATCHING,
        `node ${nodeId} wrote ${describeEntry(observation)} after an entry of term ` +
          `${observation.previousTerm}`,
      );
    }
    const known = this.#firstObservation(observation);
    if (known === observation) return;
    if (known.payloadHash !== observation.payloadHash) {
      const knownText = describeEntry(known);
      throw new PropertyViolation(
        LOG_MATCHING,
        `node ${nodeId} wrote ${describeEntry(observation)}, node ${known.nodeId} ${knownText}`,
      );
    }
    if (known.previousTerm !== observation.previousTerm) {
      throw new PropertyViolation(
        LOG_MATCHING,
        `before ${describeEntry(observation)} node ${nodeId} has an entry of term ` +
          `${observation.previousTerm}, node ${known.nodeId} one of term ${known.previousTerm}`,
      );
    }
  }

  #firstObservation(observation: AppendObservation): AppendObservation {
    const terms = this.#entries.get(observation.index) ?? [];
    for (const known of terms) if (known.term === observation.term) return known;
    terms.push(observation);
    this.#entries.set(observation.index, terms);
    return observation;
  }

  /** Compares every pair of logs. Throws if a pair violates Log Matching. */
  checkLogs(logs: ReadonlyMap<NodeId, ObservedLog>): void {
    const list = [...logs];
    for (const [nodeId, log] of list) assertContiguous(nodeId, log);
    list.forEach((one, position) => {
      for (const other of list.slice(position + 1)) checkLogsMatch(one, other);
    });
  }
}

function checkLogsMatch(
  [nodeId, log]: [NodeId, ObservedLog],
  [otherId, other]: [NodeId, ObservedLog],
): void {
  const first = Math.max(log.lastIncludedIndex, other.lastIncludedIndex) + 1;
  let matched = false;
  // Once the terms match at an index, all earlier entries must be equal.
  for (let index = Math.min(lastIndexOf(log), lastIndexOf(other)); index >= first; index--) {
    const one = entryAt(log, index);
    const two = entryAt(other, index);
    if (one.term === two.term) matched = true;
    if (!matched || (one.term === two.term && one.payloadHash === two.payloadHash)) continue;
    throw new PropertyViolation(
      LOG_MATCHING,
      `node ${nodeId} has ${describeEntry(one)}, node ${otherId} ${describeEntry(two)}, ` +
        `and they agree at or above that index`,
    );
  }
}

function entryAt(log: ObservedLog, index: Index): ObservedEntry {
  const entry = log.entries[index - log.lastIncludedIndex - 1];
  assert(entry !== undefined, () => `index ${index} is not in the log`);
  return entry;
}

function assertContiguous(nodeId: NodeId, log: ObservedLog): void {
  log.entries.forEach((entry, position) => {
    const expected = log.lastIncludedIndex + 1 + position;
    assert(
      entry.index === expected,
      () => `node ${nodeId} has index ${entry.index}, expected ${expected}`,
    );
  });
}

function describeEntry(entry: ObservedEntry): string {
  return `entry ${entry.index} of term ${entry.term} (${entry.payloadHash})`;
}

interface TermRun {
  readonly term: Term;
  readonly firstIndex: Index;
}

/** A leader's log at the time of its election, without payloads. */
interface ElectedLog {
  readonly nodeId: NodeId;
  readonly term: Term;
  readonly lastIncludedIndex: Index;
  readonly lastIndex: Index;
  readonly termRuns: readonly TermRun[];
}

/** `commitTerm` is the lowest term in which any node knew that the entry was committed. */
interface CommittedEntry {
  readonly term: Term;
  commitTerm: Term;
}

/**
 * Checks Leader Completeness (Figure 3 of the Raft paper): "if a log entry is committed in a given
 * term, then that entry will be present in the logs of the leaders for all higher-numbered terms."
 *
 * A commit may be reported after the next leader was elected, so each new commit is also checked
 * against the known leaders.
 */
export class LeaderCompleteness {
  readonly #committedEntries = new Map<Index, CommittedEntry>();
  #highestCommittedIndex: Index = 0;
  readonly #leaders: ElectedLog[] = [];

  /**
   * Records an election. Throws if the new leader's log lacks an entry that was committed in an
   * earlier term.
   */
  onLeader(observation: LeaderObservation): void {
    const leader = summarizeLeaderLog(observation);
    this.#leaders.push(leader);
    assert(leader.lastIndex >= leader.lastIncludedIndex, "the log ends before its snapshot");
    for (let index = leader.lastIncludedIndex + 1; index <= this.#highestCommittedIndex; index++) {
      const entry = this.#committedEntries.get(index);
      if (entry !== undefined) checkLeaderHasEntry(leader, index, entry);
    }
  }

  /**
   * Records a commit. Throws if a leader of a later term lacked the entry, or if a different entry
   * was committed at the same index.
   */
  onCommitted(observation: CommitObservation): void {
    const { index, term, commitTerm } = observation;
    assert(commitTerm >= term, () => `commitTerm ${commitTerm} is below the entry's term ${term}`);
    const entry = this.#committedEntries.get(index) ?? { term, commitTerm };
    if (entry.term !== term) {
      throw new PropertyViolation(
        "Leader Completeness",
        `entries of terms ${entry.term} and ${term} were both committed at index ${index}`,
      );
    }
    const isNew = !this.#committedEntries.has(index) || commitTerm < entry.commitTerm;
    entry.commitTerm = Math.min(entry.commitTerm, commitTerm);
    this.#committedEntries.set(index, entry);
    this.#highestCommittedIndex = Math.max(this.#highestCommittedIndex, index);
    if (!isNew) return;
    for (const leader of this.#leaders) checkLeaderHasEntry(leader, index, entry);
  }
}

function summarizeLeaderLog(observation: LeaderObservation): ElectedLog {
  const { nodeId, term, log } = observation;
  const termRuns = log.entries
    .filter(({ term }, at) => log.entries[at - 1]?.term !== term)
    .map(({ term, index }) => ({ term, firstIndex: index }));
  const { lastIncludedIndex } = log;
  return { nodeId, term, lastIncludedIndex, lastIndex: lastIndexOf(log), termRuns };
}

function lastIndexOf(log: ObservedLog): Index {
  return log.lastIncludedIndex + log.entries.length;
}

function checkLeaderHasEntry(leader: ElectedLog, index: Index, entry: CommittedEntry): void {
  // A snapshot contains only committed entries, and State Machine Safety checks its content.
  if (entry.commitTerm >= leader.term || index <= leader.lastIncludedIndex) return;
  let held: Term | null = null;
  if (index <= leader.lastIndex) {
    for (const run of leader.termRuns) if (run.firstIndex <= index) held = run.term;
  }
  if (held === entry.term) return;
  const instead = held === null ? `ends at ${leader.lastIndex}` : `has term ${held} there`;
  throw new PropertyViolation(
    "Leader Completeness",
    `entry ${index} of term ${entry.term} was committed in term ${entry.commitTerm}, but the log ` +
      `of node ${leader.nodeId}, elected in term ${leader.term}, ${instead}`,
  );
}

const STATE_MACHINE_SAFETY = "State Machine Safety";

/**
 * Checks State Machine Safety (Figure 3 of the Raft paper): "if a server has applied a log entry at
 * a given index to its state machine, no other server will ever apply a different log entry for the
 * same index."
 *
 * Also checks that each server applies every index once and "in log order" (§5.3).
 */
export class StateMachineSafety {
  readonly #appliedEntries = new Map<Index, ApplyObservation>();
  readonly #lastApplied = new Map<NodeId, Index>();

  /** Returns the first observation of an entry applied at `index`, or null. */
  appliedAt(index: Index): ApplyObservation | null {
    return this.#appliedEntries.get(index) ?? null;
  }

  /** Returns the last index that a node applied, or 0 if nothing was reported for the node. */
  lastApplied(nodeId: NodeId): Index {
    return this.#lastApplied.get(nodeId) ?? 0;
  }

  /** Resets a node's last applied index after the node starts or installs a snapshot. */
  onRestored(observation: RestoreObservation): void {
    const { nodeId, lastApplied } = observation;
    assert(nodeId > 0, () => `nodeId ${nodeId} is not positive`);
    assert(lastApplied >= 0, () => `lastApplied ${lastApplied} is negative`);
    this.#lastApplied.set(nodeId, lastApplied);
  }

  /**
   * Records an applied entry. Throws if it is out of order, or if a different entry was applied at
   * the same index.
   */
  onApplied(observation: ApplyObservation): void {
    const { nodeId, index, term, payloadHash } = observation;
    const expected = this.lastApplied(nodeId) + 1;
    if (index !== expected) {
      throw new PropertyViolation(
        STATE_MACHINE_SAFETY,
        `node ${nodeId} applied index ${index} instead of index ${expected}`,
      );
    }
    const known = this.#appliedEntries.get(index) ?? observation;
    if (known.term !== term || known.payloadHash !== payloadHash) {
      throw new PropertyViolation(
        STATE_MACHINE_SAFETY,
        `at index ${index} node ${known.nodeId} applied term ${known.term} ` +
          `(${known.payloadHash}), node ${nodeId} applied term ${term} (${payloadHash})`,
      );
    }
    this.#appliedEntries.set(index, known);
    this.#lastApplied.set(nodeId, index);
  }
}

const DURABILITY = "Acknowledged-write durability";

/**
 * Checks that an acknowledged write is never lost: every node must apply the command at the
 * acknowledged index.
 */
export class AcknowledgedDurability {
  readonly #acknowledgedWrites = new Map<Index, AcknowledgeObservation>();
  #highestAcknowledgedIndex: Index = 0;
  readonly #payloadHashes = new Map<Index, string>();
  readonly #lastApplied = new Map<NodeId, Index>();

  /** The number of acknowledged commands. */
  get acknowledgedCount(): number {
    return this.#acknowledgedWrites.size;
  }

  /**
   * Records an acknowledgement to a client. Throws unless a node has applied that command at the
   * acknowledged index.
   */
  onAcknowledged(observation: AcknowledgeObservation): void {
    const { index, label } = observation;
    assert(index > 0, () => `index ${index} is not positive`);
    this.#acknowledgedWrites.set(index, observation);
    this.#highestAcknowledgedIndex = Math.max(this.#highestAcknowledgedIndex, index);
    const applied = this.#payloadHashes.get(index);
    if (applied === undefined) {
      throw new PropertyViolation(
        DURABILITY,
        `"${label}" was acknowledged at index ${index}, which no node has applied`,
      );
    }
    this.#checkAcknowledgedPayload(observation, applied);
  }

  /** Records an applied entry. Throws if a different command was acknowledged at its index. */
  onApplied(observation: ApplyObservation): void {
    const { nodeId, index, payloadHash } = observation;
    this.#lastApplied.set(nodeId, index);
    if (!this.#payloadHashes.has(index)) this.#payloadHashes.set(index, payloadHash);
    const acknowledged = this.#acknowledgedWrites.get(index);
    if (acknowledged !== undefined) this.#checkAcknowledgedPayload(acknowledged, payloadHash);
  }

  /** Resets a node's last applied index after the node starts or installs a snapshot. */
  onRestored(observation: RestoreObservation): void {
    this.#lastApplied.set(observation.nodeId, observation.lastApplied);
  }

  /**
   * Throws unless all given nodes have applied every acknowledged command. Call this at the end of
   * a run, after the faults have ended and the cluster has settled.
   */
  checkCaughtUp(nodeIds: readonly NodeId[]): void {
    for (const nodeId of nodeIds) {
      const lastApplied = this.#lastApplied.get(nodeId) ?? 0;
      if (lastApplied >= this.#highestAcknowledgedIndex) continue;
      throw new PropertyViolation(
        DURABILITY,
        `index ${this.#highestAcknowledgedIndex} was acknowledged, but node ${nodeId} stays at ` +
          `${lastApplied}`,
      );
    }
  }

  #checkAcknowledgedPayload(acknowledged: AcknowledgeObservation, payloadHash: string): void {
    if (acknowledged.payloadHash === payloadHash) return;
    throw new PropertyViolation(
      DURABILITY,
      `"${acknowledged.label}" (${acknowledged.payloadHash}) was acknowledged at index ` +
        `${acknowledged.index}, where a node applied ${payloadHash}`,
    );
  }
}
