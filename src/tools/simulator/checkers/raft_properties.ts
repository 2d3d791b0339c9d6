/**
 * The properties of Figure 3 of the paper, and the durability of what clients were told: what the
 * nodes of a cluster must never do together.
 *
 * Model: the harness reads each node's own state right after it changed and reports it here, one
 * plain record a fact. A checker never asks a node for anything, so it cannot disturb it, and a
 * history can be replayed to it from a file.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";

/** Thrown by a checker: a run broke a property. */
export class PropertyViolation extends Error {
  /** The class name, stable under minification. */
  override readonly name = "PropertyViolation";
  /** The property, as the paper or this project names it. */
  readonly property: string;

  /** Creates the error; `message` holds what was seen, both sides of it. */
  constructor(property: string, message: string) {
    super(`${property}: ${message}`);
    this.property = property;
  }
}

/** One entry of one log. */
export interface ObservedEntry {
  /** Where in the log it stands. */
  readonly index: Index;
  /** The term of the leader that appended it. */
  readonly term: Term;
  /** A hash of kind and payload: equal for equal entries. */
  readonly payloadHash: string;
}

/** A whole log at one moment. */
export interface ObservedLog {
  /** What the snapshot below the log stands for; 0 and 0 where there is none. */
  readonly lastIncludedIndex: Index;
  /** The term of the entry at `lastIncludedIndex`. */
  readonly lastIncludedTerm: Term;
  /** The entries from `lastIncludedIndex` + 1 on, without a gap. */
  readonly entries: readonly ObservedEntry[];
}

/** A node won an election. */
export interface LeaderObservation {
  /** The node. */
  readonly nodeId: NodeId;
  /** The term that it leads. */
  readonly term: Term;
  /** Its log when it won. */
  readonly log: ObservedLog;
}

/** A node wrote an entry to its log. */
export interface AppendObservation extends ObservedEntry {
  /** The node. */
  readonly nodeId: NodeId;
  /** The term of the entry before; 0 where there is none. */
  readonly previousTerm: Term;
}

/** A node learned that an entry is committed. */
export interface CommitObservation extends ObservedEntry {
  /** The node. */
  readonly nodeId: NodeId;
  /** The current term of the node then. */
  readonly commitTerm: Term;
}

/** A node applied an entry to its state machine. */
export interface ApplyObservation extends ObservedEntry {
  /** The node. */
  readonly nodeId: NodeId;
}

/** A node started, or took over a snapshot: its state machine stands at `lastApplied`. */
export interface RestoreObservation {
  /** The node. */
  readonly nodeId: NodeId;
  /** The last entry that the state holds. */
  readonly lastApplied: Index;
}

/** A client was told that its command took effect. */
export interface AcknowledgeObservation {
  /** Where in the log the command stands. */
  readonly index: Index;
  /** That of its entry: see {@linkcode ObservedEntry}. */
  readonly payloadHash: string;
  /** Names the command in messages. */
  readonly label: string;
}

/** Takes everything that the harness sees. Every method throws what it finds wrong. */
export interface Observations {
  /** A node won an election. */
  onLeader(observation: LeaderObservation): void;
  /** A node wrote an entry to its log. */
  onAppended(observation: AppendObservation): void;
  /** A node learned that an entry is committed. */
  onCommitted(observation: CommitObservation): void;
  /** A node applied an entry. */
  onApplied(observation: ApplyObservation): void;
  /** A state machine was set to a state of before. */
  onRestored(observation: RestoreObservation): void;
  /** A client was told that its command took effect. */
  onAcknowledged(observation: AcknowledgeObservation): void;
}

/**
 * Remembers who led each term.
 *
 * Election Safety (Figure 3 of the paper): "at most one leader can be elected in a given term."
 */
export class ElectionSafety {
  readonly #leaders = new Map<Term, NodeId>();

  /** How many terms had a leader. */
  get termCount(): number {
    return this.#leaders.size;
  }

