/**
 * Replays an incident. The recorded inputs of each node are fed to the consensus core of this
 * release. The outputs are compared with the recording after each turn (one batch of inputs), and
 * the complete state is compared at each checkpoint.
 *
 * The recorded inputs include the other nodes' responses to the original outputs, so they are no
 * longer meaningful after a difference. The replay of that node therefore resumes at its next
 * checkpoint.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { BeginRecord, BoxRecord } from "../../server/black_box/box_record.ts";
import { jsonOf, RecordBuffer } from "../../server/black_box/record_buffer.ts";
import { type IntegerRow, rowToRecord } from "../../server/black_box/rows.ts";
import { Consensus } from "../../core/consensus/consensus.ts";
import { INCIDENT_FINDINGS_MAX } from "../../base/limits.ts";
import type { NodeId } from "../../base/types.ts";
import { type IncidentRecord, openIncident } from "./incident_file.ts";

/**
 * A point at which the current Raft implementation differs from the recording, or throws an error.
 */
export interface ReplayFinding {
  /**
   * The kind of finding:
   * - `differs`: the output or the state differs from the recording.
   * - `breaks`: the current implementation throws an error.
   * - `mended`: the recorded node threw an error here, but the current implementation does not.
   */
  readonly kind: "differs" | "breaks" | "mended";
  /** The id of the affected node. */
  readonly nodeId: NodeId;
  /** The time of the finding, in milliseconds since the start of the incident. */
  readonly atMs: number;
  /** The inputs that the node processed in this step, each as a JSON string. */
  readonly inputs: readonly string[];
  /** The output or state in the recording. */
  readonly recorded: string;
  /** The output, state or error message of the current implementation. */
  readonly today: string;
}

/** The result of {@linkcode replayIncident}. */
export interface Replay {
  /** The number of inputs that were replayed, over all nodes. */
  readonly inputsCount: number;
  /** The number of checkpoints at which the complete Raft state of a node was compared. */
  readonly checkpointsCount: number;
  /** The first 100 findings, oldest first. Empty if the replay matches the recording. */
  readonly findings: readonly ReplayFinding[];
  /** The total number of findings of each kind. */
  readonly counts: Readonly<Record<ReplayFinding["kind"], number>>;
}

/**
 * Replays a recorded incident on the Raft implementation of this release, and reports any
 * differences from the recording.
 *
 * @param file The contents of a file written by `raft incident save`.
 * @throws {BadDataError} If the file is not an incident file, or is damaged.
 */
export async function replayIncident(file: Uint8Array): Promise<Replay> {
  const { header, turns } = await openIncident(file);
  const tally: ReplayCounts = { inputsCount: 0, checkpointsCount: 0 };
  const cores = header.tracks.map(() => new ReplayedCore(tally));
  const findings: ReplayFinding[] = [];
  const counts = { differs: 0, breaks: 0, mended: 0 };
  for await (const some of turns) {
    for (const { track, nodeId, atMs, records } of some) {
      for (const record of records) {
        const found = cores[track]!.replay(record);
        if (found === null) continue;
        counts[found.kind] += 1;
        if (findings.length < INCIDENT_FINDINGS_MAX) findings.push({ ...found, nodeId, atMs });
      }
    }
  }
  return { ...tally, findings, counts };
}

interface ReplayCounts {
  inputsCount: number;
  checkpointsCount: number;
}

type UnlocatedFinding = Omit<ReplayFinding, "nodeId" | "atMs">;

/** Number of state records (role, log and members) that follow each `begin` record. */
const STATE_RECORDS = 3;

class ReplayedCore {
  readonly #tally: ReplayCounts;
  readonly #buffer = new RecordBuffer();
  /** Null between runs, and from a finding until the next `begin` record. */
  #core: Consensus | null = null;
  /** The inputs of the current turn. */
  #turnInputs: unknown[] = [];
  #recordedOutputs: unknown[] = [];
  #stateRecordsToSkip = 0;

  constructor(tally: ReplayCounts) {
    this.#tally = tally;
  }

