/**
 * Checkers for the protocol rules that the safety properties in Figure 3 of the Raft paper depend
 * on. The rules are checked directly, because a cluster that breaks one can appear correct for a
 * long time, until a particular node crashes.
 *
 * @module
 */
import type { Message } from "../../../core/consensus/messages.ts";
import { LEASE_DRIFT_MS, LEASE_DRIFT_SHARE } from "../../../base/limits.ts";
import type { HardState } from "../../../core/storage/directory/hard_state_store.ts";
import type {
  Configuration,
  Index,
  InstanceId,
  Member,
  NodeId,
  Term,
} from "../../../base/types.ts";
import { type ObservedEntry, type ObservedLog, PropertyViolation } from "./raft_properties.ts";

/** The index and term of the last entry of a log. */
export interface LogEnd {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Checks that a node votes only for a candidate whose log is at least as up-to-date as its own.
 *
 * §5.4.1 of the Raft paper: "the voter denies its vote if its own log is more up-to-date than that
 * of the candidate. Raft determines which of two logs is more up-to-date by comparing the index and
 * term of the last entries in the logs."
 *
 * A wrong vote has visible effects only if it decides an election and the winner lacks a committed
 * entry.
 */
export class VoteRule {
  /** The last log entry of each candidate, keyed by term and candidate id. */
  readonly #candidates = new Map<string, LogEnd>();

  /** Records the log of a node that starts an election. */
  onCandidate(nodeId: NodeId, term: Term, log: ObservedLog): void {
    this.#candidates.set(`${term}/${nodeId}`, endOf(log));
  }

