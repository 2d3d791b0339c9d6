/**
 * Scripts of log operations for crash tests.
 *
 * A running script keeps a list of timelines. Each timeline is a state that recovery may find after
 * a crash. An operation adds its resulting timeline when it starts, and drops the others when it
 * completes.
 */
import assert from "node:assert/strict";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { Log } from "../../../../src/core/storage/log/log.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import {
  type BatchEntry,
  createBatch,
  readBatch,
} from "../../../../src/tools/testing/log_batches.ts";
import { readRange, syncLog } from "../../../../src/tools/testing/log_contract.ts";
import { DATA_PATH } from "./simulated_log_machine.ts";

export interface Timeline {
  /** All entries; recovery finds a prefix. */
  entries: readonly BatchEntry[];
  /** Recovery must find the entries up to this index. */
  lastIndexMin: number;
  /** Inclusive bounds for the recovered first index. */
  firstIndexMin: number;
  firstIndexMax: number;
}

/** Wraps an initially empty log and keeps its timelines up to date. */
export class ScriptedLog {
  readonly #log: Log;
  #timelines: Timeline[];

  constructor(log: Log, timelines: Timeline[]) {
    this.#log = log;
    this.#timelines = timelines;
  }

  /** Three entries of the default size fit in one segment. */
  append(count: number, term: number, payloadBytes = 20_000): void {
    const batch = createBatch({ firstIndex: this.#log.lastIndex + 1, count, term, payloadBytes });
    this.#log.append(batch);
    const current = this.#timelines.at(-1)!;
    current.entries = [...current.entries, ...readBatch(batch)];
  }

  async sync(): Promise<void> {
    const { lastIndex } = this.#log;
    await syncLog(this.#log);
    this.#timelines.splice(0, this.#timelines.length - 1);
    this.#timelines[0]!.lastIndexMin = Math.max(this.#timelines[0]!.lastIndexMin, lastIndex);
  }

  /** Appends `count` entries of term 1, and syncs after each. */
  async appendOneByOne(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      this.append(1, 1);
      await this.sync();
    }
  }

  /** Starts a truncation and keeps the earlier timelines. */
  startTruncateSuffix(lastIndexKept: number): Promise<void> {
    const current = this.#timelines.at(-1)!;
    const entries = current.entries.filter(({ index }) => index <= lastIndexKept);
    const lastIndexMin = Math.min(current.lastIndexMin, lastIndexKept);
    current.lastIndexMin = lastIndexMin;
    const cut = this.#log.truncateSuffix(lastIndexKept);
    this.#timelines.push({ ...current, entries, lastIndexMin });
    return cut;
  }

  async truncateSuffix(lastIndexKept: number): Promise<void> {
    await this.startTruncateSuffix(lastIndexKept);
    this.#timelines.splice(0, this.#timelines.length - 1);
  }

  async truncatePrefix(firstIndexKept: number): Promise<void> {
    const current = this.#timelines.at(-1)!;
    if (firstIndexKept > this.#log.lastIndex + 1) {
      this.#timelines.push({
        entries: [],
        lastIndexMin: firstIndexKept - 1,
        firstIndexMin: firstIndexKept,
        firstIndexMax: firstIndexKept,
      });
    } else {
      current.firstIndexMax = Math.max(current.firstIndexMax, firstIndexKept);
    }
    await this.#log.truncatePrefix(firstIndexKept);
    this.#timelines.splice(0, this.#timelines.length - 1);
    this.#timelines[0]!.firstIndexMin = this.#log.firstIndex;
    this.#timelines[0]!.firstIndexMax = this.#log.firstIndex;
  }
}

export type Script = (log: ScriptedLog) => Promise<void>;

