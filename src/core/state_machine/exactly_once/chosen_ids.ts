/**
 * The table of user-chosen request ids, from cluster format 14 on.
 *
 * The deduplication cache evicts results early if they are many or large. It can still reject the
 * retry of an evicted id by its timestamp, but a chosen id has none. This table therefore keeps
 * every chosen id, without its result. It is replicated, so it uses only log time.
 *
 * 1. An id is remembered for `windowMs`.
 * 2. A full table drops its oldest id for a new one, but only if that id is `keptMsMin` old.
 * 3. Otherwise the new id is refused, and its command is not applied.
 *
 * The records form a queue in append-only pages, so a snapshot copies none. They are also the
 * stored format. Integers are little endian:
 *
 * ```
 * | last 10 bytes of the id | command digest (4) | log index (7) | rejected (1) | log time (8) |
 * ```
 *
 * @module
 */
import { getUint32, getUint64, putUint32, putUint64 } from "../../../base/bytes.ts";
import { CHOSEN_ID_KEPT_MS_MIN, CHOSEN_IDS_MAX, REQUEST_WINDOW_MS } from "../../../base/limits.ts";
import type { Index, LogTimeMs } from "../../../base/types.ts";
import { finishHash, HASH_SEED, hashBytes, toDigest } from "../content_hash.ts";
import { COMMAND_ID_BYTES, REQUEST_ID_RANDOM_BYTES } from "../../../wire/messages/command_id.ts";
import { RequestIdIndex } from "./request_id_index.ts";

/** The bytes of a chosen id before these are zero. */
const KEY_BYTES = REQUEST_ID_RANDOM_BYTES;
const KEY_START = COMMAND_ID_BYTES - KEY_BYTES;

// Offsets within a record.
const DIGEST = KEY_BYTES;
const INDEX = DIGEST + 4;
const REJECTED = INDEX + 7;
const TIME = REJECTED + 1;
export const CHOSEN_RECORD_BYTES: number = TIME + 8;

const PAGE_RECORDS = 1024;

/** The index has one bucket of 64 bytes for this many ids. */
const IDS_PER_BUCKET = 4;
const INDEX_GROWTH_FACTOR = 4;

/** The memory for one id: its record, and its share of the index. */
export const CHOSEN_ID_MEMORY_BYTES: number = CHOSEN_RECORD_BYTES + 64 / IDS_PER_BUCKET;

/** One command drops at most this many expired ids, so that no command is slow. */
const EXPIRIES_MAX = 1024;

/** These limits must be the same on all replicas. */
export interface ChosenIdLimits {
  readonly idsMax: number;
  /** No id is dropped before this age, in log time. */
  readonly keptMsMin: number;
  /** An id counts as new after this age, in log time. */
  readonly windowMs: number;
}

const CHOSEN_ID_LIMITS: ChosenIdLimits = {
  idsMax: CHOSEN_IDS_MAX,
  keptMsMin: CHOSEN_ID_KEPT_MS_MIN,
  windowMs: REQUEST_WINDOW_MS,
};

/** The command that has used an id. */
export interface ChosenIdUse {
  readonly index: Index;
  readonly digest: number;
  readonly logTimeMs: LogTimeMs;
  /** True if the store rejected the command, which therefore changed nothing. */
  readonly isRejected: boolean;
}

export class ChosenIds {
  readonly limits: ChosenIdLimits;
  /** Only this class changes it. It is no getter, because every command reads it. */
  count = 0;
  #hash = 0;
  #pages: Uint8Array[] = [];
  /** The slot of the oldest record in the first page. */
  #firstSlot = 0;
  /** The index refers to a record by its position, which counts the added ids modulo 2^32. */
  readonly #positions = { first: 0, span: 0, count: 0 };
  /** Null while the table is empty. */
  #index: RequestIdIndex | null = null;
  #indexCapacity = 0;

  constructor(limits: ChosenIdLimits = CHOSEN_ID_LIMITS) {
    this.limits = limits;
  }

  get hash(): number {
    return this.#hash;
  }

