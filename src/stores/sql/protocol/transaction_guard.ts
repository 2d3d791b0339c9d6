/**
 * Keeps the rest of a lost transaction from running in autocommit mode.
 *
 * A client can send more statements before it has seen the error that ended its transaction, or can
 * ignore that error. The guard rejects them until the client itself ends the transaction or begins
 * a new one. Its state travels in the baton, so it also applies on the next leader.
 *
 * The rules for `ROLLBACK` match what drivers count on. They send it after a failed `COMMIT`, and
 * its failure would replace the first error. After a failed `BEGIN`, its success would make TypeORM
 * miscount its nested transactions.
 *
 * Most drivers send no `ROLLBACK` after a failed `BEGIN`, so the guard would block their connection.
 * A `BEGIN` that is alone in its request therefore succeeds, and the next statement reports its failure.
 *
 * @module
 */
import type { SqlFailure } from "./sql_call.ts";
import { isBegin, type StatementHead } from "../text/statement_head.ts";

export const GUARD_STATES = ["none", "lost", "begin_failed", "commit_failed"] as const;
export type GuardState = (typeof GUARD_STATES)[number];

const BEGIN_FAILURE_REASONS = {
  UNAVAILABLE: "no leader was available",
  QUEUE_TIMEOUT: "it waited too long for other transactions",
  OVERLOADED: "too many requests were waiting",
  TOO_MANY_STREAMS: "too many streams were open",
  KILLED: "an operator killed it",
};
export type BeginFailure = keyof typeof BEGIN_FAILURE_REASONS;
/** A baton stores a position in this list. */
export const BEGIN_FAILURES = Object.keys(BEGIN_FAILURE_REASONS) as readonly BeginFailure[];

export const TRANSACTION_LOST = {
  code: "STREAM_EXPIRED",
  message: "The transaction was rolled back or could not begin, so this statement did not run. " +
    "Send ROLLBACK, and retry the whole transaction",
} as const;

export class TransactionGuard {
  state: GuardState;
  /** The failure of a `BEGIN` that the client has not seen yet. */
  beginFailure: BeginFailure | null = null;

  constructor(state: GuardState) {
    this.state = state;
  }

  /** True if the client has not ended a transaction that no longer exists. */
  get isBlocking(): boolean {
    return this.state === "lost" || this.state === "begin_failed";
  }

  /** Call this before each statement. After `succeed` and `fail`, the statement must not run. */
  admit(head: StatementHead): "run" | "succeed" | "fail" {
    const { state } = this;
    if (isBegin(head) || head === "rollback") this.beginFailure = null;
    if (!this.isBlocking || isBegin(head)) {
      this.state = "none";
      return state === "commit_failed" && head === "rollback" ? "succeed" : "run";
    }
    if (head === "rollback") {
      this.state = "none";
      return state === "lost" ? "succeed" : "fail";
    }
    if (head === "commit") this.state = "commit_failed";
    return head === "rollback_to" ? "succeed" : "fail";
  }

  /** Returns the error for the verdict `fail`. The failure of a `BEGIN` is returned only once. */
  takeFailure(): SqlFailure {
    const code = this.beginFailure;
    this.beginFailure = null;
    if (code === null) return TRANSACTION_LOST;
    const message = `The transaction could not begin, because ${BEGIN_FAILURE_REASONS[code]}. ` +
      "This statement did not run. Send ROLLBACK, and retry the whole transaction";
    return { code, message };
  }

  /** Call this if an admitted statement has failed, and no transaction is open afterwards. */
  recordFailure(head: StatementHead, wasInTransaction: boolean): void {
    if (wasInTransaction) this.state = head === "commit" ? "commit_failed" : "lost";
    else if (isBegin(head) || head === "savepoint") this.state = "begin_failed";
  }
}
