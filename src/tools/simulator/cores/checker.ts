/**
 * Checks safety after every step of a `CoreCluster`, a test cluster of bare consensus cores. It
 * covers the properties in Figure 3 of the Raft paper, and the additional guarantees that
 * effects.ts documents.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { ReadOutcome } from "../../../core/consensus/effects.ts";
import type { Input } from "../../../core/consensus/input.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import { allMembers, hasQuorum, memberOf } from "../../../core/consensus/quorum.ts";
import type { Configuration, Index, InstanceId, NodeId, Term } from "../../../base/types.ts";
import type { CoreEntry } from "./log.ts";
import type { CoreNode, CoreObserver } from "./node.ts";

export interface CoreHistory {
  /** `CoreChecker` keeps appending to this array. */
  readonly committed: readonly CoreEntry[];
  /** In effect before the first log entry. */
  readonly initialConfiguration: Configuration | null;
}

/** Checks that `CoreChecker` runs in addition to its own. The tests add those for a witness. */
export interface ExtraChecks {
  onSent(node: CoreNode, to: NodeId, message: Message): void;
  onReadServed(node: CoreNode): void;
  onEntryCreated(node: CoreNode, index: Index): void;
  onConfigurationAppended(configuration: Configuration, index: Index): void;
  onEffectsPerformed(node: CoreNode, configuration: Configuration | null): void;
}

export type CreateChecks = (
  nodes: ReadonlyMap<NodeId, CoreNode>,
  history: CoreHistory,
) => ExtraChecks;

/**
 * A node's state before a step. A leader's commit in that step needs a quorum of `configuration`.
 */
interface StateBefore {
  readonly isLeader: boolean;
  readonly term: Term;
  readonly configuration: Configuration;
  readonly commitIndex: Index;
}

export class CoreChecker implements CoreObserver {
  /** Each entry is copied from the first node that learned of its commit. */
  readonly committed: CoreEntry[] = [];
  /** The term of that node, for each entry in `committed`. */
  readonly #commitTerms: Term[] = [];
  snapshotInstallCount = 0;
  readonly #nodes: ReadonlyMap<NodeId, CoreNode>;
  readonly #extraChecks: ExtraChecks | undefined;
  readonly #leaders = new Map<Term, NodeId>();
  /** The terms that were already checked for Leader Completeness. */
  readonly #completenessCheckedTerms = new Set<Term>();
  /** Keyed by "index@term". */
  readonly #entries = new Map<string, { payload: string; termBefore: Term }>();
  readonly #votes = new Map<string, NodeId>();
  readonly #commitIndexes = new Map<NodeId, Index>();
  readonly #terms = new Map<NodeId, Term>();
  readonly #previousStates = new Map<NodeId, StateBefore>();
  #configuration: Configuration | null;
  /** The cluster's commit index at the start of each pending read, keyed by "nodeId/readId". */
  readonly #pendingReadIndexes = new Map<string, Index>();

