/**
 * Finds the locks and the `once` jobs below a prefix. It scans the keys that the store has indexed
 * for this purpose. It reads no key outside the prefix, which the caller has authorized.
 *
 * @module
 */
import { scanPrefixPages } from "../../../client/key_value/scan_prefix.ts";
import { parseLockHolder } from "../../../client/key_value/lock_holder.ts";
import type { Proposer } from "../../../client/proposer.ts";
import {
  countHolders,
  isLockQueueKey,
  LIMIT_SUFFIX,
  limitOfEntry,
  readLimitKey,
} from "../../../client/recipes/lock.ts";
import {
  inspectJob,
  jobKeys,
  parseRun,
  readJob,
  RECORD_SUFFIX,
  startedWallMsOf,
} from "../../../client/recipes/once_record.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { KEY_BYTES_MAX } from "../../../base/limits.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import type { KvEntry, KvItem } from "../../../wire/key_value/kv_messages.ts";
import type {
  LiveJob,
  LiveLock,
  LiveLockClient,
  LiveLocks,
} from "../../../wire/pages/live_keys.ts";
import { hasAnyPrefix } from "./key_access.ts";
import { keyText, lastSegmentStart, valueLabel } from "./key_names.ts";
import { type KeyReader, readLease } from "./key_reads.ts";

export interface LockScanner extends KeyReader {
  readonly client: Proposer;
  /** True after the time for the scan has passed. */
  readonly isPastDeadline: () => boolean;
}

/** The maximum number of locks, and of jobs, in one response. */
const FOUND_MAX = 200;
/** The maximum number of clients listed for one lock. Each costs a read. */
const CLIENTS_MAX = 10;
const HOLDER_BYTES = 200;

