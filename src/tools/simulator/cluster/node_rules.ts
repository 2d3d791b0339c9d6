/**
 * Checks one node's messages and log operations against the protocol rules, mostly by forwarding
 * them to the checkers in raft_rules.ts. The checks run on every event, so they detect a violation
 * even if it causes no visible damage.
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
import { CommitRule, type DurableCopy, Persistence } from "../checkers/raft_rules.ts";
import type { SafetyCheckers } from "../checkers/safety_checkers.ts";
import type { NodeWatch } from "./node_watch.ts";

/** The checkers, and the functions through which `NodeRules` reads the node's state. */
export interface NodeRulesOptions {
  readonly nodeId: NodeId;
  readonly checkers: SafetyCheckers;
  readonly watch: NodeWatch;
  readonly nowMs: () => number;
  /**
   * Returns the number of simulator events run so far. Actions with the same count happen within
   * the same event.
   */
  readonly eventCount: () => number;
  /** Returns the index of the configuration that the node is using, or null if unavailable. */
  readonly configurationIndex: () => Index | null;
  /**
   * Returns the node's commit index, which may include entries that are not yet durable on this
   * node. Returns null if unavailable.
   */
  readonly commitIndex: () => Index | null;
}

/** Checks the protocol rules for one node, across all its restarts. */
export class NodeRules {
  readonly #options: NodeRulesOptions;
  readonly #commitRule: CommitRule;
  #persistence: Persistence;
  #instanceId: InstanceId = "";
  #copy: DurableCopy | null = null;
  /** The term in which the node is the leader, or 0 if it is not the leader. */
  #leadingTerm: Term = 0;
  /** The latest term in which the node was the leader and then lost leadership. */
  #endedTerm: Term = 0;
  /** The `eventCount` at the last change of the log. */
  #changedIn = -1;
  /** The index of the log's latest configuration when `#compareConfigurations` last checked it. */
  #comparedIndex: Index = -1;

  /** Creates the checks for a node that has not started yet. */
  constructor(options: NodeRulesOptions) {
    this.#options = options;
    this.#commitRule = new CommitRule(options.nodeId);
    this.#persistence = new Persistence(options.nodeId);
  }

  /**
   * The instance id of the data directory that the node last started with. Empty before the first
   * start.
   */
  get instanceId(): InstanceId {
    return this.#instanceId;
  }

  /**
   * Called before the node starts with an empty data directory. Its earlier votes and
   * acknowledgements then no longer bind it.
   */
  startAnew(): void {
    this.#instanceId = "";
    this.#persistence = new Persistence(this.#options.nodeId);
  }

  /** Called when the node's process ends, which also ends its leadership. */
  ended(): void {
    this.#leads(0);
  }

  /**
   * Called when the node has opened its data directory. `isWhole` is false if the simulator has
   * corrupted the directory.
   */
  opened(hardState: HardState, instanceId: InstanceId, isWhole: boolean): void {
    const { nodeId, checkers, watch } = this.#options;
    this.#instanceId = instanceId;
    this.#comparedIndex = -1;
    this.#copy = checkers.quorumRule.copyOf(nodeId, instanceId);
    this.#copy.found(watch.log.lastIncludedIndex, watch.coveredIndex, watch.log.entries);
    if (isWhole) this.#persistence.onRestored(hardState, watch.log);
    else this.#copy.mayHaveLost = true;
    this.#noteBase();
  }

  /** Called when the node appends to its log. */
  appended(): void {
    this.#changedIn = this.#options.eventCount();
  }

  /** Called when the node truncates the end of its log. */
  truncated(lastIndexKept: Index): void {
    this.#copy?.truncated(lastIndexKept);
    this.#persistence.onTruncated(lastIndexKept);
  }

