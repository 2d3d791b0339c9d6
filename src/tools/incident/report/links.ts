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
import { TIMELINE_INFLIGHT_MAX, TIMELINE_MESSAGES_MAX } from "../../../base/limits.ts";
import type { NodeId } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import { type Blockage, reportBlockages } from "./blockages.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import type { LinkOutage, MessageKind, ReportMessage } from "./report.ts";
import { Downsampler } from "./downsampler.ts";

const ARRIVAL_MS_MAX = 120_000;

/** A message is delayed if it takes longer than both this and half an election timeout. */
const LATE_MS = 250;

interface Link {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The send time of the latest timely message. `latencyMs` is its latency. */
  lastTimelySendMs: number;
  latencyMs: number;
  blockage: Blockage | null;
}

interface SentMessage {
  readonly link: Link;
  readonly message: [...ReportMessage];
  /** The `lastTimelySendMs` of the opposite link when this message was sent. */
  readonly reverseTimelySendMs: number;
  readonly isFromLeader: boolean;
}

export class Links implements Analyzer {
  readonly messages = new Downsampler<ReportMessage>(TIMELINE_MESSAGES_MAX);
  /** The periods in which a link was blocked. Set by `finish`. */
  cuts: LinkOutage[] = [];
  readonly #context: AnalysisContext;
  readonly #linksBySender = new Map<NodeId, Map<NodeId, Link>>();
  /**
   * Indexed by sequence number minus `#firstSequenceNumber`. Sequence numbers have no gaps. `#nextToClassify` is the
   * index of the next message to classify.
   */
  #pendingSends: (SentMessage | null)[] = [];
  #nextToClassify = 0;
  #firstSequenceNumber = 1;
  #blockages: Blockage[] = [];

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    if (record.type === "send") return this.#onMessageSent(node, record.send);
    if (record.type !== "input" || record.input.type !== "message") return;
    const { nowMs } = this.#context;
    const { from, message } = record.input;
    const link = this.#link(from, node.id);
    if (record.cause === 0) {
      // The send is not recorded, so estimate its time from the link's last latency.
      const sentMs = Math.max(0, roundToHundredths(nowMs - link.latencyMs));
      return this.#keepForReport(
        [sentMs, from, node.id, messageKind(message), link.latencyMs],
        message,
      );
    }
    const sent = this.#pendingSends[record.cause - this.#firstSequenceNumber];
    if (sent?.link !== link) return;
    const latencyMs = sent.message[4] = roundToHundredths(nowMs - sent.message[0]);
    if (latencyMs > this.#lateThresholdMs) return;
    link.lastTimelySendMs = sent.message[0];
    link.latencyMs = latencyMs;
  }

  finish(): void {
    this.#classifyUntil(Infinity);
    for (const links of this.#linksBySender.values()) {
      for (const link of links.values()) this.#endBlockage(link);
    }
    this.cuts = reportBlockages(this.#blockages, this.#context);
  }

  get #lateThresholdMs(): number {
    return Math.max(LATE_MS, this.#context.electionTimeoutMs / 2);
  }

  #link(from: NodeId, to: NodeId): Link {
    const known = this.#linksBySender.get(from)?.get(to);
    if (known !== undefined) return known;
    for (const id of [from, to]) this.#context.node(id);
    const link = { from, to, lastTimelySendMs: -Infinity, latencyMs: 0.2, blockage: null };
    this.#linksBySender.set(from, (this.#linksBySender.get(from) ?? new Map()).set(to, link));
    return link;
  }

  #onMessageSent(node: NodeView, send: Send): void {
    const { nowMs } = this.#context;
    const body = send.type === "snapshot" || send.type === "base" ? null : send.message;
    const kind = body === null
      ? "snapshot"
      : send.type === "entries"
      ? "entries"
      : messageKind(body);
    const message: SentMessage["message"] = [nowMs, node.id, send.to, kind, "unknown"];
    // The arrival of a snapshot chunk does not refer to a send record, so chunks are added when
    // they arrive.
    const isPaired = body !== null && !body.type.startsWith("installSnapshot");
    if (isPaired) this.#keepForReport(message, body);
    const link = this.#link(node.id, send.to);
    const reverseTimelySendMs = this.#link(send.to, node.id).lastTimelySendMs;
    const isFromLeader = node.role === "leader";
    this.#pendingSends.push(isPaired ? { link, message, reverseTimelySendMs, isFromLeader } : null);
    this.#classifyUntil(nowMs - ARRIVAL_MS_MAX);
  }

  #keepForReport(message: ReportMessage, { type }: Message): void {
    const [sentMs, from, to, kind] = message;
    const isOfElection = type.startsWith("requestVote") || type === "timeoutNow";
    this.messages.add(message, sentMs, isOfElection ? null : `${from} ${to} ${kind}`);
  }

  /**
   * Classifies pending messages in order as timely, delayed or lost. Stops at the first message
   * that was sent after `sentMs` and has not arrived, unless too many messages are pending.
   */
  #classifyUntil(sentMs: number): void {
    const sends = this.#pendingSends;
    for (; this.#nextToClassify < sends.length; this.#nextToClassify += 1) {
      const sent = sends[this.#nextToClassify];
      if (!sent) continue;
      const mayWait = sends.length - this.#nextToClassify < TIMELINE_INFLIGHT_MAX;
      if (mayWait && sent.message[4] === "unknown" && sent.message[0] > sentMs) break;
      this.#classifyDelivery(sent);
    }
    if (this.#nextToClassify < TIMELINE_INFLIGHT_MAX) return;
    this.#pendingSends = sends.slice(this.#nextToClassify);
    this.#firstSequenceNumber += this.#nextToClassify;
    this.#nextToClassify = 0;
  }

  #classifyDelivery({ link, message, reverseTimelySendMs, isFromLeader }: SentMessage): void {
    const context = this.#context;
    const [sentMs, from, to] = message;
    if (message[4] === "unknown") {
      if (!context.node(to).hasRecorded(sentMs, sentMs + this.#lateThresholdMs)) return;
      message[4] = "lost";
    }
    const fate = message[4];
    // End a blockage after a long time without messages. A link between two followers can be unused
    // for hours.
    if (sentMs - (link.blockage?.untilMs ?? sentMs) > 3 * context.electionTimeoutMs) {
      this.#endBlockage(link);
    }
    if (fate !== "lost" && fate <= this.#lateThresholdMs) {
      if (link.blockage === null) return;
      link.blockage.untilMs = Math.max(link.blockage.untilMs, sentMs);
      link.blockage.isOver = true;
      return this.#endBlockage(link);
    }
    const blockage = link.blockage ??= {
      from,
      to,
      fromMs: sentMs,
      untilMs: sentMs,
      isFromLeader,
      messageCount: 0,
      lostCount: 0,
      longestDelayMs: 0,
      isReverseWorking: false,
      isOver: false,
    };
    blockage.untilMs = Math.max(blockage.untilMs, sentMs);
    blockage.messageCount += 1;
    if (fate === "lost") blockage.lostCount += 1;
    else blockage.longestDelayMs = Math.max(blockage.longestDelayMs, fate);
    // The two directions of a partition neither fail nor recover at exactly the same time.
    if (reverseTimelySendMs <= blockage.fromMs + context.heartbeatMs) return;
    blockage.firstReverseMs ??= reverseTimelySendMs;
    blockage.isReverseWorking ||= sentMs > blockage.firstReverseMs + context.heartbeatMs;
  }

  #endBlockage(link: Link): void {
    if (link.blockage !== null) this.#blockages.push(link.blockage);
    link.blockage = null;
    if (this.#blockages.length < TIMELINE_INFLIGHT_MAX) return;
    this.#blockages = this.#blockages.sort((a, b) => b.untilMs - b.fromMs - (a.untilMs - a.fromMs))
      .slice(0, TIMELINE_INFLIGHT_MAX / 2);
  }
}

function messageKind(message: Message): MessageKind {
  if (message.type === "appendEntriesRequest") return message.entries ? "entries" : "heartbeat";
  if (message.type === "requestVoteRequest") return "vote";
  if (message.type === "installSnapshotRequest") return "snapshot";
  return message.type.endsWith("Response") ? "answer" : "other";
}

function roundToHundredths(ms: number): number {
  return Math.round(ms * 100) / 100;
}
