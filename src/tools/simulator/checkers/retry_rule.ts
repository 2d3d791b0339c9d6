/**
 * Checks the documented retry rule: after an error with `applied: "no"`, a caller may safely send a
 * new command. So if a retry reports "no", no attempt of that command may ever be applied.
 *
 * The linearizability check rarely detects a violation of this rule, because the first attempt is
 * usually applied after clients have stopped reading its key.
 *
 * @module
 */
import { type ApplyObservation, PropertyViolation } from "./raft_properties.ts";

/** A retry of a command that ended with `applied: "no"`. */
export interface RejectedRetry {
  /** The hash of the log entry that any attempt of the command produces. */
  readonly payloadHash: string;
  readonly label: string;
}

export class RetryRule {
  readonly #appliedPayloadHashes = new Set<string>();
  /** The labels of rejected retries, by payload hash. */
  readonly #rejectedRetries = new Map<string, string>();

  onApplied({ payloadHash }: Pick<ApplyObservation, "payloadHash">): void {
    this.#appliedPayloadHashes.add(payloadHash);
    this.#checkRejectedNotApplied(payloadHash);
  }

  onRejected({ payloadHash, label }: RejectedRetry): void {
    this.#rejectedRetries.set(payloadHash, label);
    this.#checkRejectedNotApplied(payloadHash);
  }

  #checkRejectedNotApplied(payloadHash: string): void {
    const label = this.#rejectedRetries.get(payloadHash);
    if (label === undefined || !this.#appliedPayloadHashes.has(payloadHash)) return;
    throw new PropertyViolation(
      "Retry rule",
      `a retry of "${label}" was reported as not applied, but a node has applied the command`,
    );
  }
}
