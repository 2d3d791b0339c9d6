/** Tests the deduplication cache against a naive model, and its limits and snapshots. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../../src/base/errors.ts";
import { ByteSource } from "../../../../src/core/state_machine/byte_source.ts";
import { makeRequestId, requestIssueTimeMs } from "../../../../src/wire/messages/command_id.ts";
import {
  type CachedResult,
  Deduplication,
  DEDUPLICATION_LIMITS,
  type DeduplicationLimits,
  type DeduplicationVerdict,
} from "../../../../src/core/state_machine/exactly_once/deduplication.ts";
import {
  encodeDeduplication,
  restoreDeduplication,
} from "../../../../src/core/state_machine/exactly_once/deduplication_snapshot.ts";
import { readSnapshotFrames } from "../../../../src/core/state_machine/snapshot_frames.ts";
import { valuesOf } from "../../../kit/slice.ts";
import { NaiveDeduplication } from "./naive_deduplication.ts";
import { fc } from "../../../kit/fast_check.ts";
import { asyncChunks } from "../async_chunks.ts";

const SMALL: DeduplicationLimits = {
  idsMax: 24,
  totalResultBytesMax: 400,
  resultBytesMax: 60,
  windowMs: 100,
};

/** Limits that are reached by id count, by bytes, or only by time. */
const limitsArbitrary: fc.Arbitrary<DeduplicationLimits> = fc.constantFrom(
  { ...SMALL, idsMax: 8 },
  { ...SMALL, idsMax: 8 },
  SMALL,
  { ...SMALL, idsMax: 100, totalResultBytesMax: 10_000 },
);

interface Step {
  readonly id: Uint8Array;
  readonly logTimeMs: number;
  readonly answerBytes: number;
}

function idOf(timeMs: number, number: number): Uint8Array {
  const random = Uint8Array.of(number >> 24, number >> 16, number >> 8, number, 0, 0, 0, 0, 0, 0);
  return makeRequestId(Math.max(1, timeMs), random);
}

function chosenId(number: number): Uint8Array {
  return idOf(1, number).fill(0, 0, 6);
}

/** Generates commands with new, reused and user-chosen ids. */
const stepsArbitrary: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("new", "new", "new", "again", "again", "chosen"),
    passMs: fc.constantFrom(0, 0, 0, 0, 1, 1, 1, 1, 2, 3, 9, 30, 99, 100, 101, 250),
    aheadMs: fc.constantFrom(0, 0, -1, 1, -3, 5, 20, -20, 99, 100, 101, -99, -100, -101),
    choice: fc.nat(1000),
    answerBytes: fc.constantFrom(0, 1, 10, 59, 60, 61, 300),
  }),
  { minLength: 40, maxLength: 250, size: "max" },
).map((drafts) => {
  const steps: Step[] = [];
  let logTimeMs = 1000;
  for (const [number, draft] of drafts.entries()) {
    logTimeMs += draft.passMs;
    let id = idOf(logTimeMs + draft.aheadMs, number);
    if (draft.kind === "chosen") id = chosenId(draft.choice % 7);
    if (draft.kind === "again" && number > 0) id = steps[draft.choice % number]!.id;
    steps.push({ id, logTimeMs, answerBytes: draft.answerBytes });
  }
  return steps;
});

function responseFor(index: number, length: number): Uint8Array {
  return new Uint8Array(length).fill(index);
}

/** Every fifth digest is 0, which means unknown. */
function digestFor(index: number): number {
  return index % 5 === 0 ? 0 : Math.imul(index, 0x9e3779b9);
}

type Decision = DeduplicationVerdict | CachedResult;

/** Passes one command to a table in the same way as `CommandGate`. */
function feed(
  table: Deduplication | NaiveDeduplication,
  index: number,
  { id, logTimeMs, answerBytes }: Step,
): Decision {
  const decision: Decision = table.classifyCommand(id, logTimeMs);
  if (decision === "new") {
    const term = 1 + Math.floor(index / 10);
    table.cacheResult(id, { index, term }, responseFor(index, answerBytes), digestFor(index));
  }
  if (decision === "duplicate" && table instanceof Deduplication) {
    const { digest, ...answer } = table.cachedResult();
    assert.equal(digest, digestFor(answer.index));
    return answer;
  }
  if (typeof decision === "string") return decision;
  return { index: decision.index, term: decision.term, result: decision.result };
}

function snapshotOf(table: Deduplication): Uint8Array[] {
  return [...encodeDeduplication(table.view())];
}

function restore(chunks: readonly Uint8Array[], limits = SMALL): Promise<Deduplication> {
  return restoreDeduplication(new ByteSource(asyncChunks(chunks)), limits);
}

/** Feeds `count` new ids, one per millisecond from `startMs`, and returns the next log time. */
function feedNew(table: Deduplication, count: number, startMs: number): number {
  for (let i = 0; i < count; i += 1) {
    const logTimeMs = startMs + i;
    const decision = feed(table, logTimeMs, {
      id: idOf(logTimeMs, logTimeMs),
      logTimeMs,
      answerBytes: 8,
    });
    assert.equal(decision, "new");
  }
  return startMs + count;
}

