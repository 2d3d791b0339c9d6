/**
 * Finds the liveness events for the incident timeline: when a node starts, stops, fails or becomes
 * unreachable.
 *
 * The end of a node's recording does not prove a failure. The incident may have been saved at that
 * time, the recording may have a gap, or the node may be idle and write nothing. A node is
 * therefore reported as down or unreachable only if other nodes find its port closed, their
 * requests get no response, or it restarts. The absence begins no earlier than the node's last
 * activity, as recorded by the node itself or by a peer.
 *
 * @module
 */
import type { BeginRecord, BoxEvent } from "../../../server/black_box/box_record.ts";
import type { NodeId } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import { type TimelineEvent, WEIGHTS } from "./report.ts";
import { durationText, nodesText } from "./wording.ts";

/** The evidence about a node that is not recording, collected since its last known activity. */
interface AbsenceEvidence {
  /** The time of the node's last known activity. */
  readonly lastAliveMs: number | null;
  /** True if the recording that provided `lastAliveMs` would also have shown any later activity. */
  readonly isLastAliveReliable: boolean;
  /** The node's shutdown, if it recorded one. */
  readonly stopEvent: TimelineEvent | null;
  /** When a connection to the node was first closed (`firstClose`) and first refused (`firstRefusal`). */
  firstClose: Observation | null;
  firstRefusal: Observation | null;
  refusedNodeIds: NodeId[];
  /** The period in which other nodes repeatedly sent requests to the node. */
  requestSpan: [fromMs: number, untilMs: number] | null;
  /** For each sender: since when its recording would have shown a response. */
  readonly waitingSince: Map<NodeId, number>;
  /** True if one sender has waited for a response for longer than an election timeout. */
  hasTimedOut: boolean;
  /** When the node completed a handshake. A starting node does this before it begins to record. */
  handshakeAtMs: number | null;
}

interface Observation {
  readonly atMs: number;
  readonly observer: NodeView;
}

/**
 * An absence ends with a restart (`start`), with other activity (`sign`), or not at all (`none`).
 */
type AbsenceEnd = "start" | "sign" | "none";

/** Messages from a node can still arrive this long after it has stopped. */
const IN_FLIGHT_MS = 1_000;

/** A handshake is part of a node's startup if the start is recorded within this time. */
const STARTUP_MS = 5_000;