  /** Checks a granted vote. `log` is the voter's log at the time of its decision. */
  onVote(voterId: NodeId, candidateId: NodeId, term: Term, log: ObservedLog): void {
    const candidate = this.#candidates.get(`${term}/${candidateId}`);
    if (candidate === undefined) return;
    const own = endOf(log);
    const isUpToDate = candidate.term > own.term ||
      (candidate.term === own.term && candidate.index >= own.index);
    if (isUpToDate) return;
    throw new PropertyViolation(
      "Vote rule",
      `node ${voterId}, whose log ends with entry ${own.index} of term ${own.term}, votes in ` +
        `term ${term} for ${candidateId}, whose log ends with ${candidate.index} of term ` +
        `${candidate.term}`,
    );
  }
}

function endOf({ lastIncludedIndex, lastIncludedTerm, entries }: ObservedLog): LogEnd {
  return entries.at(-1) ?? { index: lastIncludedIndex, term: lastIncludedTerm };
}

const PERSISTENCE = "Persistence";

/**
 * Checks that a node still has its term, its vote and its acknowledged entries after a restart, if
 * it has sent messages that depend on them.
 *
 * Figure 2 of the Raft paper requires that the "Persistent state on all servers" is "Updated on
 * stable storage before responding to RPCs".
 */
export class Persistence {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  /**
   * The candidate that the node voted for in `#term`, or 0 if the node has sent no vote in that
   * term.
   */
  #votedFor: NodeId = 0;
  /** The last entry that the node acknowledged and has not truncated since. */
  #acknowledged: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /**
   * Records the term, vote or acknowledgement in an outgoing message. `log` is the sender's current
   * log.
   */
  onSaid(message: Message, log: ObservedLog, to: NodeId): void {
    const isQuestion = (message.type === "requestVoteRequest" ||
      message.type === "requestVoteResponse") && message.preVote;
    if (isQuestion) return;
    if (message.term > this.#term) {
      this.#term = message.term;
      this.#votedFor = 0;
    }
    if (message.term < this.#term) return;
    if (message.type === "requestVoteRequest") this.#vote(this.#nodeId);
    if (message.type === "requestVoteResponse" && message.voteGranted) this.#vote(to);
    if (message.type === "appendEntriesResponse" && message.accepted) {
      this.#acknowledge(message.matchIndex, log);
    }
    if (message.type === "installSnapshotResponse" && message.status === "installed") {
      this.#acknowledge(message.lastIncludedIndex, log);
    }
  }

  /** Forgets the acknowledged entry, because a snapshot from the leader replaced the log. */
  onInstalled(): void {
    this.#acknowledged = { index: 0, term: 0 };
  }

  /** Forgets the acknowledged entry if a leader made the node truncate it. */
  onTruncated(lastIndexKept: Index): void {
    if (this.#acknowledged.index > lastIndexKept) this.#acknowledged = { index: 0, term: 0 };
  }

  /** Checks the hard state and the log that the node loaded after a restart. */
  onRestored(found: HardState, log: ObservedLog): void {
    const { currentTerm, votedFor } = found;
    const forgot = currentTerm < this.#term ||
      (currentTerm === this.#term && this.#votedFor !== 0 && votedFor !== this.#votedFor);
    if (forgot) {
      throw new PropertyViolation(
        PERSISTENCE,
        `node ${this.#nodeId} sent a message in term ${this.#term}, with a vote for ` +
          `${this.#votedFor}, but restarts in term ${currentTerm} with a vote for ${votedFor}`,
      );
    }
    const { index, term } = this.#acknowledged;
    if (index <= log.lastIncludedIndex) return;
    const entry = log.entries[index - log.lastIncludedIndex - 1];
    if (entry?.term === term) return;
    throw new PropertyViolation(
      PERSISTENCE,
      `node ${this.#nodeId} acknowledged entry ${index} of term ${term}, but restarts with ` +
        `${entry === undefined ? "nothing" : `term ${entry.term}`} there`,
    );
  }

  #acknowledge(index: Index, log: ObservedLog): void {
    const { lastIncludedIndex, lastIncludedTerm, entries } = log;
    const isBase = index === lastIncludedIndex;
    const term = isBase ? lastIncludedTerm : entries[index - lastIncludedIndex - 1]?.term;
    if (term !== undefined && index > this.#acknowledged.index) {
      this.#acknowledged = { index, term };
    }
  }

  #vote(candidate: NodeId): void {
    if (this.#votedFor !== 0 && this.#votedFor !== candidate) {
      throw new PropertyViolation(
        PERSISTENCE,
        `node ${this.#nodeId} votes for ${candidate} in term ${this.#term}, but has already ` +
          `voted for ${this.#votedFor}`,
      );
    }
    this.#votedFor = candidate;
  }
}

/**
 * The number of heartbeat rounds to remember. It exceeds the number of rounds that can be in
 * flight, so older rounds are not needed.
 */
const ROUNDS_MAX = 4_096;

/** An outgoing message, with its sender and send time. */
export interface SaidMessage {
  readonly nodeId: NodeId;
  /**
   * The instance id of the sender's data directory. A lease promise does not bind a later directory
   * with the same node id.
   */
  readonly instanceId: InstanceId;
  readonly message: Message;
  readonly to: NodeId;
  readonly nowMs: number;
}

/**
 * Checks that nodes keep the promise on which lease reads depend (Raft dissertation §6.4.1).
 *
 * A node that acknowledges a leader promises not to vote for any candidate, including itself, for a
 * certain time. The only exception is a leadership transfer. The promise still applies after a
 * crash, and after a request from a candidate with a higher term.
 */
export class PromiseRule {
  /**
   * The time at which a leader first sent each heartbeat round, keyed by term and sequence number.
   * The lease is measured from that time.
   */
  readonly #rounds = new Map<string, number>();
  readonly #promisedUntilMs = new Map<InstanceId, number>();
  /** The elections that were started by a leadership transfer, keyed by term and candidate id. */
  readonly #transfers = new Set<string>();

  /**
   * Records the heartbeat round or promise in an outgoing message. Throws if the message is a vote
   * that breaks a promise.
   */
  onSaid(said: SaidMessage): void {
    const { message, nodeId, to, nowMs } = said;
    switch (message.type) {
      case "appendEntriesRequest":
        return this.#round(message.term, message.readSequence, nowMs);
      case "appendEntriesResponse":
        if (message.promiseMs > 0) this.#promise(said.instanceId, message);
        return;
      case "requestVoteRequest":
        if (message.preVote) return;
        if (message.leadershipTransfer) this.#transfers.add(`${message.term}/${nodeId}`);
        return this.#check(said, nodeId);
      case "requestVoteResponse":
        if (message.voteGranted && !message.preVote) this.#check(said, to);
    }
  }

