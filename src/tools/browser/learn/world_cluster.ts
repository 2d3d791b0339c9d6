/**
 * The tutorial's simulated cluster: Raft cores with network latency and timers on a virtual clock.
 *
 * At most one step (a message delivery or a timeout) runs per millisecond. A timestamp therefore
 * identifies exactly which steps have run, and an action at that time can be replayed exactly.
 *
 * @module
 */
import type { Input, Timer } from "../../../core/consensus/input.ts";
import { memberOf } from "../../../core/consensus/quorum.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import { CoreCluster, type InFlight } from "../../simulator/cores/cluster.ts";
import { configurationOf } from "../../simulator/cores/log.ts";
import type { CoreNode } from "../../simulator/cores/node.ts";
import { Prng } from "../../simulator/prng.ts";
import type { NodeId } from "../../../base/types.ts";
import type { Scenario } from "./world.ts";
import { timerMs, worldSettings } from "./world_settings.ts";

export interface TimedMessage extends InFlight {
  readonly number: number;
  /** The displayed departure time. Queueing on the link can make it later than the real send. */
  readonly sentMs: number;
  readonly arrivesMs: number;
  /** Infinity if the message was not lost. */
  lostMs: number;
}

export interface Deadline {
  /** Identifies one arming of the timer. It changes when the timer is reset. */
  readonly generation: number;
  readonly atMs: number;
  readonly durationMs: number;
}

type NextStep =
  & { readonly atMs: number }
  & ({ readonly transit: TimedMessage } | { readonly id: NodeId; readonly timer: Timer });

export class WorldCluster extends CoreCluster {
  nowMs = 0;
  /** The nodes that have processed an input since `WorldRun` last recorded a frame. */
  readonly changedNodes = new Set<NodeId>();
  readonly delayFactors = new Map<NodeId, number>();
  /** The nodes that stopped after learning that they were removed. */
  readonly removed = new Set<NodeId>();
  /** Lost messages, kept for drawing until the time at which they would have arrived. */
  #lostMessages: TimedMessage[] = [];
  readonly #timerDeadlines = new Map<NodeId, Map<Timer, Deadline>>();
  readonly #random = new Map<NodeId, Prng>();
  #sentCount = 0;
  /** The cached next step. Null if there is none, and undefined if it must be recomputed. */
  #cachedNextStep: NextStep | null | undefined;

  constructor({ seed, voters, spares }: Scenario) {
    super({
      nodes: voters + spares,
      configuration: configurationOf(Array.from({ length: voters }, (_, at) => at + 1)),
      entriesPerMessageMax: worldSettings.entriesPerMessage,
    });
    for (const id of this.nodes.keys()) {
      this.#timerDeadlines.set(id, new Map());
      this.#random.set(id, new Prng(`${seed}/${id}`));
    }
    this.armTimers();
  }

  electionDeadline(id: NodeId): Deadline | undefined {
    return this.#timerDeadlines.get(id)!.get("election");
  }

