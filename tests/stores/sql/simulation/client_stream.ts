/**
 * A client's view of its stream. It derives the outcome of each insert from the responses alone, as
 * an application would, and checks that a failure leaves the stream usable.
 */
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import type { ListChecker } from "./list_checker.ts";
import type { Exchange } from "./transports.ts";

const UNKNOWN = "OUTCOME_UNKNOWN";
const BATON_REJECTED: readonly unknown[] = ["STREAM_EXPIRED", "BATON_INVALID"];

/** It lasts from the client's `BEGIN` to its `COMMIT` or `ROLLBACK`, whatever the server does. */
interface Transaction {
  readonly numbers: number[];
  readonly hasBegun: boolean;
  hasFailed: boolean;
}

export class ClientStream {
  baton: string | null = null;
  #transaction: Transaction | null = null;
  readonly #checker: ListChecker;

  constructor(checker: ListChecker) {
    this.#checker = checker;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== null;
  }

  /** Returns the code of the first error, or null. See `ListChecker.read` for `lengthMin`. */
  receive(statements: readonly string[], exchange: Exchange, lengthMin: number): string | null {
    const { reply, hasLeft } = exchange;
    const closes = statements.includes("close");
    const isFinal = closes ? reply?.code !== undefined && this.baton !== null : !reply?.baton;
    if (reply !== null && isFinal) violate(`the stream ends with ${JSON.stringify(reply)}`);
    const codes = statements.filter((sql) => sql !== "close").map((sql, at) => {
      const result = reply?.results?.[at];
      const code = reply === null ? UNKNOWN : reply.code ?? result!.error?.code ?? null;
      if (code === null && result!.list !== undefined) this.#checker.read(result!, lengthMin);
      if (at === 0 && this.#transaction === null && BATON_REJECTED.includes(code)) {
        violate("a stream without a transaction has expired");
      }
      if (sql === "ROLLBACK" && reply !== null && code !== null && this.#transaction?.hasBegun) {
        violate(`a ROLLBACK has failed with ${code}`);
      }
      this.#track(sql, code);
      return code;
    });
    this.baton = reply?.baton ?? null;
    if (closes || hasLeft) this.abandon();
    return codes.find((code) => code !== null) ?? null;
  }

  /** Forgets the stream, so its open transaction can never commit. */
  abandon(): void {
    this.#checker.ended(this.#transaction?.numbers ?? [], "rolled back");
    this.#transaction = null;
    this.baton = null;
  }

  #track(sql: string, code: string | null): void {
    const transaction = this.#transaction;
    const numbers = /^INSERT \d/.test(sql) ? [Number(sql.split(" ")[1])] : [];
    const outcome = code === null ? "committed" : code === UNKNOWN ? "unknown" : "rolled back";
    if (sql.startsWith("BEGIN")) {
      this.#checker.ended(transaction?.numbers ?? [], "rolled back");
      this.#transaction = { numbers: [], hasBegun: code === null, hasFailed: code !== null };
    } else if (transaction === null) this.#checker.ended(numbers, outcome);
    else if (sql === "COMMIT" || sql === "ROLLBACK") {
      const isCommit = sql === "COMMIT";
      if (isCommit && transaction.hasFailed && code === null) {
        violate("the COMMIT of a failed transaction has succeeded");
      }
      const mayCommit = isCommit && !transaction.hasFailed;
      this.#checker.ended(transaction.numbers, mayCommit ? outcome : "rolled back");
      this.#transaction = null;
    } else {
      if (transaction.hasFailed && code === null) violate(`"${sql}" ran after its transaction`);
      transaction.numbers.push(...numbers);
      transaction.hasFailed ||= code !== null;
    }
  }
}

function violate(message: string): never {
  throw new PropertyViolation("Streams", message);
}
