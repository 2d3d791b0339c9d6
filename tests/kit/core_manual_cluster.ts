/** Extends `CoreCluster` with steps for tests, the witness checks, and a trace for failures. */
import { assert } from "../../src/base/assert.ts";
import type { Index, InstanceId, NodeId } from "../../src/base/types.ts";
import type { ReadOutcome } from "../../src/core/consensus/effects.ts";
import type { Input } from "../../src/core/consensus/input.ts";
import type { Message } from "../../src/core/consensus/messages.ts";
import { memberOf } from "../../src/core/consensus/quorum.ts";
import {
  CoreCluster,
  type CoreClusterOptions,
  type InFlight,
  proposalInput,
} from "../../src/tools/simulator/cores/cluster.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import { WitnessChecker } from "./core_witness_checker.ts";

const STABILIZE_MESSAGES_MAX = 100_000;

const TRACE_LINES_MAX = 400;

export class ManualCluster extends CoreCluster {
  #trace: (() => string)[] = [];
  #readId = 0;
  #proposalCount = 0;
  #directoryCount = 0;

  constructor(options: CoreClusterOptions) {
    super(options, (nodes, history) => new WitnessChecker(nodes, history));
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

  /** Proposes one command with a unique payload, without performing the resulting effects. */
  stepProposal(id: NodeId): void {
    this.#proposalCount += 1;
    this.node(id).step(proposalInput([`command ${this.#proposalCount}`]));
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

  isolate(id: NodeId): void {
    for (const other of this.nodes.keys()) if (other !== id) this.cut(id, other);
  }

  /** Notifies the running nodes in `others` that the process of `peer` has exited. */
  notifyPeerExited(peer: NodeId, others: readonly NodeId[]): void {
    for (const id of others) {
      const node = this.node(id);
      if (id !== peer && node.isUp) node.run({ type: "peerGone", peer });
    }
  }

  deliver(which: (one: InFlight) => boolean = () => true): void {
    const now = this.inFlight.filter(which);
    this.inFlight = this.inFlight.filter((one) => !which(one));
    for (const one of now) this.deliverOne(one);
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

  /** Stops a node permanently and destroys its disk. Its sent messages can still be delivered. */
  destroy(id: NodeId): void {
    if (this.node(id).isUp) this.crash(id);
    this.addTraceLine(() => `${id} is destroyed`);
    this.node(id).isDestroyed = true;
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

  override crash(id: NodeId, options: Parameters<CoreNode["crash"]>[0] = {}): void {
    this.addTraceLine(() => `${id} crashes ${JSON.stringify(options)}`);
    super.crash(id, options);
  }

  override restart(id: NodeId): void {
    this.addTraceLine(() => `${id} restarts`);
    super.restart(id);
  }

  override sent(node: CoreNode, to: NodeId, message: Message): void {
    this.addTraceLine(() => `${node.id} sends to ${to}: ${describeMessage(message)}`);
    super.sent(node, to, message);
  }

  override onStepped(node: CoreNode, input: Input): void {
    const { isLeader, leaderId, term, lastIndex, commitIndex } = node.core;
    this.addTraceLine(() => {
      const role = isLeader ? "leads" : `follows ${leaderId}`;
      const state = `${role} in ${term}, last ${lastIndex}, commit ${commitIndex}`;
      return `${node.id} takes ${describeInput(input)}: ${state}`;
    });
    super.onStepped(node, input);
  }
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
