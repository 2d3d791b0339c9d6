/**
 * The wait queues behind locks and elections.
 *
 * A client joins a queue by putting the key `NAME/LEASE`, attached to its lease. `LEASE` is the
 * lease id in hexadecimal. The key with the lowest create revision holds the lock.
 *
 * Most etcd client libraries, and client/recipes/lock.ts, implement this protocol themselves and
 * share these queues.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import { ETCD_LOCK_TTL_MS } from "../../../../base/limits.ts";
import { prefixRange, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import type { Index } from "../../../../base/types.ts";
import {
  type KvChange,
  type KvCompare,
  type KvEntry,
  type KvKeys,
  type KvOperation,
  type KvOperationResult,
  type KvPutOperation,
  type KvRange,
  type KvTransaction,
  PLAIN_RANGE,
} from "../../../../wire/key_value/kv_messages.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { grantLease, toStoreLeaseId } from "../cluster/etcd_leases.ts";
import { expectResult } from "../cluster/refusal.ts";
import { etcdError } from "../etcd_error.ts";
import { ResumingWatch } from "../watches/resuming_watch.ts";

/** The queue entry that holds the lock. */
export interface LockHolderEntry {
  readonly key: Uint8Array;
  /** The etcd lease id. */
  readonly lease: bigint;
  /** Fencing token: the key's create revision. */
  readonly fencingToken: Index;
  /** The store's revision when the entry was found at the front of the queue. */
  readonly revision: Index;
}

export interface LockCandidate {
  readonly name: Uint8Array;
  /** The etcd lease id. If 0, a new lease is granted, which is never renewed. */
  readonly lease: bigint;
  /** Null keeps the current value if the lease already has a key in the queue. */
  readonly value: Uint8Array | null;
}

const NO_BYTES = new Uint8Array(0);
const encoder = new TextEncoder();

export function queueKeyRange(name: Uint8Array): KvKeys {
  return prefixRange(joinBytes([name, encoder.encode("/")]));
}

/** Queries the key with the lowest create revision. A `revision` of 0 reads the current state. */
export function oldestKeyQuery(keys: KvKeys, revision: Index = 0): KvRange {
  const order = { by: "createRevision", descending: false } as const;
  return { ...PLAIN_RANGE, keys, revision, limit: 1, order };
}

function firstEntry(result: KvOperationResult | undefined): KvEntry | undefined {
  return result?.type === "range" ? result.entries[0] : undefined;
}

/**
 * Returns a transaction that runs `then` if the key has this create revision, and else `otherwise`.
 * A `createRevision` of 0 means that the key must not exist.
 */
export function ifCreateRevision(
  key: Uint8Array,
  createRevision: Index,
  then: KvOperation,
  otherwise: readonly KvOperation[] = [],
): KvTransaction {
  const isSame: KvCompare = {
    keys: singleKeyRange(key),
    target: "createRevision",
    relation: "=",
    operand: createRevision,
  };
  return { type: "transaction", compares: [isSame], then: [then], else: otherwise };
}

/** Returns the operation that puts a key with a lease. It does not run the operation. */
export function putEntry(key: Uint8Array, value: Uint8Array, leaseId: Index): KvPutOperation {
  const lifetime = { type: "lease", leaseId } as const;
  const isPlain = { returnPrevious: false, keepValue: false, keepLease: false };
  return { type: "put", key, value, ...isPlain, lifetime };
}

/** Deletes the queue key if its create revision is still `token`. Returns the store's revision. */
export async function leaveQueue(
  client: EtcdClient,
  key: Uint8Array,
  token: Index,
): Promise<Index> {
  const remove = { type: "delete", keys: singleKeyRange(key), returnPrevious: false } as const;
  const left = await client.command(ifCreateRevision(key, token, remove));
  return expectResult(left, "transaction").revision;
}

/**
 * Joins the queue and waits until the candidate is first. If the lease already has a key in the
 * queue, that key keeps its position.
 *
 * @param signal Cancels the wait. A queue key that this call created is then deleted.
 */
export async function awaitTurn(
  client: EtcdClient,
  candidate: LockCandidate,
  signal: AbortSignal,
): Promise<LockHolderEntry> {
  const { lease } = candidate;
  if (lease !== 0n) {
    return await enqueueAndWait(client, candidate, await toStoreLeaseId(client, lease), signal);
  }
  const { id: leaseId } = await grantLease(client, { type: "leaseGrant", ttlMs: ETCD_LOCK_TTL_MS });
  try {
    return await enqueueAndWait(client, candidate, leaseId, signal);
  } catch (error) {
    // The client does not know this lease. Revoking it also deletes the queue key.
    await client.command({ type: "leaseRevoke", leaseId }).catch(() => {});
    throw error;
  }
}

