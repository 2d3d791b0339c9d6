/**
 * A cluster of consensus cores and the network between them. Nothing happens automatically: the
 * caller decides which messages are delivered or lost, when an fsync completes, and which timers
 * fire. checker.ts checks safety after every step.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { ChangeOutcome, ReadOutcome } from "../../../core/consensus/effects.ts";
import type { Input } from "../../../core/consensus/input.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import { memberOf } from "../../../core/consensus/quorum.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  type MemberChange,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import { CoreChecker, type CreateChecks } from "./checker.ts";
import { configurationOf, entriesOfTerms, membersOf } from "./log.ts";
import { CoreNode, type CoreNodeOptions, type CoreObserver } from "./node.ts";
import type { ChangeRefusal } from "../../../core/consensus/change_refusal.ts";
import { describeRefusal } from "../../../core/driver/requests/change_advice.ts";

export interface InFlight {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: Message;
}

export interface CoreClusterOptions
  extends
    Pick<CoreNodeOptions, "syncsAtOnce" | "fetchesAtOnce" | "entriesPerMessageMax">,
    Pick<CoreNodeOptions, "promiseMs" | "heartbeatsPerAnswer"> {
  /** Node ids start at 1. All nodes are voters unless `configuration` is set. */
  readonly nodes: number;
  readonly configuration?: Configuration;
  /** The witness does not have to be a member. Default: the witness in `configuration`. */
  readonly witness?: NodeId;
  /** The terms of each node's initial entries. The last one becomes the node's current term. */
  readonly logs?: Readonly<Record<NodeId, readonly Term[]>>;
}

export class CoreCluster implements CoreObserver {
  readonly nodes = new Map<NodeId, CoreNode>();
  readonly checker: CoreChecker;
  /** Messages that were sent but not delivered yet, oldest first. */
  inFlight: InFlight[] = [];
  /** The links that are cut, as "FROM>TO". A message sent on such a link is dropped immediately. */
  readonly cutLinks = new Set<string>();

  constructor(options: CoreClusterOptions, createChecks?: CreateChecks) {
    const ids = Array.from({ length: options.nodes }, (_, position) => position + 1);
    const configuration = options.configuration ?? configurationOf(ids);
    this.checker = new CoreChecker(this.nodes, configuration, createChecks);
    for (const id of ids) {
      const terms = options.logs?.[id] ?? [];
      const node = new CoreNode({
        ...options,
        id,
        instanceId: membersOf([id])[0]!.instanceId,
        isWitness: id === (options.witness ?? configuration.witness),
        formatMax: configuration.format,
        // A node that is not a member yet receives its configuration from the leader.
        configuration: memberOf(configuration, id) === null ? configurationOf([]) : configuration,
        storage: { currentTerm: terms[terms.length - 1] ?? 0, entries: entriesOfTerms(terms) },
        observer: this,
      });
      for (let index = 1; index <= terms.length; index += 1) this.checker.onAppended(node, index);
      this.nodes.set(id, node);
    }
  }

  node(id: NodeId): CoreNode {
    const node = this.nodes.get(id);
    assert(node !== undefined, () => `there is no node ${id}`);
    return node;
  }

  get nodesUp(): CoreNode[] {
    return [...this.nodes.values()].filter((node) => node.isUp);
  }

  /** The leader with the highest term, or null if no node is a leader. */
  get leader(): CoreNode | null {
    const leaders = this.nodesUp.filter((node) => node.core.isLeader);
    return leaders.sort((a, b) => b.core.term - a.core.term)[0] ?? null;
  }

  /** Returns the node's last log index. */
  propose(id: NodeId, ...payloads: string[]): Index {
    this.node(id).run(proposalInput(payloads));
    return this.node(id).core.lastIndex;
  }

  /** Returns the outcome of the membership change, or undefined if it is still in progress. */
  change(
    id: NodeId,
    changes: readonly (Partial<MemberChange> & Pick<MemberChange, "action" | "id">)[],
    force = false,
  ): ChangeOutcome | undefined {
    const source = {};
    const node = this.node(id);
    node.run({ type: "changeMembership", changes: changes.map(memberChange), force, source });
    return node.changes.find((outcome) => outcome.source === source);
  }

  /** Drops all messages between two nodes, in both directions, until {@linkcode heal} is called. */
  cut(a: NodeId, b: NodeId): void {
    this.cutLinks.add(`${a}>${b}`);
    this.cutLinks.add(`${b}>${a}`);
    this.drop((one) => this.cutLinks.has(`${one.from}>${one.to}`));
  }

  heal(): void {
    this.cutLinks.clear();
  }

  /** Drops the messages in flight between two nodes, and notifies both of the lost connection. */
  disconnect(a: NodeId, b: NodeId): void {
    this.drop(({ from, to }) => (from === a && to === b) || (from === b && to === a));
    for (const [id, peer] of [[a, b], [b, a]] as const) {
      const node = this.node(id);
      if (node.isUp) node.run({ type: "connectionLost", peer });
    }
  }

  drop(which: (one: InFlight) => boolean = () => true): void {
    this.inFlight = this.inFlight.filter((one) => !which(one));
  }

  /** Removes and returns the oldest in-flight message that matches `which`. */
  takeMessage(which: (one: InFlight) => boolean = () => true): InFlight | undefined {
    const position = this.inFlight.findIndex(which);
    return position < 0 ? undefined : this.inFlight.splice(position, 1)[0];
  }

  /** Delivers one message. The message is lost if the recipient is down. */
  deliverOne({ from, to, message }: InFlight): void {
    const node = this.node(to);
    if (node.isUp) node.receive(from, message);
  }

  crash(id: NodeId, options: Parameters<CoreNode["crash"]>[0] = {}): void {
    this.node(id).crash(options);
    this.checker.onCrashed(this.node(id));
  }

  restart(id: NodeId): void {
    this.node(id).restart();
  }

  sent(node: CoreNode, to: NodeId, message: Message): void {
    const from = node.id;
    this.checker.sent(node, to, message);
    if (!this.cutLinks.has(`${from}>${to}`)) this.inFlight.push({ from, to, message });
  }

  onAppended(node: CoreNode, index: Index): void {
    this.checker.onAppended(node, index);
  }

  installed(node: CoreNode): void {
    this.checker.installed(node);
  }

  onApplied(node: CoreNode, index: Index): void {
    this.checker.onApplied(node, index);
  }

  onReadEnded(node: CoreNode, outcome: ReadOutcome): void {
    this.checker.onReadEnded(node, outcome);
  }

  onStepped(node: CoreNode, input: Input): void {
    this.checker.onStepped(node, input);
  }

  onEffectsPerformed(node: CoreNode): void {
    this.checker.onEffectsPerformed(node);
  }
}

/**
 * Completes a membership change. It fills in a placeholder address and instance id if the action
 * adds a member.
 */
export function memberChange(
  change: Partial<MemberChange> & Pick<MemberChange, "action" | "id">,
): MemberChange {
  const { address, instanceId } = membersOf([change.id])[0]!;
  return change.action.startsWith("add")
    ? { address, instanceId, ...change }
    : { address: "", instanceId: "", ...change };
}

export function proposalInput(payloads: readonly string[]): Input {
  const { length: count } = payloads;
  return { type: "propose", kind: EntryKind.command, count, bytes: count, source: payloads };
}

/** Returns the error message that a real node would send. */
export function refusalMessage(refusal: ChangeRefusal): string {
  return describeRefusal(refusal).message;
}
