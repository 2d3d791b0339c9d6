/**
 * Remembers why the leader has ended recent transactions, until their clients roll back.
 *
 * Every statement of such a transaction must report the reason. An application can catch the first
 * error, and a driver can replace it with that of a `ROLLBACK TO`.
 *
 * @module
 */
import { isBound, secretOf } from "../protocol/baton.ts";
import { continuesLostTransaction } from "../protocol/failure_response.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import type { PipelineCall } from "./service_parts.ts";

/** The client of a forgotten transaction gets the usual `STREAM_EXPIRED`. */
const REASONS_MAX = 1_024;

export class EndReasons {
  /** By the secret of the stream, from the oldest to the newest. */
  readonly #reasons = new Map<string, SqlFailure>();

  add(secret: string, reason: SqlFailure): void {
    this.#reasons.set(secret, reason);
    if (this.#reasons.size > REASONS_MAX) this.#reasons.delete(this.#reasons.keys().next().value!);
  }

  /** Returns null unless the call tries to continue an ended transaction. */
  failureFor({ baton, body, pipeline }: PipelineCall): SqlFailure | null {
    if (this.#reasons.size === 0) return null;
    const secret = secretOf(baton);
    const reason = this.#reasons.get(secret);
    if (reason === undefined) return null;
    if (!continuesLostTransaction(body, baton)) {
      // The reason must not apply to the stream's next transaction.
      this.#reasons.delete(secret);
      return null;
    }
    // After the client has seen the loss, a request without statements works again.
    return isBound(baton) || pipeline.statements.length > 0 ? reason : null;
  }
}