  replay(record: IncidentRecord): UnlocatedFinding | null {
    try {
      return record.type === "begin" ? this.#replayBeginRecord(record) : this.#replayRecord(record);
    } catch (error) {
      const today = errorMessage(error);
      return this.#stopWithFinding("breaks", { recorded: "", today });
    }
  }

  #replayBeginRecord({ options, checkpoint }: BeginRecord): UnlocatedFinding | null {
    let found: UnlocatedFinding | null = null;
    if (this.#core !== null && checkpoint !== undefined) {
      this.#tally.checkpointsCount += 1;
      const own: unknown = JSON.parse(jsonOf(this.#core.checkpoint()));
      const difference = describeFirstDifference(checkpoint, own);
      if (difference !== null) found = this.#stopWithFinding("differs", difference);
    }
    // If the core matches the checkpoint, keep it instead of restoring it from the checkpoint.
    // Otherwise a field that is missing from checkpoints could hide a difference.
    if (options !== undefined) this.#core = new Consensus(options);
    else this.#core ??= Consensus.resume(checkpoint);
    this.#buffer.recordState(this.#core);
    this.#buffer.take();
    this.#stateRecordsToSkip = STATE_RECORDS;
    this.#turnInputs = [];
    this.#recordedOutputs = [];
    return found;
  }

  #replayRecord(record: Exclude<IncidentRecord, BeginRecord>): UnlocatedFinding | null {
    const core = this.#core;
    if (core === null) return null;
    switch (record.type) {
      case "input":
        this.#tally.inputsCount += 1;
        this.#turnInputs.push(record.input);
        core.step(record.input);
        return null;
      case "joinedAnew":
        core.setJoinIndex(record.index);
        return null;
      case "broke":
        if (record.at === "effects") core.takeEffects();
        return this.#stopWithFinding("mended", {
          recorded: "an invariant violation",
          today: "no failure",
        });
      case "end":
        this.#core = null;
        return null;
      case "event":
      case "clock":
        return null;
      default:
        if (record.type === "send" && record.isRepeated === true) return null;
        if (this.#stateRecordsToSkip > 0) this.#stateRecordsToSkip -= 1;
        else this.#recordedOutputs.push(record);
        return record.type === "effects" ? this.#compareEffects(core) : null;
    }
  }

  #compareEffects(core: Consensus): UnlocatedFinding | null {
    this.#buffer.effects(core, core.takeEffects());
    const today = this.#buffer.take().map((item): BoxRecord =>
      typeof item === "string" ? JSON.parse(item) : rowToRecord(item as IntegerRow)
    );
    const recorded = this.#recordedOutputs;
    // Both lists end with an `effects` record. Lists of different lengths therefore differ before
    // the shorter one ends.
    const index = today.findIndex((one, at) => describeFirstDifference(recorded[at], one) !== null);
    if (index < 0) {
      this.#turnInputs = [];
      this.#recordedOutputs = [];
      return null;
    }
    const [was, is] = [recorded[index], today[index]];
    const isSameType = (was as BoxRecord).type === is!.type;
    return this.#stopWithFinding("differs", {
      recorded: isSameType
        ? `${is!.type}: ${describeFirstDifference(was, is)!.recorded}`
        : jsonOf(was),
      today: isSameType ? `${is!.type}: ${describeFirstDifference(was, is)!.today}` : jsonOf(is),
    });
  }

  #stopWithFinding(
    kind: UnlocatedFinding["kind"],
    sides: Pick<UnlocatedFinding, "recorded" | "today">,
  ): UnlocatedFinding {
    this.#core = null;
    return { kind, inputs: this.#turnInputs.map(jsonOf), ...sides };
  }
}

/**
 * Describes the first field in which two values differ, or returns null. A field that only one
 * object has is ignored, because releases can add or remove fields.
 */
function describeFirstDifference(
  was: unknown,
  is: unknown,
): Pick<UnlocatedFinding, "recorded" | "today"> | null {
  const path = pathToDifference(was, is);
  if (path === null) return null;
  const format = (value: unknown): string => {
    const field = path.reduce((inner, name) => (inner as Record<string, unknown>)[name], value);
    return `${path.join(".")} is ${jsonOf(field)}`;
  };
  return { recorded: format(was), today: format(is) };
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
