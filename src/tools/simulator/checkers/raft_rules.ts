/**
 * The rules that each node must keep, so that the properties of Figure 3 hold: a cluster that
 * breaks one may do well for long, until the wrong node crashes next.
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

/** Where a log ends. */
export interface LogEnd {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Compares the logs of candidates and voters.
 *
 * §5.4.1 of the paper: "the voter denies its vote if its own log is more up-to-date than that of
 * the candidate. Raft determines which of two logs is more up-to-date by comparing the index and
 * term of the last entries in the logs."
 *
 * A vote that breaks the rule does harm only if it decides an election and what the winner lacks
 * was committed.
 */
export class VoteRule {
  /** Where the logs of candidates ended, by term and candidate. */
  readonly #candidates = new Map<string, LogEnd>();

  /** A node stands for election. */
  onCandidate(nodeId: NodeId, term: Term, log: ObservedLog): void {
    this.#candidates.set(`${term}/${nodeId}`, endOf(log));
  }

  /** A node votes for a candidate, its log being as it was when it decided. */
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
 * What one node has said, through all its lives.
 *
 * Figure 2 of the paper, "Persistent state on all servers": "Updated on stable storage before
 * responding to RPCs". What a node has said binds it after a crash as well: a term, a vote in it,
 * and the entries that it acknowledged.
 */
export class Persistence {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  /** Whom it voted for in that term; 0 where it told nobody of a vote. */
  #votedFor: NodeId = 0;
  /** The last entry that it acknowledged and has not removed since. */
  #acknowledged: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };

  /** Creates the check of a node that has said nothing. */
  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** A message goes out, to a node, while the log is as given. */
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

  /** A snapshot of the leader's replaced the log, as far as it went. */
  onInstalled(): void {
    this.#acknowledged = { index: 0, term: 0 };
  }