  #round(term: Term, readSequence: number, nowMs: number): void {
    const name = `${term}/${readSequence}`;
    if (readSequence === 0 || this.#rounds.has(name)) return;
    this.#rounds.set(name, nowMs);
    if (this.#rounds.size <= ROUNDS_MAX) return;
    const [oldest] = this.#rounds.keys();
    this.#rounds.delete(oldest!);
  }

  #promise(
    instanceId: InstanceId,
    message: { readonly term: Term; readonly readSequence: number; readonly promiseMs: number },
  ): void {
    const sentMs = this.#rounds.get(`${message.term}/${message.readSequence}`);
    if (sentMs === undefined) return;
    // Enforce the promise for as long as a leader relies on it, minus an allowance for clock drift.
    const lastsMs = message.promiseMs * (1 - 2 * LEASE_DRIFT_SHARE) - LEASE_DRIFT_MS;
    const before = this.#promisedUntilMs.get(instanceId) ?? -Infinity;
    this.#promisedUntilMs.set(instanceId, Math.max(before, sentMs + lastsMs));
  }

  #check({ nodeId, instanceId, message, nowMs }: SaidMessage, candidateId: NodeId): void {
    const untilMs = this.#promisedUntilMs.get(instanceId) ?? -Infinity;
    if (nowMs >= untilMs || this.#transfers.has(`${message.term}/${candidateId}`)) return;
    throw new PropertyViolation(
      "Promise rule",
      `node ${nodeId} votes for ${candidateId} in term ${message.term}, but has promised a ` +
        `leader not to vote for another ${Math.ceil(untilMs - nowMs)} ms`,
    );
  }
}

/** A live view of a leader's log. */
export interface LeaderLog {
  readonly lastIndex: Index;
  /** Returns the term of the entry at `index`, or null if unknown. */
  termAt(index: Index): Term | null;
}

/** A follower's acknowledgement that its log matches the leader's log up to `index`. */
export interface Acknowledgement {
  readonly nodeId: NodeId;
  readonly leaderId: NodeId;
  /** The term of the leader. */
  readonly term: Term;
  readonly index: Index;
  /** The term of the follower's entry at `index`, or null if unknown. */
  readonly entryTerm: Term | null;
}

/**
 * Checks that an entry that a follower acknowledges exists in the leader's log with the same term.
 *
 * The Raft paper (§5.3) defines matchIndex as the "index of highest log entry known to be
 * replicated". A follower must therefore not acknowledge extra entries that the leader does not
 * have, or entries that differ from the leader's.
 */
export class AcknowledgementRule {
  readonly #leaders = new Map<NodeId, { readonly term: Term; readonly log: LeaderLog }>();

  /**
   * Records that a node is the leader of `term`, with a live view of its log. A `term` of 0 means
   * that the node is not a leader.
   */
  onRole(nodeId: NodeId, term: Term, log: LeaderLog): void {
    if (term === 0) this.#leaders.delete(nodeId);
    else this.#leaders.set(nodeId, { term, log });
  }

  /** Checks a follower's acknowledgement against the leader's log. */
  onAcknowledged({ nodeId, leaderId, term, index, entryTerm }: Acknowledgement): void {
    const leader = this.#leaders.get(leaderId);
    if (leader?.term !== term) return;
    const wanted = leader.log.termAt(index);
    const isInLog = index <= leader.log.lastIndex;
    if (isInLog && (wanted === null || entryTerm === null || wanted === entryTerm)) return;
    throw new PropertyViolation(
      "Acknowledgement rule",
      `node ${nodeId} acknowledges entry ${index} of term ${entryTerm} to leader ${leaderId} of ` +
        `term ${term}, which has ${isInLog ? `term ${wanted}` : "nothing"} there`,
    );
  }
}

/** The last log index of each term. */
type Ends = Map<Term, Index>;

/**
 * Tracks which entries in one data directory would survive a power loss. An entry is durable if it
 * was in the log at the start of an fsync that has completed, if it was loaded at startup, or if a
 * snapshot covers it.
 *
 * The tracking uses only log operations, so that the claims of the Raft core can be checked against
 * it. Storing the last index of each term is enough, because the entries of a term are consecutive.
 */
export class DurableCopy {
  /**
   * For a witness, the entry after which its log starts. The witness has no data up to and
   * including that entry. Null for other nodes.
   */
  base: LogEnd | null = null;
  /**
   * True if injected disk corruption may have removed durable entries without the node noticing.
   */
  mayHaveLost = false;
  #ends: Ends = new Map();
  /** The entries covered by each fsync in progress, oldest first. */
  #pending: Ends[] = [];
  /** The last index that a snapshot covers. */
  #coveredIndex: Index = 0;
  /** The last index recorded in `#ends` or `#pending`. */
  #notedIndex: Index = 0;

