/**
 * The watcher of lives: when a process starts, stops, fails, or is missed.
 *
 * The end of a recording says nothing by itself: it may have been saved there, or have a gap, and
 * a node at rest writes nothing. So a node is missed only from its last sign of life on, its own or
 * one that another node has had, and only where others find it gone, ask it in vain, or it starts.
 *
 * @module
 */
import type { Beginning, BoxEvent } from "../../black_box/happening.ts";
import type { NodeId } from "../../types.ts";
import type { IncidentHappening } from "../incident_file.ts";
import type { Figure, Scene, Watcher } from "./scene.ts";
import { type Moment, WEIGHTS } from "./story.ts";
import { lasting, named } from "./wording.ts";

/** What is known of a node that does not record, since its last sign of life. */
interface Absence {
  /** Null where it has given none. */
  readonly aliveMs: number | null;
  /** It said that it stops. */
  readonly stop: Moment | null;
  /** When a connection to it first ended, and when somebody first found nobody listening. */
  cutMs: number | null;
  goneMs: number | null;
  finders: NodeId[];
  /** It was asked again and again in this time. */
  asked: [fromMs: number, untilMs: number] | null;
}

/** How an absence ends: by a start, by another sign of life, or with the recording. */
type Return = "start" | "sign" | "none";

/** What a node has sent may arrive for so many milliseconds after its end. */
const LAST_WORDS_MS = 1_000;

export class Lives implements Watcher {
  readonly #scene: Scene;
  readonly #absences = new Map<NodeId, Absence>();
  readonly #stops = new Map<NodeId, Moment>();

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  see(happening: IncidentHappening, node: Figure): void {
    const { nowMs } = this.#scene;
    if (happening.type === "begin") this.#begin(node, happening);
    else if (happening.type === "end") {
      this.#absences.set(node.id, absence(nowMs, this.#stops.get(node.id) ?? null));
      this.#stops.delete(node.id);
    } else if (happening.type === "event") {
      if (happening.event === "stopped") this.#stops.set(node.id, stopOf(node, happening, nowMs));
      const lost = happening.event === "disconnected" ? this.#of(happening.peer ?? node.id) : null;
      if (lost !== null) lost.cutMs ??= nowMs;
    } else if (happening.type === "send") {
      const { send } = happening;
      if ("message" in send && send.message.type.endsWith("Request")) this.#ask(send.to);
    } else if (happening.type === "input") {
      const { input, cause } = happening;
      if (input.type === "message" && cause === 0) this.#hear(input.from);
      else if (input.type === "peerReached") this.#hear(input.peer);
      const gone = input.type === "peerGone" ? this.#of(input.peer) : null;
      if (gone === null) return;
      gone.goneMs ??= nowMs;
      if (!gone.finders.includes(node.id)) gone.finders.push(node.id);
    }
  }

  finish(): void {
    for (const id of this.#absences.keys()) this.#judge(this.#scene.node(id), "none");
  }

  /** Null for a node that records. */
  #of(id: NodeId): Absence | null {
    if (this.#scene.node(id).isRecording) return null;
    if (!this.#absences.has(id)) this.#absences.set(id, absence(null, null));
    return this.#absences.get(id)!;
  }

  #ask(id: NodeId): void {
    const { nowMs, electionTimeoutMs } = this.#scene;
    const absent = this.#of(id);
    if (absent === null) return;
    // Those who ask have gaps, too.
    const goesOn = absent.asked !== null &&
      (nowMs - absent.asked[1] < 3 * electionTimeoutMs || this.#isInVain(absent));
    absent.asked = [goesOn ? absent.asked![0] : nowMs, nowMs];
  }

  #isInVain({ asked }: Absence): boolean {
    return asked !== null && asked[1] - asked[0] > this.#scene.electionTimeoutMs;
  }

  #hear(id: NodeId): void {
    const { nowMs } = this.#scene;
    const absent = this.#of(id);
    if (absent === null || nowMs < (absent.stop?.atMs ?? -Infinity) + LAST_WORDS_MS) return;
    this.#judge(this.#scene.node(id), "sign");
    this.#absences.set(id, absence(nowMs, null));
  }

