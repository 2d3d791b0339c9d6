/**
 * A test cluster of consensus cores and the network between them. Nothing happens automatically:
 * the test decides which messages are delivered or lost, when an fsync completes, and which timers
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
  type InstanceId,
  type MemberChange,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import { CoreChecker } from "./checker.ts";
import { configurationOf, entriesOfTerms, membersOf } from "./log.ts";
import { CoreNode, type CoreNodeOptions, type CoreObserver } from "./node.ts";
import type { ChangeRefusal } from "../../../core/consensus/change_refusal.ts";
import { describeRefusal } from "../../../core/driver/requests/change_advice.ts";

const STABILIZE_MESSAGES_MAX = 100_000;

const TRACE_LINES_MAX = 400;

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
  #trace: (() => string)[] = [];
  #readId = 0;
  #proposalCount = 0;
  #directoryCount = 0;

  constructor(options: CoreClusterOptions) {
    const ids = Array.from({ length: options.nodes }, (_, position) => position + 1);
    const configuration = options.configuration ?? configurationOf(ids);
    this.checker = new CoreChecker(this.nodes, configuration);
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

  /** Runs an election, and asserts that the node wins it. */
  elect(id: NodeId): void {
    for (const node of this.nodesUp) {
      if (node.timers.has("leaderContact")) node.fire("leaderContact");
      if (node.timers.has("promise")) node.fire("promise");
    }
    this.node(id).fire("election");
    this.stabilize();
    assert(this.node(id).core.isLeader, () => `node ${id} is not the leader`);
  }

  /** Returns the node's last log index. */
  propose(id: NodeId, ...payloads: string[]): Index {
    this.node(id).run(proposalInput(payloads));
    return this.node(id).core.lastIndex;
  }

  /** Proposes one command with a unique payload, without performing the resulting effects. */
  stepProposal(id: NodeId): void {
    this.#proposalCount += 1;
    this.node(id).step(proposalInput([`command ${this.#proposalCount}`]));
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

  /** Starts a linearizable read and returns its id. */
  read(id: NodeId): number {
    const readId = this.stepRead(id);
    this.node(id).flushEffects();
    return readId;
  }

  /** Like `read`, but does not perform the resulting effects. */
  stepRead(id: NodeId): number {
    this.#readId += 1;
    this.checker.onReadIssued(this.node(id), this.#readId);
    this.node(id).step({ type: "readIndex", readId: this.#readId });
    return this.#readId;
  }

  readOutcome(id: NodeId, readId: number): ReadOutcome | undefined {
    return this.node(id).reads.find((outcome) => outcome.readId === readId);
  }

  /** Drops all messages between two nodes, in both directions, until {@linkcode heal} is called. */
  cut(a: NodeId, b: NodeId): void {
    this.cutLinks.add(`${a}>${b}`);
    this.cutLinks.add(`${b}>${a}`);
    this.drop((one) => this.cutLinks.has(`${one.from}>${one.to}`));
  }

  isolate(id: NodeId): void {
    for (const other of this.nodes.keys()) if (other !== id) this.cut(id, other);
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

  /** Notifies the running nodes in `others` that the process of `peer` has exited. */
  notifyPeerExited(peer: NodeId, others: readonly NodeId[]): void {
    for (const id of others) {
      const node = this.node(id);
      if (id !== peer && node.isUp) node.run({ type: "peerGone", peer });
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

  deliver(which: (one: InFlight) => boolean = () => true): void {
    const now = this.inFlight.filter(which);
    this.inFlight = this.inFlight.filter((one) => !which(one));
    for (const one of now) this.deliverOne(one);
  }

  /** Delivers one message. The message is lost if the recipient is down. */
  deliverOne({ from, to, message }: InFlight): void {
    const node = this.node(to);
    if (node.isUp) node.receive(from, message);
  }

  /**
   * Completes disk operations and delivers messages until none are pending. Does not fire timers.
   */
  stabilize(): void {
    let delivered = 0;
    for (;;) {
      for (const node of this.nodesUp) completePendingIo(node);
      if (this.inFlight.length === 0) break;
      delivered += this.inFlight.length;
      assert(
        delivered <= STABILIZE_MESSAGES_MAX,
        "the cluster did not stabilize within the message limit",
      );
      this.deliver();
    }
  }

  /** Fires the leader's heartbeat timer, and runs the cluster until it is idle. */
  heartbeat(id: NodeId): void {
    this.node(id).fire("heartbeat");
    this.stabilize();
  }

  crash(id: NodeId, options: Parameters<CoreNode["crash"]>[0] = {}): void {
    this.addTraceLine(() => `${id} crashes ${JSON.stringify(options)}`);
    this.node(id).crash(options);
    this.checker.onCrashed(this.node(id));
  }

  /** Stops a node permanently and destroys its disk. Its sent messages can still be delivered. */
  destroy(id: NodeId): void {
    if (this.node(id).isUp) this.crash(id);
    this.addTraceLine(() => `${id} is destroyed`);
    this.node(id).isDestroyed = true;
  }

  restart(id: NodeId): void {
    this.addTraceLine(() => `${id} restarts`);
    this.node(id).restart();
  }

  /**
   * Returns true if the node is a member in the committed configuration, or in an uncommitted one
   * in a log or a message. Its data must then not be lost.
   */
  isNeeded(node: CoreNode): boolean {
    const { length: committed } = this.checker.committed;
    return this.checker.isNodeNeeded(node) ||
      this.inFlight.some(({ message }) =>
        message.type === "appendEntriesRequest" &&
        message.entries?.configurations.some(({ index, configuration }) =>
            index > committed && memberOf(configuration, node.id) !== null
          ) === true
      );
  }

  newInstanceId(): InstanceId {
    this.#directoryCount += 1;
    return `${this.#directoryCount}`.padStart(32, "d");
  }

  /** Restarts a node with an empty data directory. */
  startEmpty(id: NodeId, instanceId: InstanceId = this.newInstanceId()): void {
    const node = this.node(id);
    if (node.isUp) this.crash(id);
    this.checker.startsEmpty(node, instanceId);
    node.startEmpty(instanceId);
    this.addTraceLine(() => `${id} starts with an empty disk as ${node.instanceId}`);
  }

  addTraceLine(line: () => string): void {
    this.#trace.push(line);
    if (this.#trace.length > 2 * TRACE_LINES_MAX) this.#trace = this.#trace.slice(TRACE_LINES_MAX);
  }

  trace(linesMax: number = TRACE_LINES_MAX): string {
    return this.#trace.slice(-linesMax).map((line) => line()).join("\n");
  }

  sent(node: CoreNode, to: NodeId, message: Message): void {
    const from = node.id;
    this.addTraceLine(() => `${from} sends to ${to}: ${describeMessage(message)}`);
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
    const { isLeader, leaderId, term, lastIndex, commitIndex } = node.core;
    this.addTraceLine(() => {
      const role = isLeader ? "leads" : `follows ${leaderId}`;
      const state = `${role} in ${term}, last ${lastIndex}, commit ${commitIndex}`;
      return `${node.id} takes ${describeInput(input)}: ${state}`;
    });
    this.checker.onStepped(node, input);
  }

  onEffectsPerformed(node: CoreNode): void {
    this.checker.onEffectsPerformed(node);
  }
}

/** Fills in a placeholder address and instance id if the action adds a member. */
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

/** Completes all of a node's pending disk reads, snapshot transfers and fsyncs. */
function completePendingIo(node: CoreNode): void {
  for (;;) {
    if (node.fetches.length > 0) node.stepFetch();
    else if (node.snapshotSends.length > 0) node.stepSnapshotSend();
    else if (node.receptions.length > 0) node.stepSnapshotInstall();
    else if (node.unsyncedBatchCount > 0) node.stepSync();
    else return;
    node.flushEffects();
  }
}

function describeInput(input: Input): string {
  if (input.type === "snapshotReceived") return `snapshot ${input.snapshot.lastIncludedIndex}`;
  if (input.type !== "message") return JSON.stringify(input);
  return `from ${input.from}: ${describeMessage(input.message)}`;
}

function describeMessage(message: Message): string {
  const { type, ...fields } = message;
  const parts = Object.entries(fields).map(([name, value]) => {
    if (name === "snapshot") return "";
    if (name !== "entries" || value === null) return `${name} ${value}`;
    const slice = value as { firstIndex: Index; lastIndex: Index };
    return `entries ${slice.firstIndex} to ${slice.lastIndex}`;
  });
  return `${type} ${parts.join(", ")}`;
}

/** Returns the error message that a real node would send. */
export function refusalMessage(refusal: ChangeRefusal): string {
  return describeRefusal(refusal).message;
}
