/**
 * The service KV of etcd's API: reads and writes keys, alone and in transactions.
 *
 * Every request comes here, by gRPC or as JSON. It is checked first: `checkPut`, `checkRange` and
 * `checkTransaction` have what is wrong with one whatever the store holds, in etcd's order, so that
 * a request with several faults is told the same one. Only then do the three most frequent take a
 * fast path: a plain put, the range of one key, and the transaction that Kubernetes writes by.
 *
 * @module
 */
import { isSameBytes } from "../../../../base/bytes.ts";
import { KEY_BYTES_MAX, TRANSACTION_STEPS_MAX, VALUE_BYTES_MAX } from "../../../../base/limits.ts";
import { findRepeatedKey } from "../../../../core/state_machine/key_value/transaction_fault.ts";
import type { Bytes, Index } from "../../../../base/types.ts";
import {
  HotResponses,
  readHotPut,
  readHotRange,
  readHotTransaction,
} from "../../../../core/wire/etcd/hot_codec.ts";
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
} from "../../../../core/wire/etcd/key_value_messages.ts";
import { encodeKvCommand } from "../../../../core/wire/messages/kv_codec.ts";
import {
  encodeGet,
  encodePlainPut,
  readGetResult,
  readPutResult,
} from "../../../../core/wire/messages/kv_codec.ts";
import {
  type KvOperation,
  type KvOperationResult,
  type KvPut,
  type KvPutOperation,
  type KvRange,
  type KvRangeResult,
  type KvTransaction,
  type KvTransactionResult,
  NO_CONDITION,
} from "../../../../core/wire/messages/kv_messages.ts";
import { isWriting } from "../../../../core/wire/messages/kv_transaction_codec.ts";
import type { Sendable } from "../../../../core/wire/protobuf/message_type.ts";
import { catchUp, type EtcdClient, type ResultTaker } from "../cluster/etcd_client.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import { ownLeaseId, ownLeaseIdInStep } from "../cluster/etcd_leases.ts";
import { expectResult } from "../cluster/refusal.ts";
import { type EtcdCalls, type Reply, sendWhenThere, unary, type Wait } from "../etcd_calls.ts";
import { EtcdError, etcdError } from "../etcd_error.ts";
import {
  deleteOf,
  deleteResponse,
  etcdKeyValue,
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
      readUsual: readHotRange,
      answer: range,
    }),
    "etcdserverpb.KV/Put": unary({
      request: PutRequest,
      response: PutResponse,
      json: ["kv/put"],
      readUsual: readHotPut,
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
      readUsual: readHotTransaction,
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

/** @throws {EtcdError} If a request names no key. */
export function checkKey({ key }: { readonly key: Uint8Array }): void {
  if (key.length === 0) throw etcdError("emptyKey");
}

/** The rules for every Range, alone or as a step of a transaction. */
export function checkRange(range: RangeRequest): void {
  checkKey(range);
}

/** The rules for every Put, alone or as a step of a transaction, whether that is taken or not. */
function checkPut(put: PutRequest): void {
  checkKey(put);
  if (put.ignoreValue && put.value.length > 0) throw etcdError("valueProvided");
  if (put.ignoreLease && put.lease !== 0n) throw etcdError("leaseProvided");
  if (put.value.length > VALUE_BYTES_MAX) throw etcdError("requestTooLarge");
}

/**
 * Looks at all but whether a key is written twice.
 *
 * @param stepsMax What the transactions around this one leave to it.
 */
function checkTransaction(
  { compare, success, failure }: TxnRequest,
  stepsMax: number = TRANSACTION_STEPS_MAX,
): void {
  const steps = Math.max(compare.length, success.length, failure.length);
  if (steps > stepsMax) throw etcdError("tooManyOperations");
  for (const one of compare) checkKey(one);
  for (const step of success) checkStep(step, stepsMax - steps);
  for (const step of failure) checkStep(step, stepsMax - steps);
}

function checkStep(step: RequestOp, stepsMax: number): void {
  const { requestRange, requestPut, requestDeleteRange, requestTxn } = step;
  if (requestPut !== undefined) checkPut(requestPut);
  else if (requestRange !== undefined) checkRange(requestRange);
  else if (requestDeleteRange !== undefined) checkKey(requestDeleteRange);
  else if (requestTxn !== undefined) checkTransaction(requestTxn, stepsMax);
  else throw etcdError("keyNotFound");
}

function range(
  client: EtcdClient,
  request: RangeRequest,
  reply: Reply<RangeResponse>,
): Promise<Sendable<RangeResponse>> | null {
  checkRange(request);
  if (!isPlainRange(request)) return anyRange(client, request);
  const taker = new FastAnswer(PLAIN_RANGE, client, request, reply);
  client.ask(encodeGet(request.key), request.serializable, taker);
  return null;
}

async function anyRange(
  client: EtcdClient,
  request: RangeRequest,
): Promise<Sendable<RangeResponse>> {
  const wanted = rangeOf(request);
  const result = await readWhole(client, wanted.revision === 0, async (isAtOnce) => {
    const isSerializable = isAtOnce || isForThisNode(client, request);
    const first = await firstPage(client, { wanted, isSerializable });
    return await wholeRange(client, wanted, first, isAtOnce);
  });
  return rangeResponse(result, client.header(result.revision), client.node.leaseIds);
}

/** Reads as much of a range as the store answers at once. */
export async function firstPage(
  client: EtcdClient,
  { wanted, isSerializable }: { readonly wanted: KvRange; readonly isSerializable: boolean },
): Promise<KvRangeResult> {
  const first = expectResult(await client.query(wanted, { isSerializable }), "range");
  checkRevision(client, wanted, first.revision);
  return first;
}

function put(
  client: EtcdClient,
  request: PutRequest,
  reply: Reply<PutResponse>,
): Promise<Sendable<PutResponse>> | null {
  checkPut(request);
  if (!isPlainPut(request)) return anyPut(client, request, reply);
  const taker = new FastAnswer(PLAIN_PUT, client, request, reply);
  client.propose(encodePlainPut(request.key, request.value), taker);
  return null;
}

async function anyPut(
  client: EtcdClient,
  request: PutRequest,
  wait: Wait,
): Promise<Sendable<PutResponse>> {
  const { lease } = request;
  const leases = new Map(lease === 0n ? [] : [[lease, await ownLeaseId(client, lease)]]);
  const { revision, previous } = await putStep(client, putOf(request, leases), wait);
  return putResponse({ previous }, client.header(revision), client.node.leaseIds);
}

/** The command put costs less than a transaction of one step, and can do less. */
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

function transact(
  client: EtcdClient,
  request: TxnRequest,
  reply: Reply<TxnResponse>,
): Promise<Sendable<TxnResponse>> | null {
  checkTransaction(request);
  const command = conditionalPutOf(request);
  if (command === null) return anyTransaction(client, request, reply);
  client.propose(encodeKvCommand(command), new FastAnswer(CONDITIONAL_PUT, client, request, reply));
  return null;
}

async function anyTransaction(
  client: EtcdClient,
  request: TxnRequest,
  wait: Wait,
): Promise<Sendable<TxnResponse>> {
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
  const result = await client.command(command, wait);
  // The store has nothing before the first revision, and refuses to forget it; an etcd agrees.
  const keepsAll = result.type === "futureRevision" ||
    (result.type === "compacted" && result.keptFrom <= REVISION_FIRST);
  if (keepsAll && revision >= 0 && revision <= REVISION_FIRST) {
    return { header: client.header(result.revision) };
  }
  return { header: client.header(expectResult(result, "history").revision) };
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
        error.kind === "compacted";
      if (!isForgotten || !isNewest || reads === READS_MAX) throw error;
    }
  }
}

