/**
 * The cores of the page to learn from, with a network that takes its time, and timers that run out,
 * on a virtual clock. One thing happens a millisecond at most: so a moment says which things have
 * happened and which have not, and whatever is done there can be done again.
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

/** A message on its way. */
export interface Journey extends InFlight {
  readonly number: number;
  /** When it is seen to leave: messages on one way wait their turn. */
  readonly sentMs: number;
  readonly arrivesMs: number;
  /** When it was lost; Infinity unless it was. */
  lostMs: number;
}

/** When a timer runs out. */
export interface Deadline {
  /** Which arming of the timer it is of. */
  readonly arming: number;
  readonly atMs: number;
  readonly durationMs: number;
}

/** What happens next: a message arrives, or a timer runs out. */
type Due =
  & { readonly atMs: number }
  & ({ readonly journey: Journey } | { readonly id: NodeId; readonly timer: Timer });

/** The cluster on its clock. */
export class WorldCluster extends CoreCluster {
  /** When something last happened, or was done. */
  nowMs = 0;
  /** The nodes to which something has happened since the last look. */
  readonly touched = new Set<NodeId>();
  /** How many times as long the messages of a node take. */
  readonly slowness = new Map<NodeId, number>();
  /** Those that were told that they are no members any more, and stopped. */
  readonly dismissed = new Set<NodeId>();
  /** Messages that were lost, until they would have arrived. */
  #lost: Journey[] = [];
  readonly #deadlines = new Map<NodeId, Map<Timer, Deadline>>();
  readonly #chance = new Map<NodeId, Prng>();
  #sent = 0;
  /** What happens next; undefined where that may have changed. */
  #due: Due | null | undefined;

  /** Starts all nodes as followers. */
  constructor({ seed, voters, spares }: Scenario) {
    super({
      nodes: voters + spares,
      configuration: configurationOf(Array.from({ length: voters }, (_, at) => at + 1)),
      entriesPerMessageMax: worldSettings.entriesPerMessage,
    });
    for (const id of this.nodes.keys()) {
      this.#deadlines.set(id, new Map());
      this.#chance.set(id, new Prng(`${seed}/${id}`));
    }
    this.armTimers();
  }

  /** The election timer of a node; undefined where none runs. */
  electionDeadline(id: NodeId): Deadline | undefined {
    return this.#deadlines.get(id)!.get("election");
  }

  /** The messages that are to be seen: on their way, or lost there. */
  get journeys(): Journey[] {
    return [...this.inFlight as Journey[], ...this.#lost];
  }

  /** When the next thing happens; Infinity where nothing will. */
  get nextMs(): number {
    this.#due ??= this.#next();
    // One thing a millisecond.
    return Math.max(this.#due?.atMs ?? Infinity, this.nowMs + 1);
  }

  /** Lets things happen up to a moment, which is then. */
  goTo(atMs: number): void {
    while (this.nextMs <= atMs) this.advance();
    this.nowMs = atMs;
  }

  /** Lets the next thing happen. */
  advance(): void {
    this.nowMs = this.nextMs;
    const due = this.#due;
    if (!due) return;
    if ("journey" in due) {
      this.take((one) => one === due.journey);
      if (this.#isOfStranger(due.journey)) this.#dismiss(due.journey.from);
      else this.hand(due.journey);
    } else {
      this.#deadlines.get(due.id)!.delete(due.timer);
      this.node(due.id).fire(due.timer);
    }
    this.#lost = this.#lost.filter(({ arrivesMs }) => arrivesMs > this.nowMs);
    this.armTimers();
  }

  /** Sets the clock for each timer that the cores have armed since. */
  armTimers(): void {
    this.#due = undefined;
    for (const node of this.nodes.values()) {
      const deadlines = this.#deadlines.get(node.id)!;
      for (const timer of deadlines.keys()) if (!node.timers.has(timer)) deadlines.delete(timer);
      for (const [timer, arming] of node.timers) {
        const baseMs = timerMs[timer];
        if (baseMs === null || deadlines.get(timer)?.arming === arming) continue;
        const durationMs = timer === "election"
          ? this.#chance.get(node.id)!.range(baseMs, 2 * baseMs)
          : baseMs;
        deadlines.set(timer, { arming, atMs: this.nowMs + durationMs, durationMs });
      }
    }
  }

  /** Whom a node has a connection to. */
  reachedFrom(id: NodeId): NodeId[] {
    return this.nodesUp.map((other) => other.id)
      .filter((other) => other !== id && !this.cuts.has(`${id}>${other}`));
  }

  /** Sends a message on its way, which it may not survive. */
  override sent(node: CoreNode, to: NodeId, message: Message): void {
    const from = node.id;
    const factor = Math.max(this.slowness.get(from) ?? 1, this.slowness.get(to) ?? 1);
    // Messages on one connection keep their order.
    const arrivesMs = this.#on(from, to).reduce(
      (laterMs, one) => Math.max(laterMs, one.arrivesMs + worldSettings.spacingMs * factor),
      this.nowMs + worldSettings.latencyMs * factor,
    );
    const sentMs = arrivesMs - worldSettings.latencyMs * factor;
    const { length: before } = this.inFlight;
    super.sent(node, to, message);
    const isCut = this.inFlight.length === before;
    const lostMs = isCut || !this.node(to).isUp ? this.nowMs : Infinity;
    const journey = { number: this.#sent += 1, from, to, message, sentMs, arrivesMs, lostMs };
    if (isCut) this.#lost.push(journey);
    else this.inFlight[before] = journey;
  }

  /** Loses messages on their way. */
  override drop(which: (one: InFlight) => boolean = () => true): void {
    for (const one of this.inFlight as Journey[]) {
      if (!which(one)) continue;
      one.lostMs = Math.min(one.lostMs, this.nowMs);
      this.#lost.push(one);
    }
    super.drop(which);
  }

  /** Keeps no trace: what there is to see is kept by the run. */
  override note(): void {}

  /** Starts a node again. */
  override restart(id: NodeId): void {
    this.dismissed.delete(id);
    super.restart(id);
  }

  /** Notes to whom something has happened. */
  override stepped(node: CoreNode, input: Input): void {
    this.touched.add(node.id);
    super.stepped(node, input);
  }

  /** Whether the sender was removed, which the receiver knows and the sender does not. */
  #isOfStranger({ from, to }: Journey): boolean {
    const [sender, receiver] = [this.node(from), this.node(to)];
    const isMember = (node: CoreNode) =>
      node.isUp && memberOf(node.core.configuration, from) !== null;
    return receiver.isUp && isMember(sender) && !isMember(receiver) && !this.checker.needs(sender);
  }

  #dismiss(id: NodeId): void {
    this.dismissed.add(id);
    this.touched.add(id);
    this.crash(id);
  }

  #on(from: NodeId, to: NodeId): Journey[] {
    return (this.inFlight as Journey[]).filter((one) => one.from === from && one.to === to);
  }

  #next(): Due | null {
    let next: Due | null = null;
    for (const journey of this.inFlight as Journey[]) {
      const { arrivesMs: atMs } = journey;
      if (next === null || atMs < next.atMs) next = { atMs, journey };
    }
    for (const [id, deadlines] of this.#deadlines) {
      for (const [timer, { atMs }] of deadlines) {
        if (next === null || atMs < next.atMs) next = { atMs, id, timer };
      }
    }
    return next;
  }
}