  /** A node won an election. */
  onLeader(observation: Pick<LeaderObservation, "nodeId" | "term">): void {
    const { nodeId, term } = observation;
    assert(term > 0, () => `term ${term} is positive`);
    assert(nodeId > 0, () => `nodeId ${nodeId} is positive`);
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
 * Remembers every entry that was ever written, by index and term.
 *
 * Log Matching (Figure 3 of the paper): "if two logs contain an entry with the same index and term,
 * then the logs are identical in all entries up through the given index."
 *
 * It is checked entry by entry: wherever an entry of a given index and term is written, it must
 * have the same payload, and the entry before it the same term, as wherever else. By induction over
 * the index all entries before are equal then. `checkLogs` compares whole logs as well, and sees
 * what was changed without being reported.
 */
export class LogMatching {
  /** By index, one of each term: most often there is only one. */
  readonly #entries = new Map<Index, AppendObservation[]>();

  /** A node wrote an entry to its log. */
  onAppended(observation: AppendObservation): void {
    const { index, term, nodeId } = observation;
    assert(index > 0 && term > 0, () => `entry ${index} of term ${term} is an entry`);
    if (observation.previousTerm > term) {
      throw new PropertyViolation(
        LOG_MATCHING,
        `node ${nodeId} wrote ${describe(observation)} after an entry of term ` +
          `${observation.previousTerm}`,
      );
    }
    const known = this.#firstOf(observation);
    if (known === observation) return;
    if (known.payloadHash !== observation.payloadHash) {
      throw new PropertyViolation(
        LOG_MATCHING,
        `node ${nodeId} wrote ${describe(observation)}, node ${known.nodeId} ${describe(known)}`,
      );
    }
    if (known.previousTerm !== observation.previousTerm) {
      throw new PropertyViolation(
        LOG_MATCHING,
        `before ${describe(observation)} node ${nodeId} has an entry of term ` +
          `${observation.previousTerm}, node ${known.nodeId} one of term ${known.previousTerm}`,
      );
    }
  }

  /** What was seen first of the same index and term: this very observation where it is new. */
  #firstOf(observation: AppendObservation): AppendObservation {
    const terms = this.#entries.get(observation.index) ?? [];
    for (const known of terms) if (known.term === observation.term) return known;
    terms.push(observation);
    this.#entries.set(observation.index, terms);
    return observation;
  }

  /** Compares whole logs with one another. */
  checkLogs(logs: ReadonlyMap<NodeId, ObservedLog>): void {
    const list = [...logs];
    for (const [nodeId, log] of list) assertContiguous(nodeId, log);
    list.forEach((one, position) => {
      for (const other of list.slice(position + 1)) checkPair(one, other);
    });
  }
}

function checkPair(
  [nodeId, log]: [NodeId, ObservedLog],
  [otherId, other]: [NodeId, ObservedLog],
): void {
  const first = Math.max(log.lastIncludedIndex, other.lastIncludedIndex) + 1;
  let matched = false;
  // From the end: below the last entry with equal terms everything must be equal.
  for (let index = Math.min(lastIndexOf(log), lastIndexOf(other)); index >= first; index--) {
    const one = entryAt(log, index);
    const two = entryAt(other, index);
    if (one.term === two.term) matched = true;
    if (!matched || (one.term === two.term && one.payloadHash === two.payloadHash)) continue;
    throw new PropertyViolation(
      LOG_MATCHING,
      `node ${nodeId} has ${describe(one)}, node ${otherId} ${describe(two)}, ` +
        `and they agree at or above that index`,
    );
  }
}

function entryAt(log: ObservedLog, index: Index): ObservedEntry {
  const entry = log.entries[index - log.lastIncludedIndex - 1];
  assert(entry !== undefined, () => `index ${index} is in the log`);
  return entry;
}

function assertContiguous(nodeId: NodeId, log: ObservedLog): void {
  log.entries.forEach((entry, position) => {
    const expected = log.lastIncludedIndex + 1 + position;
    assert(
      entry.index === expected,
      () => `node ${nodeId} has index ${entry.index} at ${expected}`,
    );
  });
}

function describe(entry: ObservedEntry): string {
  return `entry ${entry.index} of term ${entry.term} (${entry.payloadHash})`;
}

/** Where a run of entries of one term starts. */
interface TermRun {
  readonly term: Term;
  readonly firstIndex: Index;
}

/** A leader's log when it was elected, without payloads. */
interface ElectedLog {
  readonly nodeId: NodeId;
  readonly term: Term;
  readonly lastIncludedIndex: Index;
  readonly lastIndex: Index;
  readonly runs: readonly TermRun[];
}

/** An entry that is committed, and the lowest term in which somebody knew. */
interface Committed {
  readonly term: Term;
  commitTerm: Term;
}

/**
 * Remembers what is committed and what the leaders' logs held.
 *
 * Leader Completeness (Figure 3 of the paper): "if a log entry is committed in a given term, then
 * that entry will be present in the logs of the leaders for all higher-numbered terms."
 *
 * Nodes learn late that an entry is committed, often after the next leader was elected. So both
 * directions are checked: a new leader against the entries that are known to be committed, and a
 * commit that is heard of against the leaders that were elected before.
 */
export class LeaderCompleteness {
  readonly #committed = new Map<Index, Committed>();
  #committedMax: Index = 0;
  readonly #leaders: ElectedLog[] = [];

