/**
 * Safety checks for a test cluster of consensus cores with a witness (see consensus/witness.ts), in
 * addition to those in checker.ts.
 *
 * A witness's log starts at a base, which is a snapshot without data. In tests a base still lists
 * the entries that it covers, but these checks do not count them as a copy of the data.
 *
 * @module
 */
import { assert } from "../../src/base/assert.ts";
import type { Message } from "../../src/core/consensus/messages.ts";
import { hasQuorum, memberOf } from "../../src/core/consensus/quorum.ts";
import { hasQuorumOfServers, votingServers } from "../../src/core/consensus/witness_quorum.ts";
import type { Configuration, Index, NodeId } from "../../src/base/types.ts";
import { checkTwoCopies } from "../../src/tools/simulator/checkers/two_copies_rule.ts";
import type { CoreHistory, ExtraChecks } from "../../src/tools/simulator/cores/checker.ts";
import type { CoreNode, CoreSnapshotRequest } from "../../src/tools/simulator/cores/node.ts";
import { lastSnapshotIndex } from "../../src/tools/simulator/cores/storage.ts";

export class WitnessChecker implements ExtraChecks {
  readonly #nodes: ReadonlyMap<NodeId, CoreNode>;
  readonly #history: CoreHistory;
  /** The cluster's commit index at the time of the last `#checkNothingLost` call. */
  #checkedIndex: Index = 0;

  constructor(nodes: ReadonlyMap<NodeId, CoreNode>, history: CoreHistory) {
    this.#nodes = nodes;
    this.#history = history;
  }

  /**
   * A witness must not serve reads or send snapshots. It must receive only bases of committed
   * entries.
   */
  onSent(node: CoreNode, to: NodeId, message: Message): void {
    if (message.type === "readIndexResponse" && message.readIndex !== null) this.onReadServed(node);
    if (message.type !== "installSnapshotRequest") return;
    assert(!node.isWitness, () => `base rule: the witness ${node.id} sends a snapshot to ${to}`);
    const { lastIncludedIndex: index, lastIncludedTerm: term, snapshot } =
      message as CoreSnapshotRequest;
    const isBase = snapshot.isBase === true;
    assert(
      isBase === (this.#nodes.get(to)?.isWitness ?? false),
      () => `base rule: node ${to} is sent a ${isBase ? "base" : "snapshot"}`,
    );
    const { committed } = this.#history;
    assert(
      !isBase || committed[index - 1]?.term === term,
      () =>
        `base rule: the base ${index}@${term} is not among the ${committed.length} committed ` +
        "entries",
    );
  }

  onReadServed(node: CoreNode): void {
    assert(!node.isWitness, () => `witness rule: the witness ${node.id} serves a read`);
  }

  /** Checks a leader's new entry. A witness may create only no-op entries. */
  onEntryCreated(node: CoreNode, index: Index): void {
    const { isNoop, payload, configuration } = node.log[index - 1]!;
    assert(
      // If the witness has never voted, its entries come from the test's initial log.
      !node.isWitness || isNoop === true || node.storage.votedFor === 0,
      () => `witness rule: the witness ${node.id} appends ${payload}`,
    );
    if (configuration?.witness === undefined) return;
    checkTwoCopies(configuration);
    const earlier = node.log.findLast((entry, at) => at < index - 1 && "configuration" in entry);
    const before = earlier?.configuration ?? this.#history.initialConfiguration;
    if (before !== null) this.#checkWitnessVoterRole(before, configuration);
  }

  /**
   * Checks a configuration that a leader has just appended. If the new voters include the witness,
   * the servers that have all committed entries up to `index` must form a majority without the
   * witness. The check reads the servers' disks, not the leader's match indexes.
   */
  onConfigurationAppended({ voters, votersOld, ...rest }: Configuration, index: Index): void {
    if (votersOld.length === 0 || !voters.some(({ id }) => id === rest.witness)) return;
    const target = { ...rest, voters, votersOld: [] };
    // Accept a replaced data directory, because a deposed leader may still count the old one.
    const has = (id: NodeId): boolean => {
      const node = this.#nodeForMember(target, id);
      return node === undefined || this.#isDurableUpTo(node, index);
    };
    assert(
      hasQuorumOfServers(target, has),
      () => `change rule: servers that lack ${index} would form a quorum with the witness`,
    );
  }

  /** Runs the check only if the commit index or the witness's disk may have changed. */
  onEffectsPerformed(node: CoreNode, configuration: Configuration | null): void {
    const { length } = this.#history.committed;
    if (configuration?.witness === undefined) return;
    if (length === this.#checkedIndex && !node.isWitness) return;
    this.#checkedIndex = length;
    this.#checkNothingLost(configuration, configuration.witness);
  }

  /**
   * Checks that every quorum can reconstruct all committed entries from its disks. Either one
   * server has all the entries, or a server has the entries up to the witness's base index and the
   * witness has the rest.
   *
   * Any quorum that fails this condition is a subset of one of the two sets tested below, so it is
   * not necessary to enumerate the quorums.
   */
  #checkNothingLost(configuration: Configuration, witness: NodeId): void {
    const lastIndex = this.#history.committed.length;
    const lacks = (id: NodeId, index: Index): boolean =>
      !this.#isDurableUpTo(this.#nodeForMember(configuration, id), index);
    assert(
      !hasQuorum(configuration, (id) => lacks(id, lastIndex)),
      () => `nothing lost: a quorum lacks ${lastIndex}, which is committed`,
    );
    const storage = this.#nodeForMember(configuration, witness)?.storage;
    const baseIndex = Math.min(storage === undefined ? 0 : lastSnapshotIndex(storage), lastIndex);
    assert(
      !hasQuorum(configuration, (id) => id === witness || lacks(id, baseIndex)),
      () => `nothing lost: the witness and servers that lack its base ${baseIndex} are a quorum`,
    );
  }

  /**
   * Checks that the witness is a voter if and only if the number of voting servers is even. A
   * witness without a vote may remain a learner, because it must first learn that it is a member.
   */
  #checkWitnessVoterRole(before: Configuration, after: Configuration): void {
    const witness = after.witness!;
    const member = memberOf(after, witness);
    assert(member !== null, () => `witness vote: the witness ${witness} is not a member`);
    const { length: servers } = votingServers(after);
    const hasVote = after.voters.includes(member);
    const isSame = memberOf(before, witness)?.instanceId === member.instanceId;
    const hadVote = isSame && before.voters.some(({ id }) => id === witness);
    const stays = hasVote || after.learners.includes(member);
    assert(
      hasVote ? servers % 2 === 0 : servers % 2 === 1 || !hadVote || !stays,
      () => `witness vote: the witness has ${hasVote ? "a" : "no"} vote with ${servers} servers`,
    );
    assert(
      !hasVote || hadVote || (isSame && this.#nodeForMember(after, witness)?.hasJoined !== false),
      () => `witness vote: node ${witness} gets a vote before it knows that it is a member`,
    );
  }

  /** Returns true if all committed entries up to `index` are durable on the node. */
  #isDurableUpTo(node: CoreNode | undefined, index: Index): boolean {
    return index === 0 ||
      node?.durableEntry(index)?.term === this.#history.committed[index - 1]!.term;
  }

  /** Returns undefined if the node's data directory is not the one that `configuration` lists. */
  #nodeForMember(configuration: Configuration, id: NodeId): CoreNode | undefined {
    const node = this.#nodes.get(id);
    return node?.instanceId === memberOf(configuration, id)?.instanceId ? node : undefined;
  }
}
