/**
 * The service KV of etcd's API: reads and writes keys, alone and in transactions.
 *
 * @module
 */
import { findRepeatedKey } from "../../../state_machine/key_value/transaction_fault.ts";
import type { Index } from "../../../types.ts";
import {
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  HeaderResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../wire/etcd/key_value_messages.ts";
import {
  type KvOperation,
  type KvOperationResult,
  type KvPutOperation,
  type KvRange,
  type KvTransaction,
  type KvTransactionResult,
  NO_CONDITION,
} from "../../../wire/messages/kv_messages.ts";
import { isWriting } from "../../../wire/messages/kv_transaction_codec.ts";
import type { Sendable } from "../../../wire/protobuf/message_type.ts";
import { catchUp } from "../cluster/catch_up.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { ownLeaseId, ownLeaseIdInStep } from "../cluster/own_lease.ts";
import { expectResult } from "../cluster/refusal.ts";
import { type EtcdCalls, unary, type Wait } from "../etcd_calls.ts";
import { EtcdError, etcdError } from "../etcd_error.ts";
import {
  deleteOf,
  deleteResponse,
  leasesIn,
  type NamedLeases,
  putOf,
  putResponse,
  rangeOf,
  rangeResponse,
  transactionOf,
  transactionResponse,
} from "../key_value/key_value_requests.ts";
import { RangeTurns } from "../key_value/range_turns.ts";
import { checkKey, checkPut, checkTransaction } from "../key_value/request_rules.ts";
import { wholeRange } from "../key_value/whole_range.ts";

/** How often a long answer is begun anew, as the revision that it is of was forgotten meanwhile. */
const READS_MAX = 3;

/** The calls of the service. */
export const KEY_VALUE_CALLS: EtcdCalls = {
  unary: {
    "etcdserverpb.KV/Range": unary({
      request: RangeRequest,
      response: RangeResponse,
      json: ["kv/range"],
      answer: range,
    }),
    "etcdserverpb.KV/Put": unary({
      request: PutRequest,
      response: PutResponse,
      json: ["kv/put"],
      answer: put,
    }),
    "etcdserverpb.KV/DeleteRange": unary({
      request: DeleteRangeRequest,
      response: DeleteRangeResponse,
      json: ["kv/deleterange"],
      answer: deleteRange,
    }),
    "etcdserverpb.KV/Txn": unary({
      request: TxnRequest,
      response: TxnResponse,
      json: ["kv/txn"],
      answer: transact,
    }),
    "etcdserverpb.KV/Compact": unary({
      request: CompactionRequest,
      response: HeaderResponse,
      json: ["kv/compaction"],
      answer: compact,
    }),
  },
};

async function range(
  client: EtcdClient,
  request: RangeRequest,
): Promise<Sendable<RangeResponse>> {
  checkKey(request);
  const wanted = rangeOf(request);
  const result = await readWhole(client, wanted.revision === 0, async (isAtOnce) => {
    const isSerializable = isAtOnce || isForThisNode(client, request);
    const first = expectResult(await client.query(wanted, { isSerializable }), "range");
    checkRevision(client, wanted, first.revision);
    return await wholeRange(client, wanted, first, isAtOnce);
  });
  return rangeResponse(result, client.header(result.revision), client.node.leaseIds);
}

async function put(
  client: EtcdClient,
  request: PutRequest,
  wait: Wait,
): Promise<Sendable<PutResponse>> {
  checkPut(request);
  const { lease } = request;
  const leases = new Map(lease === 0n ? [] : [[lease, await ownLeaseId(client, lease)]]);
  const { revision, previous } = await putStep(client, putOf(request, leases), wait);
  return putResponse({ previous }, client.header(revision), client.node.leaseIds);
}

/** A plain put costs less than a transaction of one. */
async function putStep(
  client: EtcdClient,
  step: KvPutOperation,
  wait: Wait,
): Promise<Pick<Extract<KvOperationResult, { type: "put" }>, "revision" | "previous">> {
  const { keepValue, keepLease, returnPrevious, ...plain } = step;
  if (keepValue || keepLease || returnPrevious) {
    return await carryOut(client, step, "put", wait);
  }
  const command = { ...plain, condition: NO_CONDITION, returnPrevious };
  const { revision } = expectResult(await client.command(command, wait), "put");
  return { revision, previous: null };
}

async function deleteRange(
  client: EtcdClient,
  request: DeleteRangeRequest,
  wait: Wait,
): Promise<Sendable<DeleteRangeResponse>> {
  checkKey(request);
  // A transaction says what the revision is where nothing was deleted.
  const result = await carryOut(client, deleteOf(request), "delete", wait);
  return deleteResponse(result, client.header(result.revision), client.node.leaseIds);
}

async function transact(
  client: EtcdClient,
  request: TxnRequest,
  wait: Wait,
): Promise<Sendable<TxnResponse>> {
  checkTransaction(request);
  const transaction = transactionOf(request, await namedLeases(client, leasesIn(request)));
  if (findRepeatedKey(transaction) !== null) throw etcdError("duplicateKey");
  const result = isWriting(transaction)
    ? expectResult(
      await client.command(withoutForgotten(transaction, client.node.keptFrom), wait),
      "transaction",
    )
    : await readTransaction(client, transaction, isSerializable(client, request));
  return transactionResponse(result, client.header(result.revision), client.node.leaseIds);
}

async function compact(
  client: EtcdClient,
  { revision }: CompactionRequest,
  wait: Wait,
): Promise<Sendable<HeaderResponse>> {
  const command = { type: "compact", revision: Math.max(0, revision) } as const;
  const result = expectResult(await client.command(command, wait), "history");
  return { header: client.header(result.revision) };
}

/** Carries out one step as a transaction. */
async function carryOut<Type extends "put" | "delete">(
  client: EtcdClient,
  step: KvOperation & { readonly type: Type },
  type: Type,
  wait: Wait,
): Promise<Extract<KvOperationResult, { readonly type: Type }>> {
  const transaction: KvTransaction = { type: "transaction", compares: [], then: [step], else: [] };
  const { results } = expectResult(await client.command(transaction, wait), "transaction");
  return results[0] as Extract<KvOperationResult, { readonly type: typeof type }>;
}

/** One that writes nothing: it enters no log, and is answered by this node. */
async function readTransaction(
  client: EtcdClient,
  transaction: KvTransaction,
  isSerializable: boolean,
): Promise<KvTransactionResult> {
  return await readWhole(client, true, async (isAtOnce) => {
    const asked = client.query(transaction, { isSerializable: isAtOnce || isSerializable });
    return await wholeRanges(
      client,
      transaction,
      expectResult(await asked, "transaction"),
      isAtOnce,
    );
  });
}

/** Reads what is missing of the ranges in a transaction. */
async function wholeRanges(
  client: EtcdClient,
  { then, else: otherwise }: KvTransaction,
  found: KvTransactionResult,
  isAtOnce: boolean,
): Promise<KvTransactionResult> {
  const results: KvOperationResult[] = [];
  for (const [index, step] of (found.succeeded ? then : otherwise).entries()) {
    const result = found.results[index]!;
    if (step.type === "range" && result.type === "range") {
      checkRevision(client, step, found.revision);
      results.push(await wholeRange(client, step, result, isAtOnce));
    } else if (step.type === "transaction" && result.type === "transaction") {
      results.push(await wholeRanges(client, step, result, isAtOnce));
    } else results.push(result);
  }
  return { ...found, results };
}

/**
 * The store can read some revisions that an etcd does not have: the one before those that it keeps,
 * and the indexes behind its last change.
 */
function checkRevision({ node }: EtcdClient, { revision }: KvRange, lastChange: Index): void {
  // An empty store says that it is at 1, as an etcd is.
  if (revision > Math.max(1, lastChange)) throw etcdError("futureRevision");
  if (revision > 0 && revision < node.keptFrom) throw etcdError("compacted");
}

/** The first revision there is: it was before any command. */
const REVISION_FIRST = 1;

/**
 * The same transaction, which asks for a revision that is forgotten where it asked for the one
 * before those that are kept. What it reads is judged when it is applied, and only in the branch
 * that is taken.
 */
function withoutForgotten(transaction: KvTransaction, keptFrom: Index): KvTransaction {
  const adapt = (step: KvOperation): KvOperation => {
    if (step.type === "transaction") return withoutForgotten(step, keptFrom);
    const isForgotten = step.type === "range" && step.revision > 0 && step.revision < keptFrom;
    return isForgotten ? { ...step, revision: REVISION_FIRST } : step;
  };
  const { then, else: otherwise } = transaction;
  return { ...transaction, then: then.map(adapt), else: otherwise.map(adapt) };
}

/**
 * Reads the newest revision, and page after page what there is as of it; begins anew where that one
 * is forgotten before the last page. An etcd forgets nothing that is being read: so the last time
 * all is read at once.
 */
async function readWhole<Result>(
  client: EtcdClient,
  isNewest: boolean,
  read: (isAtOnce: boolean) => Promise<Result>,
): Promise<Result> {
  for (let reads = 1;; reads += 1) {
    try {
      if (reads < READS_MAX) return await read(false);
      return await RangeTurns.at(client.node).pass(async () => {
        // What this node answers as it is comes without a turn for others.
        await catchUp(client);
        return await read(true);
      });
    } catch (error) {
      const isForgotten = error instanceof EtcdError &&
        error.message === etcdError("compacted").message;
      if (!isForgotten || !isNewest || reads === READS_MAX) throw error;
    }
  }
}

/**
 * Whether this node may answer a range as it is. Where it has not come to the revision that is
 * asked for, its client has heard of that from another node: etcd's transactions in software read
 * so.
 */
function isForThisNode({ node }: EtcdClient, { serializable, revision }: RangeRequest): boolean {
  return serializable && revision <= node.lastChange;
}

/** The same of a transaction that reads: every range has to allow it. */
function isSerializable(client: EtcdClient, { success, failure }: TxnRequest): boolean {
  const steps: readonly RequestOp[] = [...success, ...failure];
  return steps.length > 0 &&
    steps.every(({ requestRange: range }) => range !== undefined && isForThisNode(client, range));
}

async function namedLeases(client: EtcdClient, ids: readonly bigint[]): Promise<NamedLeases> {
  const leases = new Map<bigint, number>();
  for (const id of ids) leases.set(id, await ownLeaseIdInStep(client, id));
  return leases;
}
