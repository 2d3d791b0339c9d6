/**
 * The notebook in which the happenings of a core are written down as they come. A black box packs
 * what is in it from time to time; a replay compares it with what was recorded.
 *
 * @module
 */
import type { Consensus } from "../consensus/consensus.ts";
import type { Effects } from "../consensus/effects.ts";
import type { Input } from "../consensus/input.ts";
import type { Configuration } from "../../base/types.ts";
import type { Happening } from "./happening.ts";
import { effectsRow, inputRow, promisedRow, readRow, type Row, sendRow } from "./rows.ts";

/** A happening as a row or as JSON; or a number, the time at which those before it happened. */
export type Jotting = Row | string | number;

/** How many terms of a log are told. */
const TERM_RUNS_MAX = 16;

/**
 * The fields that hold or lead to the application's bytes, or a checksum of them. The core hands
 * them on and never looks inside.
 */
const OPAQUE: ReadonlySet<string> = new Set(["source", "data", "dataChecksum"]);

/** The JSON of something that a core was told or knows. */
export function jsonOf(value: unknown): string {
  return JSON.stringify(value, (name, field) => OPAQUE.has(name) ? null : field);
}

export class Notebook {
  /** What was written down and not taken, oldest first. */
  jottings: Jotting[] = [];
  /** What was last told of the core's standing. */
  #lastTerm = 0;
  #baseIndex = 0;
  #configuration: Configuration | null = null;

  /** Writes down what has no row. */
  note(happening: Happening): void {
    this.jottings.push(jsonOf(happening));
  }

  /** Writes down what the core is about to be told. */
  input(input: Input): void {
    const row = inputRow(input);
    if (row === null) this.note({ type: "input", input });
    else this.jottings.push(row);
  }

  /** Writes down what the core has done. */
  effects(core: Consensus, effects: Effects): void {
    const { jottings } = this;
    const { messagesNow, reads, logChanges, roundPromised } = effects;
    for (let i = 0; i < messagesNow.length; i += 1) {
      const send = messagesNow[i]!;
      jottings.push(sendRow(send) ?? jsonOf({ type: "send", send }));
    }
    for (let i = 0; i < reads.length; i += 1) {
      const read = reads[i]!;
      if (read.readIndex !== null) jottings.push(readRow(read.readId, read.readIndex));
      else this.note({ type: "outcome", of: "read", result: read.reason });
    }
    if (roundPromised !== null) jottings.push(promisedRow(roundPromised));
    const isUsual = effects.softState === null && effects.hardState === null &&
      effects.refusals.length + effects.changes.length + effects.transfers.length === 0 &&
      (logChanges.length === 0 || (logChanges.length === 1 && logChanges[0]!.type === "append")) &&
      core.lastTerm === this.#lastTerm && core.baseIndex === this.#baseIndex &&
      core.configuration === this.#configuration;
    if (!isUsual) this.#noteTheRest(core, effects);
    jottings.push(effectsRow(core, effects));
  }

  /** Writes down how the core stands, all of it. */
  standing(core: Consensus): void {
    this.#noteRole(core);
    this.#noteLog(core);
    this.#noteMembers(core);
  }

  /** Hands out what was written down. */
  take(): Jotting[] {
    const { jottings } = this;
    this.jottings = [];
    return jottings;
  }

  #noteTheRest(core: Consensus, effects: Effects): void {
    for (const { reason } of effects.refusals) {
      this.note({ type: "outcome", of: "proposal", result: reason });
    }
    for (const change of effects.changes) {
      const result = change.type === "refused" ? change.refusal.reason : change.type;
      this.note({ type: "outcome", of: "change", result });
    }
    for (const { failure } of effects.transfers) {
      this.note({ type: "outcome", of: "transfer", result: failure ?? "done" });
    }
    const cuts = effects.logChanges.filter((change) => change.type !== "append");
    for (const cut of cuts) {
      if (cut.type === "installSnapshot") {
        this.note({ type: "installed", index: cut.snapshot.lastIncludedIndex });
      } else this.note({ type: "truncated", lastIndexKept: cut.lastIndexKept });
    }
    if (effects.softState !== null || effects.hardState !== null) this.#noteRole(core);
    if (cuts.length > 0 || core.lastTerm !== this.#lastTerm || core.baseIndex !== this.#baseIndex) {
      this.#noteLog(core);
    }
    if (core.configuration !== this.#configuration) this.#noteMembers(core);
  }

  #noteRole(core: Consensus): void {
    const { role, term, votedFor, leaderId } = core.status();
    this.note({ type: "role", role, term, votedFor, leaderId });
  }

  #noteLog(core: Consensus): void {
    const { baseIndex, lastIndex, commitIndex } = core;
    this.#lastTerm = core.lastTerm;
    this.#baseIndex = baseIndex;
    const termRuns = core.lastTermRuns(TERM_RUNS_MAX);
    this.note({ type: "log", baseIndex, lastIndex, commitIndex, termRuns });
  }

  #noteMembers(core: Consensus): void {
    const { configuration, configurationIndex: index } = core.status();
    this.#configuration = configuration;
    this.note({ type: "members", index, configuration });
  }
}
