/**
 * What is wrong with requests for keys, whatever the store holds. It is looked for in etcd's order,
 * so that a request with several faults is told the same one.
 *
 * @module
 */
import { TRANSACTION_STEPS_MAX, VALUE_BYTES_MAX } from "../../../limits.ts";
import type { PutRequest, RequestOp, TxnRequest } from "../../../wire/etcd/key_value_messages.ts";
import { etcdError } from "../etcd_error.ts";

/** @throws {EtcdError} If a request names no key. */
export function checkKey({ key }: { readonly key: Uint8Array }): void {
  if (key.length === 0) throw etcdError("emptyKey");
}

/** @throws {EtcdError} If a put is none. */
export function checkPut(put: PutRequest): void {
  checkKey(put);
  if (put.ignoreValue && put.value.length > 0) throw etcdError("valueProvided");
  if (put.ignoreLease && put.lease !== 0n) throw etcdError("leaseProvided");
  if (put.value.length > VALUE_BYTES_MAX) throw etcdError("requestTooLarge");
}

/**
 * Looks at all but whether a key is written twice.
 *
 * @param stepsMax What the transactions around this one leave to it.
 * @throws {EtcdError} If a transaction, or one within it, is none.
 */
export function checkTransaction(
  { compare, success, failure }: TxnRequest,
  stepsMax: number = TRANSACTION_STEPS_MAX,
): void {
  const steps = Math.max(compare.length, success.length, failure.length);
  if (steps > stepsMax) throw etcdError("tooManyOperations");
  for (const one of compare) checkKey(one);
  for (const step of [...success, ...failure]) checkStep(step, stepsMax - steps);
}

function checkStep(step: RequestOp, stepsMax: number): void {
  const { requestRange, requestPut, requestDeleteRange, requestTxn } = step;
  if (requestPut !== undefined) checkPut(requestPut);
  else if (requestTxn !== undefined) checkTransaction(requestTxn, stepsMax);
  else {
    const keys = requestRange ?? requestDeleteRange;
    if (keys === undefined) throw etcdError("keyNotFound");
    checkKey(keys);
  }
}
