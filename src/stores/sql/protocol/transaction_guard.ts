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
 * @module
 */
import { isBegin, type StatementHead } from "./statement_head.ts";

export const GUARD_STATES = ["none", "lost", "begin_failed", "commit_failed"] as const;
export type GuardState = (typeof GUARD_STATES)[number];

export const TRANSACTION_LOST = {
  code: "STREAM_EXPIRED",
  message: "The transaction was rolled back or could not begin, so this statement did not run. " +
    "Send ROLLBACK, and retry the whole transaction",
} as const;

export class TransactionGuard {
  state: GuardState;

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

  /** Call this if an admitted statement has failed, and no transaction is open afterwards. */
  recordFailure(head: StatementHead, wasInTransaction: boolean): void {
    if (wasInTransaction) this.state = head === "commit" ? "commit_failed" : "lost";
    else if (isBegin(head) || head === "savepoint") this.state = "begin_failed";
  }
}
