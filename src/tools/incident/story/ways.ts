/**
 * Analyzes the network during an incident. It matches each sent message with its arrival, and finds
 * the periods in which a link from one node to another delivered nothing in time.
 *
 * A message counts as lost only if the receiver was recording for long enough to have received it.
 *
 * @module
 */
import type { Send } from "../../../core/consensus/effects.ts";
import type { Message } from "../../../core/consensus/messages.ts";
import { STORY_MESSAGES_MAX, STORY_UNDER_WAY_MAX } from "../../../base/limits.ts";
import type { NodeId } from "../../../base/types.ts";
import type { IncidentHappening } from "../incident_file.ts";
import { type Blockage, tellBlockages } from "./blockages.ts";
import type { Figure, Scene, Watcher } from "./scene.ts";
import type { Cut, MessageKind, StoryMessage } from "./story.ts";
import { Thinned } from "./thinned.ts";

const WAY_MS_MAX = 120_000;

/** A message is delayed if it takes longer than both this and half an election timeout. */
const LATE_MS = 250;

interface Way {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The send time of the latest timely message. `tookMs` is its latency. */
  workedMs: number;
  tookMs: number;
  blockage: Blockage | null;
}

interface Sending {
  readonly way: Way;
  readonly message: [...StoryMessage];
  /** The `workedMs` of the opposite link when this message was sent. */
  readonly backWorkedMs: number;
  readonly isOfLeader: boolean;
}

export class Ways implements Watcher {
  readonly messages = new Thinned<StoryMessage>(STORY_MESSAGES_MAX);
  /** The periods in which a link was blocked. Set by `finish`. */
  cuts: Cut[] = [];
  readonly #scene: Scene;
  readonly #ways = new Map<NodeId, Map<NodeId, Way>>();
  /**
   * Indexed by sequence number minus `#firstNumber`. Sequence numbers have no gaps. `#first` is the
   * index of the next message to classify.
   */
  #sendings: (Sending | null)[] = [];
  #first = 0;
  #firstNumber = 1;
  #blockages: Blockage[] = [];

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  see(happening: IncidentHappening, node: Figure): void {
    if (happening.type === "send") return this.#send(node, happening.send);
    if (happening.type !== "input" || happening.input.type !== "message") return;
    const { nowMs } = this.#scene;
    const { from, message } = happening.input;
    const way = this.#way(from, node.id);
    if (happening.cause === 0) {
      // The send is not recorded, so estimate its time from the link's last latency.
      const sentMs = Math.max(0, rounded(nowMs - way.tookMs));
      return this.#keep([sentMs, from, node.id, kindOf(message), way.tookMs], message);
    }
    const sending = this.#sendings[happening.cause - this.#firstNumber];
    if (sending?.way !== way) return;
    const tookMs = sending.message[4] = rounded(nowMs - sending.message[0]);
    if (tookMs > this.#lateMs) return;
    way.workedMs = sending.message[0];
    way.tookMs = tookMs;
  }

  finish(): void {
    this.#judgeUntil(Infinity);
    for (const ways of this.#ways.values()) for (const way of ways.values()) this.#unblock(way);
    this.cuts = tellBlockages(this.#blockages, this.#scene);
  }

  get #lateMs(): number {
    return Math.max(LATE_MS, this.#scene.electionTimeoutMs / 2);
  }

  #way(from: NodeId, to: NodeId): Way {
    const known = this.#ways.get(from)?.get(to);
    if (known !== undefined) return known;
    for (const id of [from, to]) this.#scene.node(id);
    const way = { from, to, workedMs: -Infinity, tookMs: 0.2, blockage: null };
    this.#ways.set(from, (this.#ways.get(from) ?? new Map()).set(to, way));
    return way;
  }

  #send(node: Figure, send: Send): void {
    const { nowMs } = this.#scene;
    const said = send.type === "snapshot" || send.type === "base" ? null : send.message;
    const kind = said === null ? "snapshot" : send.type === "entries" ? "entries" : kindOf(said);
    const message: Sending["message"] = [nowMs, node.id, send.to, kind, "unknown"];
    // The arrival of a snapshot chunk does not refer to a send record, so chunks are added when
    // they arrive.
    const isPaired = said !== null && !said.type.startsWith("installSnapshot");
    if (isPaired) this.#keep(message, said);
    const way = this.#way(node.id, send.to);
    const backWorkedMs = this.#way(send.to, node.id).workedMs;
    const isOfLeader = node.role === "leader";
    this.#sendings.push(isPaired ? { way, message, backWorkedMs, isOfLeader } : null);
    this.#judgeUntil(nowMs - WAY_MS_MAX);
  }

  #keep(message: StoryMessage, { type }: Message): void {
    const [sentMs, from, to, kind] = message;
    const isOfElection = type.startsWith("requestVote") || type === "timeoutNow";
    this.messages.add(message, sentMs, isOfElection ? null : `${from} ${to} ${kind}`);
  }

