/**
 * Collects the recoveries, restores and retirements of an incident. Every section of every
 * recording repeats them, so they can be older than the recording.
 *
 * @module
 */
import {
  latestRecoveries,
  type RecoveryRecord,
  recoveryText,
} from "../../../base/recovery_record.ts";
import type { IncidentRecord } from "../incident_file.ts";
import type { AnalysisContext, Analyzer } from "./context.ts";
import { type ReportRecovery, WEIGHTS } from "./report.ts";
import { dayAndTime } from "./wording.ts";

export class Recoveries implements Analyzer {
  /** Oldest first. Set by `finish`. */
  detectedRecoveries: readonly ReportRecovery[] = [];
  readonly #context: AnalysisContext;
  #records: readonly RecoveryRecord[] = [];

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord): void {
    if (record.type !== "event" || record.recovery === undefined) return;
    this.#records = latestRecoveries([...this.#records, record.recovery]);
  }

  finish(): void {
    const context = this.#context;
    this.detectedRecoveries = this.#records.map((record) => ({
      event: record.event,
      atMs: record.timeMs - this.#context.header.startsAtMs,
      index: record.index,
      text: `${recoveryText(record, ` at ${dayAndTime(record.timeMs)} UTC`)}.`,
    }));
    for (const { atMs, text } of this.detectedRecoveries) {
      if (atMs < 0 || atMs > context.nowMs) continue;
      context.addEvent({ kind: "event", atMs, nodes: [], weight: WEIGHTS.fault, text });
    }
  }
}
