/**
 * The commands, typed state machines and queries behind the fixtures in tests/testdata/formats.
 * `WRITES` and `orders` are behind release-0.3.0, and `tickets` is behind v10/typed.
 * Do not change them: the fixtures contain their results.
 */
import { z } from "zod";
import { defineStateMachine, KeyValueClient, type Raft } from "raft";
import { sqlFetch } from "raft/sql";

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

/**
 * The snapshot and the log of v11/agenda each have failed, retried and cancelled work, marks and a
 * reset of the date.
 */
export const renewals = defineStateMachine({ ids: [] as string[] })
  .effect("charge", z.boolean(), (hangs) => hangs ? new Promise(() => {}) : 1n, {
    outcome: () => {
      throw new Error("The outcome fails");
    },
  })
  .command("fail", () => {
    throw new Error("The timer fails");
  })
  .command("renew", z.boolean(), ({ ids }, repeats, { schedule, effects }) => {
    ids.push(effects.charge(repeats));
    if (repeats) schedule.renew(false, { at: 0 });
    else schedule.fail({ afterMs: 1e14 });
  })
  .command("plan", (_, { schedule }) => {
    schedule.renew(true, { afterMs: 0 });
    schedule.fail({ at: 0 });
  })
  .query("count", ({ ids }) => ids.length);

/**
 * The snapshot of v12/agenda has a pause with an exception, and dropped work. Its log has a getter,
 * a TypeError in a timer, and a change of the pause.
 */
export const invoices = defineStateMachine({ lines: [] as object[] })
  .effect("charge", z.null(), () => {})
  .effect("mail", z.null(), () => {})
  .command("fail", z.string(), () => {
    throw new TypeError("The timer fails");
  })
  .command("order", z.int(), ({ lines }, length, { schedule }) => {
    lines.push(Object.defineProperty({}, "total", { get: () => 10, enumerable: true }));
    schedule.fail("x".repeat(length), { at: 0 });
  })
  .query("count", ({ lines }) => lines.length);

/**
 * The state machine behind v12/edits, which was written with a fee of 1 and the field `added`.
 *
 * - `missing`: the snapshot reports `added`, which a command has since set. The log has a charge.
 * - `development`: a command has deleted `added`.
 * - `adopted`: the identity and the record of a second server, which ran another fee.
 */
// deno-lint-ignore explicit-module-boundary-types -- The builder infers the type.
export const feesWith = (fee: number, fields: { added?: number; later?: number }) =>
  defineStateMachine({ total: 0, ...fields })
    .command("charge", (state) => state.total += fee)
    .command("set", (state) => state.added = 1)
    .command("unset", (state) => delete state.added)
    .query("all", (state) => state);

/** The state machine behind release-0.4.0/typed. `notify` is the function of its effect. */
// deno-lint-ignore explicit-module-boundary-types -- The builder infers the type.
export const parcelsWith = (notify: (parcel: string, effectId: string) => Promise<string>) =>
  defineStateMachine({
    parcels: new Map<string, { tags: Set<string>; cents: bigint; label: object }>(),
    receipts: new Map<string, unknown>(),
  })
    .effect("notify", z.string(), (parcel, { id }) => notify(parcel, id), {
      outcome: ({ receipts }, outcome) => {
        receipts.set(outcome.input, outcome.ok ? outcome.result : "failed");
      },
    })
    .command("expire", z.string(), ({ parcels }, parcel) => parcels.delete(parcel))
    .command("send", z.string(), ({ parcels }, parcel, { schedule, effects }) => {
      parcels.set(parcel, { tags: new Set(["fragile", parcel]), cents: 1250n, label: draw() });
      schedule.expire(parcel, { key: parcel, at: 8e15 });
      return effects.notify(parcel);
    })
    .command("keep", z.string(), (_, parcel, { cancel }) => cancel(parcel))
    .query("receipts", ({ receipts }) => receipts);

/** Returns every key with its value and metadata, and every lease, as JSON data. */
export async function dumpKeys(raft: Raft): Promise<unknown> {
  const store = new KeyValueClient(raft.client);
  const { items } = await store.list("");
  const keys = items.map(({ key, value, ...metadata }) => ({
    key: new TextDecoder().decode(key),
    value: Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join(""),
    ...metadata,
  }));
  const leases = [];
  for await (const { id, ttlMs } of store.leases()) leases.push({ id, ttlMs });
  return JSON.parse(JSON.stringify({ keys, leases }));
}

/** Runs statements on one connection. Returns the rows of each, with values as `type:value`. */
export async function runSql(raft: Raft, statements: readonly string[]): Promise<string[][]> {
  const requests = statements.map((sql) => ({ type: "execute", stmt: { sql } }));
  const response = await sqlFetch(raft)("http://raft/v2/pipeline", {
    method: "POST",
    body: JSON.stringify({ requests: [...requests, { type: "close" }] }),
  });
  type Cell = { type: string; value?: unknown; base64?: string };
  type Result = { error?: { message: string }; response: { result: { rows: Cell[][] } } };
  if (!response.ok) throw new Error(await response.text());
  const { results } = await response.json() as { results: Result[] };
  return results.slice(0, -1).map(({ error, response }) => {
    if (error !== undefined) throw new Error(error.message);
    return response.result.rows.map((row) =>
      row.map(({ type, value, base64 }) => `${type}:${value ?? base64 ?? ""}`).join(" | ")
    );
  });
}

/** Returns the schema and all rows of release-0.4.0/sql, and the result of an integrity check. */
export function dumpSql(raft: Raft): Promise<string[][]> {
  return runSql(raft, [
    "PRAGMA integrity_check",
    "PRAGMA user_version",
    "SELECT type, name, sql FROM sqlite_schema ORDER BY name",
    "SELECT * FROM sqlite_sequence",
    "SELECT * FROM users ORDER BY id",
    "SELECT * FROM notes ORDER BY title",
    "SELECT * FROM audit ORDER BY rowid",
  ]);
}
