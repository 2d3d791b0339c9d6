/**
 * Shows the pending calls and the open transactions to an operator, kills them, and records
 * their outcomes.
 *
 * @module
 */
import type { ArrayQueue } from "../../../base/collections/array_queue.ts";
import type { LeaderHost } from "../../../core/state_machine/leader_service.ts";
import { formatDuration } from "../../../base/text/units.ts";
import type { Note } from "../../../base/note_codes.ts";
import { secretOf } from "../protocol/baton.ts";
import type { SqlLimits } from "../protocol/sql_limits.ts";
import { forEachStatement, parsePipeline } from "../protocol/pipeline.ts";
import { withoutLiterals } from "../text/tokenizer.ts";
import type { Scheduler } from "./scheduler.ts";
import {
  CALLER_GONE,
  ENDED_BY_KILL,
  KILLED,
  OUTCOME_UNKNOWN,
  requestEnded,
} from "./service_advice.ts";
import type { Origin, PipelineCall } from "./service_parts.ts";

const TEXT_LENGTH_MAX = 1_000;
const SHOWN_SQL_MAX = { count: 64, length: 4_000 };
const LISTED_MAX = 1_000;
const KILL_WAIT_MS = 3_000;
const SLOW_MS = 1_000;
const LONG_WAIT_MS = 5_000;

type Item = Record<"id" | "client" | "address" | "state" | "statement", string>;
export type Listing = { items: (Item & { lock: string | null; ageMs: number })[]; total: number };
type Work = { host: LeaderHost; calls: ArrayQueue<PipelineCall>; scheduler: Scheduler | undefined };

function stateOf(call: PipelineCall): string {
  return call.stream?.worker?.tasks[0]?.job?.call === call ? "running" : call.state;
}

/** Returns how long the oldest waiting call has waited, in milliseconds, or 0 if none waits. */
export function longestWaitOf(calls: Work["calls"], { clock }: LeaderHost): number {
  const oldest = calls.toArray().find((call) => stateOf(call).startsWith("waiting"));
  return oldest ? clock.nowMs() - oldest.arrivedMs : 0;
}

/** Returns a status note if a SQL request has waited too long. `ms` is its wait so far. */
export function waitingNotes(ms: number, limits: SqlLimits, isMigrating: boolean = false): Note[] {
  if (ms < Math.min(LONG_WAIT_MS, limits.statementTimeoutMs)) return [];
  const waited = `a SQL request has waited ${formatDuration(ms)}`;
  return isMigrating
    ? [{ code: "sql_migrating", message: `${waited} for a migration, which is still running` }]
    : [{ code: "sql_waiting", message: `${waited} for the write lock or a reader` }];
}

/**
 * Lists the current SQL calls and idle transactions. The holder of the write lock is first, then
 * the oldest. A call has the id of its transaction.
 */
export function list({ host, calls, scheduler }: Work): Listing {
  // A stream already counts as the holder while its request waits behind a running write.
  const running = scheduler?.lock.worker?.tasks[0];
  const writer = running?.mayWrite && running.job?.stream || scheduler?.lock.holder || undefined;
  const busy = calls.toArray().map((call) => {
    const keptAlive = call.pipeline.statements.length === 0 && call.stream?.transaction;
    return keptAlive ? { ...keptAlive, state: "idle" } : { ...call, state: stateOf(call) };
  });
  const idle = [...scheduler?.streams.bound.values() ?? []].flatMap((stream) =>
    stream.transaction && stream.batonId ? { ...stream.transaction, state: "idle" } : []
  );
  const all = [...busy, ...idle].map((one) => {
    const { caller: { name, address = "" }, stream } = one;
    const { id, arrivedMs } = stream?.transaction ?? one;
    const lock = stream === writer ? "write" : stream?.state === "reading" ? "read" : null;
    const [ageMs, statement] = [Math.ceil(host.clock.nowMs() - arrivedMs), statementText(one)];
    return { id: id.toString(16), client: name, address, state: one.state, lock, ageMs, statement };
  }).sort((a, b) => Number(b.lock === "write") - Number(a.lock === "write") || b.ageMs - a.ageMs);
  return { items: all.slice(0, LISTED_MAX), total: all.length };
}

/**
 * Ends the call or transaction with this id. A killed call ends like one whose caller has gone.
 * Resolves with false if it may still commit.
 */