export class Liveness implements Analyzer {
  readonly #context: AnalysisContext;
  readonly #absences = new Map<NodeId, AbsenceEvidence>();
  readonly #stopEvents = new Map<NodeId, TimelineEvent>();

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    const { nowMs } = this.#context;
    if (record.type === "begin") this.#onBeginRecord(node, record);
    else if (record.type === "end") {
      this.#absences.set(node.id, {
        ...createAbsence(nowMs, node),
        stopEvent: this.#stopEvents.get(node.id) ?? null,
      });
      this.#stopEvents.delete(node.id);
    } else if (record.type === "event") {
      if (record.event === "stopped") {
        this.#stopEvents.set(node.id, describeStop(node, record, nowMs));
      }
      if (record.event !== "disconnected") return;
      const lost = this.#absenceAfterHandshake(record.peer ?? node.id);
      if (lost !== null) lost.firstClose ??= { atMs: nowMs, observer: node };
    } else if (record.type === "send") {
      const { send } = record;
      if ("message" in send && send.message.type.endsWith("Request")) {
        this.#onRequest(send.to, node);
      }
    } else if (record.type === "input") {
      const { input, cause } = record;
      if (input.type === "message" && cause === 0) this.#onMessage(input.from, node);
      const reached = input.type === "peerReached" ? this.#currentAbsence(input.peer) : null;
      if (reached !== null && !isJustStopped(reached, nowMs)) reached.handshakeAtMs ??= nowMs;
      const gone = input.type === "peerGone" ? this.#absenceAfterHandshake(input.peer) : null;
      if (gone === null) return;
      gone.firstRefusal ??= { atMs: nowMs, observer: node };
      if (!gone.refusedNodeIds.includes(node.id)) gone.refusedNodeIds.push(node.id);
    }
  }

  finish(): void {
    for (const id of this.#absences.keys()) {
      this.#absenceAfterHandshake(id);
      this.#reportAbsence(this.#context.node(id), "none");
    }
  }

  /** Returns or creates the absence of a node. Returns null if the node is recording. */
  #currentAbsence(id: NodeId): AbsenceEvidence | null {
    if (this.#context.node(id).isRecording) return null;
    if (!this.#absences.has(id)) this.#absences.set(id, createAbsence(null, null));
    const absent = this.#absences.get(id)!;
    const isExpired = this.#context.nowMs - (absent.handshakeAtMs ?? Infinity) > STARTUP_MS;
    return isExpired ? this.#absenceAfterHandshake(id) : absent;
  }

  /** Like `#currentAbsence`, but first ends the current absence if the node has completed a handshake. */
  #absenceAfterHandshake(id: NodeId): AbsenceEvidence | null {
    const reachedMs = this.#absences.get(id)?.handshakeAtMs ?? null;
    if (reachedMs !== null) {
      this.#reportAbsence(this.#context.node(id), "sign");
      this.#absences.set(id, createAbsence(reachedMs, null));
    }
    return this.#currentAbsence(id);
  }

  #onRequest(id: NodeId, sender: NodeView): void {
    const { nowMs, electionTimeoutMs } = this.#context;
    const absent = this.#currentAbsence(id);
    if (absent === null || absent.handshakeAtMs !== null) return;
    // Start a new period after a long pause, because the senders' recordings can also have gaps.
    const continues = absent.requestSpan !== null &&
      (nowMs - absent.requestSpan[1] < 3 * electionTimeoutMs || absent.hasTimedOut);
    absent.requestSpan = [continues ? absent.requestSpan![0] : nowMs, nowMs];
    // Only the sender receives the response, and only while it is running and recording.
    const sinceMs = absent.waitingSince.get(sender.id) ?? -Infinity;
    const listensSinceMs = Math.max(
      sender.recordedSpans.at(-1)?.[0] ?? nowMs,
      sender.pauses.at(-1)?.[1] ?? 0,
    );
    if (!continues || sinceMs < listensSinceMs) absent.waitingSince.set(sender.id, nowMs);
    else absent.hasTimedOut ||= nowMs - sinceMs > electionTimeoutMs;
  }

  #onMessage(id: NodeId, listener: NodeView): void {
    const { nowMs } = this.#context;
    const absent = this.#currentAbsence(id);
    if (absent === null || isJustStopped(absent, nowMs)) return;
    this.#reportAbsence(this.#context.node(id), "sign");
    this.#absences.set(id, createAbsence(nowMs, listener));
  }

  #onBeginRecord(node: NodeView, { options }: BeginRecord): void {
    const context = this.#context;
    // Called for its side effect: it expires a handshake that is too old to belong to this start.
    this.#currentAbsence(node.id);
    const isMissed = this.#reportAbsence(node, options ? "start" : "sign");
    this.#absences.delete(node.id);
    if (!options) return;
    // An initial member starts with one log entry, the configuration. A joining node starts with an
    // empty log.
    const isNew = options.lastIndex <= 1 && options.currentTerm <= 1;
    const isFirst = [...context.nodes.values()].every(({ term }) => term <= 1);
    if (isNew && isFirst) context.bootstrapMs ??= context.nowMs;
    const isReset = isNew && node.lastIndex > 1;
    if (!node.isRecording) node.startTimesMs.push(context.nowMs);
    Object.assign(node, { isNew, inputs: [] });
    const how = isReset ? " with a new data directory" : isNew ? " for the first time" : "";
    const weight = isReset || !(isNew || isMissed) ? WEIGHTS.notable : WEIGHTS.detail;
    const text = `Node ${node.id} started${how}.`;
    context.addNodeEvent(node.id, { kind: "started", weight, text });
  }

  /** Reports the absence and returns true if it was a shutdown or a failure. */
  #reportAbsence(node: NodeView, how: AbsenceEnd): boolean {
    const context = this.#context;
    const absent = this.#absences.get(node.id);
    const moment = absent === undefined
      ? null
      : absent.stopEvent ?? this.#describeAbsence(node, absent, how);
    if (moment === null) return false;
    const untilMs = how === "sign" ? absent!.handshakeAtMs ?? context.nowMs : context.nowMs;
    const elapsedText = durationText(untilMs - moment.atMs);
    const later = `${moment.provenFromMs === undefined ? "" : "up to "}${elapsedText} later`;
    const end = {
      start: `It restarted ${later}.`,
      sign: `It was reachable again ${later}.`,
      none: "It had not returned when the recording ended.",
    }[how];
    context.addEvent({ ...moment, untilMs, text: `${moment.text} ${end}` });
    node.role = moment.kind === "silent" ? "silent" : "down";
    context.saveState(node, moment.atMs);
    return true;
  }

  #describeAbsence(node: NodeView, absent: AbsenceEvidence, how: AbsenceEnd): TimelineEvent | null {
    const { electionTimeoutMs, bootstrapMs, nowMs } = this.#context;
    const {
      lastAliveMs,
      firstClose,
      firstRefusal,
      refusedNodeIds,
      requestSpan,
      hasTimedOut: isUnreachable,
    } = absent;
    const hasRestarted = how === "start" && lastAliveMs !== null && node.recordedSpans.length > 0 &&
      node.role !== "down" && node.role !== "silent";
    if (firstRefusal === null && !isUnreachable && !hasRestarted) return null;
    const isDown = firstRefusal !== null || hasRestarted;
    const about = {
      kind: isDown ? "ended" : "silent",
      condition: isDown ? "down" : "unreachable",
      nodes: [node.id],
      weight: WEIGHTS.fault,
    } as const;
    const noticedMs = Math.min(
      ...[firstClose?.atMs, firstRefusal?.atMs, requestSpan?.[0]].map((atMs) => atMs ?? nowMs),
    );
    // Do not report a late start in a new cluster, because its nodes start one after another and
    // wait for each other. A node completes handshakes before it processes messages.
    const isStarting = lastAliveMs === null || (!isDown && node.role === "unknown");
    if (isStarting && how !== "none" && bootstrapMs !== null) return null;
    if (lastAliveMs === null) {
      const text =
        `Node ${node.id} was already unreachable when it first appears in the recording.`;
      return { ...about, atMs: noticedMs, text };
    }
    const who = nodeRoleLabel(node);
    const refused = `${nodesText(refusedNodeIds)} found its port closed`;
    const first = firstClose !== null && firstClose.atMs <= (firstRefusal?.atMs ?? Infinity)
      ? firstClose
      : firstRefusal;
    // Connections close immediately if a process ends, but only much later if its host fails.
    const isPrompt = first !== null && isDown &&
      (!isUnreachable || first.atMs - requestSpan![0] < electionTimeoutMs) &&
      (first === firstClose || first.observer.hasRecorded(lastAliveMs, first.atMs)) &&
      this.#wasObserverRunning(first, lastAliveMs);
    if (isPrompt && firstRefusal !== null) {
      const text = node.recordedSpans.length === 0
        ? `The process of n${who.slice(1)} ended: ${refused}. The recording does not show ` +
          "whether it was stopped or killed."
        : `The process of n${who.slice(1)} ended without a clean shutdown: ${refused}.`;
      return { ...about, atMs: first.atMs, text };
    }
    const text = !isDown
      ? `${who} became unreachable. It has no recording of that time, so the cause may be its ` +
        "machine, a pause or the network."
      : hasRestarted
      ? `${who} became unreachable without a clean shutdown: its process ended, or its machine failed.`
      : isUnreachable
      ? `${who} became unreachable, and later ${refused}.`
      : `${who} became unreachable: ${refused}.`;
    if (isPrompt) return { ...about, atMs: first.atMs, text };
    const isDated = (hasRestarted && absent.isLastAliveReliable) ||
      noticedMs - lastAliveMs <= electionTimeoutMs;
    if (isDated) return { ...about, atMs: lastAliveMs, text };
    const delayText = durationText(noticedMs - lastAliveMs);
    const caveat = `That happened at an unrecorded time in the next ${delayText}.`;
    return { ...about, atMs: lastAliveMs, provenFromMs: noticedMs, text: `${text} ${caveat}` };
  }

  /**
   * An observer that was down or paused notices a failure late, so its observation does not give
   * the time of the failure.
   */
  #wasObserverRunning({ atMs, observer }: Observation, sinceMs: number): boolean {
    const { electionTimeoutMs } = this.#context;
    return !observer.startTimesMs.some((startMs) => sinceMs < startMs && startMs <= atMs) &&
      !observer.pauses.some(([fromMs, untilMs]) =>
        untilMs - fromMs > electionTimeoutMs && Math.abs(untilMs - atMs) < electionTimeoutMs &&
        fromMs < atMs
      );
  }
}

