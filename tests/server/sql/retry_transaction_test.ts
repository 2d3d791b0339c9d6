/** tests/e2e/sql_orms_test.ts checks the errors of the real drivers. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { retryTransaction } from "../../../src/server/sql/retry_transaction.ts";
import { isSafeToRetry } from "../../../src/server/sql/retryable_error.ts";
import { FAILURE_STATUS } from "../../../src/stores/sql/protocol/sql_call.ts";

const failure = (fields: object): Error => Object.assign(new Error("Failed"), fields);
const expired = failure({ code: "STREAM_EXPIRED" });
const unknown = failure({ code: "OUTCOME_UNKNOWN" });
const fromPrisma = (originalMessage: string): Error =>
  failure({ cause: { kind: "sqlite", originalMessage } });

describe("isSafeToRetry", () => {
  it("accepts five of the server's codes, however an ORM wraps them", () => {
    const wrappers = [
      (code: string) => failure({ code }),
      (code: string) => failure({ cause: failure({ code, cause: failure({ code }) }) }),
      (code: string) => fromPrisma(`${code}: text`),
      (code: string) =>
        failure({ code: "P2010", meta: { driverAdapterError: fromPrisma(`${code}: text`) } }),
    ];
    for (const wrap of wrappers) {
      assert.deepEqual(
        new Set(Object.keys(FAILURE_STATUS).filter((code) => isSafeToRetry(wrap(code)))),
        new Set([
          "OVERLOADED",
          "QUEUE_TIMEOUT",
          "STREAM_EXPIRED",
          "TOO_MANY_STREAMS",
          "UNAVAILABLE",
        ]),
      );
    }
  });

  it("rejects a transaction that the leader has ended, by the innermost message alone", () => {
    // Released libraries match this text.
    const text = "The leader ended the transaction, because of a reason";
    const code = "STREAM_EXPIRED";
    for (const message of [text, `${code}: ${code}: ${text}`, `insert - ${code}: ${text}`]) {
      assert.equal(isSafeToRetry(failure({ cause: failure({ code, message }) })), false);
      assert.equal(isSafeToRetry(fromPrisma(`${code}: ${message}`)), false);
      assert.equal(isSafeToRetry(failure({ code, message, cause: expired })), true);
      assert.equal(isSafeToRetry(failure({ code: "UNAVAILABLE", message })), true);
    }
    assert.equal(
      isSafeToRetry(failure({ code, message: `insert '${text}' - ${code}: Lost` })),
      true,
    );
  });

  const cycle = failure({ code: "UNAVAILABLE" });
  cycle.cause = cycle;
  const unsafe = {
    "a code in a message": new Error("STREAM_EXPIRED: text"),
    "a code in the text of a trigger": fromPrisma("SQLITE_CONSTRAINT: UNAVAILABLE: text"),
    "an unknown outcome as the cause": failure({ code: "UNAVAILABLE", cause: unknown }),
    "an unknown outcome as the wrapper": failure({ code: "OUTCOME_UNKNOWN", cause: expired }),
    "an unknown outcome among several errors": new AggregateError([expired, unknown]),
    "a suppressed unknown outcome": failure({ cause: expired, suppressed: unknown }),
    "an unfamiliar cause": failure({ code: "UNAVAILABLE", cause: new Error("socket hang up") }),
    "a failed fetch": new TypeError("fetch failed", { cause: expired }),
    "a reset connection": failure({ code: "ECONNRESET", cause: expired }),
    "an abort": failure({ name: "AbortError", cause: expired }),
    "an error that may be from a ROLLBACK": failure({
      name: "DatabaseError",
      code: "UNAVAILABLE",
      rawCode: undefined,
    }),
    "a cycle of causes": cycle,
    "a thrown string": "UNAVAILABLE",
    "null": null,
  };
  for (const [title, error] of Object.entries(unsafe)) {
    it(`rejects ${title}`, () => assert.equal(isSafeToRetry(error), false));
  }
});

describe("retryTransaction", () => {
  const failingWith = (...errors: Error[]) => (): Promise<string> =>
    errors.length === 0 ? Promise.resolve("done") : Promise.reject(errors.shift());

  it("repeats the work until it succeeds, fails for good or reaches the limit", async () => {
    assert.equal(await retryTransaction(failingWith(expired), { attempts: 2 }), "done");
    await assert.rejects(retryTransaction(failingWith(expired, unknown)), unknown);
    await assert.rejects(retryTransaction(failingWith(expired, expired), { attempts: 2 }), expired);
  });

  it("starts no attempt after an abort, but reports the outcome of a running one", async () => {
    const abortDuring = (work: () => Promise<string>): Promise<string> => {
      const controller = new AbortController();
      const result = retryTransaction(work, { signal: controller.signal, attempts: Infinity });
      controller.abort();
      return result;
    };
    assert.equal(await abortDuring(failingWith()), "done");
    await assert.rejects(abortDuring(failingWith(unknown)), unknown);
    await assert.rejects(abortDuring(failingWith(expired)), { name: "AbortError" });
    const signal = AbortSignal.abort();
    await assert.rejects(retryTransaction(failingWith(), { signal }), { name: "AbortError" });
  });

  it("rejects invalid arguments", async () => {
    await assert.rejects(retryTransaction(Promise.resolve() as never), InvalidRequestError);
    for (const options of [3, { attempts: 0 }, { attempts: NaN }, { signal: {} }]) {
      await assert.rejects(retryTransaction(failingWith(), options as never), InvalidRequestError);
    }
  });
});
