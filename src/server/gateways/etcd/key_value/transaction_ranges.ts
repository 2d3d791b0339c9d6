/**
 * Completes the ranges that a transaction with writes has read. The store returns only the first
 * page of a range that can be read again, but etcd returns all of it. The remaining pages come from
 * the history, at the revision that shows the keys as the range's step saw them.
 *
 * @module
 */
import { errorMessage } from "../../../../base/errors.ts";
import type { Index } from "../../../../base/types.ts";
import { rangesOverlap } from "../../../../client/key_value/key_range.ts";
import type {
  KvOperation,
  KvOperationResult,
  KvRange,
  KvTransaction,
  KvTransactionResult,
} from "../../../../wire/key_value/kv_messages.ts";
import { isCutShort } from "../../../../stores/key_value/key_value_range.ts";
import { writtenKeys } from "../../../../stores/key_value/key_value_transaction.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";
import { readWholeRange } from "./whole_range.ts";

interface ExecutedStep {
  readonly step: KvOperation;
  readonly result: KvOperationResult;
}

/** @throws {EtcdError} If a range cannot be completed. The transaction has still been applied. */
export async function completeRanges(
  client: EtcdClient,
  transaction: KvTransaction,
  found: KvTransactionResult,
): Promise<KvTransactionResult> {
  if (found.results.every(({ type }) => type === "put" || type === "delete")) return found;
  const steps = executedSteps(transaction, found);
  const completed = new Map<KvOperationResult, KvOperationResult>();
  try {
    for (const [at, { step, result }] of steps.entries()) {
      if (step.type !== "range" || result.type !== "range" || !isCutShort(step, result)) continue;
      const revision = step.revision || revisionSeen(step, steps, at, found.revision);
      // A follower may not have applied the transaction yet.
      if (completed.size === 0) await catchUp(client);
      completed.set(result, await readWholeRange(client, { ...step, revision }, result, false));
    }
  } catch (error) {
    // Clients may repeat a call after the cause's own status, such as "unavailable".
    throw new EtcdError(
      GRPC_STATUS.unknown,
      `etcdserver: the transaction was applied at revision ${found.revision}, but not all keys ` +
        `that it read can be returned, so do not repeat it: ${errorMessage(error)}`,
    );
  }
  return completed.size === 0 ? found : replaceResults(found, completed);
}

/** Returns the steps in the order of their execution, with nested transactions flattened. */
function executedSteps(
  { then, else: otherwise }: KvTransaction,
  { succeeded, results }: KvTransactionResult,
): ExecutedStep[] {
  return (succeeded ? then : otherwise).flatMap((step, at) => {
    const result = results[at]!;
    const isNested = step.type === "transaction" && result.type === "transaction";
    return isNested ? executedSteps(step, result) : [{ step, result }];
  });
}

/** Returns the revision at which the history has the keys that `range`, the step at `at`, saw. */
function revisionSeen(
  range: KvRange,
  steps: readonly ExecutedStep[],
  at: number,
  transactionRevision: Index,
): Index {
  const changesRange = ({ step, result }: ExecutedStep): boolean => {
    if (step.type !== "put" && step.type !== "delete") return false;
    const hasChanged = result.type !== "delete" || result.count > 0;
    return hasChanged && rangesOverlap(writtenKeys(step), range.keys);
  };
  if (!steps.slice(at + 1).some(changesRange)) return transactionRevision;
  if (!steps.slice(0, at).some(changesRange)) return transactionRevision - 1;
  // From format 14, the store does not cut such a range.
  throw new Error("it changed a large range both before and after reading it");
}

function replaceResults(
  found: KvTransactionResult,
  replacements: ReadonlyMap<KvOperationResult, KvOperationResult>,
): KvTransactionResult {
  const results = found.results.map((result) =>
    result.type === "transaction"
      ? replaceResults(result, replacements)
      : replacements.get(result) ?? result
  );
  return { ...found, results };
}