  /**
   * Called before the node stores a snapshot from the leader. A witness may accept a base (a
   * snapshot without data) only if its log lacks the entry at which the base ends.
   */
  receiving({ lastIncludedIndex: index, lastIncludedTerm: term }: InstallSnapshotRequest): void {
    const { nodeId, watch, eventCount } = this.#options;
    // Skip the check if the log changed in this event, because the change may have happened after
    // the witness accepted the base.
    if (!watch.isWitness || this.#changedIn === eventCount()) return;
    if (index <= watch.coveredIndex || watch.termAt(index) !== term) return;
    throw new PropertyViolation(
      "Base rule",
      `witness ${nodeId} stores a base for entry ${index} of term ${term}, which it holds`,
    );
  }

  /** Called when a snapshot has replaced the node's log. */
  installed(lastIncludedIndex: Index): void {
    this.#changedIn = this.#options.eventCount();
    this.#copy?.installed(lastIncludedIndex);
    this.#persistence.onInstalled();
    this.#noteBase();
  }

  /** Called when the node starts an fsync of its log. */
  syncBegins(): void {
    const { lastIncludedIndex, entries } = this.#options.watch.log;
    this.#copy?.syncBegins(lastIncludedIndex, entries);
  }

  /** Called when the oldest pending fsync completes. */
  syncCompletes(): void {
    this.#copy?.syncCompletes();
  }

  /** Called when the node advances its commit index to `index`. */
  committed(index: Index): void {
    if (this.#leadingTerm === 0) this.#quorumRule.onFollowerCommit(this.#options.nodeId, index);
    else this.#leaderCommits(index);
  }

  /** Checks a message that the node sends. */
  said(message: Message, to: NodeId): void {
    const { nodeId, watch, checkers, nowMs } = this.#options;
    const { log } = watch;
    this.#persistence.onSaid(message, log, to);
    this.#commitRule.onSaid(message, log);
    checkers.promiseRule.onSaid({
      nodeId,
      instanceId: this.#instanceId,
      message,
      to,
      nowMs: nowMs(),
    });
    if (message.type === "appendEntriesResponse" && message.accepted) {
      this.#acknowledges(message.matchIndex, message.term, to);
    } else if (message.type === "installSnapshotResponse" && message.status === "installed") {
      this.#acknowledges(message.lastIncludedIndex, message.term, to);
    } else if (message.type === "appendEntriesRequest") this.#leaderCommits(message.leaderCommit);
    else if (message.type === "installSnapshotRequest") {
      // A snapshot or a witness's base covers only committed entries. This message may be the first
      // evidence that the leader has committed them.
      this.#leaderCommits(message.lastIncludedIndex);
    } else if (message.type === "requestVoteRequest" && !message.preVote) {
      checkers.voteRule.onCandidate(nodeId, message.term, log);
      this.#quorumRule.onVote(this.#instanceId, { term: message.term, candidateId: nodeId });
    } else if (message.type === "requestVoteResponse" && !message.preVote) {
      if (message.voteGranted) this.#votes(to, message.term);
    }
    this.#compareConfigurations();
  }

  /**
   * Checks that the node does not send entries for a term in which it has lost leadership. Entries
   * that it reads from its log so late may have been overwritten by a later leader.
   */
  sentEntries({ term, prevLogIndex }: AppendEntriesRequest): void {
    // Compare with `#endedTerm` instead of `#leadingTerm`, because a new leader sends its first
    // entries before it reports its role change.
    if (term > this.#endedTerm) return;
    throw new PropertyViolation(
      "Sender rule",
      `node ${this.#options.nodeId} sends entries after ${prevLogIndex} as leader of term ` +
        `${term}, but is no longer the leader`,
    );
  }

  /** Called when the node's role changes. Checks that a new leader has a quorum of votes. */
  roleChanged({ role, term }: SoftState): void {
    const { nodeId, watch } = this.#options;
    const wasLeading = this.#leadingTerm;
    // Check the final commit index of a leader that steps down. If it has just committed its own
    // removal, it sends no message with that index.
    if (role !== "leader") this.#leaderCommits(this.#options.commitIndex() ?? 0);
    this.#leads(role === "leader" ? term : 0);
    if (role === "leader" && wasLeading !== term) {
      this.#quorumRule.onVote(this.#instanceId, { term, candidateId: nodeId });
      const { before } = watch.configurationsIn(this.#options.eventCount());
      if (before !== null) this.#quorumRule.onLeader(nodeId, term, before);
    }
    this.#compareConfigurations();
  }

  #noteBase(): void {
    const { base } = this.#options.watch;
    if (base === null || this.#copy === null) return;
    this.#copy.base = base;
    this.#quorumRule.checkNothingLost();
  }

  #leads(term: Term): void {
    if (this.#leadingTerm !== term) this.#endedTerm = Math.max(this.#endedTerm, this.#leadingTerm);
    this.#leadingTerm = term;
    const { nodeId, checkers, watch } = this.#options;
    checkers.acknowledgementRule.onRole(nodeId, term, watch);
  }

  #acknowledges(index: Index, term: Term, leaderId: NodeId): void {
    const { nodeId, checkers, watch } = this.#options;
    const entryTerm = watch.termAt(index);
    checkers.acknowledgementRule.onAcknowledged({ nodeId, leaderId, term, index, entryTerm });
  }

  get #quorumRule(): SafetyCheckers["quorumRule"] {
    return this.#options.checkers.quorumRule;
  }

  #votes(candidateId: NodeId, term: Term): void {
    const { nodeId, watch, checkers, eventCount } = this.#options;
    this.#quorumRule.onVote(this.#instanceId, { term, candidateId });
    // Skip the check if the log changed in this event, because the change may have happened after
    // the node decided to vote.
    if (this.#changedIn === eventCount()) return;
    checkers.voteRule.onVote(nodeId, candidateId, term, watch.log);
  }

  #leaderCommits(index: Index): void {
    const { nodeId, watch, eventCount, checkers, nowMs } = this.#options;
    if (index <= this.#quorumRule.committedIndex || this.#leadingTerm === 0) return;
    // Check only entries of the leader's own term. The leader learned of older commits from earlier
    // leaders, and `CommitRule` checks that it does not commit old entries itself.
    const term = this.#leadingTerm;
    if (watch.termAt(index) !== term) return;
    const configurations = watch.configurationsIn(eventCount());
    this.#quorumRule.onCommit({ nodeId, index, term, configurations });
    checkers.staleAge.onCommitted(index, nowMs());
  }

  /**
   * Checks that the node uses the latest configuration in its log or snapshot. §6 of the Raft
   * paper: "A server always uses the latest configuration in its log".
   */
  #compareConfigurations(): void {
    const { nodeId, watch, configurationIndex } = this.#options;
    const index = watch.configurationIndex;
    if (index === this.#comparedIndex) return;
    const own = configurationIndex();
    if (own === null) return;
    this.#comparedIndex = index;
    if (own === index) return;
    throw new PropertyViolation(
      "Configuration in effect",
      `node ${nodeId} uses the configuration at index ${own}, but the latest in its log is at ` +
        `index ${index}`,
    );
  }
}
