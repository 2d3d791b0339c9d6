/**
 * The replay of an incident: today's core gets the inputs that each node's got, and what it does is
 * compared with what was recorded, turn by turn, and all that it knows at each checkpoint.
 *
 * The other nodes answered what was sent then. So behind a difference a node's inputs mean little,
 * and its replay goes on at its next checkpoint.
 *
 * @module
 */
import type { Beginning, Happening } from "../../core/black_box/happening.ts";
import { jsonOf, Notebook } from "../../core/black_box/notebook.ts";
import { happeningOf, type Row } from "../../core/black_box/rows.ts";
import { Consensus } from "../../core/consensus/consensus.ts";
import { INCIDENT_FINDINGS_MAX } from "../../base/limits.ts";
import type { NodeId } from "../../base/types.ts";
import { type IncidentHappening, openIncident } from "./incident_file.ts";

/** A place at which today's core does not do what the recorded one did, or fails as that did. */
export interface ReplayFinding {
  /**
   * `differs`: it does or knows something else. `breaks`: it throws. `mended`: the recorded one
   * threw here, and it does not.
   */
  readonly kind: "differs" | "breaks" | "mended";
  /** The node at which that is. */
  readonly nodeId: NodeId;
  /** When, in milliseconds since the incident began. */
  readonly atMs: number;
  /** What the core was told in that turn, as JSON, one by one. */
  readonly inputs: readonly string[];
  /** What the recorded core did or knew. */
  readonly recorded: string;
  /** What today's does or knows. */
  readonly today: string;
}

/** What came of a replay. */
export interface Replay {
  /** How many inputs today's cores were given. */
  readonly inputsCount: number;
  /** How many times all that one knows was compared. */
  readonly checkpointsCount: number;
  /** The first 100 findings, oldest first; none where all is as it was recorded. */
  readonly findings: readonly ReplayFinding[];
  /** How many there are of each kind. */
  readonly counts: Readonly<Record<ReplayFinding["kind"], number>>;
}

/**
 * Runs an incident again on the core of this version.
 *
 * @param file The bytes of a file that `raft incident save` has written.
 * @throws {BadDataError} If they are no incident, or a damaged one.
 */
export async function replayIncident(file: Uint8Array): Promise<Replay> {
  const { header, turns } = await openIncident(file);
  const tally: Tally = { inputsCount: 0, checkpointsCount: 0 };
  const cores = header.tracks.map(() => new ReplayedCore(tally));
  const findings: ReplayFinding[] = [];
  const counts = { differs: 0, breaks: 0, mended: 0 };
  for await (const some of turns) {
    for (const { track, nodeId, atMs, happenings } of some) {
      for (const happening of happenings) {
        const found = cores[track]!.take(happening);
        if (found === null) continue;
        counts[found.kind] += 1;
        if (findings.length < INCIDENT_FINDINGS_MAX) findings.push({ ...found, nodeId, atMs });
      }
    }
  }
  return { ...tally, findings, counts };
}

interface Tally {
  inputsCount: number;
  checkpointsCount: number;
}

type Found = Omit<ReplayFinding, "nodeId" | "atMs">;

/** How many happenings tell a core's standing behind a beginning. */
const STANDING_COUNT = 3;

/** Today's core in the place of one node's. */
class ReplayedCore {
  readonly #tally: Tally;
  readonly #notebook = new Notebook();
  /** Null outside of a run, and behind a finding. */
  #core: Consensus | null = null;
  /** Of the turn under way. */
  #inputs: unknown[] = [];
  #recorded: unknown[] = [];
  #standingLeft = 0;

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  take(happening: IncidentHappening): Found | null {
    try {
      return happening.type === "begin" ? this.#begin(happening) : this.#go(happening);
    } catch (error) {
      const today = error instanceof Error ? error.message : String(error);
      return this.#found("breaks", { recorded: "", today });
    }
  }

