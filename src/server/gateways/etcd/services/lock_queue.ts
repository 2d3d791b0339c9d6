/**
 * The queues for locks and elections. Whoever wants a turn puts a key below the name, which belongs
 * to a lease: `NAME/LEASE`, with the id of the lease in hexadecimal. It is the turn of the key that
 * was created first. Most clients of etcd do this by themselves, and so does this project's own
 * (client/recipes/lock.ts): they all wait for each other, and for those who ask a service.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import { ETCD_LOCK_TTL_MS } from "../../../../base/limits.ts";
import { keyRange, prefixRange } from "../../../../core/state_machine/key_value/key_range.ts";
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
} from "../../../../core/wire/messages/kv_messages.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { grantLease, ownLeaseId } from "../cluster/etcd_leases.ts";
import { expectResult } from "../cluster/refusal.ts";
import { etcdError } from "../etcd_error.ts";
import { LastingWatch } from "../watches/lasting_watch.ts";

/** A place in a queue, first of all now. */
export interface Turn {
  readonly key: Uint8Array;
  /** By the id that clients of etcd know. */
  readonly lease: bigint;
  /** When the key was created: greater than that of everybody before. */
  readonly token: Index;
  /** The last change of all when it was found to be first. */
  readonly revision: Index;
}

/** What somebody wants a turn for. */
export interface Candidate {
  readonly name: Uint8Array;
  /** By the id that clients of etcd know; 0 for a new one that nobody keeps alive. */
  readonly lease: bigint;
  /** What others read; null to leave it as it is where the lease has a place already. */
  readonly value: Uint8Array | null;
}

const NO_BYTES = new Uint8Array(0);
const encoder = new TextEncoder();

/** The keys of all who want a turn. */
export function queueOf(name: Uint8Array): KvKeys {
  return prefixRange(joinBytes([name, encoder.encode("/")]));
}

/** Reads which of some keys was created first, as of a revision; 0 for now. */
export function firstOf(keys: KvKeys, revision: Index = 0): KvRange {
  return {
    ...PLAIN_RANGE,
    keys,
    revision,
    limit: 1,
    order: { by: "createRevision", descending: false },
  };
}

/** The key that such a read has found. */
function foundBy(result: KvOperationResult | undefined): KvEntry | undefined {
  return result?.type === "range" ? result.entries[0] : undefined;
}

/** Does something where a key is still the one that was created then; 0: where there is none. */
export function whereCreated(
  key: Uint8Array,
  createRevision: Index,
  then: KvOperation,
  otherwise: readonly KvOperation[] = [],
): KvTransaction {
  const isSame: KvCompare = {
    keys: keyRange(key),
    target: "createRevision",
    relation: "=",
    operand: createRevision,
  };
  return { type: "transaction", compares: [isSame], then: [then], else: otherwise };
}

/** Writes what somebody says who has a place. */
export function putPlace(key: Uint8Array, value: Uint8Array, leaseId: Index): KvPutOperation {
  const lifetime = { type: "lease", leaseId } as const;
  const isPlain = { returnPrevious: false, keepValue: false, keepLease: false };
  return { type: "put", key, value, ...isPlain, lifetime };
}

/** Gives up a place; tells the last revision. */
export async function leave(client: EtcdClient, key: Uint8Array, token: Index): Promise<Index> {
  const remove = { type: "delete", keys: keyRange(key), returnPrevious: false } as const;
  const left = await client.command(whereCreated(key, token, remove));
  return expectResult(left, "transaction").revision;
}

/**
 * Waits for a turn, behind all who came before. A lease that has a place keeps it.
 *
 * @param signal Aborted when nobody waits any more: a new place is given up then.
 */
export async function awaitTurn(
  client: EtcdClient,
  candidate: Candidate,
  signal: AbortSignal,
): Promise<Turn> {
  const { lease } = candidate;
  if (lease !== 0n) return await turnOf(client, candidate, await ownLeaseId(client, lease), signal);
  const { id: leaseId } = await grantLease(client, {
    type: "leaseGrant",
    ttlMs: ETCD_LOCK_TTL_MS,
  });
  try {
    return await turnOf(client, candidate, leaseId, signal);
  } catch (error) {
    // Nobody knows of the lease, and its place ends with it.
    await client.command({ type: "leaseRevoke", leaseId }).catch(() => {});
    throw error;
  }
}

async function turnOf(
  client: EtcdClient,
  { name, lease: wantedLease, value }: Candidate,
  leaseId: Index,
  signal: AbortSignal,
): Promise<Turn> {
  const lease = wantedLease === 0n ? client.node.leaseIds.theirs(leaseId) : wantedLease;
  const key = joinBytes([name, encoder.encode(`/${lease.toString(16)}`)]);
  const put = putPlace(key, value ?? NO_BYTES, leaseId);
  // Goes through also where nobody waits any more: only a place that is known can be given up.
  const asked = await client.command(whereCreated(key, 0, put, [firstOf(keyRange(key))]));
  const { succeeded: isNew, revision, results } = expectResult(asked, "transaction");
  const token = isNew ? revision : foundBy(results[0])!.createRevision;
  try {
    if (!isNew && value !== null) await client.command(whereCreated(key, token, put));
    return { key, lease, token, revision: await untilFirst(client, { name, key, token }, signal) };
  } catch (error) {
    // Where that is not possible the place ends with its lease.
    if (isNew && wantedLease !== 0n) await leave(client, key, token).catch(() => {});
    throw error;
  }
}

async function untilFirst(
  client: EtcdClient,
  { name, key, token }: { readonly name: Uint8Array } & Pick<Turn, "key" | "token">,
  signal: AbortSignal,
): Promise<Index> {
  const lastBefore: KvRange = {
    ...firstOf(queueOf(name)),
    withValues: false,
    order: { by: "createRevision", descending: true },
    createRevisionMax: token - 1,
  };
  for (;;) {
    signal.throwIfAborted();
    const looked = await client.query(whereCreated(key, token, lastBefore));
    const { succeeded: isThere, results, revision } = expectResult(looked, "transaction");
    // The lease has ended meanwhile, or somebody has taken the place away.
    if (!isThere) throw etcdError("leaseNotFound");
    const before = foundBy(results[0]);
    if (before === undefined) return revision;
    const watched = { keys: keyRange(before.key), from: revision + 1, signal };
    await untilChange(client, watched, isGone);
  }
}

/** Whether a key is not any more what it was: one that goes may come again at the same revision. */
export function isGone({ op, createRevision, revision }: KvChange): boolean {
  return op !== "put" || createRevision === revision;
}

/** What {@linkcode untilChange} hears of. */
export interface WatchedChanges {
  readonly keys: KvKeys;
  readonly from: Index;
  readonly signal: AbortSignal;
  /** Whether it takes more now; always unless given. */
  readonly takesMore?: () => boolean;
}

/**
 * Hears what changes until it has heard enough.
 *
 * @returns The revision of that change; 0 where that is not known, as the history has passed.
 */
export function untilChange(
  client: EtcdClient,
  { keys, from, signal, takesMore }: WatchedChanges,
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
    const watch = new LastingWatch(client, wanted, {
      get takesMore() {
        return takesMore?.() ?? true;
      },
      changed: (changes) => {
        const enough = changes.find(isEnough);
        if (enough !== undefined) found(enough.revision);
      },
      passed: () => found(0),
      refused: (error) => {
        end();
        reject(error);
      },
    });
    signal.addEventListener("abort", abort);
    watch.begin();
  });
}
