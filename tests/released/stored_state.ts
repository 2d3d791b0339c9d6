/**
 * The commands and the typed state machine behind the fixtures `retries` and `typed` in
 * tests/testdata/formats/release-0.3.0. `tickets` is behind v10/typed.
 * Do not change them: the fixtures contain their results.
 */
import { z } from "zod";
import { defineStateMachine, type KeyValueClient } from "raft";

/** Returns a request id without a timestamp, like the one that `--request-id` produces. */
export function chosenId(number: number): Uint8Array {
  return new Uint8Array(16).fill(number, 6);
}

type Write = (store: KeyValueClient, key: string, commandId: Uint8Array) => Promise<unknown>;

/** Writes with and without an empty field. Release 0.3.0 gives only the latter a full digest. */
export const WRITES: readonly Write[] = [
  (store, key, commandId) => store.put(key, "value", { commandId }),
  (store, key, commandId) => store.put(key, "", { commandId }),
  (store, key, commandId) => store.increment(key, { amount: 5, commandId }),
  (store, key, commandId) => store.transaction({ then: [{ delete: key }] }, { commandId }),
  (store, key, commandId) =>
    store.transaction({ then: [{ get: key }, { put: key, value: "" }] }, { commandId }),
];

export const orders = defineStateMachine({
  orders: new Map<string, { items: Set<string>; due: Date; cents: bigint }>(),
})
  .command(
    "place",
    z.object({ id: z.string(), item: z.string().default("book"), dueMs: z.int() }),
    (state, { id, item, dueMs }) => {
      state.orders.set(id, { items: new Set([item]), due: new Date(dueMs), cents: 1250n });
    },
  )
  .command("cancel", z.string(), (state, id) => state.orders.delete(id))
  .query("all", (state) => state.orders);

const draw = () => ({ at: new Date(), code: crypto.randomUUID(), share: Math.random() });

const ticketsOf = (newest: number) =>
  defineStateMachine({ byId: new Map<string, object>(), all: [] as object[] }, {
    versions: { oldest: 1, newest },
    upgrade: ({ all }) => all.push(draw()),
  })
    .command("issue", z.string().default(() => crypto.randomUUID()), ({ byId, all }, id) => {
      byId.set(id, all[all.length] = draw());
    })
    .query("all", ({ byId, all }) => [all, [...byId].map(([id, one]) => [id, all.indexOf(one)])]);

/** The fixture has commands of both versions. */
export const tickets = ticketsOf(2);

/** The snapshot and the log of v10/agenda have finished and pending timers and effects. */
export const reminders = defineStateMachine({ done: [] as unknown[] })
  .effect("send", z.boolean(), (hangs) => hangs ? new Promise(() => {}) : 1n, {
    outcome: ({ done }, outcome) => done.push(outcome),
  })
  .command("ring", ({ done }) => done.push(draw()))
  .command("plan", z.boolean(), (_, isPending, { schedule, effects }) => {
    schedule.ring({ at: isPending ? 8e15 : 0 });
    effects.send(isPending);
  })
  .query("count", ({ done }) => done.length);