  /** A node won an election. */
  onLeader(observation: LeaderObservation): void {
    const leader = elected(observation);
    this.#leaders.push(leader);
    assert(leader.lastIndex >= leader.lastIncludedIndex, "a log ends behind its snapshot");
    for (let index = leader.lastIncludedIndex + 1; index <= this.#committedMax; index++) {
      const entry = this.#committed.get(index);
      if (entry !== undefined) check(leader, index, entry);
    }
  }

  /** A node learned that an entry is committed. */
  onCommitted(observation: CommitObservation): void {
    const { index, term, commitTerm } = observation;
    assert(commitTerm >= term, () => `commitTerm ${commitTerm} is not below the entry's ${term}`);
    const entry = this.#committed.get(index) ?? { term, commitTerm };
    if (entry.term !== term) {
      throw new PropertyViolation(
        "Leader Completeness",
        `entries of terms ${entry.term} and ${term} were both committed at index ${index}`,
      );
    }
    const isNews = !this.#committed.has(index) || commitTerm < entry.commitTerm;
    entry.commitTerm = Math.min(entry.commitTerm, commitTerm);
    this.#committed.set(index, entry);
    this.#committedMax = Math.max(this.#committedMax, index);
    if (!isNews) return;
    for (const leader of this.#leaders) check(leader, index, entry);
  }
}

function elected(observation: LeaderObservation): ElectedLog {
  const { nodeId, term, log } = observation;
  const runs: TermRun[] = [];
  for (const entry of log.entries) {
    if (runs[runs.length - 1]?.term !== entry.term) {
      runs.push({ term: entry.term, firstIndex: entry.index });
    }
  }
  const { lastIncludedIndex } = log;
  return { nodeId, term, lastIncludedIndex, lastIndex: lastIndexOf(log), runs };
}

function lastIndexOf(log: ObservedLog): Index {
  return log.lastIncludedIndex + log.entries.length;
}

function check(leader: ElectedLog, index: Index, entry: Committed): void {
  // A snapshot holds committed entries only; what it holds is State Machine Safety's concern.
  if (entry.commitTerm >= leader.term || index <= leader.lastIncludedIndex) return;
  let held: Term | null = null;
  if (index <= leader.lastIndex) {
    for (const run of leader.runs) if (run.firstIndex <= index) held = run.term;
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
 * Remembers what was applied at each index, and how far each node is.
 *
 * State Machine Safety (Figure 3 of the paper): "if a server has applied a log entry at a given
 * index to its state machine, no other server will ever apply a different log entry for the same
 * index." And each server applies every index once, in order: §5.3, "in log order".
 */
export class StateMachineSafety {
  readonly #applied = new Map<Index, ApplyObservation>();
  readonly #lastApplied = new Map<NodeId, Index>();

  /** What the first node to get there applied at `index`, or null. */
  appliedAt(index: Index): ApplyObservation | null {
    return this.#applied.get(index) ?? null;
  }

  /** How far a node is; 0 for one that was never heard of. */
  lastApplied(nodeId: NodeId): Index {
    return this.#lastApplied.get(nodeId) ?? 0;
  }

  /** A node started or took over a snapshot. */
  onRestored(observation: RestoreObservation): void {
    const { nodeId, lastApplied } = observation;
    assert(nodeId > 0, () => `nodeId ${nodeId} is positive`);
    assert(lastApplied >= 0, () => `lastApplied ${lastApplied} is not negative`);
    this.#lastApplied.set(nodeId, lastApplied);
  }

  /** A node applied an entry. */
  onApplied(observation: ApplyObservation): void {
    const { nodeId, index, term, payloadHash } = observation;
    const expected = this.lastApplied(nodeId) + 1;
    if (index !== expected) {
      throw new PropertyViolation(
        STATE_MACHINE_SAFETY,
        `node ${nodeId} applied index ${index} where ${expected} was next`,
      );
    }
    const known = this.#applied.get(index) ?? observation;
    if (known.term !== term || known.payloadHash !== payloadHash) {
      throw new PropertyViolation(
        STATE_MACHINE_SAFETY,
        `at index ${index} node ${known.nodeId} applied term ${known.term} ` +
          `(${known.payloadHash}), node ${nodeId} applied term ${term} (${payloadHash})`,
      );
    }
    this.#applied.set(index, known);
    this.#lastApplied.set(nodeId, index);
  }
}

const DURABILITY = "Acknowledged-write durability";

/**
 * Remembers what clients were told.
 *
 * Acknowledged-write durability: what a client was told to be done is never lost. The command is
 * at the index that was told, in what the nodes apply, whatever crashed since. (That the log of
 * every later leader holds it is Leader Completeness.)
 */
export class AcknowledgedDurability {
  readonly #acknowledged = new Map<Index, AcknowledgeObservation>();
  #acknowledgedMax: Index = 0;
  readonly #payloads = new Map<Index, string>();
  readonly #lastApplied = new Map<NodeId, Index>();

  /** How many commands were acknowledged. */
  get acknowledgedCount(): number {
    return this.#acknowledged.size;
  }

  /** A client was told that its command took effect. */
  onAcknowledged(observation: AcknowledgeObservation): void {
    const { index, label } = observation;
    assert(index > 0, () => `index ${index} is positive`);
    this.#acknowledged.set(index, observation);
    this.#acknowledgedMax = Math.max(this.#acknowledgedMax, index);
    const applied = this.#payloads.get(index);
    if (applied === undefined) {
      throw new PropertyViolation(
        DURABILITY,
        `"${label}" was acknowledged at index ${index}, which no node has applied`,
      );
    }
    this.#compare(observation, applied);
  }

  /** A node applied an entry. */
  onApplied(observation: ApplyObservation): void {
    const { nodeId, index, payloadHash } = observation;
    this.#lastApplied.set(nodeId, index);
    if (!this.#payloads.has(index)) this.#payloads.set(index, payloadHash);
    const acknowledged = this.#acknowledged.get(index);
    if (acknowledged !== undefined) this.#compare(acknowledged, payloadHash);
  }

  /** A node started or took over a snapshot. */
  onRestored(observation: RestoreObservation): void {
    this.#lastApplied.set(observation.nodeId, observation.lastApplied);
  }

  /** At the end, faults over and the cluster at rest: all of these nodes have everything. */
  checkCaughtUp(nodeIds: readonly NodeId[]): void {
    for (const nodeId of nodeIds) {
      const lastApplied = this.#lastApplied.get(nodeId) ?? 0;
      if (lastApplied >= this.#acknowledgedMax) continue;
      throw new PropertyViolation(
        DURABILITY,
        `index ${this.#acknowledgedMax} was acknowledged, but node ${nodeId} stays at ` +
          `${lastApplied}`,
      );
    }
  }

  #compare(acknowledged: AcknowledgeObservation, payloadHash: string): void {
    if (acknowledged.payloadHash === payloadHash) return;
    throw new PropertyViolation(
      DURABILITY,
      `"${acknowledged.label}" (${acknowledged.payloadHash}) was acknowledged at index ` +
        `${acknowledged.index}, where a node applied ${payloadHash}`,
    );
  }
}
