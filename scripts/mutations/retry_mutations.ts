/**
 * Mutations of the retry rule, and of its use by the client and by the gateways.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const RULE = "src/client/retry_rule.ts";
const CLIENT = "src/client/operations/propose_operation.ts";

export const retryMutations: readonly Mutation[] = [
  {
    name: "retry_with_new_id",
    fault: "a command of unknown outcome is retried with a new request id",
    trap: 53,
    file: RULE,
    find: "return this.#id === null;",
    replace: "return !this.isIdGiven;",
  },
  {
    name: "unknown_outcome_forgotten",
    fault: "a client reports a command as not applied, although an earlier attempt may be applied",
    trap: 53,
    file: CLIENT,
    find: "if (failure.sent) this.#attempts.lost();",
    replace: "",
  },
  {
    name: "retry_reported_not_applied",
    fault: "a failed retry is reported as not applied, although the first attempt is applied",
    trap: 53,
    file: RULE,
    kinds: ["power_loss_of_all", "kill", "partition"],
    find: "this.#isRetry = isRetry;",
    replace: "this.#isRetry = false;",
  },
];
