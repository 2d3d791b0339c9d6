/**
 * The client side of one Hrana stream, which is one SQLite connection on the leader.
 *
 * @module
 */
import { AbortedError } from "../../../../base/errors.ts";
import { sendCall } from "../../../../client/proposer.ts";
import { mayCommit } from "../../../../stores/sql/protocol/pipeline.ts";
import { decodeFailure } from "../../../../stores/sql/protocol/sql_call.ts";
import { deliverCall } from "../../../../server/sql/send_call.ts";
import { toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import type { CommandFailure } from "../../errors/exit_codes.ts";
import { asFailure, type SqlError, sqlFailure } from "./sql_failure.ts";
import type { StatementResult } from "./sql_result.ts";

/** The leader rolls back an abandoned stream by itself, so closing need not wait for long. */
const CLOSE_TIMEOUT_MS = 1_000;

export interface CallOptions {
  /** Limits the whole call. By default, only the wait for a leader is limited. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** True if the call certainly commits nothing, so its outcome is never unknown. */
  readonly cannotCommit?: boolean;
}

/** Returns the reply. Rejects with a `CommandFailure` if the whole call has failed. */
export type SendCall = (call: Uint8Array, options?: CallOptions) => Promise<Uint8Array>;

/** Fails with the usual diagnosis if the cluster is unreachable or has no leader. */
export async function connectSql(context: CommandContext): Promise<SendCall> {
  const cluster = await context.cluster();
  await cluster.leader({ timeoutMs: context.remainingMs() });
  context.stopWaitingNotice();
  const { clock } = await context.runtime();
  return async (call, { timeoutMs, signal, cannotCommit = false } = {}) => {
    const stop = new AbortController();
    const interrupt = (): void => stop.abort("interrupted");
    const expire = (): void => stop.abort("--timeout has expired");
    if (signal?.aborted) interrupt();
    if (timeoutMs === 0) expire();
    signal?.addEventListener("abort", interrupt);
    const timer = timeoutMs === undefined ? null : clock.setTimer(expire, timeoutMs);
    const options = { timeoutMs: context.globals.timeoutMs, signal: stop.signal };
    let failure: SqlError | null;
    try {
      const reply = await deliverCall({ call: (bytes) => cluster[sendCall](bytes, options) }, call);
      failure = decodeFailure(reply);
      if (failure === null) return reply;
    } catch (error) {
      if (!(error instanceof AbortedError)) throw asFailure(error);
      const code = error.applied !== "no" && mayCommit(call) ? "OUTCOME_UNKNOWN" : "UNAVAILABLE";
      failure = { code, message: `Stopped waiting for the response (${error.reason})` };
    } finally {
      if (timer !== null) clock.clearTimer(timer);
      signal?.removeEventListener("abort", interrupt);
    }
    if (failure.code !== "OUTCOME_UNKNOWN" || !cannotCommit) throw sqlFailure(failure);
    const reason = stop.signal.reason ?? "the leader or its connection failed";
    throw sqlFailure({
      code: "STREAM_EXPIRED",
      message: `The request committed nothing: ${reason}`,
    });
  };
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

  constructor(send: SendCall) {
    this.#send = send;
  }

  /** The state after the last response, also if the stream was closed or lost since. */
  get isInTransaction(): boolean {
    return this.#isInTransaction;
  }

  /** A lost stream fails every statement, because a new one would lack its state. */
  get isLost(): boolean {
    return this.#streamLostError !== null;
  }

  /** Runs statements in one request, up to the first error. Never rejects. */
  async run(
    statements: readonly string[],
    { closes = false, ...options }: CallOptions & { readonly closes?: boolean } = {},
  ): Promise<StatementsOutcome> {
    if (this.#streamLostError !== null) return { results: [], failure: this.#streamLostError };
    const steps = statements.map((sql, step) => ({
      stmt: { sql, want_rows: true },
      ...(step > 0 && { condition: { type: "ok", step: step - 1 } }),
    }));
    const requests = [{ type: "batch", batch: { steps } }, { type: "get_autocommit" }];
    if (closes) requests.push({ type: "close" });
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
      const { step_results: results, step_errors: errors } = batch.response.result;
      const error: SqlError | undefined = errors.find(Boolean);
      return { results: results.filter(Boolean), failure: error ? sqlFailure(error) : null };
    } catch (error) {
      this.#streamLostError = asFailure(error);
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

  #request(requests: readonly object[], options: CallOptions): Promise<Uint8Array> {
    const baton = this.#baton;
    this.#baton = null;
    return this.#send(toBytes(JSON.stringify({ baton, requests })), options);
  }
}