/**
 * Whether this node may answer a range as it is. Where it has not come to the revision that is
 * asked for, its client has heard of that from another node: etcd's transactions in software read
 * so.
 */
export function isForThisNode(
  { node }: EtcdClient,
  { serializable, revision }: RangeRequest,
): boolean {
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

/** Whether a put has nothing but a key, which the store takes, and a value. */
function isPlainPut({ key, lease, prevKv, ignoreValue, ignoreLease }: PutRequest): boolean {
  return key.length <= KEY_BYTES_MAX && lease === 0n && !prevKv && !ignoreValue && !ignoreLease;
}

/** Whether a range asks for one key as it is now, with its value. */
function isPlainRange(request: RangeRequest): boolean {
  return request.rangeEnd === undefined && request.limit === 0 && request.revision === 0 &&
    !request.keysOnly && !request.countOnly &&
    request.minModRevision === 0 && request.maxModRevision === 0 &&
    request.minCreateRevision === 0 && request.maxCreateRevision === 0;
}

/**
 * The transaction that Kubernetes writes everything by, as a conditional put: that costs the
 * cluster no more than a plain one. It puts a key where its revision is still the same, and else
 * does nothing but read it. Null for any other.
 */
export function conditionalPutOf({ compare, success, failure }: TxnRequest): KvPut | null {
  if (compare.length !== 1 || success.length !== 1 || failure.length > 1) return null;
  const { key, rangeEnd, target, result, modRevision: revision = 0 } = compare[0]!;
  if (target !== "MOD" || result !== "EQUAL" || rangeEnd.length > 0 || revision < 0) return null;
  const put = success[0]!.requestPut;
  if (put === undefined || !isPlainPut(put) || !isSameBytes(put.key, key)) return null;
  if (failure.length === 1) {
    const range = failure[0]!.requestRange;
    if (range === undefined || !isPlainRange(range) || !isSameBytes(range.key, key)) return null;
  }
  const condition = { type: "revision", revision } as const;
  return { type: "put", key, value: put.value, condition, returnPrevious: false };
}

/** How the result of a simple command or query becomes the response to a request. */
interface FastPath<Request, Response> {
  /** Is called as the store answers, and keeps no bytes. Null where the result is not simple. */
  respond(
    result: Uint8Array,
    client: EtcdClient,
    request: Request,
  ): Sendable<Response> | Uint8Array | null;
  /** Answers then: nothing has happened. */
  otherwise(client: EtcdClient, request: Request, wait: Wait): Promise<Sendable<Response>>;
}

const PLAIN_PUT: FastPath<PutRequest, PutResponse> = {
  respond(result, { node }) {
    const done = readPutResult(result);
    return done && responsesOf(node).put(done.revision, node.term);
  },
  otherwise: anyPut,
};

const PLAIN_RANGE: FastPath<RangeRequest, RangeResponse> = {
  respond(result, client, { key }) {
    const item = readGetResult(result);
    if (item === null) return null;
    // A get tells neither the lease nor the last change: they are the node's at this moment.
    const { node } = client;
    const leaseId = node.leaseOf(key);
    if (leaseId === 0 || !item.found) {
      const header = { revision: Math.max(1, node.lastChange), raftTerm: node.term };
      return responsesOf(node).range(key, item, header);
    }
    const entry = { ...item, key: key as Bytes, value: item.value.slice(), leaseId };
    return { header: client.header(), kvs: [etcdKeyValue(entry, node.leaseIds)], count: 1 };
  },
  otherwise: anyRange,
};

/** Where the compare has failed, the whole transaction says what is there. */
const CONDITIONAL_PUT: FastPath<TxnRequest, TxnResponse> = {
  respond(result, { node }) {
    const done = readPutResult(result);
    return done && responsesOf(node).transaction(done.revision, node.term);
  },
  otherwise: anyTransaction,
};

/** A request on a fast path: one object, and neither a promise nor a closure. */
class FastAnswer<Request, Response> implements ResultTaker {
  readonly #path: FastPath<Request, Response>;
  readonly #client: EtcdClient;
  readonly #request: Request;
  readonly #reply: Reply<Response>;

  constructor(
    path: FastPath<Request, Response>,
    client: EtcdClient,
    request: Request,
    reply: Reply<Response>,
  ) {
    this.#path = path;
    this.#client = client;
    this.#request = request;
    this.#reply = reply;
  }

  get isGone(): boolean {
    return this.#reply.aborted;
  }

  answered(result: Uint8Array): void {
    const reply = this.#reply;
    const response = this.#path.respond(result, this.#client, this.#request);
    if (response !== null) reply.send(response);
    // To ask again would take a second entry, and may write what its client has given up.
    else if (reply.aborted) reply.fail(etcdError("timedOut"));
    else sendWhenThere(this.#path.otherwise(this.#client, this.#request, reply), reply);
  }

  failed(error: EtcdError): void {
    this.#reply.fail(error);
  }
}

/** Those of each node; a cluster that has not formed has no id yet. */
const hotResponses = new WeakMap<EtcdNode, HotResponses>();

function responsesOf(node: EtcdNode): HotResponses {
  const known = hotResponses.get(node);
  if (known !== undefined) return known;
  const made = new HotResponses({ clusterId: node.clusterId, memberId: BigInt(node.nodeId) });
  hotResponses.set(node, made);
  return made;
}
