/**
 * The client side of one Hrana stream, which is one SQLite connection.
 *
 * @module
 */
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import { decodeBaton, type Session } from "../../../stores/sql/protocol/baton.ts";
import { packValues } from "../../../stores/sql/protocol/packed_values.ts";
import { mayCommit } from "../../../stores/sql/protocol/pipeline.ts";
import { decodeFailure } from "../../../stores/sql/protocol/sql_call.ts";
import { withDropCheck } from "../../../stores/sql/sqlite/drop_table.ts";
import { withLeaseReads } from "../../../server/sql/lease_reads.ts";
import { createCallSender, deliverCall } from "../../../server/sql/send_call.ts";
import { requestOnlyReads, withStaleReads } from "../../../server/sql/stale_reads.ts";
import { toHranaValue } from "../../../server/sql/subscribe_sql.ts";
import { toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import type { CommandFailure } from "../../errors/exit_codes.ts";
import { asFailure, interruptedFailure, type SqlError, sqlFailure } from "./sql_failure.ts";
import { decodeCell, type StatementResult } from "../../../stores/sql/protocol/statement_result.ts";

/** The leader rolls back an abandoned stream by itself, so closing need not wait for long. */
const CLOSE_TIMEOUT_MS = 1_000;

/** How long a cancelled call waits for its outcome. A statement may run for a second. */
const INTERRUPTED_WAIT_MS = 5_000;
const EXPIRED_WAIT_MS = 100;

export interface CallOptions {
  /** Limits the whole call. By default, only the wait for a leader is limited. */
  readonly timeoutMs?: number;
  /** Aborted when the user interrupts the call. */
  readonly signal?: AbortSignal;
  /** True if the call certainly commits nothing, so its outcome is never unknown. */
  readonly cannotCommit?: boolean;
}

/** Returns the reply. Rejects with a `CommandFailure` if the whole call has failed. */
export interface SendCall {
  (call: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /** True while reads may be stale. */
  readonly isStale?: () => boolean;
}

/**
 * Returns a function that sends SQL calls to the cluster. Fails with the usual diagnosis if the
 * cluster is unreachable, or has no leader and `isStale` is false. Reads are stale only until the
 * leader may have run a call, so that they see its changes.
 */
export async function connectSql(
  context: CommandContext,
  isStale: boolean = false,
): Promise<SendCall> {
  const cluster = await context.cluster();
  const limits = { timeoutMs: context.remainingMs(), signal: context.signal };
  await (isStale ? cluster.status(limits) : cluster.leader(limits));
  context.stopWaitingNotice();
  const { clock } = await context.runtime();
  const { level, maxAgeMs } = context.globals.consistency;
  const direct = createCallSender(cluster, { timeoutMs: context.globals.timeoutMs });
  const toLeader = level === "lease" ? withLeaseReads(direct) : direct;
  const toAnyNode = withStaleReads(direct, maxAgeMs);
  const send: SendCall = async (call, { timeoutMs, signal, cannotCommit = false } = {}) => {
    const sender = isStale && requestOnlyReads(call) ? toAnyNode : toLeader;
    const stop = new AbortController();
    const timers: TimerHandle[] = [];
    let giveUp = (): void => {};
    const gaveUp = new Promise<null>((resolve) => giveUp = () => resolve(null));
    const cancel = (reason: string, waitMs: number): void => {
      stop.abort(reason);
      timers.push(clock.setTimer(giveUp, waitMs));
    };
    const interrupt = (): void => cancel("interrupted", INTERRUPTED_WAIT_MS);
    const expire = (): void => cancel("--timeout has expired", EXPIRED_WAIT_MS);
    if (signal?.aborted) interrupt();
    signal?.addEventListener("abort", interrupt);
    if (timeoutMs === 0) expire();
    else if (timeoutMs !== undefined) timers.push(clock.setTimer(expire, timeoutMs));
    let failure: SqlError | null;
    try {
      const reply = await Promise.race([deliverCall(sender, call, stop.signal), gaveUp]);
      failure = reply === null
        ? {
          code: mayCommit(call) ? "OUTCOME_UNKNOWN" : "UNAVAILABLE",
          message: `Stopped waiting for the response (${stop.signal.reason}). The request may ` +
            "have been committed",
        }
        : decodeFailure(reply);
      if (sender === toLeader && failure?.code !== "UNAVAILABLE") isStale = false;
      if (failure === null) return reply!;
    } catch (error) {
      throw asFailure(error);
    } finally {
      for (const timer of timers) clock.clearTimer(timer);
      signal?.removeEventListener("abort", interrupt);
    }
    if (stop.signal.aborted && (failure.code !== "OUTCOME_UNKNOWN" || cannotCommit)) {
      if (signal?.aborted) throw interruptedFailure("the statement was not committed");
      failure = {
        code: "UNAVAILABLE",
        message: `The request committed nothing: ${stop.signal.reason}`,
      };
    }
    if (failure.code !== "OUTCOME_UNKNOWN" || !cannotCommit) throw sqlFailure(failure);
    throw sqlFailure({
      code: "STREAM_EXPIRED",
      message: "The request committed nothing: the leader or its connection failed",
    });
  };
  return Object.assign(send, { isStale: () => isStale });
}

/** A script has no time limit, unless the user has set `--timeout`. */
export function scriptCallOptions(context: CommandContext): CallOptions {
  const hasTimeout = context.resolvedGlobals
    .some(({ field, source }) => field.key === "timeoutMs" && source !== "default");
  return hasTimeout ? { timeoutMs: context.remainingMs() } : {};
}

/** Runs statements that commit nothing, and returns the rows of the last one as text. */
export type Query = (sql: string | readonly string[]) => Promise<string[][]>;

export function queryOn(stream: SqlStream, callOptions: () => CallOptions): Query {
  return async (sql) => {
    const options = { ...callOptions(), cannotCommit: true };
    const { results, failure } = await stream.run([sql].flat(), options);
    if (failure !== null) throw failure;
    return (results.at(-1)?.rows ?? []).map((row) => row.map((cell) => String(decodeCell(cell))));
  };
}

export interface RunOptions extends CallOptions {
  readonly closes?: boolean;
  /** If true, the server may stop after any statement. The results show how many have run. */
  readonly mayPause?: boolean;
}

/** Text, a float, null, or a blob in the form of Hrana. */
export type PlainValue = string | number | null | {
  readonly type: "blob";
  readonly base64: string;
};

export interface BoundStatement {
  readonly sql: string;
  /** Hrana values. */
  readonly args?: readonly object[];
  /** Replaces `args`. Thousands of values are much cheaper to send in this form. */
  readonly plainArgs?: readonly PlainValue[];
}

interface StatementsOutcome {
  /** The results of the statements before the first error. */
  readonly results: readonly StatementResult[];
  readonly failure: CommandFailure | null;
}

/** Calls must not overlap. */
export class SqlStream {
  readonly #send: SendCall;
  #baton: string | null = null;
  #streamLostError: CommandFailure | null = null;
  #isInTransaction = false;
  #hasExtensions = false;

  constructor(send: SendCall) {
    this.#send = send;
  }

  /** The state after the last response, also if the stream was closed or lost since. */
  get isInTransaction(): boolean {
    return this.#isInTransaction;
  }

  /** True if the node that sent the last response knows this store's extensions of Hrana. */
  get hasExtensions(): boolean {
    return this.#hasExtensions;
  }

  /** A lost stream fails every statement, because a new one would lack its state. */
  get isLost(): boolean {
    return this.#streamLostError !== null;
  }

  get isStale(): boolean {
    return this.#send.isStale?.() ?? false;
  }

  /** The pragmas and counters. Null if the baton is malformed. */
  get session(): Session | null {
    return decodeBaton(this.#baton)?.session ?? null;
  }

  /** Runs statements in one request, up to the first error. Never rejects. */
  async run(
    statements: readonly (string | BoundStatement)[],
    { closes = false, mayPause = false, ...options }: RunOptions = {},
  ): Promise<StatementsOutcome> {
    if (this.#streamLostError !== null) return { results: [], failure: this.#streamLostError };
    if (options.signal?.aborted) {
      return { results: [], failure: interruptedFailure("the statement was not run") };
    }
    const bound = statements.map((sql): BoundStatement => typeof sql === "string" ? { sql } : sql);
    const steps = bound.map((statement, step) => ({
      stmt: this.#encodeStatement(statement),
      ...(step > 0 && { condition: { type: "ok", step: step - 1 } }),
    }));
    const requests = [{ type: "batch", batch: { steps, may_pause: mayPause } }, {
      type: "get_autocommit",
    }];
    if (closes) requests.push({ type: "close" });
    const sentBaton = this.#baton;
    try {
      const reply = await this.#request(requests, options);
      const { baton, results: [batch, state] } = JSON.parse(new TextDecoder().decode(reply));
      this.#baton = baton;
      if (batch.error ?? state.error) throw sqlFailure(batch.error ?? state.error);
      this.#isInTransaction = !state.response.is_autocommit;
      if (baton === null && !closes) {
        this.#streamLostError = sqlFailure({
          code: "STREAM_EXPIRED",
          message: "The stream was closed",
        });
      }
      const { step_results: results, step_errors: errors, paused } = batch.response.result;
      this.#hasExtensions = paused !== undefined;
      const error: SqlError | undefined = errors.find(Boolean);
      const failure = error ? sqlFailure(error, bound[errors.indexOf(error)]!.sql) : null;
      return { results: results.filter(Boolean), failure };
    } catch (error) {
      this.#streamLostError = asFailure(error);
      // A request that was refused or never sent leaves its transaction open, with the write lock.
      if (this.#isInTransaction && this.#streamLostError.applied !== "unknown") {
        this.#baton ??= sentBaton;
        await this.close();
      }
      return { results: [], failure: this.#streamLostError };
    }
  }

  async keepAlive(options: CallOptions): Promise<void> {
    if (this.#baton !== null) await this.run([], options);
  }

  /** Rolls back an open transaction. Never rejects. */
  async close(): Promise<void> {
    if (this.#baton === null) return;
    await this.#request([{ type: "close" }], { timeoutMs: CLOSE_TIMEOUT_MS }).catch(() => {});
  }

  #encodeStatement({ sql: text, args, plainArgs }: BoundStatement): object {
    const sql = withDropCheck(text);
    if (plainArgs === undefined) return { sql, args, want_rows: true };
    // Only within a transaction is it certain that the same node runs the next request.
    if (this.#hasExtensions && this.#isInTransaction) {
      return { sql, packed_args: packValues(plainArgs) };
    }
    const isHrana = (value: PlainValue): boolean => typeof value === "object" && value !== null;
    return { sql, args: plainArgs.map((value) => isHrana(value) ? value : toHranaValue(value)) };
  }

  #request(requests: readonly object[], options: CallOptions): Promise<Uint8Array> {
    const baton = this.#baton;
    this.#baton = null;
    return this.#send(toBytes(JSON.stringify({ baton, requests })), options);
  }
}