  /** `configuration` is in effect before the first log entry. */
  constructor(
    nodes: ReadonlyMap<NodeId, CoreNode>,
    configuration: Configuration | null,
    createChecks?: CreateChecks,
  ) {
    this.#nodes = nodes;
    this.#configuration = configuration;
    this.#extraChecks = createChecks?.(nodes, {
      committed: this.committed,
      initialConfiguration: configuration,
    });
  }

  get configuration(): Configuration | null {
    return this.#configuration;
  }

  get pendingReadCount(): number {
    return this.#pendingReadIndexes.size;
  }

  get readNames(): string[] {
    return [...this.#pendingReadIndexes.keys()];
  }

  /** Discards the node's volatile state. */
  onCrashed(node: CoreNode): void {
    this.#commitIndexes.delete(node.id);
    this.#previousStates.delete(node.id);
    for (const name of [...this.#pendingReadIndexes.keys()]) {
      if (name.startsWith(`${node.id}/`)) this.#pendingReadIndexes.delete(name);
    }
  }

  /** Discards the term and the votes of a node that restarts with an empty data directory. */
  startsEmpty(node: CoreNode, instanceId: InstanceId): void {
    assert(
      !this.isNodeNeeded(node) || this.hasRejoined(node.id, instanceId),
      () => `node ${node.id} may still be needed`,
    );
    this.#terms.delete(node.id);
    for (const name of [...this.#votes.keys()]) {
      if (name.startsWith(`${node.id}@`)) this.#votes.delete(name);
    }
  }

  /** Returns true if the committed configuration is not joint and lists this data directory. */
  hasRejoined(id: NodeId, instanceId: InstanceId): boolean {
    const configuration = this.#configuration;
    return configuration?.votersOld.length === 0 &&
      memberOf(configuration, id)?.instanceId === instanceId;
  }

  /**
   * Returns true if the node is a member in the committed configuration, or in an uncommitted
   * configuration in any node's log.
   */
  isNodeNeeded({ id }: CoreNode): boolean {
    const isIn = (configuration: Configuration | null | undefined): boolean =>
      configuration !== null && configuration !== undefined &&
      allMembers(configuration).some((member) => member.id === id);
    if (isIn(this.#configuration)) return true;
    const later = this.committed.length;
    return [...this.#nodes.values()].some(({ log }) =>
      log.slice(later).some(({ configuration }) => isIn(configuration))
    );
  }

  onReadIssued(node: CoreNode, readId: number): void {
    this.#pendingReadIndexes.set(`${node.id}/${readId}`, this.committed.length);
  }

  /** Checks that an outgoing message is consistent with the sender's durable state. */
  sent(node: CoreNode, to: NodeId, message: Message): void {
    // A leader can commit an entry and send the witness a base at that entry in the same batch of
    // effects.
    if (message.type === "installSnapshotRequest") this.#checkCommit(node);
    this.#extraChecks?.onSent(node, to, message);
    // The term and the vote must be on stable storage "before responding to RPCs" (Raft paper,
    // Figure 2).
    const { storage } = node;
    const isPreVote = "preVote" in message && message.preVote;
    if (!isPreVote) {
      assert(
        message.term <= storage.currentTerm,
        () =>
          `node ${node.id} sends a message in term ${message.term}, but its durable term is ` +
          `${storage.currentTerm}`,
      );
    }
    if (message.type === "requestVoteResponse" && message.voteGranted && !isPreVote) {
      // An empty node must not vote before it has joined, because it does not know which entries
      // its previous instance acknowledged.
      assert(
        node.hasJoined || node.instanceId === "",
        () => `vote rule: node ${node.id} votes for ${to} before it has joined`,
      );
      this.#checkVote(node, to, message.term);
    } else if (message.type === "requestVoteRequest" && !isPreVote) {
      this.#checkVote(node, node.id, message.term);
    } else if (message.type === "appendEntriesResponse" && message.accepted) {
      this.#checkAcknowledgement(node, to, message);
    } else if (message.type === "installSnapshotResponse" && message.status === "installed") {
      const { term, lastIncludedIndex: matchIndex } = message;
      this.#checkAcknowledgement(node, to, { term, matchIndex });
    }
  }

  /** Checks Log Matching: an index and a term determine the entry and all earlier entries. */
  onAppended(node: CoreNode, index: Index): void {
    const entry = node.log[index - 1]!;
    const termBefore = index === 1 ? 0 : node.log[index - 2]!.term;
    const name = `${index}@${entry.term}`;
    const known = this.#entries.get(name);
    if (known === undefined) {
      this.#entries.set(name, { payload: entry.payload, termBefore });
      this.#extraChecks?.onEntryCreated(node, index);
      return;
    }
    assert(
      known.payload === entry.payload && known.termBefore === termBefore,
      () =>
        `log matching: node ${node.id} holds ${name} as ${entry.payload} after term ` +
        `${termBefore}, another as ${known.payload} after ${known.termBefore}`,
    );
  }

  installed(node: CoreNode): void {
    this.snapshotInstallCount += 1;
    node.log.forEach((entry, position) => {
      const known = this.committed[position];
      assert(
        known !== undefined && isSameEntry(known, entry),
        () => `node ${node.id} installs a snapshot that differs from the committed log`,
      );
    });
  }

  onApplied(node: CoreNode, index: Index): void {
    // A node can commit and apply an entry in the same step.
    this.#checkCommit(node);
    const entry = node.log[index - 1]!;
    assert(index <= this.committed.length, () =>
      `node ${node.id} applies entry ${index}, which ` +
      "is not committed");
    assert(
      isSameEntry(entry, this.committed[index - 1]!),
      () => `state machine safety: node ${node.id} applies a different entry at index ${index}`,
    );
    const durable = node.durableEntry(index);
    assert(
      durable !== undefined && isSameEntry(durable, entry),
      () => `node ${node.id} applies ${index} before it is durable there`,
    );
  }

  /** Checks that a read sees every entry that was committed before the read was issued. */
  onReadEnded(node: CoreNode, outcome: ReadOutcome): void {
    const name = `${node.id}/${outcome.readId}`;
    const committed = this.#pendingReadIndexes.get(name);
    assert(committed !== undefined, () => `read ${name} ended twice, or was never requested`);
    this.#pendingReadIndexes.delete(name);
    if (outcome.readIndex === null) return;
    this.#extraChecks?.onReadServed(node);
    assert(
      outcome.readIndex >= committed,
      () =>
        `stale read ${name}: its index is ${outcome.readIndex}, but ${committed} was ` +
        "committed before it began",
    );
  }

  onStepped(node: CoreNode, input: Input): void {
    const { core } = node;
    const termBefore = this.#terms.get(node.id) ?? 0;
    assert(core.term >= termBefore, () => `term of node ${node.id} falls to ${core.term}`);
    this.#terms.set(node.id, core.term);
    const before = this.#previousStates.get(node.id);
    const { isLeader, term, configuration, commitIndex } = core;
    this.#previousStates.set(node.id, { isLeader, term, configuration, commitIndex });
    // A leader that is being removed can commit and step down in the same step.
    const hasCounted = before?.isLeader === true && before.term === term;
    if (hasCounted && commitIndex > before.commitIndex) {
      this.#checkQuorum(node, before.configuration);
    }
    if (!core.isLeader) return;
    if (hasCounted && configuration !== before.configuration) {
      // A deposed leader cannot know of commits in later terms, and its change will never commit.
      const index = this.#commitTerms.findLastIndex((commitTerm) => commitTerm <= term) + 1;
      this.#extraChecks?.onConfigurationAppended(configuration, index);
    }
    // "Election Safety: at most one leader can be elected in a given term."
    const known = this.#leaders.get(core.term) ?? node.id;
    assert(known === node.id, () => `term ${core.term} has the leaders ${known} and ${node.id}`);
    this.#leaders.set(core.term, node.id);
    if (input.type === "message") this.#checkMatchIndexes(node);
  }

  /** Checks that the entry at each follower's match index is durable on that follower. */
  #checkMatchIndexes({ id: leaderId, core, log }: CoreNode): void {
    for (const { id, matchIndex } of core.status().followers) {
      const follower = this.#nodes.get(id);
      const instanceId = memberOf(core.configuration, id)?.instanceId;
      if (matchIndex === 0 || follower?.instanceId !== instanceId) continue;
      if (follower!.storage.currentTerm > core.term) continue;
      const held = follower!.durableEntry(matchIndex);
      const own = log[matchIndex - 1];
      assert(
        held !== undefined && own !== undefined && isSameEntry(held, own),
        () =>
          `match rule: leader ${leaderId} assumes that node ${id} holds ` +
          `${matchIndex}@${own?.term}, but that entry has term ${held?.term}`,
      );
    }
  }

  /** Runs the checks that need the node's log to match its core. */
  onEffectsPerformed(node: CoreNode): void {
    if (node.core.isLeader) this.#checkLeaderCompleteness(node);
    this.#checkCommit(node);
    this.#extraChecks?.onEffectsPerformed(node, this.#configuration);
    checkTimers(node);
  }

  #checkLeaderCompleteness(node: CoreNode): void {
    const { core } = node;
    if (this.#completenessCheckedTerms.has(core.term)) return;
    this.#completenessCheckedTerms.add(core.term);
    // "Leader Completeness: … present in the logs of the leaders for all higher-numbered terms."
    //
    // Delayed votes can elect a leader after a leader of a higher term has committed entries. The
    // leader of the lower term may lack those entries.
    this.committed.forEach((entry, position) => {
      if (this.#commitTerms[position]! >= core.term) return;
      const held = node.log[position];
      assert(
        held !== undefined && isSameEntry(held, entry),
        () =>
          `leader completeness: ${node.id} lacks ${
            position + 1
          }@${entry.term} in term ${core.term}`,
      );
    });
  }

  #checkVote(node: CoreNode, candidate: NodeId, term: Term): void {
    const { currentTerm, votedFor } = node.storage;
    assert(
      currentTerm > term || votedFor === candidate,
      () =>
        `vote of ${node.id} for ${candidate} in ${term} is not durable: ${votedFor}@${currentTerm}`,
    );
    const name = `${node.id}@${term}`;
    const given = this.#votes.get(name) ?? candidate;
    assert(
      given === candidate,
      () => `node ${node.id} votes for ${given} and ${candidate} in ${term}`,
    );
    this.#votes.set(name, candidate);
  }

  /** Checks that the acknowledged entry is durable on the follower and matches the leader's log. */
  #checkAcknowledgement(
    node: CoreNode,
    to: NodeId,
    message: { readonly term: Term; readonly matchIndex: Index },
  ): void {
    const index = message.matchIndex;
    // If the node moved to a higher term in the same batch of effects, the acknowledgement is
    // equivalent to a delayed message.
    if (index === 0 || message.term < node.core.term) return;
    const durable = node.durableEntry(index);
    const held = node.log[index - 1];
    assert(
      durable !== undefined && held !== undefined && isSameEntry(durable, held),
      () => `acknowledgement rule: node ${node.id} acknowledges ${index} before it is durable`,
    );
    const leader = this.#nodes.get(to);
    if (!leader?.isUp || !leader.core.isLeader || leader.core.term !== message.term) return;
    const sent = leader.log[index - 1];
    assert(
      sent !== undefined && isSameEntry(sent, held),
      () =>
        `acknowledgement rule: node ${node.id} acknowledges ${index}@${held.term}, leader ${to} ` +
        `has ${sent?.term}`,
    );
  }

  #checkCommit(node: CoreNode): void {
    const { core } = node;
    const before = this.#commitIndexes.get(node.id) ?? 0;
    const after = core.commitIndex;
    assert(after >= before, () => `commit index of ${node.id} falls from ${before} to ${after}`);
    if (after === before) return;
    this.#commitIndexes.set(node.id, after);
    for (let index = before + 1; index <= after; index += 1) {
      const entry = node.log[index - 1];
      assert(entry !== undefined, () =>
        `node ${node.id} commits index ${index}, which is past ` +
        "the end of its log");
      const known = this.committed[index - 1];
      if (known === undefined) this.#recordCommit(entry, core.term);
      else {assert(isSameEntry(known, entry), () =>
          `node ${node.id} commits another entry at ${index}`);}
    }
  }

  #recordCommit(entry: CoreEntry, term: Term): void {
    this.committed.push(entry);
    this.#commitTerms.push(term);
    if (entry.configuration === undefined) return;
    if (this.#configuration !== null) {
      checkConfigurationChange(this.#configuration, entry.configuration);
    }
    this.#configuration = entry.configuration;
  }

  #checkQuorum(node: CoreNode, configuration: Configuration): void {
    const index = node.core.commitIndex;
    const entry = node.log[index - 1];
    assert(entry !== undefined, () =>
      `node ${node.id} commits index ${index}, which is past the ` +
      "end of its log");
    const durable = hasQuorum(configuration, (id) => {
      const held = this.#nodes.get(id)?.durableEntry(index);
      return held !== undefined && isSameEntry(held, entry);
    });
    assert(
      durable,
      () => `commit rule: node ${node.id} commits ${index}, which no quorum holds durably`,
    );
  }
}

