/**
 * Checks one node's messages and log operations against the protocol rules, mostly by forwarding
 * them to the checkers in raft_rules.ts.
 *
 * @module
 */
import type { SoftState } from "../../../core/consensus/effects.ts";
import type {
  AppendEntriesRequest,
  InstallSnapshotRequest,
  Message,
} from "../../../core/consensus/messages.ts";
import type { HardState } from "../../../core/storage/directory/hard_state_store.ts";
import type { Index, InstanceId, NodeId, Term } from "../../../base/types.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { CommitRule, type DurableCopy, PersistenceChecker } from "../checkers/raft_rules.ts";
import type { SafetyCheckers } from "../checkers/safety_checkers.ts";
import type { NodeWatch } from "./node_watch.ts";

export interface NodeRulesOptions {
  readonly nodeId: NodeId;
  readonly checkers: SafetyCheckers;
  readonly watch: NodeWatch;
  readonly nowMs: () => number;
  /** The number of simulator events so far. Actions with the same count are in the same event. */
  readonly eventCount: () => number;
  /** The index of the configuration in use, or null if unavailable. */
  readonly configurationIndex: () => Index | null;
  /** May include entries that are not yet durable on this node. Null if unavailable. */
  readonly commitIndex: () => Index | null;
}

/** Checks the protocol rules for one node, across all its restarts. */
export class NodeRules {
  readonly #options: NodeRulesOptions;
  readonly #commitRule: CommitRule;
  #persistenceRule: PersistenceChecker;
  #instanceId: InstanceId = "";
  #durableCopy: DurableCopy | null = null;
  /** 0 if the node is not the leader. */
  #leadingTerm: Term = 0;
  /** The latest term in which the node lost leadership. */
  #lastDeposedTerm: Term = 0;
  /** The `eventCount` at the last change of the log. */
  #lastChangeEvent = -1;
  /** The configuration index that `#compareConfigurations` last checked. */
  #checkedConfigurationIndex: Index = -1;
  /** The responses that wait for a hash entry, oldest first. */
  readonly #holds = new Set<{ readonly sinceMs: number }>();

  constructor(options: NodeRulesOptions) {
    this.#options = options;
    this.#commitRule = new CommitRule(options.nodeId);
    this.#persistenceRule = new PersistenceChecker(options.nodeId);
  }

  /** Empty before the first start. */
  get instanceId(): InstanceId {
    return this.#instanceId;
  }

  /** Discards the node's votes and acknowledgements before it starts with an empty directory. */
  startEmpty(): void {
    this.#instanceId = "";
    this.#persistenceRule = new PersistenceChecker(this.#options.nodeId);
  }

  /** How long the oldest response has waited for a hash entry, or 0. */
  get longestHoldMs(): number {
    const [oldest] = this.#holds;
    return oldest === undefined ? 0 : this.#options.nowMs() - oldest.sinceMs;
  }

