/**
 * Mutations of the retry rule, and of its use by the client and by the gateways.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const RULE = "src/client/retry_rule.ts";
const CLIENT = "src/client/operations/propose_operation.ts";
const LOOP = "src/server/gateways/retry_loop.ts";

export const retryMutations: readonly Mutation[] = [
  {
    name: "retry_with_new_id",
    fault: "a command of unknown outcome is retried with a new request id",
    trap: 53,
    file: RULE,
    find: "return this.#commandId === null;",
    replace: "return !this.isIdGiven;",
  },
  {
    name: "unknown_outcome_forgotten",
    fault: "a client reports a command as not applied, although an earlier attempt may be applied",
    trap: 53,
    file: CLIENT,
    find: "if (failure.sent) this.#attempts.recordLostResponse();",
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
  {
    name: "expired_id_replaced_in_doubt",
    fault: "an expired request id is replaced, although an attempt with it may be applied",
    trap: 53,
    file: RULE,
    find: "if (!this.mayReplaceId || this.#idRenewalCount",
    replace: "if (this.isIdGiven || this.#idRenewalCount",
  },
  {
    name: "doubt_reported_not_applied",
    fault: "a command is reported as not applied, although an attempt is in doubt",
    trap: 53,
    file: RULE,
    find: 'if (this.#isOutcomeUnknown) return "unknown";',
    replace: "",
  },
  {
    name: "gateway_retries_with_new_id",
    fault: "a gateway generates a new request id for each attempt",
    trap: 53,
    file: LOOP,
    find: "if (attempts.needsId) {",
    replace: "if (!attempts.isIdGiven) {",
  },
  {
    name: "gateway_forgets_attempt_in_flight",
    fault: "a gateway reports a write as not applied, although it timed out in flight",
    trap: 53,
    file: LOOP,
    kinds: ["disk_stall"],
    seedFactor: 5,
    find: "if (pending.isInFlight) attempts?.recordLostResponse();",
    replace: "",
  },
];