  /** The end of the log was removed, as a leader wanted it. */
  onTruncated(lastIndexKept: Index): void {
    if (this.#acknowledged.index > lastIndexKept) this.#acknowledged = { index: 0, term: 0 };
  }

  /** The node starts again: this is what it finds. */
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

/** More rounds than are on their way at a time; older ones need not be known. */
const ROUNDS_MAX = 4_096;

/** A message that a node sends. */
export interface SaidMessage {
  readonly nodeId: NodeId;
  /** The data directory of the node: a promise is not that of the next one under its id. */
  readonly instanceId: InstanceId;
  readonly message: Message;
  readonly to: NodeId;
  readonly nowMs: number;
}

/**
 * What the nodes of a cluster have promised.
 *
 * Lease reads rest on a promise (dissertation §6.4.1): who answers a leader elects nobody for a
 * while, itself included, unless the leader asks for it. Neither a crash nor another candidate's
 * higher term ends a promise.
 */
export class PromiseRule {
  /** When a leader first sent a round, by term and number: its lease counts from then. */
  readonly #rounds = new Map<string, number>();
  readonly #promisedUntilMs = new Map<InstanceId, number>();
  /** Elections that a leader asked for, by term and candidate. */
  readonly #transfers = new Set<string>();

  /** A message goes out. */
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
    // As long as a leader counts on it, and less what clocks may differ by.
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

/** The log of a leader, as it is now. */
export interface LeaderLog {
  readonly lastIndex: Index;
  /** The term of an entry, or null where it is not known. */
  termAt(index: Index): Term | null;
}

/** A follower tells a leader how far their logs are equal. */
export interface Acknowledgement {
  readonly nodeId: NodeId;
  readonly leaderId: NodeId;
  /** The term of the leader. */
  readonly term: Term;
  readonly index: Index;
  /** The term of the follower's entry at `index`, or null where it is not known. */
  readonly entryTerm: Term | null;
}

/**
 * Compares logs.
 *
 * §5.3 of the paper: matchIndex is the "index of highest log entry known to be replicated". What a
 * follower acknowledges is in its leader's log, and equal: it must not speak of a tail of its own
 * that the leader has never seen, nor of a log that is only as long as the leader's.
 */
export class AcknowledgementRule {
  readonly #leaders = new Map<NodeId, { readonly term: Term; readonly log: LeaderLog }>();

  /** A node leads, and its log grows from here on; with term 0, it does not. */
  onRole(nodeId: NodeId, term: Term, log: LeaderLog): void {
    if (term === 0) this.#leaders.delete(nodeId);
    else this.#leaders.set(nodeId, { term, log });
  }

  /** A follower answers. */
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

/** The last entry of each term. */
type Ends = Map<Term, Index>;

/**
 * What one data directory holds.
 *
 * Which entries one data directory holds so that no loss of power takes them: what was in the log
 * when a sync began that has completed, what was found at a start, and what a snapshot covers. It
 * goes by the log alone; what the core says of it is what is checked against this.
 *
 * Model: the last index of each term is enough, for entries of one term stand side by side.
 */
export class DurableCopy {
  /** Of a witness: the entry behind which its log begins. It holds nothing up to there. */
  base: LogEnd | null = null;
  /** Rot may have hidden the loss of entries that it held. */
  mayHaveLost = false;
  #ends: Ends = new Map();
  /** What syncs that have not completed cover, in their order. */
  #pending: Ends[] = [];
  /** A snapshot covers everything up to here. */
  #coveredIndex: Index = 0;
  /** The last entry that is in `#ends` or `#pending`. */
  #notedIndex: Index = 0;

  /** The node starts, and finds these entries after what a snapshot covers. */
  found(baseIndex: Index, coveredIndex: Index, entries: readonly ObservedEntry[]): void {
    this.#pending = [];
    this.#notedIndex = baseIndex;
    this.#coveredIndex = coveredIndex;
    this.#ends = new Map();
    this.#note(this.#ends, entries);
  }

  /** A sync begins while the log ends with these entries. */
  syncBegins(baseIndex: Index, entries: readonly ObservedEntry[]): void {
    const ends: Ends = new Map();
    this.#note(ends, entries.slice(Math.max(0, this.#notedIndex - baseIndex)));
    this.#pending.push(ends);
  }

  /** The first sync of those that have not completed is done. */
  syncCompletes(): void {
    for (const [term, index] of this.#pending.shift() ?? []) this.#ends.set(term, index);
  }

  /** The end of the log was removed: what was to be durable there is no more. */
  truncated(lastIndexKept: Index): void {
    this.#notedIndex = Math.min(this.#notedIndex, lastIndexKept);
    for (const ends of [this.#ends, ...this.#pending]) {
      for (const [term, index] of ends) ends.set(term, Math.min(index, lastIndexKept));
    }
  }

  /** A snapshot replaced the log. */
  installed(lastIncludedIndex: Index): void {
    this.#coveredIndex = lastIncludedIndex;
    this.#notedIndex = lastIncludedIndex;
    this.#ends = new Map();
    for (const ends of this.#pending) ends.clear();
  }

  /** Whether the entry of a term at an index, which a leader of that term has, is held. */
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
 * What one node says to be committed.
 *
 * §5.4.2 of the paper: "Raft never commits log entries from previous terms by counting replicas.
 * Only log entries from the leader's current term are committed by counting replicas". What a
 * leader says to be committed, beyond what it knew when it was elected, ends with an entry of its
 * own term.
 *
 * Breaking the rule does harm in rare orders of events only (Figure 8), so it is checked itself.
 */
export class CommitRule {
  readonly #nodeId: NodeId;
  #term: Term = 0;
  #commitIndex: Index = 0;

  /** Creates the check of a node that has not led. */
  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** A message goes out while the log is as given. */
  onSaid(message: Message, log: ObservedLog): void {
    if (message.type !== "appendEntriesRequest") return;
    const { term, leaderCommit } = message;
    if (term !== this.#term) {
      // The first message of a leader tells what it had learned as a follower.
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
 * Throws where two configurations, one after the other in a log, could decide apart.
 *
 * §6 of the paper: a change of the members is safe where "there is no point during the transition
 * where it is possible for two leaders to be elected for the same term". So each quorum of a
 * configuration must share a voter with each quorum of the one before it in the log.
 *
 * Model: a voter is a data directory, by the instance that the configuration names, and not an id:
 * another directory under the same id knows nothing of the votes and entries of the first.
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

/** Whether every majority of one has a voter in every majority of the other. */
function share(one: ReadonlySet<string>, other: ReadonlySet<string>): boolean {
  const all = new Set([...one, ...other]);
  return majority(one.size) + majority(other.size) > all.size;
}

function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** A joint configuration decides by majorities of both halves. */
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

/** A configuration of a log, and its place. */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/** The configurations of a leader's log. */
export interface LeaderConfigurations {
  /** All that the log holds, ascending; the last is in effect. */
  readonly all: readonly ConfigurationAt[];
  /** The one that was in effect before what happens in this event. */
  readonly before: ConfigurationAt | null;
}

/** A leader calls everything committed up to an entry of its own term. */
export interface LeaderCommit {
  readonly nodeId: NodeId;
  readonly index: Index;
  readonly term: Term;
  readonly configurations: LeaderConfigurations;
}

const QUORUM_RULE = "Quorum rule";

/**
 * Counts for one cluster.
 *
 * What needs a majority has one. A leader was voted for by a quorum of the configuration in its
 * log, and an entry that a leader calls committed is durable in the logs of a quorum (§5.2, §5.3).
 * While a configuration is joint, that is a majority of the old voters and of the new ones (§6).
 *
 * A cluster that breaks this may do well for long: harm comes only if the wrong nodes crash next.
 *
 * Model: votes and entries count for the data directory that gave or holds them, by the instance
 * that a configuration names. It counts majorities itself, not as the code under test does.
 */
export class QuorumRule {
  readonly #copies = new Map<InstanceId, DurableCopy>();
  /** The instance that now holds each id, for configurations that name none. */
  readonly #instances = new Map<NodeId, InstanceId>();
  /** Who voted, by term and candidate. */
  readonly #votes = new Map<string, Set<InstanceId>>();
  #committedIndex: Index = 0;
  /** The last committed entry, and the configuration that is committed with it. */
  #committed: (LogEnd & { readonly configuration: Configuration }) | null = null;

  /** Everything up to here was committed by a leader. */
  get committedIndex(): Index {
    return this.#committedIndex;
  }

  /** The copy in a data directory, of the node that runs on it now. */
  copyOf(nodeId: NodeId, instanceId: InstanceId): DurableCopy {
    this.#instances.set(nodeId, instanceId);
    let copy = this.#copies.get(instanceId);
    if (copy === undefined) this.#copies.set(instanceId, copy = new DurableCopy());
    return copy;
  }

  /** A node says that it votes for a candidate. */
  onVote(voter: InstanceId, vote: { readonly term: Term; readonly candidateId: NodeId }): void {
    const name = `${vote.term}/${vote.candidateId}`;
    this.#votes.set(name, (this.#votes.get(name) ?? new Set<InstanceId>()).add(voter));
  }

  /** A node leads, by the configuration in its log. */
  onLeader(nodeId: NodeId, term: Term, { configuration }: ConfigurationAt): void {
    const voters = this.#votes.get(`${term}/${nodeId}`) ?? new Set();
    const lacking = lackingHalf(configuration, (member) => voters.has(this.#instanceOf(member)));
    if (lacking === null) return;
    throw new PropertyViolation(
      QUORUM_RULE,
      `node ${nodeId} leads in term ${term} without votes of a majority of nodes ${lacking}`,
    );
  }

  /** A leader calls an entry of its own term committed. */
  onCommit(commit: LeaderCommit): void {
    const { index, configurations: { all, before } } = commit;
    if (index <= this.#committedIndex || before === null) return;
    // A configuration that is committed was in effect, or a later one was, when that was counted.
    for (const { index: at } of all) {
      if (at > this.#committedIndex && at <= index) this.#check({ ...commit, index: at }, [before]);
    }
    // Others may have been counted before or after the leader began a change in the same event.
    const later = all.filter((one) => one.index > before.index);
    this.#check(commit, [before, ...later]);
    this.#committedIndex = index;
    const configuration = all.findLast((one) => one.index <= index)?.configuration;
    this.#committed = configuration ? { index, term: commit.term, configuration } : null;
    this.checkNothingLost();
  }

  /**
   * Every quorum can put the committed log together: one of its servers has all of it, or has it up
   * to the base of the witness, which has the rest.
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

  /** A follower calls everything up to here committed: it can only have that from a leader. */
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

/** The voters of whom no majority fulfils `test`, or null where each half has one. */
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
