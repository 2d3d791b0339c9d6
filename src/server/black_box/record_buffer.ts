/**
 * An in-memory buffer for the records of a consensus core. The flight recorder packs it into pages,
 * and a replay uses it to compare the core's output with the recording.
 *
 * @module
 */
import type { Consensus } from "../../core/consensus/consensus.ts";
import type { Effects } from "../../core/consensus/effects.ts";
import type { Input } from "../../core/consensus/input.ts";
import type { Configuration } from "../../base/types.ts";
import type { BoxRecord } from "./box_record.ts";
import {
  effectsRow,
  inputRow,
  type IntegerRow,
  leasePromiseRow,
  readIndexRow,
  sendRow,
} from "./rows.ts";

/** A record as a row or as JSON, or a timestamp (a number) for the records before it. */
export type BufferItem = IntegerRow | string | number;

const TERM_RUNS_MAX = 16;

/** These fields hold application data, which the core does not read. They are recorded as null. */
const OPAQUE: ReadonlySet<string> = new Set(["source", "data", "dataChecksum"]);

/**
 * Serializes a value for the flight recorder, with null in place of its opaque fields. It omits the
 * revocation list, which the core does not read, and which could fill the recorder.
 */
export function jsonOf(value: unknown): string {
  return JSON.stringify(value, (name, field) => {
    if (name === "revocations") return undefined;
    return OPAQUE.has(name) ? null : field;
  });
}

export class RecordBuffer {
  items: BufferItem[] = [];
  /** The most recently recorded state of the core, for detecting changes. */
  #lastTerm = 0;
  #baseIndex = 0;
  #configuration: Configuration | null = null;

  /** Appends a record that has no row encoding. */
  addJsonRecord(record: BoxRecord): void {
    this.items.push(jsonOf(record));
  }

  input(input: Input): void {
    const row = inputRow(input);
    if (row === null) this.addJsonRecord({ type: "input", input });
    else this.items.push(row);
  }

  effects(core: Consensus, effects: Effects): void {
    const { items } = this;
    const { messagesNow, reads, logChanges, roundPromised } = effects;
    for (let i = 0; i < messagesNow.length; i += 1) {
      const send = messagesNow[i]!;
      items.push(sendRow(send) ?? jsonOf({ type: "send", send }));
    }
    for (let i = 0; i < reads.length; i += 1) {
      const read = reads[i]!;
      if (read.readIndex !== null) items.push(readIndexRow(read.readId, read.readIndex));
      else this.addJsonRecord({ type: "outcome", of: "read", result: read.reason });
    }
    if (roundPromised !== null) items.push(leasePromiseRow(roundPromised));
    const isUsual = effects.softState === null && effects.hardState === null &&
      effects.refusals.length + effects.changes.length + effects.transfers.length === 0 &&
      (logChanges.length === 0 || (logChanges.length === 1 && logChanges[0]!.type === "append")) &&
      core.lastTerm === this.#lastTerm && core.baseIndex === this.#baseIndex &&
      core.configuration === this.#configuration;
    if (!isUsual) this.#recordRareEffects(core, effects);
    items.push(effectsRow(core, effects));
  }

  recordState(core: Consensus): void {
    this.#recordRole(core);
    this.#recordLogState(core);
    this.#recordMembers(core);
  }

  take(): BufferItem[] {
    const { items } = this;
    this.items = [];
    return items;
  }

  #recordRareEffects(core: Consensus, effects: Effects): void {
    for (const { reason } of effects.refusals) {
      this.addJsonRecord({ type: "outcome", of: "proposal", result: reason });
    }
    for (const change of effects.changes) {
      const result = change.type === "refused" ? change.refusal.reason : change.type;
      this.addJsonRecord({ type: "outcome", of: "change", result });
    }
    for (const { failure } of effects.transfers) {
      this.addJsonRecord({ type: "outcome", of: "transfer", result: failure ?? "done" });
    }
    const cuts = effects.logChanges.filter((change) => change.type !== "append");
    for (const cut of cuts) {
      if (cut.type === "installSnapshot") {
        this.addJsonRecord({ type: "installed", index: cut.snapshot.lastIncludedIndex });
      } else this.addJsonRecord({ type: "truncated", lastIndexKept: cut.lastIndexKept });
    }
    if (effects.softState !== null || effects.hardState !== null) this.#recordRole(core);
    if (cuts.length > 0 || core.lastTerm !== this.#lastTerm || core.baseIndex !== this.#baseIndex) {
      this.#recordLogState(core);
    }
    if (core.configuration !== this.#configuration) this.#recordMembers(core);
  }

  #recordRole(core: Consensus): void {
    const { role, term, votedFor, leaderId } = core.status();
    this.addJsonRecord({ type: "role", role, term, votedFor, leaderId });
  }

  #recordLogState(core: Consensus): void {
    const { baseIndex, lastIndex, commitIndex } = core;
    this.#lastTerm = core.lastTerm;
    this.#baseIndex = baseIndex;
    const termRuns = core.lastTermRuns(TERM_RUNS_MAX);
    this.addJsonRecord({ type: "log", baseIndex, lastIndex, commitIndex, termRuns });
  }

  #recordMembers(core: Consensus): void {
    const { configuration, configurationIndex: index } = core.status();
    this.#configuration = configuration;
    this.addJsonRecord({ type: "members", index, configuration });
  }
}