export const scripts = {
  "append and sync": async (log) => {
    for (let round = 0; round < 4; round += 1) {
      log.append(3, 1 + round, 300);
      await log.sync();
    }
  },
  "roll": async (log) => {
    for (let round = 0; round < 3; round += 1) {
      log.append(1 + round, 1, 20_000);
      log.append(1, 1, 100);
      await log.sync();
    }
    log.append(1, 2, 90_000);
    log.append(1, 2, 10);
    await log.sync();
  },
  "truncate the suffix within a segment": async (log) => {
    log.append(2, 1, 700);
    await log.sync();
    log.append(3, 1, 700);
    await log.sync();
    await log.truncateSuffix(3);
    log.append(2, 2, 900);
    await log.sync();
    await log.truncateSuffix(0);
    log.append(1, 3, 50);
    await log.sync();
  },
  "truncate the suffix across segments": async (log) => {
    await log.appendOneByOne(7);
    await log.truncateSuffix(2);
    log.append(3, 2);
    await log.sync();
  },
  "append while a suffix is cut": async (log) => {
    await log.appendOneByOne(5);
    const first = log.startTruncateSuffix(2);
    log.append(2, 2);
    const second = log.startTruncateSuffix(3);
    log.append(1, 3);
    const synced = log.sync();
    await Promise.all([first, second, synced]);
  },
  "truncate the prefix": async (log) => {
    for (let round = 0; round < 8; round += 1) {
      log.append(1, 1);
      if (round % 2 === 0) await log.sync();
    }
    await log.sync();
    await log.truncatePrefix(7);
    log.append(2, 2);
    await log.sync();
  },
  "restart behind the end": async (log) => {
    await log.appendOneByOne(5);
    await log.truncatePrefix(100);
    log.append(4, 2);
    await log.sync();
    await log.truncateSuffix(101);
    log.append(1, 3);
    await log.sync();
  },
} satisfies Record<string, Script>;

/** The maximum segment size for {@linkcode growing}. The other scripts use 64 KiB. */
export const GROWN_SEGMENT_BYTES = 256 * 1024;

/** Rolls to larger segments, outgrows the spare file, and truncates into a small segment. */
export async function growing(log: ScriptedLog): Promise<void> {
  for (const payloadBytes of [5_000, 70_000, 20_000]) {
    log.append(1, 1, payloadBytes);
    await log.sync();
  }
  await log.truncateSuffix(0);
  log.append(1, 2, 100);
  await log.sync();
}

/** The timelines before a script starts. */
export function emptyTimelines(): Timeline[] {
  return [{ entries: [], lastIndexMin: 0, firstIndexMin: 1, firstIndexMax: 1 }];
}

export function openLog(runtime: Runtime, segmentBytes = 64 * 1024): Promise<SegmentedLog> {
  const options = { path: DATA_PATH, segmentBytes, create: true };
  return SegmentedLog.open(runtime, options);
}

/** Runs a script until it ends or crashes, and updates `timelines` in place. */
export async function runScript(
  log: SegmentedLog,
  script: Script,
  timelines: Timeline[],
): Promise<void> {
  await script(new ScriptedLog(log, timelines));
  await log.close();
}

export interface FoundLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly entries: readonly BatchEntry[];
}

/** Reads and verifies every record of a log. */
export async function readLog(log: Log): Promise<FoundLog> {
  const { firstIndex, lastIndex } = log;
  const isEmpty = lastIndex < firstIndex;
  const entries = isEmpty ? [] : readBatch(await readRange(log, firstIndex, lastIndex));
  return { firstIndex, lastIndex, entries };
}

/** Asserts that the recovered log matches one of the timelines. */
export function checkFound(found: FoundLog, timelines: readonly Timeline[]): void {
  const { firstIndex, lastIndex, entries } = found;
  const isAllowed = timelines.some((timeline) => {
    if (firstIndex < timeline.firstIndexMin || firstIndex > timeline.firstIndexMax) return false;
    if (lastIndex < timeline.lastIndexMin) return false;
    const start = timeline.entries.findIndex(({ index }) => index === firstIndex);
    const expected = start < 0 ? [] : timeline.entries.slice(start, start + entries.length);
    return JSON.stringify(expected) === JSON.stringify(entries);
  });
  assert.ok(
    isAllowed,
    `found ${firstIndex} to ${lastIndex}: ${short(entries)}; allowed ` +
      timelines.map(({ entries, ...limits }) => `${JSON.stringify(limits)} ${short(entries)}`)
        .join(" or "),
  );
}

function short(entries: readonly BatchEntry[]): string {
  return entries.map(({ index, term }) => `${index}:${term}`).join(" ");
}
