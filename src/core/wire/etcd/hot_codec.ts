/**
 * The messages of etcd's service KV that run tens of thousands of times a second, read and written
 * by hand: a plain put, the range of one key, and the transaction that puts a key where nobody has
 * changed it meanwhile, which Kubernetes writes everything by.
 *
 * Whatever has another field is left to the tables of protobuf/binary.ts, which read and write
 * these as well, to the same values and bytes. By them such a transaction takes a node 19 µs in
 * place of 13.
 *
 * @module
 */
import type { KvGetResult } from "../messages/kv_messages.ts";
import type {
  Compare,
  PutRequest,
  RangeRequest,
  RequestOp,
  ResponseHeader,
  TxnRequest,
} from "./key_value_messages.ts";

const TWO_POW_32 = 4294967296;
const NO_BYTES = new Uint8Array(0);

/** Goes through the fields of a message; `isGood` is false once it is anything but expected. */
class Cursor {
  bytes: Uint8Array = NO_BYTES;
  at = 0;
  end = 0;
  isGood = true;

  begin(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.at = 0;
    this.end = bytes.length;
    this.isGood = true;
  }

  /** Goes past a tag of one byte, if it is there. */
  takes(tag: number): boolean {
    if (this.at >= this.end || this.bytes[this.at] !== tag) return false;
    this.at += 1;
    return true;
  }

  integer(): number {
    let value = 0;
    let factor = 1;
    // Larger ones than 2^49 are left to others.
    for (let count = 0; count < 7 && this.at < this.end; count += 1) {
      const byte = this.bytes[this.at]!;
      this.at += 1;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
      factor *= 128;
    }
    this.isGood = false;
    return 0;
  }

  /** Reads a length, and returns where it leads to. */
  innerEnd(): number {
    const end = this.integer() + this.at;
    if (end <= this.end) return end;
    this.isGood = false;
    return this.at;
  }

  chunk(): Uint8Array {
    const end = this.innerEnd();
    const chunk = this.bytes.subarray(this.at, end);
    this.at = end;
    return chunk;
  }

  /** The bytes of a field that has to come now. */
  field(tag: number): Uint8Array {
    if (this.takes(tag)) return this.chunk();
    this.isGood = false;
    return NO_BYTES;
  }

  /** Whether all was as expected, up to exactly here. */
  isAt(end: number): boolean {
    return this.isGood && this.at === end;
  }
}

const cursor = new Cursor();
/** The tags of fields, with how they are laid out. */
const FIELD_1_BYTES = 0x0a;
const FIELD_2_BYTES = 0x12;
const FIELD_3_BYTES = 0x1a;

/** Reads a put that has nothing but a key and a value; null where it is anything else. */
export function readHotPut(bytes: Uint8Array): PutRequest | null {
  cursor.begin(bytes);
  const put = readPut();
  return cursor.isAt(cursor.end) ? put : null;
}