/** `source` is the node whose recording shows the activity at `lastAliveMs`. */
function createAbsence(lastAliveMs: number | null, source: NodeView | null): AbsenceEvidence {
  return {
    lastAliveMs,
    isLastAliveReliable: lastAliveMs !== null && source !== null && !source.mayBeIdle(lastAliveMs),
    stopEvent: null,
    firstClose: null,
    firstRefusal: null,
    refusedNodeIds: [],
    requestSpan: null,
    waitingSince: new Map(),
    hasTimedOut: false,
    handshakeAtMs: null,
  };
}

function isJustStopped({ stopEvent }: AbsenceEvidence, nowMs: number): boolean {
  return stopEvent !== null && nowMs < stopEvent.atMs + IN_FLIGHT_MS;
}

/** Returns a node as the subject of a sentence: "Node 1" or "Node 1, the leader,". */
export function nodeRoleLabel({ id, role }: NodeView): string {
  return role === "leader" ? `Node ${id}, the leader,` : `Node ${id}`;
}

function describeStop(node: NodeView, { code, systemCode }: BoxEvent, atMs: number): TimelineEvent {
  const about = { atMs, nodes: [node.id] };
  if (code === undefined) {
    const text = `Node ${node.id} shut down cleanly, on request.`;
    return { ...about, kind: "stopped", condition: "stopped", weight: WEIGHTS.notable, text };
  }
  const suffix = systemCode === undefined ? "" : ` (${systemCode})`;
  const text = `${nodeRoleLabel(node)} stopped with the error "${code}"${suffix}.`;
  return { ...about, kind: "failed", condition: "down", weight: WEIGHTS.fault, text };
}