  #begin(node: Figure, { options }: Beginning): void {
    const scene = this.#scene;
    const isMissed = this.#judge(node, options ? "start" : "sign");
    this.#absences.delete(node.id);
    if (!options) return;
    // A cluster is born with one entry, its members; who joins has none.
    const isNew = options.lastIndex <= 1 && options.currentTerm <= 1;
    const isFirst = [...scene.nodes.values()].every(({ term }) => term <= 1);
    if (isNew && isFirst) scene.bornMs ??= scene.nowMs;
    const isAnew = isNew && node.lastIndex > 1;
    if (!node.isRecording) node.starts.push(scene.nowMs);
    Object.assign(node, { isNew, inputs: [] });
    const how = isAnew ? " with a new data directory" : isNew ? " for the first time" : "";
    scene.tell({
      kind: "started",
      atMs: scene.nowMs,
      nodes: [node.id],
      weight: isAnew || !(isNew || isMissed) ? WEIGHTS.notable : WEIGHTS.detail,
      text: `Node ${node.id} started${how}.`,
    });
  }

  /** Tells what the absence of a node was, if it was anything. */
  #judge(node: Figure, how: Return): boolean {
    const scene = this.#scene;
    const absent = this.#absences.get(node.id);
    const moment = absent === undefined ? null : absent.stop ?? this.#missed(node, absent, how);
    if (moment === null) return false;
    const later = `${lasting(scene.nowMs - moment.atMs)} later`;
    const end = {
      start: `It started again ${later}.`,
      sign: `It was heard again ${later}.`,
      none: "It is not back when the recording ends.",
    }[how];
    scene.tell({ ...moment, untilMs: scene.nowMs, text: `${moment.text} ${end}` });
    node.role = moment.kind === "silent" ? "silent" : "down";
    scene.keepState(node, moment.atMs);
    return true;
  }

  #missed(node: Figure, absent: Absence, how: Return): Moment | null {
    const { aliveMs, cutMs, goneMs, finders, asked } = absent;
    const isSilent = this.#isInVain(absent);
    // Its hello may be heard just before its recording begins.
    const hasEnded = how === "start" && aliveMs !== null && node.runs.length > 0 &&
      node.role !== "down" && node.role !== "silent";
    if (goneMs === null && !isSilent && !hasEnded) return null;
    const { id } = node;
    const about = { nodes: [id], weight: WEIGHTS.fault };
    if (aliveMs === null) {
      // The nodes of a new cluster start one after the other, and wait for each other.
      if (how !== "none" && this.#scene.bornMs !== null) return null;
      const atMs = Math.min(goneMs ?? Infinity, asked?.[0] ?? Infinity);
      const text = `Node ${id} ${goneMs === null ? "did not answer" : "was not running"} from ` +
        "the first that is recorded of it.";
      return { ...about, kind: goneMs === null ? "silent" : "ended", atMs, text };
    }
    const who = whoIs(node);
    if (goneMs !== null) {
      const found = `${named(finders)} found nobody listening at its address`;
      // Connections end at once where a process does, and much later where a machine does.
      const isAtOnce = !isSilent || (cutMs ?? goneMs) - asked![0] < this.#scene.electionTimeoutMs;
      const text = !isAtOnce
        ? `${who} went silent, as if its machine or its network had failed; later ${found}.`
        : node.runs.length === 0
        ? `The process of n${who.slice(1)} ended: ${found}. Whether it was stopped or killed ` +
          "is not recorded."
        : `The process of n${who.slice(1)} ended without a word, as when it is killed or ` +
          `crashes: ${found}.`;
      const atMs = isAtOnce ? Math.min(cutMs ?? goneMs, goneMs) : aliveMs;
      return { ...about, kind: "ended", atMs, text };
    }
    if (hasEnded) {
      const why = isSilent && cutMs === null
        ? "and no connection to it ended: its machine went down, or was out of reach"
        : "as when it is killed, or its machine goes down";
      const text = `${who} ended without a word, ${why}.`;
      return { ...about, kind: "ended", atMs: isSilent ? aliveMs : cutMs ?? aliveMs, text };
    }
    const text = `${who} went silent. Its machine failed or stood still, or the network to it ` +
      "did: it has no recording of that time to tell which.";
    return { ...about, kind: "silent", atMs: aliveMs, text };
  }
}

function absence(aliveMs: number | null, stop: Moment | null): Absence {
  return { aliveMs, stop, cutMs: null, goneMs: null, finders: [], asked: null };
}

/** A node as a sentence begins with it. */
export function whoIs({ id, role }: Figure): string {
  return role === "leader" ? `Node ${id}, the leader,` : `Node ${id}`;
}

function stopOf(node: Figure, { code, systemCode }: BoxEvent, atMs: number): Moment {
  const about = { atMs, nodes: [node.id] };
  if (code === undefined) {
    const text = `Node ${node.id} stopped cleanly, as it was asked to.`;
    return { ...about, kind: "stopped", weight: WEIGHTS.notable, text };
  }
  const behind = systemCode === undefined ? "" : `, from the system's ${systemCode}`;
  const text = `${whoIs(node)} failed and stopped, with the error "${code}"${behind}.`;
  return { ...about, kind: "failed", weight: WEIGHTS.fault, text };
}