function readPut(): PutRequest {
  const key = cursor.field(FIELD_1_BYTES);
  const value = cursor.takes(FIELD_2_BYTES) ? cursor.chunk() : NO_BYTES;
  return { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
}

/** Reads a range of one key; null where it is anything else. */
export function readHotRange(bytes: Uint8Array): RangeRequest | null {
  cursor.begin(bytes);
  const range = readRange();
  return cursor.isAt(cursor.end) ? range : null;
}

function readRange(): RangeRequest {
  return {
    key: cursor.field(FIELD_1_BYTES),
    rangeEnd: undefined,
    limit: 0,
    revision: 0,
    sortOrder: "NONE",
    sortTarget: "KEY",
    serializable: cursor.takes(0x38) && cursor.integer() !== 0,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

/**
 * Reads a transaction that compares the revision of a key, and puts one, or else reads one; null
 * where it is anything else.
 */
export function readHotTransaction(bytes: Uint8Array): TxnRequest | null {
  cursor.begin(bytes);
  if (!cursor.takes(FIELD_1_BYTES)) return null;
  const compareEnd = cursor.innerEnd();
  // "Equal" is the default, and not sent. The target is the revision that changed the key last.
  if (!cursor.takes(0x10) || !cursor.takes(2)) return null;
  const key = cursor.field(FIELD_3_BYTES);
  if (!cursor.takes(0x30)) return null;
  const compare = [revisionCompare(key, cursor.integer())];
  if (!cursor.isAt(compareEnd) || !cursor.takes(FIELD_2_BYTES)) return null;
  const thenEnd = cursor.innerEnd();
  if (!cursor.takes(FIELD_2_BYTES) || cursor.innerEnd() !== thenEnd) return null;
  const success = [stepOf(readPut(), undefined)];
  if (!cursor.isAt(thenEnd)) return null;
  if (cursor.isAt(cursor.end)) return { compare, success, failure: [] };
  if (!cursor.takes(FIELD_3_BYTES) || cursor.innerEnd() !== cursor.end) return null;
  if (!cursor.takes(FIELD_1_BYTES) || cursor.innerEnd() !== cursor.end) return null;
  const failure = [stepOf(undefined, readRange())];
  return cursor.isAt(cursor.end) ? { compare, success, failure } : null;
}

function revisionCompare(key: Uint8Array, modRevision: number): Compare {
  return {
    result: "EQUAL",
    target: "MOD",
    key,
    version: undefined,
    createRevision: undefined,
    modRevision,
    value: undefined,
    lease: undefined,
    rangeEnd: NO_BYTES,
  };
}

function stepOf(
  requestPut: RequestOp["requestPut"],
  requestRange: RequestOp["requestRange"],
): RequestOp {
  return { requestRange, requestPut, requestDeleteRange: undefined, requestTxn: undefined };
}

/** The responses of one node. */
export class HotResponses {
  /** What all headers begin with: who answers. */
  readonly #who: Uint8Array;

  /** Creates it for what stands in the header of each. */
  constructor({ clusterId, memberId }: Pick<ResponseHeader, "clusterId" | "memberId">) {
    const bytes = [0x08, ...wideBytes(clusterId), 0x10, ...wideBytes(memberId)];
    this.#who = Uint8Array.from(bytes);
  }

  /** The response to a put. */
  put(revision: number, raftTerm: number): Uint8Array {
    const headerBytes = this.#headerBytes(revision, raftTerm);
    const bytes = new Uint8Array(2 + headerBytes);
    this.#writeHeader(bytes, { revision, raftTerm, headerBytes });
    return bytes;
  }

  /** The response to a transaction whose one step was to put a key. */
  transaction(revision: number, raftTerm: number): Uint8Array {
    const headerBytes = this.#headerBytes(revision, raftTerm);
    const revisionBytes = 1 + integerBytes(revision);
    const bytes = new Uint8Array(2 + headerBytes + 2 + 6 + revisionBytes);
    const at = this.#writeHeader(bytes, { revision, raftTerm, headerBytes });
    // It has succeeded. Then a response, with the response to a put, with a header.
    bytes[at] = 0x10;
    bytes[at + 1] = 1;
    bytes[at + 2] = FIELD_3_BYTES;
    bytes[at + 3] = revisionBytes + 4;
    bytes[at + 4] = FIELD_2_BYTES;
    bytes[at + 5] = revisionBytes + 2;
    bytes[at + 6] = FIELD_1_BYTES;
    bytes[at + 7] = revisionBytes;
    bytes[at + 8] = 0x18;
    writeInteger(bytes, at + 9, revision);
    return bytes;
  }

  /** The response to a range of one key that belongs to no lease. */
  range(
    key: Uint8Array,
    found: KvGetResult,
    { revision, raftTerm }: Pick<ResponseHeader, "revision" | "raftTerm">,
  ): Uint8Array {
    const headerBytes = this.#headerBytes(revision, raftTerm);
    if (!found.found) return this.put(revision, raftTerm);
    const { value, createRevision, version } = found;
    const valueBytes = value.length === 0 ? 0 : 1 + integerBytes(value.length) + value.length;
    const itemBytes = 1 + integerBytes(key.length) + key.length + 1 + integerBytes(createRevision) +
      1 + integerBytes(found.revision) + 1 + integerBytes(version) + valueBytes;
    const bytes = new Uint8Array(2 + headerBytes + 1 + integerBytes(itemBytes) + itemBytes + 2);
    let at = this.#writeHeader(bytes, { revision, raftTerm, headerBytes });
    at = writeField(bytes, at, FIELD_2_BYTES, itemBytes);
    at = writeField(bytes, at, FIELD_1_BYTES, key.length);
    bytes.set(key, at);
    at = writeField(bytes, at + key.length, 0x10, createRevision);
    at = writeField(bytes, at, 0x18, found.revision);
    at = writeField(bytes, at, 0x20, version);
    if (value.length > 0) {
      at = writeField(bytes, at, 0x2a, value.length);
      bytes.set(value, at);
      at += value.length;
    }
    // The count.
    bytes[at] = 0x20;
    bytes[at + 1] = 1;
    return bytes;
  }

  #headerBytes(revision: number, raftTerm: number): number {
    return this.#who.length + 2 + integerBytes(revision) + integerBytes(raftTerm);
  }

  /** Headers have less than 128 bytes. */
  #writeHeader(
    bytes: Uint8Array,
    { revision, raftTerm, headerBytes }: {
      readonly revision: number;
      readonly raftTerm: number;
      readonly headerBytes: number;
    },
  ): number {
    bytes[0] = FIELD_1_BYTES;
    bytes[1] = headerBytes;
    bytes.set(this.#who, 2);
    const at = writeField(bytes, 2 + this.#who.length, 0x18, revision);
    return writeField(bytes, at, 0x20, raftTerm);
  }
}

function writeField(bytes: Uint8Array, at: number, tag: number, value: number): number {
  bytes[at] = tag;
  return writeInteger(bytes, at + 1, value);
}

function writeInteger(bytes: Uint8Array, at: number, value: number): number {
  let rest = value;
  while (rest >= TWO_POW_32 / 2) {
    bytes[at] = rest % 128 + 128;
    rest = Math.floor(rest / 128);
    at += 1;
  }
  while (rest >= 128) {
    bytes[at] = rest & 127 | 128;
    rest >>>= 7;
    at += 1;
  }
  bytes[at] = rest;
  return at + 1;
}

function integerBytes(value: number): number {
  let count = 1;
  for (let limit = 128; value >= limit; limit *= 128) count += 1;
  return count;
}

function wideBytes(value: bigint): number[] {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return [...bytes, Number(rest)];
}
