import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Durability, LogView } from "../../../src/core/consensus/log_view.ts";
import type { Index, Term } from "../../../src/base/types.ts";
import { entriesOfTerms, termRunsOf } from "../../../src/tools/simulator/cores/log.ts";
import { fc } from "../../kit/fast_check.ts";

/** Creates a view with entries of the given terms after `base`. */
function viewOf(
  terms: readonly Term[],
  base: { index: Index; term: Term } = { index: 0, term: 0 },
) {
  return new LogView({
    baseIndex: base.index,
    baseTerm: base.term,
    lastIndex: base.index + terms.length,
    termRuns: termRunsOf(entriesOfTerms(terms), base.index + 1),
  });
}

/** Reference model: `terms[index]` is the entry's term, or undefined before the base. */
class NaiveLog {
  readonly terms: (Term | undefined)[] = [];

  constructor(terms: readonly Term[], base: { index: Index; term: Term }) {
    this.terms[base.index] = base.term;
    this.terms.push(...terms);
  }

  get lastIndex(): Index {
    return this.terms.length - 1;
  }

  lastIndexOfTermAtMost(index: Index, term: Term, baseIndex: Index): Index {
    for (let at = Math.min(index, this.lastIndex); at > baseIndex; at -= 1) {
      if (this.terms[at]! <= term) return at;
    }
    return Math.min(index, baseIndex);
  }
}

interface Model {
  naive: NaiveLog;
  baseIndex: Index;
}

const changes = fc.array(
  fc.oneof(
    fc.record({ type: fc.constant("append" as const), termStep: fc.nat(2), count: fc.nat(4) }),
    fc.record({ type: fc.constant("truncate" as const), part: fc.nat(100) }),
  ),
  { maxLength: 30 },
);
const bases = fc.record({ index: fc.nat(5), term: fc.integer({ min: 0, max: 3 }) });

function check(view: LogView, { naive, baseIndex }: Model): void {
  assert.equal(view.lastIndex, naive.lastIndex);
  assert.equal(view.lastTerm, naive.terms[naive.lastIndex]);
  for (let index = baseIndex; index <= naive.lastIndex; index += 1) {
    assert.equal(view.term(index), naive.terms[index]);
    for (let term = 0; term <= view.lastTerm + 1; term += 1) {
      assert.equal(view.matches(index, term), naive.terms[index] === term);
    }
  }
  for (let index = baseIndex; index <= naive.lastIndex + 2; index += 1) {
    for (let term = 0; term <= view.lastTerm + 1; term += 1) {
      const expected = naive.lastIndexOfTermAtMost(index, term, baseIndex);
      assert.equal(view.lastIndexOfTermAtMost(index, term), expected, `${index}, ${term}`);
    }
  }
}

describe("log_view", () => {
  it("agrees with a plain list of terms after any appends and truncations", async () => {
    await fc.assert(
      fc.property(bases, changes, (base, steps) => {
        const view = viewOf([], base);
        const model: Model = { naive: new NaiveLog([], base), baseIndex: base.index };
        for (const step of steps) {
          if (step.type === "append") {
            if (step.count === 0) continue;
            const term = Math.max(1, view.lastTerm + step.termStep);
            view.append(term, step.count, 1);
            for (let one = 0; one < step.count; one += 1) model.naive.terms.push(term);
          } else {
            const held = view.lastIndex - base.index;
            if (held === 0) continue;
            const kept = base.index + Math.floor(step.part * held / 101);
            view.truncateSuffix(kept);
            model.naive.terms.length = kept + 1;
          }
        }
        check(view, model);
        for (let from = base.index + 1; from <= view.lastIndex + 1; from += 1) {
          const entries = entriesOfTerms(model.naive.terms.slice(from) as Term[]);
          assert.deepEqual(view.termRunsFrom(from), termRunsOf(entries, from));
        }
      }),
      { numRuns: 200 },
    );
  });

  it("agrees with a plain list of terms when it is built from existing entries", async () => {
    const terms = fc.array(fc.integer({ min: 1, max: 4 })).map((drawn) =>
      [...drawn].sort((a, b) => a - b)
    );
    await fc.assert(fc.property(terms, (drawn) => {
      const base = { index: 0, term: 0 };
      check(viewOf(drawn), { naive: new NaiveLog(drawn, base), baseIndex: 0 });
    }));
  });

  it("matches index 0 with term 0, in any log", () => {
    assert.ok(viewOf([]).matches(0, 0));
    assert.ok(viewOf([1, 2]).matches(0, 0));
    assert.ok(!viewOf([1, 2]).matches(3, 2));
  });

  it("matches any index before the base, because it is committed (bug: compaction mistaken for a conflict)", () => {
    const view = viewOf([4], { index: 7, term: 3 });
    assert.ok(view.matches(6, 1));
    assert.ok(view.matches(7, 3));
    assert.ok(!view.matches(7, 2));
    assert.ok(!view.matches(9, 4));
  });

  it("append throws if the term is lower than that of the last entry, or if the entry count is zero", () => {
    assert.throws(() => viewOf([2]).append(1, 1, 1), /below the last term/);
    assert.throws(() => viewOf([2]).append(2, 0, 1), /cannot append 0/);
  });

  it("truncateSuffix throws if it would remove the base or no entries", () => {
    assert.throws(
      () => viewOf([4], { index: 7, term: 3 }).truncateSuffix(6),
      /before the log base/,
    );
    assert.throws(() => viewOf([4]).truncateSuffix(1), /no entries to truncate/);
  });

  it("rejects term runs that do not start directly after the base", () => {
    const options = { baseIndex: 3, baseTerm: 1, lastIndex: 5 };
    assert.throws(() => new LogView({ ...options, termRuns: [] }), /has no term runs/);
    const termRuns = [{ term: 1, firstIndex: 5 }];
    assert.throws(() => new LogView({ ...options, termRuns }), /first term run starts at 5/);
  });
});

