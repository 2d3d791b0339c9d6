/**
 * Checkers for the protocol rules on which Raft's safety properties depend. The rules are checked
 * directly, because a cluster that breaks one can appear correct until a particular node crashes.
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

export interface LogEnd {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Checks that "the voter denies its vote if its own log is more up-to-date than that of the
 * candidate" (Raft paper, §5.4.1).
 */
export class VoteRule {
  /** Keyed by term and candidate id. */
  readonly #candidateLogEnds = new Map<string, LogEnd>();

  onCandidate(nodeId: NodeId, term: Term, log: ObservedLog): void {
    this.#candidateLogEnds.set(`${term}/${nodeId}`, lastIndexAndTerm(log));
  }

  /** `log` is the voter's log at the time of its decision. */
  onVote(voterId: NodeId, candidateId: NodeId, term: Term, log: ObservedLog): void {
    const candidate = this.#candidateLogEnds.get(`${term}/${candidateId}`);
    if (candidate === undefined) return;
    const own = lastIndexAndTerm(log);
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

function lastIndexAndTerm({ lastIncludedIndex, lastIncludedTerm, entries }: ObservedLog): LogEnd {
  return entries.at(-1) ?? { index: lastIncludedIndex, term: lastIncludedTerm };
}

const PERSISTENCE = "Persistence";

/**
 * Checks that a restarted node still has the term, vote and entries on which its sent messages
 * depend. They must be "Updated on stable storage before responding to RPCs" (Raft paper, Figure
 * 2).
 */
export class PersistenceChecker {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  /** The vote sent in `#term`, or 0. */
  #votedFor: NodeId = 0;
  /** The last entry that the node acknowledged and has not truncated since. */
  #lastAcknowledgedEntry: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** `log` is the sender's current log. */
  onSent(message: Message, log: ObservedLog, to: NodeId): void {
    const isPreVote = (message.type === "requestVoteRequest" ||
      message.type === "requestVoteResponse") && message.preVote;
    if (isPreVote) return;
    if (message.term > this.#term) {
      this.#term = message.term;
      this.#votedFor = 0;
    }
    if (message.term < this.#term) return;
    if (message.type === "requestVoteRequest") this.#recordVote(this.#nodeId);
    if (message.type === "requestVoteResponse" && message.voteGranted) this.#recordVote(to);
    if (message.type === "appendEntriesResponse" && message.accepted) {
      this.#recordAcknowledgement(message.matchIndex, log);
    }
    if (message.type === "installSnapshotResponse" && message.status === "installed") {
      this.#recordAcknowledgement(message.lastIncludedIndex, log);
    }
  }

  onSnapshotInstalled(): void {
    this.#lastAcknowledgedEntry = { index: 0, term: 0 };
  }

  onTruncated(lastIndexKept: Index): void {
    if (this.#lastAcknowledgedEntry.index > lastIndexKept) {
      this.#lastAcknowledgedEntry = { index: 0, term: 0 };
    }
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
    const { index, term } = this.#lastAcknowledgedEntry;
    if (index <= log.lastIncludedIndex) return;
    const entry = log.entries[index - log.lastIncludedIndex - 1];
    if (entry?.term === term) return;
    throw new PropertyViolation(
      PERSISTENCE,
      `node ${this.#nodeId} acknowledged entry ${index} of term ${term}, but restarts with ` +
        `${entry === undefined ? "nothing" : `term ${entry.term}`} there`,
    );
  }

  #recordAcknowledgement(index: Index, log: ObservedLog): void {
    const { lastIncludedIndex, lastIncludedTerm, entries } = log;
    const isBase = index === lastIncludedIndex;
    const term = isBase ? lastIncludedTerm : entries[index - lastIncludedIndex - 1]?.term;
    if (term !== undefined && index > this.#lastAcknowledgedEntry.index) {
      this.#lastAcknowledgedEntry = { index, term };
    }
  }

  #recordVote(candidate: NodeId): void {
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

/** Exceeds the number of heartbeat rounds that can be in flight. */
const ROUNDS_MAX = 4_096;

export interface SentMessage {
  readonly nodeId: NodeId;
  /** A lease promise does not bind a later data directory with the same node id. */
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
   * The time at which each heartbeat round was first sent, keyed by term and sequence number. The
   * lease starts at that time.
   */
  readonly #roundSentMs = new Map<string, number>();
  readonly #promisedUntilMs = new Map<InstanceId, number>();
  /** Elections started by a leadership transfer, keyed by term and candidate id. */
  readonly #transferElections = new Set<string>();

  /** Throws if the message is a vote that breaks a promise. */
  onMessageSent(sent: SentMessage): void {
    const { message, nodeId, to, nowMs } = sent;
    switch (message.type) {
      case "appendEntriesRequest":
        return this.#recordHeartbeatRound(message.term, message.readSequence, nowMs);
      case "appendEntriesResponse":
        if (message.promiseMs > 0) this.#recordLeasePromise(sent.instanceId, message);
        return;
      case "requestVoteRequest":
        if (message.preVote) return;
        if (message.leadershipTransfer) this.#transferElections.add(`${message.term}/${nodeId}`);
        return this.#checkVote(sent, nodeId);
      case "requestVoteResponse":
        if (message.voteGranted && !message.preVote) this.#checkVote(sent, to);
    }
  }

  #recordHeartbeatRound(term: Term, readSequence: number, nowMs: number): void {
    const name = `${term}/${readSequence}`;
    if (readSequence === 0 || this.#roundSentMs.has(name)) return;
    this.#roundSentMs.set(name, nowMs);
    if (this.#roundSentMs.size <= ROUNDS_MAX) return;
    const [oldest] = this.#roundSentMs.keys();
    this.#roundSentMs.delete(oldest!);
  }

  #recordLeasePromise(
    instanceId: InstanceId,
    message: { readonly term: Term; readonly readSequence: number; readonly promiseMs: number },
  ): void {
    const sentMs = this.#roundSentMs.get(`${message.term}/${message.readSequence}`);
    if (sentMs === undefined) return;
    // Enforce the promise for as long as a leader relies on it, minus an allowance for clock drift.
    const lastsMs = message.promiseMs * (1 - 2 * LEASE_DRIFT_SHARE) - LEASE_DRIFT_MS;
    const before = this.#promisedUntilMs.get(instanceId) ?? -Infinity;
    this.#promisedUntilMs.set(instanceId, Math.max(before, sentMs + lastsMs));
  }

  #checkVote({ nodeId, instanceId, message, nowMs }: SentMessage, candidateId: NodeId): void {
    const untilMs = this.#promisedUntilMs.get(instanceId) ?? -Infinity;
    if (nowMs >= untilMs || this.#transferElections.has(`${message.term}/${candidateId}`)) return;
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
  termAt(index: Index): Term | null;
}

/** A follower's acknowledgement that its log matches the leader's log up to `index`. */
export interface Acknowledgement {
  readonly nodeId: NodeId;
  readonly leaderId: NodeId;
  readonly term: Term;
  readonly index: Index;
  /** The term of the follower's entry at `index`, or null if unknown. */
  readonly entryTerm: Term | null;
}

/**
 * Checks that an entry that a follower acknowledges exists in the leader's log with the same term
 * (`matchIndex` in §5.3 of the Raft paper).
 */
export class AcknowledgementRule {
  readonly #leaders = new Map<NodeId, { readonly term: Term; readonly log: LeaderLog }>();

  /** `term` is 0 if the node is not a leader. */
  onRole(nodeId: NodeId, term: Term, log: LeaderLog): void {
    if (term === 0) this.#leaders.delete(nodeId);
    else this.#leaders.set(nodeId, { term, log });
  }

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
type LastIndexByTerm = Map<Term, Index>;

/**
 * Tracks which entries in one data directory would survive a power loss. An entry is durable if it
 * was in the log at the start of a completed fsync, was loaded at startup, or is covered by a
 * snapshot.
 *
 * The tracking uses only log operations, so it is independent of what the Raft core claims.
 */
export class DurableCopy {
  /** The entry after which a witness's log starts. Null for other nodes. */
  base: LogEnd | null = null;
  /** True if injected corruption may have silently removed durable entries. */
  mayHaveLost = false;
  #durableTermEnds: LastIndexByTerm = new Map();
  /** The entries covered by each fsync in progress, oldest first. */
  #syncingTermEnds: LastIndexByTerm[] = [];
  #snapshotIndex: Index = 0;
  /** The last index recorded in `#durableTermEnds` or `#syncingTermEnds`. */
  #lastRecordedIndex: Index = 0;

  /** Resets the state to what the node loaded at startup. */
  found(baseIndex: Index, coveredIndex: Index, entries: readonly ObservedEntry[]): void {
    this.#syncingTermEnds = [];
    this.#lastRecordedIndex = baseIndex;
    this.#snapshotIndex = coveredIndex;
    this.#durableTermEnds = new Map();
    this.#recordTermEnds(this.#durableTermEnds, entries);
  }

  /** `entries` is the current log after `baseIndex`. */
  syncBegins(baseIndex: Index, entries: readonly ObservedEntry[]): void {
    const ends: LastIndexByTerm = new Map();
    this.#recordTermEnds(ends, entries.slice(Math.max(0, this.#lastRecordedIndex - baseIndex)));
    this.#syncingTermEnds.push(ends);
  }

  syncCompletes(): void {
    for (const [term, index] of this.#syncingTermEnds.shift() ?? []) {
      this.#durableTermEnds.set(term, index);
    }
  }

  truncated(lastIndexKept: Index): void {
    this.#lastRecordedIndex = Math.min(this.#lastRecordedIndex, lastIndexKept);
    for (const ends of [this.#durableTermEnds, ...this.#syncingTermEnds]) {
      for (const [term, index] of ends) ends.set(term, Math.min(index, lastIndexKept));
    }
  }

  installed(lastIncludedIndex: Index): void {
    this.#snapshotIndex = lastIncludedIndex;
    this.#lastRecordedIndex = lastIncludedIndex;
    this.#durableTermEnds = new Map();
    for (const ends of this.#syncingTermEnds) ends.clear();
  }

  /**
   * Returns true if the entry is durable in this directory. The entry must be in the log of the
   * leader of `term`.
   */
  holds(index: Index, term: Term): boolean {
    if (index <= this.#snapshotIndex) return this.base === null;
    return index <= (this.#durableTermEnds.get(term) ?? 0);
  }

  #recordTermEnds(ends: LastIndexByTerm, entries: readonly ObservedEntry[]): void {
    for (const { index, term } of entries) {
      ends.set(term, index);
      this.#lastRecordedIndex = index;
    }
  }
}

/**
 * Checks that a leader advances its commit index only to entries of its own term: "Raft never
 * commits log entries from previous terms by counting replicas" (Raft paper, §5.4.2 and Figure 8).
 */
export class CommitRule {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  #commitIndex: Index = 0;

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** `log` is the sender's current log. */
  onSent(message: Message, log: ObservedLog): void {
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
 * Throws if two consecutive configurations could have disjoint quorums, which would allow two
 * leaders in one term (Raft paper, §6).
 *
 * A new data directory with the same node id is a different voter, because it has none of the old
 * directory's votes or entries.
 */
export function checkConfigurationChange(before: ConfigurationAt, after: ConfigurationAt): void {
  const unbound = after.configuration.voters.find(({ instanceId }) => instanceId === "");
  if (unbound !== undefined) {
    throw new PropertyViolation(
      "Configuration rule",
      `voter ${unbound.id} of index ${after.index} is not bound to a data directory, so any node ` +
        "could vote with its id",
    );
  }
  const overlaps = voterSets(before.configuration).some((one) =>
    voterSets(after.configuration).some((other) => majoritiesOverlap(one, other))
  );
  if (overlaps) return;
  throw new PropertyViolation(
    "Configuration rule",
    `a majority of nodes ${describeVoters(after)} (index ${after.index}) may not overlap with a ` +
      `majority of ${describeVoters(before)} (index ${before.index})`,
  );
}

/** Returns true if every majority of `one` overlaps every majority of `other`. */
function majoritiesOverlap(one: ReadonlySet<string>, other: ReadonlySet<string>): boolean {
  const all = new Set([...one, ...other]);
  return majority(one.size) + majority(other.size) > all.size;
}

/** Independent of the product's formula, so that a fault in that formula is detected. */
function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Returns the voter sets that each need a majority. */
function voterSets({ voters, votersOld }: Configuration): ReadonlySet<string>[] {
  return [voters, votersOld].filter(({ length }) => length > 0).map(voterInstanceKeys);
}

function voterInstanceKeys(voters: readonly Member[]): ReadonlySet<string> {
  return new Set(voters.map(({ id, instanceId }) => `${id} ${instanceId}`));
}

function describeVoters({ configuration: { voters, votersOld } }: ConfigurationAt): string {
  const lists = votersOld.length > 0 ? [votersOld, voters] : [voters];
  return lists.map((list) => list.map(({ id }) => id).join(", ")).join(" and ");
}

export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

export interface LeaderConfigurations {
  /** In index order. The last one is in effect. */
  readonly all: readonly ConfigurationAt[];
  /** The configuration that was in effect before the current simulator event. */
  readonly before: ConfigurationAt | null;
}

/** A leader's commit of `index`, which is an entry of its own term. */
export interface LeaderCommit {
  readonly nodeId: NodeId;
  readonly index: Index;
  readonly term: Term;
  readonly configurations: LeaderConfigurations;
}

const QUORUM_RULE = "Quorum rule";

/**
 * Checks that every leader has votes from a quorum (Raft paper, §5.2), and that every committed
 * entry is durable on a quorum (§5.3). A joint configuration needs both majorities (§6).
 *
 * Votes and entries are attributed to data directories. The checker counts majorities independently
 * of the code under test.
 */
export class QuorumRule {
  readonly #durableCopies = new Map<InstanceId, DurableCopy>();
  /** Used for members that have no instance id in their configuration. */
  readonly #instances = new Map<NodeId, InstanceId>();
  /** The instances that granted a vote, keyed by term and candidate id. */
  readonly #votes = new Map<string, Set<InstanceId>>();
  #committedIndex: Index = 0;
  /** The last committed entry, and the latest configuration at or before it. */
  #lastCommittedEntry: (LogEnd & { readonly configuration: Configuration }) | null = null;

  get committedIndex(): Index {
    return this.#committedIndex;
  }

  /** Also records that `nodeId` now runs on that directory. */
  copyOf(nodeId: NodeId, instanceId: InstanceId): DurableCopy {
    this.#instances.set(nodeId, instanceId);
    let copy = this.#durableCopies.get(instanceId);
    if (copy === undefined) this.#durableCopies.set(instanceId, copy = new DurableCopy());
    return copy;
  }

  onVote(voter: InstanceId, vote: { readonly term: Term; readonly candidateId: NodeId }): void {
    const name = `${vote.term}/${vote.candidateId}`;
    this.#votes.set(name, (this.#votes.get(name) ?? new Set<InstanceId>()).add(voter));
  }

  onLeader(nodeId: NodeId, term: Term, { configuration }: ConfigurationAt): void {
    const voters = this.#votes.get(`${term}/${nodeId}`) ?? new Set();
    const lacking = voterSetWithoutMajority(
      configuration,
      (member) => voters.has(this.#instanceOf(member)),
    );
    if (lacking === null) return;
    throw new PropertyViolation(
      QUORUM_RULE,
      `node ${nodeId} leads in term ${term} without votes of a majority of nodes ${lacking}`,
    );
  }

  onCommit(commit: LeaderCommit): void {
    const { index, configurations: { all, before } } = commit;
    if (index <= this.#committedIndex || before === null) return;
    // A newly committed configuration entry must be durable on a quorum of the configuration that
    // was in effect before this event.
    for (const { index: at } of all) {
      if (at > this.#committedIndex && at <= index) {
        this.#checkCommitQuorum({ ...commit, index: at }, [before]);
      }
    }
    // The leader may have committed before or after it started a membership change in the same
    // event. Accept a quorum of any of these configurations.
    const later = all.filter((one) => one.index > before.index);
    this.#checkCommitQuorum(commit, [before, ...later]);
    this.#committedIndex = index;
    const configuration = all.findLast((one) => one.index <= index)?.configuration;
    this.#lastCommittedEntry = configuration ? { index, term: commit.term, configuration } : null;
    this.checkNothingLost();
  }

  /**
   * In a cluster with a witness, checks that every quorum can reconstruct the committed log. Either
   * a server in the quorum has the whole log, or a server has the log up to the witness's base and
   * the witness has the rest.
   */
  checkNothingLost(): void {
    if (this.#lastCommittedEntry?.configuration.witness === undefined) return;
    const { configuration, ...last } = this.#lastCommittedEntry;
    const voters = [...configuration.voters, ...configuration.votersOld];
    const witness = voters.find(({ id }) => id === configuration.witness);
    const base = witness && this.#durableCopies.get(this.#instanceOf(witness))?.base;
    for (const { index, term } of base && base.index > 0 ? [last, base] : [last]) {
      const lacks = (member: Member): boolean => {
        const copy = this.#durableCopies.get(this.#instanceOf(member));
        return copy === undefined || !(copy.mayHaveLost || copy.holds(index, term));
      };
      if (voterSetWithoutMajority(configuration, lacks) !== null) continue;
      const ids = [...new Set(voters.filter(lacks).map(({ id }) => id))].join(", ");
      throw new PropertyViolation(
        "Nothing lost",
        `nodes ${ids} are a quorum, and none of them has the committed entry ${index} of term ` +
          `${term} on its disk; the base of the witness is ${base?.index ?? 0}`,
      );
    }
  }

  onFollowerCommit(nodeId: NodeId, index: Index): void {
    if (index <= this.#committedIndex) return;
    throw new PropertyViolation(
      QUORUM_RULE,
      `node ${nodeId} considers entry ${index} committed, but leaders have committed only up to ` +
        `${this.#committedIndex}`,
    );
  }

  #checkCommitQuorum(
    { nodeId, index, term }: LeaderCommit,
    configurations: readonly ConfigurationAt[],
  ): void {
    let lacking: string | null = null;
    for (const { configuration } of configurations) {
      lacking = voterSetWithoutMajority(configuration, (member) => {
        return this.#durableCopies.get(this.#instanceOf(member))?.holds(index, term) === true;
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
 * Returns the ids of a voter set in which no majority passes `test`, or null if there is no such
 * set.
 */
function voterSetWithoutMajority(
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