/** Checks that the voters change only through joint consensus (Raft paper, §6). */
function checkConfigurationChange(before: Configuration, after: Configuration): void {
  const from = formatMemberIds(before.voters);
  const isJoint = after.votersOld.length > 0;
  assert(
    before.votersOld.length === 0 || !isJoint,
    () => `a joint configuration of ${formatMemberIds(after.voters)} follows another one`,
  );
  const follows = isJoint ? formatMemberIds(after.votersOld) : formatMemberIds(after.voters);
  assert(follows === from, () =>
    `the voters ${follows} replace ${from} without a joint ` +
    "configuration");
}

function formatMemberIds(members: readonly { readonly id: NodeId }[]): string {
  return members.map(({ id }) => id).join(" ");
}

/** Without the timers for its role, a node could wait forever. */
function checkTimers(node: CoreNode): void {
  const { core, timers } = node;
  for (const timer of ["heartbeat", "quorum"] as const) {
    const armed = timers.has(timer);
    assert(
      armed === core.isLeader,
      () => `node ${node.id}: ${timer} is ${armed ? "" : "not "}armed`,
    );
  }
  assert(
    timers.has("election") !== core.isLeader,
    () => `node ${node.id}: the election timer is wrong`,
  );
}

function isSameEntry(a: CoreEntry, b: CoreEntry): boolean {
  return a.term === b.term && a.payload === b.payload;
}