interface LockQueueSummary {
  /** The name of the lock, followed by a slash. */
  readonly prefix: Uint8Array;
  readonly entries: KvEntry[];
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Finds the locks and jobs below a prefix. It stops early at a count limit or a deadline. */
export async function scanLocks(scanner: LockScanner, prefix: Uint8Array): Promise<LiveLocks> {
  const queues = new Map<string, LockQueueSummary>();
  const jobNames: string[] = [];
  let scannedKeys = 0;
  let stoppedAt: Uint8Array | null = null;
  const pages = scanPrefixPages(scanner.client, prefix, () => scanner.options, {
    onlyLockKeys: true,
  });
  scan: for await (const entries of pages) {
    for (const entry of entries) {
      if (queues.size >= FOUND_MAX || jobNames.length >= FOUND_MAX || scanner.isPastDeadline()) {
        stoppedAt = entry.key;
        break scan;
      }
      scannedKeys += 1;
      if (entry.leaseId !== 0) await addToLockQueue(scanner, queues, entry);
      if (entry.key.at(-1) !== RECORD_END) continue;
      const name = await jobNameForKey(scanner, entry.key);
      if (name !== null) jobNames.push(name);
    }
  }
  // The holder is unknown if a part of the queue is outside the scanned keys.
  const isScanned = (queue: Uint8Array): boolean =>
    hasAnyPrefix(queue, [prefix]) && (stoppedAt === null || !hasAnyPrefix(stoppedAt, [queue]));
  const whole = [...queues.values()].filter((queue) => isScanned(queue.prefix));
  const locks = await Promise.all(whole.map((queue) => readLiveLock(scanner, queue)));
  const jobs = await Promise.all(jobNames.map((name) => readLiveJob(scanner, name, prefix)));
  return {
    locks: locks.filter((lock) => lock !== null),
    jobs: jobs.filter((job) => job !== null),
    scannedKeys,
    isComplete: stoppedAt === null,
  };
}

/** Only a key that ends with this byte is decoded, which keeps the scan fast. */
const RECORD_END = RECORD_SUFFIX.charCodeAt(RECORD_SUFFIX.length - 1);

async function addToLockQueue(
  { store, options }: LockScanner,
  queues: Map<string, LockQueueSummary>,
  entry: KvEntry,
): Promise<void> {
  const start = lastSegmentStart(entry.key);
  // `isLockQueueKey` also accepts a limit and a request to break a lock, whose last level is not a number.
  const isNumbered = /^-?[0-9a-f]+$/.test(decoder.decode(entry.key.subarray(start)));
  if (!isNumbered || !await isLockQueueKey(store, entry, options)) return;
  const prefix = entry.key.slice(0, start);
  const id = keyText(prefix);
  const queue = queues.get(id) ?? { prefix, entries: [] };
  queues.set(id, queue);
  queue.entries.push(entry);
}

/** Returns the limit of each holder. Reads the entries, oldest first, until one has to wait. */
async function readHolderLimits(
  { store, options }: LockScanner,
  entries: readonly KvEntry[],
): Promise<number[]> {
  const queue: { readonly limit: number }[] = [];
  for (const { key, createRevision } of entries) {
    const item = await readLimitKey(store, joinBytes([key, encoder.encode(LIMIT_SUFFIX)]), options);
    queue.push({ limit: limitOfEntry(createRevision, item) });
    if (countHolders(queue) < queue.length) break;
  }
  return queue.slice(0, countHolders(queue)).map(({ limit }) => limit);
}

/** Returns null if the first holder has released the lock since the scan. */
async function readLiveLock(
  scanner: LockScanner,
  { prefix, entries }: LockQueueSummary,
): Promise<LiveLock | null> {
  const queue = entries.toSorted((one, other) => one.createRevision - other.createRevision);
  const limits = await readHolderLimits(scanner, queue);
  const holders = limits.length;
  const items = await Promise.all(
    queue.slice(0, CLIENTS_MAX).map(({ key }) => scanner.store.getItem(key, scanner.options)),
  );
  const lease = items[0] ? await readLease(scanner, queue[0]!.leaseId) : null;
  return lease && {
    name: scanner.names.linkTo(prefix, prefix.length > 1 ? prefix.subarray(0, -1) : prefix),
    expiresInMs: lease.remainingMs,
    limit: Math.min(...limits),
    holders,
    waiters: queue.length - holders,
    queue: items.flatMap((item, at) => item === null ? [] : lockClient(item, at < holders)),
  };
}

function lockClient({ value, createRevision }: KvItem, isHolder: boolean): LiveLockClient {
  const sinceMs = Date.parse(parseLockHolder(value)?.since ?? "");
  return {
    name: holderText(value),
    token: createRevision,
    sinceMs: Number.isNaN(sinceMs) ? null : sinceMs,
    isHolder,
  };
}

async function jobNameForKey(
  { store, options }: LockScanner,
  key: Uint8Array,
): Promise<string | null> {
  const text = toText(key);
  if (!text?.endsWith(RECORD_SUFFIX)) return null;
  const name = text.slice(0, -RECORD_SUFFIX.length);
  // No job can have this name, and the store would reject a request for its other keys.
  if (encoder.encode(jobKeys(name).markers.failed).length > KEY_BYTES_MAX) return null;
  const item = await store.getItem(key, options);
  return item !== null && parseRun(item) !== null ? name : null;
}

async function readLiveJob(
  { store, names, options }: LockScanner,
  name: string,
  prefix: Uint8Array,
): Promise<LiveJob | null> {
  const { state: { last }, isInterrupted } = hasAnyPrefix(encoder.encode(`${name}/`), [prefix])
    ? await inspectJob(store, name, options)
    : { state: await readJob(store, name, options), isInterrupted: false };
  const record = encoder.encode(name + RECORD_SUFFIX);
  return last && {
    name: names.linkTo(record, name === "" ? record : encoder.encode(name)),
    state: isInterrupted ? "interrupted" : last.state,
    by: holderText(encoder.encode(typeof last.by === "string" ? last.by : "")),
    startedMs: startedWallMsOf(last),
    attempts: last.attempts,
    failures: last.failures,
  };
}

function holderText(value: Uint8Array): string {
  const holder = parseLockHolder(value);
  const shown = typeof holder?.pid === "number"
    ? encoder.encode(`process ${holder.pid} on ${holder.host}`)
    : value;
  return valueLabel(shown, HOLDER_BYTES);
}