describe("durability", () => {
  it("treats all entries that are in the log at startup as durable", () => {
    assert.equal(new Durability(7).durableIndex, 7);
  });

  it("completed(n) marks the entries of all write batches up to number n as durable", () => {
    const durability = new Durability(0);
    durability.appended(1, 2);
    durability.appended(2, 5);
    durability.appended(4, 6);
    durability.syncCompleted(3);
    assert.equal(durability.durableIndex, 5);
    durability.syncCompleted(4);
    assert.equal(durability.durableIndex, 6);
  });

  it("completed() leaves the durable index unchanged if it is called with an old or repeated sequence number", () => {
    const durability = new Durability(3);
    durability.appended(5, 4);
    durability.syncCompleted(5);
    durability.syncCompleted(5);
    durability.syncCompleted(2);
    assert.equal(durability.durableIndex, 4);
  });

  it("completing a write sequence number makes all appends that were recorded with that number durable", () => {
    const durability = new Durability(0);
    durability.appended(1, 2);
    durability.appended(1, 4);
    durability.syncCompleted(1);
    assert.equal(durability.durableIndex, 4);
  });

  it("a completed sync does not cover entries that overwrote the synced ones (bug: stale sync completion)", () => {
    const durability = new Durability(1);
    durability.appended(1, 5);
    durability.truncated(2);
    durability.appended(2, 6);
    durability.syncCompleted(1);
    assert.equal(durability.durableIndex, 2, "only what both logs share");
    durability.syncCompleted(2);
    assert.equal(durability.durableIndex, 6);
  });

  it("a truncation lowers the durable index (bug: stale sync completion)", () => {
    const durability = new Durability(9);
    durability.truncated(4);
    assert.equal(durability.durableIndex, 4);
    durability.appended(1, 9);
    assert.equal(durability.durableIndex, 4);
  });

  it("agrees with a model that tracks which record wrote each entry", async () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant("append" as const), count: fc.integer({ min: 1, max: 3 }) }),
      fc.record({ type: fc.constant("truncate" as const), part: fc.nat(100) }),
      fc.record({ type: fc.constant("complete" as const), part: fc.nat(100) }),
    );
    await fc.assert(fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const durability = new Durability(0);
      /** The sequence number of the record that wrote each entry. */
      let writers: number[] = [];
      let sequence = 0;
      let completed = 0;
      for (const one of steps) {
        if (one.type === "append") {
          sequence += 1;
          for (let entry = 0; entry < one.count; entry += 1) writers.push(sequence);
          durability.appended(sequence, writers.length);
        } else if (one.type === "truncate") {
          if (writers.length === 0) continue;
          writers = writers.slice(0, Math.floor(one.part * writers.length / 101));
          durability.truncated(writers.length);
        } else {
          completed = Math.max(completed, Math.floor(one.part * (sequence + 1) / 101));
          durability.syncCompleted(completed);
        }
        const firstUnsynced = writers.findIndex((writer) => writer > completed);
        const expected = firstUnsynced < 0 ? writers.length : firstUnsynced;
        assert.equal(durability.durableIndex, expected);
      }
    }));
  });
});