  /** Resets the state to the entries and the snapshot index that the node loaded at startup. */
  found(baseIndex: Index, coveredIndex: Index, entries: readonly ObservedEntry[]): void {
    this.#pending = [];
    this.#notedIndex = baseIndex;
    this.#coveredIndex = coveredIndex;
    this.#ends = new Map();
    this.#note(this.#ends, entries);
  }

  /** Records the start of an fsync. `entries` is the current log after `baseIndex`. */
  syncBegins(baseIndex: Index, entries: readonly ObservedEntry[]): void {
    const ends: Ends = new Map();
    this.#note(ends, entries.slice(Math.max(0, this.#notedIndex - baseIndex)));
    this.#pending.push(ends);
  }

  /** Marks the entries of the oldest pending fsync as durable. */
  syncCompletes(): void {
    for (const [term, index] of this.#pending.shift() ?? []) this.#ends.set(term, index);
  }

  /** Discards the durable and pending entries after `lastIndexKept`. */
  truncated(lastIndexKept: Index): void {
    this.#notedIndex = Math.min(this.#notedIndex, lastIndexKept);
    for (const ends of [this.#ends, ...this.#pending]) {
      for (const [term, index] of ends) ends.set(term, Math.min(index, lastIndexKept));
    }
  }

  /** Records that a snapshot replaced the log. */
  installed(lastIncludedIndex: Index): void {
    this.#coveredIndex = lastIncludedIndex;
    this.#notedIndex = lastIncludedIndex;
    this.#ends = new Map();
    for (const ends of this.#pending) ends.clear();
  }

  /**
   * Returns true if the entry is durable in this directory. The entry must be in the log of the
   * leader of `term`.
   */
  holds(index: Index, term: Term): boolean {
    if (index <= this.#coveredIndex) return this.base === null;
    return index <= (this.#ends.get(term) ?? 0);
  }

  #note(ends: Ends, entries: readonly ObservedEntry[]): void {
    for (const { index, term } of entries) {
      ends.set(term, index);
      this.#notedIndex = index;
    }
  }
}

/**
 * Checks that a leader advances its commit index only to entries of its own term. The commit index
 * that it knew at its election is exempt.
 *
 * §5.4.2 of the Raft paper: "Raft never commits log entries from previous terms by counting
 * replicas. Only log entries from the leader's current term are committed by counting replicas".
 *
 * The rule is checked directly, because a violation loses data only in rare sequences of events
 * (Figure 8).
 */
export class CommitRule {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  #commitIndex: Index = 0;

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** Checks the commit index in an outgoing message. `log` is the sender's current log. */
  onSaid(message: Message, log: ObservedLog): void {
    if (message.type !== "appendEntriesRequest") return;
    const { term, leaderCommit } = message;
    if (term !== this.#term) {
      // A new leader's first message carries the commit index that it learned as a follower.
      this.#term = term;
      this.#commitIndex = leaderCommit;
    }
    if (leaderCommit <= this.#commitIndex) return;
    this.#commitIndex = leaderCommit;
    const entry = log.entries[leaderCommit - log.lastIncludedIndex - 1];
    if (entry === undefined || entry.term === term) return;
    throw new PropertyViolation(
      "Commit rule",
      `leader ${this.#nodeId} of term ${term} commits up to entry ${leaderCommit}, which is of ` +
        `term ${entry.term}`,
    );
  }
}

/**
 * Throws if two consecutive configurations in a log could have disjoint quorums.
 *
 * §6 of the Raft paper says that a membership change is safe if "there is no point during the
 * transition where it is possible for two leaders to be elected for the same term". Every quorum of
 * a configuration must therefore share a voter with every quorum of the previous configuration.
 *
 * Voters are compared by node id and instance id. A new data directory with the same node id is a
 * different voter, because it has none of the old directory's votes or entries.
 */
export function checkChange(before: ConfigurationAt, after: ConfigurationAt): void {
  const nobody = after.configuration.voters.find(({ instanceId }) => instanceId === "");
  if (nobody !== undefined) {
    throw new PropertyViolation(
      "Configuration rule",
      `voter ${nobody.id} of index ${after.index} is not bound to a data directory, so any node ` +
        "could vote with its id",
    );
  }
  const overlaps = halves(before.configuration).some((one) =>
    halves(after.configuration).some((other) => share(one, other))
  );
  if (overlaps) return;
  throw new PropertyViolation(
    "Configuration rule",
    `a majority of nodes ${
      describe(after)
    } (index ${after.index}) need not share a node with one ` +
      `of ${describe(before)} (index ${before.index})`,
  );
}

/** Returns true if every majority of `one` overlaps every majority of `other`. */
function share(one: ReadonlySet<string>, other: ReadonlySet<string>): boolean {
  const all = new Set([...one, ...other]);
  return majority(one.size) + majority(other.size) > all.size;
}

function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/**
 * Returns the voter sets that each need a majority: two for a joint configuration, otherwise one.
 */
function halves({ voters, votersOld }: Configuration): ReadonlySet<string>[] {
  return [voters, votersOld].filter(({ length }) => length > 0).map(directoriesOf);
}

function directoriesOf(voters: readonly Member[]): ReadonlySet<string> {
  return new Set(voters.map(({ id, instanceId }) => `${id} ${instanceId}`));
}

function describe({ configuration: { voters, votersOld } }: ConfigurationAt): string {
  const lists = votersOld.length > 0 ? [votersOld, voters] : [voters];
  return lists.map((list) => list.map(({ id }) => id).join(", ")).join(" and ");
}

/** A configuration and its log index. */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/** The configurations in a leader's log. */
export interface LeaderConfigurations {
  /** All configurations in the log, in index order. The last one is in effect. */
  readonly all: readonly ConfigurationAt[];
  /** The configuration that was in effect before the current simulator event. */
  readonly before: ConfigurationAt | null;
}

/**
 * Reports that a leader has committed all entries up to `index`, which is an entry of its own term.
 */
export interface LeaderCommit {
  readonly nodeId: NodeId;
  readonly index: Index;
  readonly term: Term;
  readonly configurations: LeaderConfigurations;
}

const QUORUM_RULE = "Quorum rule";

/**
 * Checks that every election and every commit in a cluster has a quorum:
 *
 * - A leader must have votes from a quorum of the configuration in its log (§5.2).
 * - An entry that a leader commits must be durable on a quorum (§5.3).
 * - In a joint configuration, a quorum is a majority of the old voters and a majority of the new
 *   voters (§6).
 *
 * The rules are checked directly, because a violation has visible effects only if particular nodes
 * crash afterwards.
 *
 * Votes and entries are attributed to data directories, by the instance ids in the configuration.
 * The checker counts majorities independently of the code under test.
 */
export class QuorumRule {
  readonly #copies = new Map<InstanceId, DurableCopy>();
  /**
   * The current instance of each node id. Used for members that have no instance id in their
   * configuration.
   */
  readonly #instances = new Map<NodeId, InstanceId>();
  /** The instances that granted a vote, keyed by term and candidate id. */
  readonly #votes = new Map<string, Set<InstanceId>>();
  #committedIndex: Index = 0;
  /** The last committed entry, and the latest configuration at or before it. */
  #committed: (LogEnd & { readonly configuration: Configuration }) | null = null;

  /** The highest index that any leader has committed. */
  get committedIndex(): Index {
    return this.#committedIndex;
  }

  /**
   * Returns the `DurableCopy` of a data directory, and records that `nodeId` now runs on that
   * directory.
   */
  copyOf(nodeId: NodeId, instanceId: InstanceId): DurableCopy {
    this.#instances.set(nodeId, instanceId);
    let copy = this.#copies.get(instanceId);
    if (copy === undefined) this.#copies.set(instanceId, copy = new DurableCopy());
    return copy;
  }

  /** Records a vote for a candidate. */
  onVote(voter: InstanceId, vote: { readonly term: Term; readonly candidateId: NodeId }): void {
    const name = `${vote.term}/${vote.candidateId}`;
    this.#votes.set(name, (this.#votes.get(name) ?? new Set<InstanceId>()).add(voter));
  }

  /** Throws unless the new leader has votes from a quorum of the given configuration. */
  onLeader(nodeId: NodeId, term: Term, { configuration }: ConfigurationAt): void {
    const voters = this.#votes.get(`${term}/${nodeId}`) ?? new Set();
    const lacking = lackingHalf(configuration, (member) => voters.has(this.#instanceOf(member)));
    if (lacking === null) return;
    throw new PropertyViolation(
      QUORUM_RULE,
      `node ${nodeId} leads in term ${term} without votes of a majority of nodes ${lacking}`,
    );
  }

  /** Throws unless the entry that a leader commits is durable on a quorum. */
  onCommit(commit: LeaderCommit): void {
    const { index, configurations: { all, before } } = commit;
    if (index <= this.#committedIndex || before === null) return;
    // Check each newly committed configuration entry. It must be durable on a quorum of the
    // configuration that was in effect before this event.
    for (const { index: at } of all) {
      if (at > this.#committedIndex && at <= index) this.#check({ ...commit, index: at }, [before]);
    }
    // The leader may have committed before or after it started a membership change in the same
    // event. Accept a quorum of any of these configurations.
    const later = all.filter((one) => one.index > before.index);
    this.#check(commit, [before, ...later]);
    this.#committedIndex = index;
    const configuration = all.findLast((one) => one.index <= index)?.configuration;
    this.#committed = configuration ? { index, term: commit.term, configuration } : null;
    this.checkNothingLost();
  }

  /**
   * In a cluster with a witness, checks that every quorum can reconstruct the committed log. Either
   * a server in the quorum has the whole log, or a server has the log up to the witness's base and
   * the witness has the rest.
   */
  checkNothingLost(): void {
    if (this.#committed?.configuration.witness === undefined) return;
    const { configuration, ...last } = this.#committed;
    const voters = [...configuration.voters, ...configuration.votersOld];
    const witness = voters.find(({ id }) => id === configuration.witness);
    const base = witness && this.#copies.get(this.#instanceOf(witness))?.base;
    for (const { index, term } of base && base.index > 0 ? [last, base] : [last]) {
      const lacks = (member: Member): boolean => {
        const copy = this.#copies.get(this.#instanceOf(member));
        return copy === undefined || !(copy.mayHaveLost || copy.holds(index, term));
      };
      if (lackingHalf(configuration, lacks) !== null) continue;
      const ids = [...new Set(voters.filter(lacks).map(({ id }) => id))].join(", ");
      throw new PropertyViolation(
        "Nothing lost",
        `nodes ${ids} are a quorum, and none of them has the committed entry ${index} of term ` +
          `${term} on its disk; the base of the witness is ${base?.index ?? 0}`,
      );
    }
  }

  /** Throws if a follower's commit index is higher than any index that a leader has committed. */
  onFollowerCommit(nodeId: NodeId, index: Index): void {
    if (index <= this.#committedIndex) return;
    throw new PropertyViolation(
      QUORUM_RULE,
      `node ${nodeId} considers entry ${index} committed, but leaders have committed only up to ` +
        `${this.#committedIndex}`,
    );
  }

  #check({ nodeId, index, term }: LeaderCommit, configurations: readonly ConfigurationAt[]): void {
    let lacking: string | null = null;
    for (const { configuration } of configurations) {
      lacking = lackingHalf(configuration, (member) => {
        return this.#copies.get(this.#instanceOf(member))?.holds(index, term) === true;
      });
      if (lacking === null) return;
    }
    throw new PropertyViolation(
      QUORUM_RULE,
      `leader ${nodeId} of term ${term} commits entry ${index}, which is not durable at a ` +
        `majority of nodes ${lacking}`,
    );
  }

  #instanceOf({ id, instanceId }: Member): InstanceId {
    return instanceId === "" ? this.#instances.get(id) ?? "" : instanceId;
  }
}

/**
 * Returns the ids of a voter set in which no majority passes `test`, formatted for a message.
 * Returns null if every voter set has such a majority.
 */
function lackingHalf(
  { voters, votersOld }: Configuration,
  test: (member: Member) => boolean,
): string | null {
  for (const half of [voters, votersOld]) {
    if (half.length > 0 && 2 * half.filter(test).length <= half.length) {
      return half.map(({ id }) => id).join(", ");
    }
  }
  return null;
}