  /** The messages to draw, both in flight and lost. */
  get visibleMessages(): TimedMessage[] {
    return [...this.inFlight as TimedMessage[], ...this.#lostMessages];
  }

  /** The time of the next step, or Infinity if no step is pending. */
  get nextStepMs(): number {
    this.#cachedNextStep ??= this.#findNextStep();
    return Math.max(this.#cachedNextStep?.atMs ?? Infinity, this.nowMs + 1);
  }

  advanceTo(atMs: number): void {
    while (this.nextStepMs <= atMs) this.runNextStep();
    this.nowMs = atMs;
  }

  runNextStep(): void {
    this.nowMs = this.nextStepMs;
    const due = this.#cachedNextStep;
    if (!due) return;
    if ("transit" in due) {
      this.takeMessage((one) => one === due.transit);
      if (this.#isFromRemoved(due.transit)) this.#stopRemoved(due.transit.from);
      else this.deliverOne(due.transit);
    } else {
      this.#timerDeadlines.get(due.id)!.delete(due.timer);
      this.node(due.id).fire(due.timer);
    }
    this.#lostMessages = this.#lostMessages.filter(({ arrivesMs }) => arrivesMs > this.nowMs);
    this.armTimers();
  }

  /** Updates the deadlines after the cores have armed or cancelled timers. */
  armTimers(): void {
    this.#cachedNextStep = undefined;
    for (const node of this.nodes.values()) {
      const deadlines = this.#timerDeadlines.get(node.id)!;
      for (const timer of deadlines.keys()) if (!node.timers.has(timer)) deadlines.delete(timer);
      for (const [timer, generation] of node.timers) {
        const baseMs = timerMs[timer];
        if (baseMs === null || deadlines.get(timer)?.generation === generation) continue;
        const durationMs = timer === "election"
          ? this.#random.get(node.id)!.range(baseMs, 2 * baseMs)
          : baseMs;
        deadlines.set(timer, { generation, atMs: this.nowMs + durationMs, durationMs });
      }
    }
  }

  reachablePeers(id: NodeId): NodeId[] {
    return this.nodesUp.map((other) => other.id)
      .filter((other) => other !== id && !this.cutLinks.has(`${id}>${other}`));
  }

  /** The message is lost if the link is cut or the receiver is down. */
  override sent(node: CoreNode, to: NodeId, message: Message): void {
    const from = node.id;
    const factor = Math.max(this.delayFactors.get(from) ?? 1, this.delayFactors.get(to) ?? 1);
    // Messages on one connection arrive in the order in which they were sent.
    const arrivesMs = this.#messagesOnLink(from, to).reduce(
      (laterMs, one) => Math.max(laterMs, one.arrivesMs + worldSettings.spacingMs * factor),
      this.nowMs + worldSettings.latencyMs * factor,
    );
    const sentMs = arrivesMs - worldSettings.latencyMs * factor;
    const { length: before } = this.inFlight;
    super.sent(node, to, message);
    const isCut = this.inFlight.length === before;
    const lostMs = isCut || !this.node(to).isUp ? this.nowMs : Infinity;
    const transit = { number: this.#sentCount += 1, from, to, message, sentMs, arrivesMs, lostMs };
    if (isCut) this.#lostMessages.push(transit);
    else this.inFlight[before] = transit;
  }

  /** Keeps the dropped messages, to draw them as lost. */
  override drop(which: (one: InFlight) => boolean = () => true): void {
    for (const one of this.inFlight as TimedMessage[]) {
      if (!which(one)) continue;
      one.lostMs = Math.min(one.lostMs, this.nowMs);
      this.#lostMessages.push(one);
    }
    super.drop(which);
  }

  override restart(id: NodeId): void {
    this.removed.delete(id);
    super.restart(id);
  }

  override onStepped(node: CoreNode, input: Input): void {
    this.changedNodes.add(node.id);
    super.onStepped(node, input);
  }

  /** True if the sender has been removed, and only the receiver knows this. */
  #isFromRemoved({ from, to }: TimedMessage): boolean {
    const [sender, receiver] = [this.node(from), this.node(to)];
    const isMember = (node: CoreNode) =>
      node.isUp && memberOf(node.core.configuration, from) !== null;
    return receiver.isUp && isMember(sender) && !isMember(receiver) &&
      !this.checker.isNodeNeeded(sender);
  }

  #stopRemoved(id: NodeId): void {
    this.removed.add(id);
    this.changedNodes.add(id);
    this.crash(id);
  }

  #messagesOnLink(from: NodeId, to: NodeId): TimedMessage[] {
    return (this.inFlight as TimedMessage[]).filter((one) => one.from === from && one.to === to);
  }

  #findNextStep(): NextStep | null {
    let next: NextStep | null = null;
    for (const transit of this.inFlight as TimedMessage[]) {
      const { arrivesMs: atMs } = transit;
      if (next === null || atMs < next.atMs) next = { atMs, transit };
    }
    for (const [id, deadlines] of this.#timerDeadlines) {
      for (const [timer, { atMs }] of deadlines) {
        if (next === null || atMs < next.atMs) next = { atMs, id, timer };
      }
    }
    return next;
  }
}
