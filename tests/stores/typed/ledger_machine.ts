/**
 * A state machine that records in its own state which timers and effects must be pending. Its
 * handlers compare each firing and each outcome with that record.
 */
import { z } from "zod";
import { defineStateMachine } from "../../../mod.ts";

const initial = {
  /** In the order of scheduling. A token is the index of the requesting command. */
  timers: new Map<string, { token: number; dueMs: number }>(),
  /** The token of each pending effect, by its id. */
  effects: new Map<string, number>(),
  counts: { fired: 0, replaced: 0, cancelled: 0, requested: 0, succeeded: 0, failed: 0 },
  lastDueMs: 0,
  isClosed: false,
  violations: [] as string[],
};

export type Ledger = typeof initial;
export type Count = keyof Ledger["counts"];

function recordEffect(state: Ledger, id: string, token: number): void {
  state.effects.set(id, token);
  state.counts.requested += 1;
}

/** A replacement of the effect must return its token. */
export const ledger = defineStateMachine(initial)
  .effect("send", z.int(), (): number => -1, {
    attempts: 3,
    concurrency: 4,
    timeoutMs: 400,
    backoffMs: 50,
    outcome: ({ effects, counts, violations }, outcome) => {
      const { id, input } = outcome;
      if (effects.get(id) !== input) violations.push(`outcome ${input} is not pending`);
      if (outcome.ok && outcome.result !== input) violations.push(`result ${input} is wrong`);
      effects.delete(id);
      counts[outcome.ok ? "succeeded" : "failed"] += 1;
    },
  })
  .command("fire", z.int(), (state, token, { effects, index }) => {
    const [first] = [...state.timers].sort(([, a], [, b]) => a.dueMs - b.dueMs);
    if (first?.[1].token !== token) return state.violations.push(`timer ${token} is not the next`);
    const [key, { dueMs }] = first;
    if (Date.now() < dueMs) state.violations.push(`timer ${token} is early`);
    state.timers.delete(key);
    state.lastDueMs = dueMs;
    state.counts.fired += 1;
    return recordEffect(state, effects.send(index), index);
  })
  .command(
    "change",
    z.object({
      key: z.string(),
      afterMs: z.int().nullable(),
      throws: z.boolean(),
      padding: z.string(),
    }),
    (state, { key, afterMs, throws }, { schedule, cancel, effects, index }) => {
      if (state.isClosed) return;
      const wasPending = state.timers.delete(key);
      if (wasPending) state.counts[afterMs === null ? "cancelled" : "replaced"] += 1;
      if (afterMs !== null) {
        // Rounded dates give several timers the same due time.
        const isDate = afterMs % 2 === 0;
        const dueMs = Date.now() + afterMs - (isDate ? (Date.now() + afterMs) % 500 : 0);
        schedule.fire(index, isDate ? { key, at: dueMs } : { key, afterMs });
        state.timers.set(key, { token: index, dueMs });
      } else if (cancel(key) !== wasPending) state.violations.push(`cancel ${index} is wrong`);
      recordEffect(state, effects.send(index), index);
      if (throws) throw new Error("rolled back");
    },
  )
  .command("close", (state) => state.isClosed = true)
  .query("count", z.string(), ({ counts }, name) => counts[name as Count]);