async function enqueueAndWait(
  client: EtcdClient,
  { name, lease: wantedLease, value }: LockCandidate,
  leaseId: Index,
  signal: AbortSignal,
): Promise<LockHolderEntry> {
  const lease = wantedLease === 0n ? client.node.leaseIds.theirs(leaseId) : wantedLease;
  const key = joinBytes([name, encoder.encode(`/${lease.toString(16)}`)]);
  const put = putEntry(key, value ?? NO_BYTES, leaseId);
  // This command must not be cancelled, because its result is needed to delete the queue key.
  const joined = await client.command(
    ifCreateRevision(key, 0, put, [oldestKeyQuery(singleKeyRange(key))]),
  );
  const { succeeded: isNew, revision, results } = expectResult(joined, "transaction");
  const fencingToken = isNew ? revision : firstEntry(results[0])!.createRevision;
  try {
    if (!isNew && value !== null) await client.command(ifCreateRevision(key, fencingToken, put));
    return {
      key,
      lease,
      fencingToken,
      revision: await untilFirstInQueue(client, { name, key, fencingToken }, signal),
    };
  } catch (error) {
    // If the delete fails, the key is removed when its lease expires.
    if (isNew && wantedLease !== 0n) await leaveQueue(client, key, fencingToken).catch(() => {});
    throw error;
  }
}

async function untilFirstInQueue(
  client: EtcdClient,
  { name, key, fencingToken }:
    & { readonly name: Uint8Array }
    & Pick<LockHolderEntry, "key" | "fencingToken">,
  signal: AbortSignal,
): Promise<Index> {
  const lastBefore: KvRange = {
    ...oldestKeyQuery(queueKeyRange(name)),
    withValues: false,
    order: { by: "createRevision", descending: true },
    createRevisionMax: fencingToken - 1,
  };
  for (;;) {
    signal.throwIfAborted();
    const checked = await client.query(ifCreateRevision(key, fencingToken, lastBefore));
    const { succeeded: exists, results, revision } = expectResult(checked, "transaction");
    // The lease has expired, or another client has deleted the queue key.
    if (!exists) throw etcdError("leaseNotFound");
    const before = firstEntry(results[0]);
    if (before === undefined) return revision;
    const watched = { keys: singleKeyRange(before.key), fromRevision: revision + 1, signal };
    await untilChange(client, watched, isDeleted);
  }
}

/**
 * True if the key was deleted. A put can also show this, because a key can be deleted and created
 * again in the same revision.
 */
export function isDeleted({ op, createRevision, revision }: KvChange): boolean {
  return op !== "put" || createRevision === revision;
}

export interface WatchedChanges {
  readonly keys: KvKeys;
  readonly fromRevision: Index;
  readonly signal: AbortSignal;
  /** Changes are delivered only while this returns true. Default: always true. */
  readonly canAcceptMore?: () => boolean;
}

/**
 * Watches the keys until `isEnough` returns true for a change.
 *
 * @returns The revision of that change, or 0 if the watched history was compacted.
 */
export function untilChange(
  client: EtcdClient,
  { keys, fromRevision: from, signal, canAcceptMore }: WatchedChanges,
  isEnough: (change: KvChange) => boolean,
): Promise<Index> {
  return new Promise((resolve, reject) => {
    const wanted = { keys, from, withPrevious: false, withoutPuts: false, withoutDeletes: false };
    const end = (): void => {
      watch.close();
      signal.removeEventListener("abort", abort);
    };
    const abort = (): void => {
      end();
      reject(signal.reason);
    };
    const found = (revision: Index): void => {
      end();
      resolve(revision);
    };
    const watch = new ResumingWatch(client, wanted, {
      canAcceptMore: () => canAcceptMore?.() ?? true,
      changed: (changes) => {
        const enough = changes.find(isEnough);
        if (enough !== undefined) found(enough.revision);
      },
      compacted: () => found(0),
      refused: (error) => {
        end();
        reject(error);
      },
    });
    signal.addEventListener("abort", abort);
    watch.begin();
  });
}
