/**
 * The properties of a cluster of cores with a witness (consensus/witness.ts), besides those of
 * checker.ts. A test sees the entries that a base covers; here they count as not held.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import { hasQuorum, memberOf } from "../../../core/consensus/quorum.ts";
import { hasQuorumOfServers, votingServers } from "../../../core/consensus/witness_quorum.ts";
import type { Configuration, Index, NodeId } from "../../../base/types.ts";
import type { CoreEntry } from "./log.ts";
import type { CoreNode, CoreSnapshotRequest } from "./node.ts";
import { coveredIndex } from "./storage.ts";

/** What the checker of the cluster knows. */
interface History {
  /** Every entry that is committed; it grows. */
  readonly committed: readonly CoreEntry[];
  /** The configuration from before the first entry. */
  readonly first: Configuration | null;
}

/** Throws an assertion where a property breaks. */
export class WitnessChecker {
  readonly #nodes: ReadonlyMap<NodeId, CoreNode>;
  readonly #history: History;
  /** How much was committed when it was last checked that nothing is lost. */
  #checkedIndex: Index = 0;

  /** Watches these nodes. */
  constructor(nodes: ReadonlyMap<NodeId, CoreNode>, history: History) {
    this.#nodes = nodes;
    this.#history = history;
  }

  /** Checks what goes to a witness, and what comes from one. */
  sent(node: CoreNode, to: NodeId, message: Message): void {
    if (message.type === "readIndexResponse" && message.readIndex !== null) this.served(node);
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
      () => `base rule: the base ${index}@${term} is not among ${committed.length} committed`,
    );
  }

  /** A node has given a read its index. */
  served(node: CoreNode): void {
    assert(!node.isWitness, () => `witness rule: the witness ${node.id} takes a read`);
  }

  /** Checks an entry at the node that has made it. */
  created(node: CoreNode, index: Index): void {
    const { isNoop, payload, configuration } = node.log[index - 1]!;
    assert(
      // What a test has put into its log before the start is of no term in which it stood.
      !node.isWitness || isNoop === true || node.storage.votedFor === 0,
      () => `witness rule: the witness ${node.id} appends ${payload}`,
    );
    if (configuration?.witness === undefined) return;
    const earlier = node.log.findLast((entry, at) => at < index - 1 && "configuration" in entry);
    const before = earlier?.configuration ?? this.#history.first;
    if (before !== null) this.#checkVote(before, configuration);
  }

  /**
   * A leader has appended a configuration. Of new voters with a witness, a majority without it has
   * what is committed up to `index`: by their disks, whatever the leader takes to be so.
   */
  begun({ voters, votersOld, ...rest }: Configuration, index: Index): void {
    if (votersOld.length === 0 || !voters.some(({ id }) => id === rest.witness)) return;
    const target = { ...rest, voters, votersOld: [] };
    // A leader that is long deposed may count on a disk that is gone.
    const has = (id: NodeId): boolean => {
      const node = this.#nodeOf(target, id);
      return node === undefined || this.#holds(node, index);
    };
    assert(
      hasQuorumOfServers(target, has),
      () => `change rule: servers that lack ${index} are to be a quorum with the witness`,
    );
  }

  /** Checks that nothing is lost, where more is committed or the disk of a witness may differ. */
  performed(node: CoreNode, configuration: Configuration | null): void {
    const { length } = this.#history.committed;
    if (configuration?.witness === undefined) return;
    if (length === this.#checkedIndex && !node.isWitness) return;
    this.#checkedIndex = length;
    this.#checkNothingLost(configuration, configuration.witness);
  }

  /**
   * Whatever quorum is left, everything that is committed can be put together from its disks: a
   * server has it, or the witness has what is behind its base and a server the rest. A quorum that
   * cannot do so lies within one of two sets, so these stand for all.
   */
  #checkNothingLost(configuration: Configuration, witness: NodeId): void {
    const lastIndex = this.#history.committed.length;
    const lacks = (id: NodeId, index: Index): boolean =>
      !this.#holds(this.#nodeOf(configuration, id), index);
    assert(
      !hasQuorum(configuration, (id) => lacks(id, lastIndex)),
      () => `nothing lost: a quorum lacks ${lastIndex}, which is committed`,
    );
    const storage = this.#nodeOf(configuration, witness)?.storage;
    const baseIndex = Math.min(storage === undefined ? 0 : coveredIndex(storage), lastIndex);
    assert(
      !hasQuorum(configuration, (id) => id === witness || lacks(id, baseIndex)),
      () => `nothing lost: the witness and servers that lack its base ${baseIndex} are a quorum`,
    );
  }

  /**
   * The witness has a vote exactly while the voting servers are even. Only one that has none may
   * stay without, for it must know first that it is a member.
   */
  #checkVote(before: Configuration, after: Configuration): void {
    const witness = after.witness!;
    const member = memberOf(after, witness);
    assert(member !== null, () => `witness vote: the witness ${witness} is no member`);
    const { length: servers } = votingServers(after);
    const hasVote = after.voters.includes(member);
    const isSame = memberOf(before, witness)?.instanceId === member.instanceId;
    const hadVote = isSame && before.voters.some(({ id }) => id === witness);
    const stays = hasVote || after.learners.includes(member);
    assert(
      hasVote ? servers % 2 === 0 : servers % 2 === 1 || !hadVote || !stays,
      () => `witness vote: it has ${hasVote ? "one" : "none"} beside ${servers} servers`,
    );
    assert(
      !hasVote || hadVote || (isSame && this.#nodeOf(after, witness)?.hasJoined !== false),
      () => `witness vote: node ${witness} gets one before it knows that it is a member`,
    );
  }

  /** Whether a disk has, or covers, what is committed up to `index`. */
  #holds(node: CoreNode | undefined, index: Index): boolean {
    return index === 0 ||
      node?.durableEntry(index)?.term === this.#history.committed[index - 1]!.term;
  }

  /** The node that has the data directory of a member. */
  #nodeOf(configuration: Configuration, id: NodeId): CoreNode | undefined {
    const node = this.#nodes.get(id);
    return node?.instanceId === memberOf(configuration, id)?.instanceId ? node : undefined;
  }
}