  /**
   * Classifies pending messages in order as timely, delayed or lost. Stops at the first message
   * that was sent after `sentMs` and has not arrived, unless too many messages are pending.
   */
  #judgeUntil(sentMs: number): void {
    const sendings = this.#sendings;
    for (; this.#first < sendings.length; this.#first += 1) {
      const sending = sendings[this.#first];
      if (!sending) continue;
      const mayWait = sendings.length - this.#first < STORY_UNDER_WAY_MAX;
      if (mayWait && sending.message[4] === "unknown" && sending.message[0] > sentMs) break;
      this.#judge(sending);
    }
    if (this.#first < STORY_UNDER_WAY_MAX) return;
    this.#sendings = sendings.slice(this.#first);
    this.#firstNumber += this.#first;
    this.#first = 0;
  }

  #judge({ way, message, backWorkedMs, isOfLeader }: Sending): void {
    const scene = this.#scene;
    const [sentMs, from, to] = message;
    if (message[4] === "unknown") {
      if (!scene.node(to).hasRecorded(sentMs, sentMs + this.#lateMs)) return;
      message[4] = "lost";
    }
    const fate = message[4];
    // End a blockage after a long time without messages. A link between two followers can be unused
    // for hours.
    if (sentMs - (way.blockage?.untilMs ?? sentMs) > 3 * scene.electionTimeoutMs) {
      this.#unblock(way);
    }
    if (fate !== "lost" && fate <= this.#lateMs) {
      if (way.blockage === null) return;
      way.blockage.untilMs = Math.max(way.blockage.untilMs, sentMs);
      way.blockage.isOver = true;
      return this.#unblock(way);
    }
    const blockage = way.blockage ??= {
      from,
      to,
      fromMs: sentMs,
      untilMs: sentMs,
      isOfLeader,
      count: 0,
      lostCount: 0,
      heldMs: 0,
      worksBack: false,
      isOver: false,
    };
    blockage.untilMs = Math.max(blockage.untilMs, sentMs);
    blockage.count += 1;
    if (fate === "lost") blockage.lostCount += 1;
    else blockage.heldMs = Math.max(blockage.heldMs, fate);
    blockage.worksBack ||= backWorkedMs > blockage.fromMs + scene.heartbeatMs;
  }

  #unblock(way: Way): void {
    if (way.blockage !== null) this.#blockages.push(way.blockage);
    way.blockage = null;
    if (this.#blockages.length < STORY_UNDER_WAY_MAX) return;
    this.#blockages = this.#blockages.sort((a, b) => b.untilMs - b.fromMs - (a.untilMs - a.fromMs))
      .slice(0, STORY_UNDER_WAY_MAX / 2);
  }
}

function kindOf(message: Message): MessageKind {
  if (message.type === "appendEntriesRequest") return message.entries ? "entries" : "heartbeat";
  if (message.type === "requestVoteRequest") return "vote";
  if (message.type === "installSnapshotRequest") return "snapshot";
  return message.type.endsWith("Response") ? "answer" : "other";
}

function rounded(ms: number): number {
  return Math.round(ms * 100) / 100;
}
