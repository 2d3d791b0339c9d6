/**
 * Reads a whole log once and summarizes its segments, terms, configurations and problems.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  type LogTimeMs,
  type Term,
  type TermRun,
} from "../../base/types.ts";
import { decodeConfiguration } from "../../wire/messages/storage_codec.ts";
import { isForMachine } from "../../core/storage/needed_versions.ts";
import type { LogView, ViewedSegment } from "./log_view.ts";
import {
  entriesInUnit,
  findInvalidRecords,
  type LogEvent,
  type LogTail,
  type StoredEntry,
  walkLog,
} from "./log_walk.ts";
import type { Problem } from "../../core/storage/problem.ts";

interface SegmentSummary {
  readonly name: string;
  readonly firstIndex: Index;
  /** `firstIndex - 1` if the segment is empty. */
  readonly lastIndex: Index;
  /** Both terms are 0 if the segment is empty. */
  readonly firstTerm: Term;
  readonly lastTerm: Term;
  readonly fileBytes: number;
  readonly usedBytes: number;
  readonly isSealed: boolean;
}

export interface StoredConfiguration {
  readonly index: Index;
  readonly configuration: Configuration;
}

export interface LogSummary {
  /** If the log is empty, the index that the next entry will get. */
  readonly firstIndex: Index;
  /** The index of the last valid entry, or `firstIndex - 1` if there is none. */
  readonly lastIndex: Index;
  /** The last index before the first problem. */
  readonly lastSoundIndex: Index;
  readonly lastTerm: Term;
  readonly lastSoundTerm: Term;
  readonly lastTimestampMs: LogTimeMs;
  readonly entries: number;
  readonly termRuns: readonly TermRun[];
  readonly configuration: StoredConfiguration | null;
  readonly configurations: readonly StoredConfiguration[];
  /** The index of the first command or tick. */
  readonly firstForMachine: Index | null;
  readonly segments: readonly SegmentSummary[];
  /** The names of the segments that a node would remove at startup. */
  readonly obsolete: readonly string[];
  readonly tail: LogTail;
  /** In log order. A torn tail does not count as a problem. */
  readonly problems: readonly Problem[];
}

export interface SummarizeOptions {
  /** True to verify the checksum of each record, not only that of its write unit. */
  readonly checksRecords?: boolean;
  readonly isOffline?: boolean;
  /** Called after each write unit. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** Reads the whole log, and returns a summary of its segments, entries and problems. */
export async function summarizeLog(
  view: LogView,
  { checksRecords = false, isOffline = false, onProgress = () => {} }: SummarizeOptions = {},
): Promise<LogSummary> {
  const summarizer = new Summarizer();
  const totalBytes = view.segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
  let before = 0;
  for await (const event of walkLog(view, 0, isOffline)) {
    if (event.type === "segment") summarizer.beginSegment(event.segment);
    else if (event.type === "unit") {
      const { segment: { name }, unit } = event;
      onProgress(before + unit.header.position, totalBytes);
      for (const entry of entriesInUnit(name, unit)) summarizer.addEntry(entry);
      for (const problem of checksRecords ? findInvalidRecords(name, unit) : []) {
        summarizer.addProblem(problem);
      }
    } else if (event.type === "segmentEnd") {
      before += event.segment.fileBytes;
      summarizer.finishSegment(event);
    } else if (event.type === "problem") summarizer.addProblem(event.problem);
    else if (event.type === "compacted") summarizer.resetStart();
    else return { ...summarizer.result(), obsolete: view.obsolete, tail: event.tail };
  }
  throw new Error("the log scan ended without an end event");
}

class Summarizer {
  readonly #segments: SegmentSummary[] = [];
  readonly #problems: Problem[] = [];
  readonly #termRuns: TermRun[] = [];
  readonly #configurations: StoredConfiguration[] = [];
  #firstIndex: Index | null = null;
  #firstMachineEntryIndex: Index | null = null;
  #lastIndex: Index = 0;
  #lastTimestampMs: LogTimeMs = 0;
  #entryCount = 0;
  #lastIntactEntry: { readonly index: Index; readonly term: Term } | null = null;
  /** The terms in the current segment, or 0 before its first entry. */
  #segmentFirstTerm: Term = 0;
  #segmentLastTerm: Term = 0;

  beginSegment({ firstIndex }: ViewedSegment): void {
    this.#firstIndex ??= firstIndex;
    this.#lastIndex = Math.max(this.#lastIndex, firstIndex - 1);
    this.#segmentFirstTerm = 0;
    this.#segmentLastTerm = 0;
  }

  addEntry(entry: StoredEntry): void {
    const { index, term } = entry;
    if (term > (this.#termRuns.at(-1)?.term ?? 0)) this.#termRuns.push({ term, firstIndex: index });
    this.#lastIndex = index;
    this.#lastTimestampMs = entry.timestampMs;
    this.#entryCount += 1;
    this.#segmentFirstTerm ||= term;
    this.#segmentLastTerm = term;
    if (isForMachine(entry.kind)) this.#firstMachineEntryIndex ??= index;
    if (entry.kind === EntryKind.configuration) this.#addConfiguration(entry);
  }

  finishSegment({ segment, usedBytes, isSealed }: Extract<LogEvent, { type: "segmentEnd" }>): void {
    const { name, firstIndex, fileBytes } = segment;
    const firstTerm = this.#segmentFirstTerm;
    const lastTerm = this.#segmentLastTerm;
    const lastIndex = lastTerm === 0 ? firstIndex - 1 : this.#lastIndex;
    const range = { firstIndex, lastIndex, firstTerm, lastTerm };
    this.#segments.push({ name, ...range, fileBytes, usedBytes, isSealed });
  }

  /** Called if a running node has compacted segments during the read. */
  resetStart(): void {
    this.#firstIndex = null;
  }

  addProblem(problem: Problem): void {
    this.#problems.push(problem);
    const { index = Infinity } = problem;
    if (this.#lastIntactEntry !== null) return;
    const last = Math.min(this.#lastIndex, index - 1);
    const run = this.#termRuns.findLast(({ firstIndex }) => firstIndex <= last);
    this.#lastIntactEntry = { index: last, term: run?.term ?? 0 };
  }

  result(): Omit<LogSummary, "obsolete" | "tail"> {
    const firstIndex = this.#firstIndex ?? 1;
    const lastIndex = Math.max(this.#lastIndex, firstIndex - 1);
    const lastTerm = this.#termRuns.at(-1)?.term ?? 0;
    const intact = this.#lastIntactEntry ?? { index: lastIndex, term: lastTerm };
    return {
      firstIndex,
      lastIndex,
      lastSoundIndex: intact.index,
      lastTerm,
      lastSoundTerm: intact.term,
      lastTimestampMs: this.#lastTimestampMs,
      entries: this.#entryCount,
      termRuns: this.#termRuns,
      configuration: this.#configurations.at(-1) ?? null,
      configurations: this.#configurations,
      firstForMachine: this.#firstMachineEntryIndex,
      segments: this.#segments,
      problems: this.#problems,
    };
  }

  #addConfiguration({ index, payload, segment, offset }: StoredEntry): void {
    try {
      const configuration = decodeConfiguration(payload.slice());
      this.#configurations.push({ index, configuration });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const { message } = error;
      this.addProblem({ segment, offset, index, kind: "bad_configuration", message });
    }
  }
}