  #begin({ options, checkpoint }: Beginning): Found | null {
    let found: Found | null = null;
    if (this.#core !== null && checkpoint !== undefined) {
      this.#tally.checkpointsCount += 1;
      const own: unknown = JSON.parse(jsonOf(this.#core.checkpoint()));
      const difference = differenceOf(checkpoint, own);
      if (difference !== null) found = this.#found("differs", difference);
    }
    // One that agrees goes on, so that a checkpoint which lacks something cannot hide a difference.
    if (options !== undefined) this.#core = new Consensus(options);
    else this.#core ??= Consensus.resume(checkpoint);
    this.#notebook.standing(this.#core);
    this.#notebook.take();
    this.#standingLeft = STANDING_COUNT;
    this.#inputs = [];
    this.#recorded = [];
    return found;
  }

  #go(happening: Exclude<IncidentHappening, Beginning>): Found | null {
    const core = this.#core;
    if (core === null) return null;
    switch (happening.type) {
      case "input":
        this.#tally.inputsCount += 1;
        this.#inputs.push(happening.input);
        core.step(happening.input);
        return null;
      case "joinedAnew":
        core.setJoinIndex(happening.index);
        return null;
      case "broke":
        if (happening.at === "effects") core.takeEffects();
        return this.#found("mended", { recorded: "an invariant violation", today: "no failure" });
      case "end":
        this.#core = null;
        return null;
      case "event":
      case "clock":
        return null;
      default:
        if (happening.type === "send" && happening.isRepeated === true) return null;
        if (this.#standingLeft > 0) this.#standingLeft -= 1;
        else this.#recorded.push(happening);
        return happening.type === "effects" ? this.#compareEffects(core) : null;
    }
  }

  #compareEffects(core: Consensus): Found | null {
    this.#notebook.effects(core, core.takeEffects());
    const today = this.#notebook.take().map((jotting): Happening =>
      typeof jotting === "string" ? JSON.parse(jotting) : happeningOf(jotting as Row)
    );
    const recorded = this.#recorded;
    // Both end with their effects, so a list that is longer differs before the other one ends.
    const place = today.findIndex((one, at) => differenceOf(recorded[at], one) !== null);
    if (place < 0) {
      this.#inputs = [];
      this.#recorded = [];
      return null;
    }
    const [was, is] = [recorded[place], today[place]];
    const isAlike = (was as Happening).type === is!.type;
    return this.#found("differs", {
      recorded: isAlike ? `${is!.type}: ${differenceOf(was, is)!.recorded}` : jsonOf(was),
      today: isAlike ? `${is!.type}: ${differenceOf(was, is)!.today}` : jsonOf(is),
    });
  }

  #found(kind: Found["kind"], sides: Pick<Found, "recorded" | "today">): Found {
    this.#core = null;
    return { kind, inputs: this.#inputs.map(jsonOf), ...sides };
  }
}

/**
 * The first field in which two values differ, with its path; null where none does. One that only
 * one of two objects has is of another version, and does not count.
 */
function differenceOf(was: unknown, is: unknown): Pick<Found, "recorded" | "today"> | null {
  const path = pathToDifference(was, is);
  if (path === null) return null;
  const tell = (value: unknown): string => {
    const field = path.reduce((inner, name) => (inner as Record<string, unknown>)[name], value);
    return `${path.join(".")} is ${jsonOf(field)}`;
  };
  return { recorded: tell(was), today: tell(is) };
}

function pathToDifference(was: unknown, is: unknown): string[] | null {
  if (was === is) return null;
  if (typeof was !== "object" || typeof is !== "object" || was === null || is === null) return [];
  if (Array.isArray(was) && was.length !== (is as unknown[]).length) return [];
  for (const name in was) {
    if (!(name in is)) continue;
    const path = pathToDifference(was[name as keyof object], is[name as keyof object]);
    if (path !== null) return [name, ...path];
  }
  return null;
}