export function kill(id: unknown, { host, calls, scheduler }: Work): Promise<boolean> {
  const ended = requestEnded();
  const matches = (origin: Origin | null): boolean => origin?.id.toString(16) === id;
  const call = calls.toArray().find((one) => matches(one.stream?.transaction ?? one));
  if (call === undefined) {
    const streams = [...scheduler?.streams.bound.values() ?? []];
    const stream = streams.find(({ transaction }) => matches(transaction));
    if (stream === undefined) throw ended;
    scheduler!.endReasons.add(stream.secret, ENDED_BY_KILL);
    scheduler!.drop(stream);
    return Promise.resolve(true);
  }
  const { reply } = call;
  call.caller = { ...call.caller, signal: AbortSignal.abort() };
  return new Promise((resolve, reject) => {
    call.reply = (result, error) => {
      if (result === CALLER_GONE && call.baton.isInTransaction) {
        scheduler?.endReasons.add(secretOf(call.baton), ENDED_BY_KILL);
      }
      reply(result === CALLER_GONE ? KILLED : result, error);
      if (result instanceof Uint8Array) reject(ended);
      else resolve(result !== OUTCOME_UNKNOWN);
    };
    if (call.state === "starting") call.reply(CALLER_GONE);
    else host.clock.setTimer(() => resolve(false), KILL_WAIT_MS);
  });
}

/**
 * Remembers the SQL texts that a client stores in its stream, so that they can be shown later. A
 * client such as `@libsql/client` sends only an id when its transaction repeats a statement.
 */
export function rememberStoredSql({ stream, pipeline }: PipelineCall): void {
  if (!stream?.secret) return;
  pipeline.storedTexts?.forEach((sql, id) => {
    const shown = stream.shownSql ??= new Map();
    shown.delete(id);
    const fits = typeof sql === "string" && sql.length <= SHOWN_SQL_MAX.length;
    if (fits && shown.size < SHOWN_SQL_MAX.count) shown.set(id, sql);
  });
}

function statementText({ body, stream }: Origin, format = (sql: string): string => sql): string {
  let text = "";
  forEachStatement(parsePipeline(body)?.requests ?? [], (ownSql, _, source) => {
    const sql = ownSql || stream?.shownSql?.get(source?.sql_id);
    if (text.length <= TEXT_LENGTH_MAX) text += `${text && "; "}${format(sql || "(stored SQL)")}`;
  });
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
}

/** Counts the finished calls, and logs those that were slow or denied. */
export class OutcomeLog {
  readonly #host: LeaderHost;
  #nextQueueLogMs = 0;

  constructor(host: LeaderHost) {
    this.#host = host;
  }

  record(call: PipelineCall, error: string | undefined): void {
    const host = this.#host;
    const { counters } = host;
    const nowMs = host.clock.nowMs();
    if (call.caller.liveRun) call.caller.liveRun.ranMs = call.ranMs;
    counters.statements += call.pipeline.statements.length;
    counters.durations.add(nowMs - call.arrivedMs);
    if (error !== undefined) counters.errors[error] = (counters.errors[error] ?? 0) + 1;
    if (error === "DENIED" && !call.caller.staleRead) {
      host.audit(call.caller, "write_sql", "denied");
    }
    // Thousands of waiting calls can time out at once, so one per second is logged.
    const logsQueue = error === "QUEUE_TIMEOUT" && nowMs >= this.#nextQueueLogMs;
    if (logsQueue) this.#nextQueueLogMs = nowMs + 1_000;
    if (logsQueue || error === "STATEMENT_TIMEOUT") logStatement(host, call, error);
    else if (call.ranMs >= SLOW_MS) logStatement(host, call);
  }
}

/**
 * Logs a slow statement, or one that exceeded `timeout`, without its literals. The journal must not
 * record these events, because every client can read it.
 */
export function logStatement(host: LeaderHost, origin: Origin, timeout?: string): void {
  const message = timeout ? `SQL timed out with ${timeout}` : "A SQL request was slow";
  host.warn(message, timeout ? "sql_timeout" : "sql_slow", {
    client: origin.caller.name,
    address: origin.caller.address ?? "",
    durationMs: Math.round(host.clock.nowMs() - origin.arrivedMs),
    statement: statementText(origin, (sql) => withoutLiterals(sql, TEXT_LENGTH_MAX)),
  });
}
