/**
 * Converts the headers `If-Match` and `If-None-Match` of a write into a condition that the store
 * checks atomically.
 *
 * A put or a delete can carry only one simple condition. Any other condition becomes a transaction.
 * The command depends only on the request, so a retry with the same `Idempotency-Key` is recognized.
 *
 * @module
 */
import type { Index } from "../../../../base/types.ts";
import { singleKeyRange } from "../../../../client/key_value/key_range.ts";
import {
  type KvCondition,
  type KvOperation,
  type KvTransaction,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../../../wire/key_value/kv_messages.ts";
import { etagRevisions } from "../request_text.ts";

/** A set of revisions that the key must have or must not have. A missing key has revision 0. */
export interface RevisionSet {
  readonly type: "oneOf" | "noneOf";
  readonly revisions: readonly Index[];
}

export function conditionFromHeaders(
  headers: Readonly<Record<string, string | undefined>>,
): KvCondition | RevisionSet {
  const { "If-Match": required, "If-None-Match": forbidden } = headers;
  if (required === undefined && forbidden === undefined) return NO_CONDITION;
  if (forbidden === "*") {
    return required === undefined ? { type: "absent" } : { type: "oneOf", revisions: [] };
  }
  if (required === "*" && forbidden === undefined) return { type: "present" };
  const excluded = etagRevisions(forbidden ?? "");
  if (required === undefined) return { type: "noneOf", revisions: excluded };
  if (required === "*") return { type: "noneOf", revisions: [0, ...excluded] };
  const revisions = etagRevisions(required).filter((revision) => !excluded.includes(revision));
  if (revisions.length === 1) return { type: "revision", revision: revisions[0]! };
  return { type: "oneOf", revisions };
}

/** Returns a transaction that runs `write` if the condition holds, and otherwise reads the key. */
export function guardedWrite(
  write: KvOperation,
  { key, type, revisions }: RevisionSet & { readonly key: Uint8Array },
): KvTransaction {
  const keys = singleKeyRange(key);
  const read = { ...PLAIN_RANGE, keys, withValues: false };
  // All comparisons must hold, so "one of" is expressed as the else branch of "none of".
  const compares = revisions.map((operand) => (
    { keys, target: "revision", relation: "!=", operand } as const
  ));
  const [then, otherwise] = type === "noneOf" ? [write, read] : [read, write];
  return { type: "transaction", compares, then: [then], else: [otherwise] };
}