  /** Returns the use of the id at `offset` within the window before `nowMs`, or null. */
  find(id: Uint8Array, offset: number, nowMs: LogTimeMs): ChosenIdUse | null {
    const index = this.#index;
    if (index === null) return null;
    const hash = hashKey(id, offset + KEY_START);
    for (let slot = index.firstSlot(hash); slot >= 0; slot = index.nextSlot(slot, hash)) {
      const record = this.#recordAt((index.positionAt(slot) - this.#positions.first) >>> 0);
      const logTimeMs = getUint64(record, TIME);
      // An id that was reused after the window can have an expired record too.
      if (!hasKey(record, id, offset + KEY_START) || this.#isExpired(logTimeMs, nowMs)) continue;
      const digest = getUint32(record, DIGEST) | 0;
      return { index: readIndex(record), digest, logTimeMs, isRejected: record[REJECTED] === 1 };
    }
    return null;
  }

  /** True if `add` may be called at this time. */
  hasRoom(nowMs: LogTimeMs): boolean {
    const { idsMax, keptMsMin } = this.limits;
    return this.count < idsMax || this.#oldestMs <= nowMs - keptMsMin;
  }

  /** Adds the id at `offset`. A full table drops its oldest id. */
  add(id: Uint8Array, offset: number, use: ChosenIdUse): void {
    const { index, digest, logTimeMs, isRejected } = use;
    if (this.count === this.limits.idsMax) this.#dropOldest();
    const record = this.#nextRecord();
    for (let at = 0; at < KEY_BYTES; at += 1) record[at] = id[offset + KEY_START + at]!;
    putUint32(record, DIGEST, digest >>> 0);
    // An index has at most 53 bits, so its last byte is free.
    putUint64(record, INDEX, index);
    record[REJECTED] = isRejected ? 1 : 0;
    putUint64(record, TIME, logTimeMs);
    this.#register(record);
  }

  /** Records must be restored oldest first, and must not exceed `idsMax`. */
  restoreRecord(stored: Uint8Array): void {
    const record = this.#nextRecord();
    record.set(stored);
    this.#register(record);
  }

  dropExpired(nowMs: LogTimeMs): void {
    for (let left = EXPIRIES_MAX; left > 0 && this.count > 0; left -= 1) {
      if (!this.#isExpired(this.#oldestMs, nowMs)) return;
      this.#dropOldest();
    }
  }

  /** Returns all records, oldest first, in chunks that later changes do not affect. */
  view(): Uint8Array[] {
    const end = CHOSEN_RECORD_BYTES * (this.#firstSlot + this.count);
    return this.#pages.map((page, number) => {
      const start = number === 0 ? CHOSEN_RECORD_BYTES * this.#firstSlot : 0;
      return page.subarray(start, Math.min(page.length, end - number * page.length));
    });
  }

  get #oldestMs(): LogTimeMs {
    return getUint64(this.#pages[0]!, CHOSEN_RECORD_BYTES * this.#firstSlot + TIME);
  }

  #isExpired(usedMs: LogTimeMs, nowMs: LogTimeMs): boolean {
    return usedMs < nowMs - this.limits.windowMs;
  }

  /** `rank` is 0 for the oldest record. */
  #recordAt(rank: number): Uint8Array {
    const slot = this.#firstSlot + rank;
    const start = CHOSEN_RECORD_BYTES * (slot % PAGE_RECORDS);
    const page = this.#pages[Math.floor(slot / PAGE_RECORDS)]!;
    return page.subarray(start, start + CHOSEN_RECORD_BYTES);
  }

  /** Returns the memory for a new record. The caller fills it, and passes it to `#register`. */
  #nextRecord(): Uint8Array {
    if (this.count === this.#indexCapacity) this.#growIndex();
    if (this.#firstSlot + this.count === PAGE_RECORDS * this.#pages.length) {
      this.#pages.push(new Uint8Array(PAGE_RECORDS * CHOSEN_RECORD_BYTES));
    }
    return this.#recordAt(this.count);
  }

  #register(record: Uint8Array): void {
    this.#hash = (this.#hash + hashRecord(record)) | 0;
    this.#setCount(this.count + 1);
    this.#addToIndex(record, this.count - 1);
  }

  #addToIndex(record: Uint8Array, rank: number): void {
    this.#index!.add(hashKey(record, 0), (this.#positions.first + rank) >>> 0);
  }

  #growIndex(): void {
    const capacity = Math.max(PAGE_RECORDS, INDEX_GROWTH_FACTOR * this.#indexCapacity);
    this.#index = new RequestIdIndex(this.#positions, capacity, capacity / IDS_PER_BUCKET);
    this.#indexCapacity = capacity;
    for (let rank = 0; rank < this.count; rank += 1) this.#addToIndex(this.#recordAt(rank), rank);
  }

  #dropOldest(): void {
    this.#hash = (this.#hash - hashRecord(this.#recordAt(0))) | 0;
    this.#positions.first = (this.#positions.first + 1) >>> 0;
    this.#setCount(this.count - 1);
    this.#firstSlot = (this.#firstSlot + 1) % PAGE_RECORDS;
    if (this.#firstSlot === 0) this.#pages.shift();
    if (this.count === 0) this.#freeMemory();
  }

  #setCount(count: number): void {
    this.count = count;
    this.#positions.count = count;
    this.#positions.span = count;
  }

  #freeMemory(): void {
    this.#pages = [];
    this.#firstSlot = 0;
    this.#index = null;
    this.#indexCapacity = 0;
  }
}

function readIndex(record: Uint8Array): Index {
  return getUint32(record, INDEX) + (getUint32(record, INDEX + 4) & 0xff_ffff) * 2 ** 32;
}

function hasKey(record: Uint8Array, bytes: Uint8Array, start: number): boolean {
  for (let at = 0; at < KEY_BYTES; at += 1) {
    if (record[at] !== bytes[start + at]) return false;
  }
  return true;
}

/** Never returns 0, which marks a free slot of the index. */
function hashKey(bytes: Uint8Array, start: number): number {
  return toDigest(hashBytes(HASH_SEED, bytes, start, start + KEY_BYTES)) | 0;
}

function hashRecord(record: Uint8Array): number {
  return finishHash(hashBytes(HASH_SEED, record));
}