  /** Returns the callback that ends the hold. */
  holdBegins(): () => void {
    const hold = { sinceMs: this.#options.nowMs() };
    this.#holds.add(hold);
    return () => void this.#holds.delete(hold);
  }

  ended(): void {
    this.#holds.clear();
    this.#setLeadingTerm(0);
  }

  /** The last argument is false if the simulator has corrupted the data directory. */
  opened(hardState: HardState, instanceId: InstanceId, isWhole: boolean): void {
    const { nodeId, checkers, watch } = this.#options;
    this.#instanceId = instanceId;
    this.#checkedConfigurationIndex = -1;
    this.#durableCopy = checkers.quorumRule.copyOf(nodeId, instanceId);
    this.#durableCopy.found(watch.log.lastIncludedIndex, watch.coveredIndex, watch.log.entries);
    if (isWhole) this.#persistenceRule.onRestored(hardState, watch.log);
    else this.#durableCopy.mayHaveLost = true;
    this.#recordDurableBase();
  }

  appended(): void {
    this.#lastChangeEvent = this.#options.eventCount();
  }

  truncated(lastIndexKept: Index): void {
    this.#durableCopy?.truncated(lastIndexKept);
    this.#persistenceRule.onTruncated(lastIndexKept);
  }

  /**
   * A witness may accept a base (a snapshot without data) only if its log lacks the base's last
   * entry.
   */
  receiving({ lastIncludedIndex: index, lastIncludedTerm: term }: InstallSnapshotRequest): void {
    const { nodeId, watch, eventCount } = this.#options;
    // If the log changed in this event, the change may have come after the base was accepted.
    if (!watch.isWitness || this.#lastChangeEvent === eventCount()) return;
    if (index <= watch.coveredIndex || watch.termAt(index) !== term) return;
    throw new PropertyViolation(
      "Base rule",
      `witness ${nodeId} stores a base for entry ${index} of term ${term}, although its log ` +
        "already has that entry",
    );
  }

  installed(lastIncludedIndex: Index): void {
    this.#lastChangeEvent = this.#options.eventCount();
    this.#durableCopy?.installed(lastIncludedIndex);
    this.#persistenceRule.onSnapshotInstalled();
    this.#recordDurableBase();
  }

  syncBegins(): void {
    const { lastIncludedIndex, entries } = this.#options.watch.log;
    this.#durableCopy?.syncBegins(lastIncludedIndex, entries);
  }

  syncCompletes(): void {
    this.#durableCopy?.syncCompletes();
  }

  committed(index: Index): void {
    if (this.#leadingTerm === 0) this.#quorumRule.onFollowerCommit(this.#options.nodeId, index);
    else this.#onLeaderCommit(index);
  }

  sentMessage(message: Message, to: NodeId): void {
    const { nodeId, watch, checkers, nowMs } = this.#options;
    const { log } = watch;
    this.#persistenceRule.onSent(message, log, to);
    this.#commitRule.onSent(message, log);
    checkers.promiseRule.onMessageSent({
      nodeId,
      instanceId: this.#instanceId,
      message,
      to,
      nowMs: nowMs(),
    });
    if (message.type === "appendEntriesResponse" && message.accepted) {
      this.#onAcknowledgementSent(message.matchIndex, message.term, to);
    } else if (message.type === "installSnapshotResponse" && message.status === "installed") {
      this.#onAcknowledgementSent(message.lastIncludedIndex, message.term, to);
    } else if (message.type === "appendEntriesRequest") this.#onLeaderCommit(message.leaderCommit);
    else if (message.type === "installSnapshotRequest") {
      // A snapshot covers only committed entries, and may be the first evidence of their commit.
      this.#onLeaderCommit(message.lastIncludedIndex);
    } else if (message.type === "requestVoteRequest" && !message.preVote) {
      checkers.voteRule.onCandidate(nodeId, message.term, log);
      this.#quorumRule.onVote(this.#instanceId, { term: message.term, candidateId: nodeId });
    } else if (message.type === "requestVoteResponse" && !message.preVote) {
      if (message.voteGranted) this.#onVoteGranted(to, message.term);
    }
    this.#compareConfigurations();
  }

  /**
   * A node must not send entries after it has lost leadership, because a later leader may have
   * overwritten them.
   */
  sentEntries({ term, prevLogIndex }: AppendEntriesRequest): void {
    // A new leader sends entries before it reports its role, so `#leadingTerm` cannot be used.
    if (term > this.#lastDeposedTerm) return;
    throw new PropertyViolation(
      "Sender rule",
      `node ${this.#options.nodeId} sends entries after ${prevLogIndex} as leader of term ` +
        `${term}, but is no longer the leader`,
    );
  }

  roleChanged({ role, term }: SoftState): void {
    const { nodeId, watch } = this.#options;
    const wasLeading = this.#leadingTerm;
    // A leader that has committed its own removal sends no message with that commit index.
    if (role !== "leader") this.#onLeaderCommit(this.#options.commitIndex() ?? 0);
    this.#setLeadingTerm(role === "leader" ? term : 0);
    if (role === "leader" && wasLeading !== term) {
      this.#quorumRule.onVote(this.#instanceId, { term, candidateId: nodeId });
      const { before } = watch.configurationsIn(this.#options.eventCount());
      if (before !== null) this.#quorumRule.onLeader(nodeId, term, before);
    }
    this.#compareConfigurations();
  }

  #recordDurableBase(): void {
    const { base } = this.#options.watch;
    if (base === null || this.#durableCopy === null) return;
    this.#durableCopy.base = base;
    this.#quorumRule.checkNothingLost();
  }

  #setLeadingTerm(term: Term): void {
    if (this.#leadingTerm !== term) {
      this.#lastDeposedTerm = Math.max(this.#lastDeposedTerm, this.#leadingTerm);
    }
    this.#leadingTerm = term;
    const { nodeId, checkers, watch } = this.#options;
    checkers.acknowledgementRule.onRole(nodeId, term, watch);
  }

  #onAcknowledgementSent(index: Index, term: Term, leaderId: NodeId): void {
    const { nodeId, checkers, watch } = this.#options;
    const entryTerm = watch.termAt(index);
    checkers.acknowledgementRule.onAcknowledged({ nodeId, leaderId, term, index, entryTerm });
  }

  get #quorumRule(): SafetyCheckers["quorumRule"] {
    return this.#options.checkers.quorumRule;
  }

  #onVoteGranted(candidateId: NodeId, term: Term): void {
    const { nodeId, watch, checkers, eventCount } = this.#options;
    this.#quorumRule.onVote(this.#instanceId, { term, candidateId });
    // If the log changed in this event, the change may have come after the decision to vote.
    if (this.#lastChangeEvent === eventCount()) return;
    checkers.voteRule.onVote(nodeId, candidateId, term, watch.log);
  }

  #onLeaderCommit(index: Index): void {
    const { nodeId, watch, eventCount, checkers, nowMs } = this.#options;
    if (index <= this.#quorumRule.committedIndex || this.#leadingTerm === 0) return;
    // `CommitRule` checks that the leader does not commit entries of older terms itself.
    const term = this.#leadingTerm;
    if (watch.termAt(index) !== term) return;
    const configurations = watch.configurationsIn(eventCount());
    this.#quorumRule.onCommit({ nodeId, index, term, configurations });
    checkers.staleAge.onCommitted(index, nowMs());
  }

  /** "A server always uses the latest configuration in its log" (Raft paper, §6). */
  #compareConfigurations(): void {
    const { nodeId, watch, configurationIndex } = this.#options;
    const index = watch.configurationIndex;
    if (index === this.#checkedConfigurationIndex) return;
    const own = configurationIndex();
    if (own === null) return;
    this.#checkedConfigurationIndex = index;
    if (own === index) return;
    throw new PropertyViolation(
      "Configuration in effect",
      `node ${nodeId} uses the configuration at index ${own}, but the latest in its log is at ` +
        `index ${index}`,
    );
  }
}