describe("deduplication", () => {
  it("makes the same decisions as the naive model", async () => {
    await fc.assert(
      fc.property(stepsArbitrary, limitsArbitrary, (steps, limits) => {
        const table = new Deduplication(limits);
        const naive = new NaiveDeduplication(limits);
        for (const [number, step] of steps.entries()) {
          assert.deepEqual(feed(table, number + 1, step), feed(naive, number + 1, step));
          assert.equal(table.count, naive.count);
        }
      }),
      valuesOf({ whole: 1_000, slice: 50 }),
    );
  });

  it("never applies a command twice if its id contains an issue time, for random command sequences and table limits", async () => {
    await fc.assert(
      fc.property(stepsArbitrary, limitsArbitrary, (steps, limits) => {
        const table = new Deduplication(limits);
        const applied = new Set<string>();
        for (const [number, step] of steps.entries()) {
          if (feed(table, number + 1, step) !== "new" || requestIssueTimeMs(step.id) === 0) {
            continue;
          }
          assert.ok(!applied.has(step.id.join()), `Applied twice: step ${number}`);
          applied.add(step.id.join());
        }
      }),
      valuesOf({ whole: 1_000, slice: 50 }),
    );
  });

  it("gives the same snapshots and decisions after any number of restores (bug: lost deduplication state)", async () => {
    await fc.assert(
      fc.property(stepsArbitrary, limitsArbitrary, async (steps, limits) => {
        const straight = new Deduplication(limits);
        let restored = new Deduplication(limits);
        for (const [number, step] of steps.entries()) {
          const wanted = feed(straight, number + 1, step);
          assert.deepEqual(feed(restored, number + 1, step), wanted);
          if (number % 23 === 0) restored = await restore(snapshotOf(restored), limits);
        }
        assert.deepEqual(snapshotOf(restored), snapshotOf(straight));
        assert.equal(restored.hash, straight.hash);
        assert.equal((await restore(snapshotOf(straight), limits)).hash, straight.hash);
      }),
      valuesOf({ whole: 300, slice: 20 }),
    );
  });

  it("deduplicates and expires correctly across many pages", async () => {
    const limits = { ...DEDUPLICATION_LIMITS, idsMax: 10_000 };
    const table = new Deduplication(limits);
    feedNew(table, 35_000, 1000);
    assert.equal(table.count, 10_000);
    const restored = await restore(snapshotOf(table), limits);
    for (const each of [table, restored]) {
      for (let timeMs = 1000; timeMs < 36_000; timeMs += 1) {
        const decision = each.classifyCommand(idOf(timeMs, timeMs), 36_000);
        assert.equal(decision, timeMs < 26_000 ? "expired" : "duplicate");
        if (decision === "duplicate") assert.equal(each.cachedResult().index, timeMs);
      }
    }
    assert.deepEqual(snapshotOf(restored), snapshotOf(table));
  });

  it("expires an id by log time, only after the window has passed (bug: lost deduplication state)", () => {
    const table = new Deduplication(SMALL);
    const id = idOf(1000, 1);
    assert.equal(table.classifyCommand(id, 1000), "new");
    table.cacheResult(id, { index: 1, term: 1 }, responseFor(1, 3), 0);
    assert.equal(table.classifyCommand(id, 1100), "duplicate");
    // Log time is now past the window.
    assert.equal(table.classifyCommand(id, 1101), "expired");
    assert.equal(table.classifyCommand(idOf(1000, 2), 1101), "expired");
    assert.equal(table.classifyCommand(idOf(1001, 2), 1101), "new");
  });

  it("treats a repeated user-chosen id as a duplicate within the deduplication window, and as a new command after it", () => {
    const table = new Deduplication(SMALL);
    const id = chosenId(1);
    const cacheResult = (index: number): void =>
      table.cacheResult(id, { index, term: 1 }, responseFor(index, 3), 0);
    assert.equal(table.classifyCommand(id, 1000), "new");
    cacheResult(1);
    assert.equal(table.classifyCommand(id, 1100), "duplicate");
    assert.equal(table.classifyCommand(id, 1101), "new");
    cacheResult(2);
    assert.equal(table.classifyCommand(id, 1201), "duplicate");
    assert.equal(table.cachedResult().index, 2);
  });

  it("treats a user-chosen id as new after the deduplication window, even if its expired record has not been evicted yet", () => {
    const table = new Deduplication({ ...SMALL, idsMax: 100 });
    feedNew(table, 60, 1000);
    const id = chosenId(1);
    for (const [number, logTimeMs] of [1060, 5000].entries()) {
      assert.equal(table.classifyCommand(id, logTimeMs), "new");
      table.cacheResult(id, { index: number + 1, term: 1 }, responseFor(1, 3), 0);
    }
    assert.equal(table.classifyCommand(id, 5000), "duplicate");
    assert.equal(table.cachedResult().index, 2);
  });

  it("rejects an id from too far in the future", () => {
    const table = new Deduplication(SMALL);
    assert.equal(table.classifyCommand(idOf(1101, 1), 1000), "invalid");
    assert.equal(table.classifyCommand(idOf(1100, 1), 1000), "new");
    assert.equal(table.classifyCommand(new Uint8Array(16).fill(0xff), 1000), "invalid");
  });

  it("stays within its limits on ids and bytes", () => {
    const table = new Deduplication(SMALL);
    feedNew(table, 500, 1000);
    assert.equal(table.count, 24);
    for (let i = 0; i < 20; i += 1) {
      feed(table, 2000 + i, { id: idOf(1500 + i, i), logTimeMs: 1500 + i, answerBytes: 50 });
    }
    assert.equal(table.resultBytes, 400);
    assert.equal(table.count, 8);
  });

  it("caches the id of a command with a large response, but not the response bytes", async () => {
    const table = new Deduplication(SMALL);
    const step = { id: idOf(1000, 1), logTimeMs: 1000, answerBytes: 61 };
    assert.equal(feed(table, 5, step), "new");
    const wanted = { index: 5, term: 1, result: null };
    assert.deepEqual(feed(table, 6, step), wanted);
    assert.deepEqual(feed(await restore(snapshotOf(table)), 7, step), wanted);
    assert.equal(table.resultBytes, 0);
  });

  it("keeps accepting new ids after an id with a future timestamp, and still detects a duplicate of that id", () => {
    const table = new Deduplication(SMALL);
    const ahead = idOf(1090, 999);
    const step = { id: ahead, logTimeMs: 1000, answerBytes: 8 };
    assert.equal(feed(table, 1, step), "new");
    // Add more ids than the table holds, all with issue times before that of `ahead`.
    const logTimeMs = feedNew(table, 80, 1000);
    assert.deepEqual(feed(table, 2, { ...step, logTimeMs }), {
      index: 1,
      term: 1,
      result: responseFor(1, 8),
    });
  });

  it("does not evict a user-chosen request id to free space before its deduplication window has ended", () => {
    const table = new Deduplication(SMALL);
    const step = { id: chosenId(1), logTimeMs: 1000, answerBytes: 8 };
    assert.equal(feed(table, 1, step), "new");
    const logTimeMs = feedNew(table, 99, 1000);
    assert.equal(typeof feed(table, 2, { ...step, logTimeMs }), "object");
  });

  it("evicts user-chosen ids if there are too many of them", () => {
    const table = new Deduplication(SMALL);
    for (let i = 0; i < 20_000; i += 1) {
      feed(table, i + 1, { id: chosenId(i), logTimeMs: 1000, answerBytes: 1 });
      assert.ok(table.count <= 24);
    }
  });

  it("a snapshot view of the cache is not affected by responses that are added or evicted later", () => {
    const table = new Deduplication({ ...SMALL, idsMax: 9000, totalResultBytesMax: 2 ** 20 });
    let logTimeMs = 1000;
    for (let i = 0; i < 4; i += 1) {
      const wanted = snapshotOf(table);
      const view = encodeDeduplication(table.view());
      // Enough to release every page of the view and to fill new ones.
      for (let k = 0; k < 25_000; k += 1) {
        feed(table, logTimeMs, { id: idOf(logTimeMs, k), logTimeMs, answerBytes: k % 60 });
        if (k % 100 === 0) logTimeMs += 1;
      }
      assert.deepEqual([...view], wanted);
    }
  });

  it("writes snapshot frames that a client which knows only format 1 can skip", async () => {
    const table = new Deduplication(SMALL);
    feedNew(table, 3, 1000);
    const source = new ByteSource(asyncChunks(snapshotOf(table)));
    let bodies = 0;
    const first = { name: "remembered answers", kind: 1, version: 1 };
    for await (const _ of readSnapshotFrames(source, first)) bodies += 1;
    assert.ok(bodies > 0);
  });

  it("restore rejects a flipped bit anywhere", async () => {
    const table = new Deduplication(SMALL);
    feedNew(table, 20, 1000);
    const [bytes] = snapshotOf(table);
    for (let at = 0; at < bytes!.length; at += 1) {
      const wrong = bytes!.slice();
      wrong[at]! ^= 1 << (at % 8);
      await assert.rejects(restore([wrong]), BadDataError, `Byte ${at}`);
    }
  });

  it("restore rejects missing, duplicate or out-of-order frames", async () => {
    const limits = { ...DEDUPLICATION_LIMITS, idsMax: 10_000 };
    const table = new Deduplication(limits);
    feedNew(table, 9000, 1000);
    const frames = snapshotOf(table);
    assert.ok(frames.length >= 4, `There are ${frames.length} frames`);
    const [first, second, ...rest] = frames as [Uint8Array, Uint8Array];
    const wrong = [[first, ...rest], [first, first, second, ...rest], [second, first, ...rest]];
    for (const chunks of wrong) {
      await assert.rejects(restore(chunks, limits), /found frame ., expected frame/);
    }
    assert.equal((await restore(frames, limits)).count, 9000);
  });
});
