/**
 * A table-driven encoder and decoder for the binary format of Protocol Buffers (see
 * message_type.ts).
 *
 * The encoder writes backwards from the end of the buffer, because a length prefix is known only
 * after its content is written. This avoids a separate sizing pass, and long values are copied only
 * once.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { joinBytes } from "../../base/bytes.ts";
import { counted } from "../../base/text/counted.ts";
import { ProtocolError } from "../../base/errors.ts";
import { LIST_BYTES_MAX, MESSAGE_DEPTH_MAX, MESSAGE_ITEMS_MAX } from "../../base/limits.ts";
import { EncodedItems } from "./encoded_items.ts";
import {
  clampToSafeInteger,
  type FieldKind,
  type FieldUse,
  type MessageType,
  type NamedField,
  type Sendable,
} from "./message_type.ts";

/** Protobuf wire types, which are stored in the low three bits of a field's tag. */
const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const GROUP_START = 3;
const GROUP_END = 4;
const FIXED_32 = 5;

const TWO_POW_32 = 4294967296;
const TWO_POW_63 = 9223372036854775808;
const SCRATCH_BYTES = 16 * 1024;
/** The largest scratch buffer that is kept. It fits one page of a range response with overhead. */
const SCRATCH_BYTES_MAX = 2 * LIST_BYTES_MAX;
/** From this size, a copy in newly allocated memory costs more than another chunk. */
const SHARED_BYTES_MIN = 1024;
const NO_BYTES = new Uint8Array(0);
/** The shared default of all repeated fields. The decoder replaces it on the first item. */
const NO_ITEMS: readonly unknown[] = Object.freeze([]);

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

type Values = Record<string, unknown>;

/** Precomputed data for encoding and decoding one message type. */
interface MessageCodecPlan {
  readonly name: string;
  readonly defaults: Values;
  /** Sorted by field number. */
  readonly slots: readonly FieldSlot[];
  readonly slotsByNumber: ReadonlyMap<number, FieldSlot>;
  readonly oneofFields: readonly string[];
}

/**
 * Precomputed data for one field. All slots have the same properties, because JavaScript engines
 * optimize objects of one shape.
 */
interface FieldSlot {
  readonly name: string;
  readonly schemaName: string;
  readonly kind: FieldKind;
  readonly use: FieldUse;
  readonly names: readonly string[];
  readonly wireType: number;
  /** `(field number << 3) | wire type`. */
  readonly tag: number;
  readonly type: (() => MessageType) | undefined;
  plan: MessageCodecPlan | undefined;
}

const plans = new WeakMap<MessageType, MessageCodecPlan>();

/**
 * Decodes a message and skips unknown fields. Bytes fields in the result are views of `bytes`.
 *
 * @throws {ProtocolError} If the bytes are not a valid message of this type.
 */
export function decodeMessage<Value>(type: MessageType<Value>, bytes: Uint8Array): Value {
  return new Reader(bytes).message(cachedCodecPlan(type), undefined) as Value;
}

export function encodeMessage<Value>(type: MessageType<Value>, value: Sendable<Value>): Uint8Array {
  const chunks = encodeChunks(type, value, Infinity);
  return chunks.length === 1 ? chunks[0]! : joinBytes(chunks);
}

/**
 * Encodes a message as one or more chunks. Those of {@linkcode EncodedItems} and bytes fields of at
 * least `sharedBytesMin` are not copied, so they must not change afterwards.
 */
export function encodeChunks<Value>(
  type: MessageType<Value>,
  value: Sendable<Value>,
  sharedBytesMin: number = SHARED_BYTES_MIN,
): readonly Uint8Array[] {
  const writer = new Writer(sharedBytesMin);
  writer.message(cachedCodecPlan(type), value as Values);
  return writer.take();
}

/** Returns the value that a field has if a message omits it. */
export function fieldDefault(field: NamedField): unknown {
  if (field.use === "list") return NO_ITEMS;
  if (field.use === "choice" || field.use === "optional") return undefined;
  if (field.kind === "message") return undefined;
  if (field.kind === "bytes") return NO_BYTES;
  if (field.kind === "text") return "";
  if (field.kind === "flag") return false;
  if (field.kind === "word") return field.names![0];
  return field.kind === "wide" || field.kind === "wideUnsigned" ? 0n : 0;
}

/** True if `value` is left out of an encoded message, because it is absent or the default. */
export function isOmitted(
  { use, kind, names }: Pick<NamedField, "use" | "kind" | "names">,
  value: unknown,
): boolean {
  if (value === undefined) return true;
  if (use === "choice" || kind === "message") return false;
  if (kind === "bytes") return (value as Uint8Array).length === 0;
  return kind === "word" ? value === names![0] : !value;
}

function cachedCodecPlan(type: MessageType): MessageCodecPlan {
  const known = plans.get(type);
  if (known !== undefined) return known;
  const slots = type.fields.map(buildFieldSlot);
  const plan: MessageCodecPlan = {
    name: type.name,
    defaults: Object.fromEntries(type.fields.map((field) => [field.name, fieldDefault(field)])),
    slots,
    slotsByNumber: new Map(slots.map((slot) => [slot.tag >>> 3, slot])),
    oneofFields: slots.filter(({ use }) => use === "choice").map(({ name }) => name),
  };
  plans.set(type, plan);
  return plan;
}

function buildFieldSlot(
  { name, schemaName, number, kind, use, names = [], message }: NamedField,
): FieldSlot {
  const isDelimited = kind === "bytes" || kind === "text" || kind === "message";
  const wireType = isDelimited ? DELIMITED : VARINT;
  const tag = number * 8 + wireType;
  return { name, schemaName, kind, use, names, wireType, tag, type: message, plan: undefined };
}

function nestedCodecPlan(slot: FieldSlot): MessageCodecPlan {
  return slot.plan ??= cachedCodecPlan(slot.type!());
}

class Reader {
  readonly #bytes: Uint8Array;
  #offset = 0;
  /** The end offset of the innermost message. */
  #end: number;
  #depth = 0;
  #itemCount = 0;
  /** The two 32-bit halves of the last varint that was read. */
  #varintLow = 0;
  #varintHigh = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#end = bytes.length;
  }

  /** Reads fields up to `#end`. If the message occurred `earlier`, merges the fields into it. */
  message(plan: MessageCodecPlan, earlier: Values | undefined): Values {
    const value: Values = earlier ?? { ...plan.defaults };
    while (this.#offset < this.#end) {
      this.#varint();
      const slot = this.#varintHigh === 0
        ? plan.slotsByNumber.get(this.#varintLow >>> 3)
        : undefined;
      if (slot === undefined) this.#skipField(plan);
      else this.#readField(plan, slot, value);
    }
    return value;
  }

  #readField(plan: MessageCodecPlan, slot: FieldSlot, value: Values): void {
    const wireType = this.#varintLow & 7;
    const { name, use } = slot;
    if (wireType !== slot.wireType && (wireType !== DELIMITED || use !== "list")) {
      this.#fail(
        `${plan.name}.${slot.schemaName} has wire type ${wireType}, expected ${slot.wireType}`,
      );
    }
    if (use === "list") {
      if (value[name] === NO_ITEMS) value[name] = [];
      const items = value[name] as unknown[];
      if (wireType === slot.wireType) items.push(this.#fieldValue(slot, undefined));
      else this.#readPackedList(slot, items);
      return;
    }
    const item = this.#fieldValue(slot, value[name]);
    if (use === "choice") { for (const other of plan.oneofFields) value[other] = undefined; }
    value[name] = item;
  }

  #readPackedList(slot: FieldSlot, items: unknown[]): void {
    const outerEnd = this.#end;
    this.#end = this.#readDelimitedEnd();
    while (this.#offset < this.#end) items.push(this.#fieldValue(slot, undefined));
    this.#end = outerEnd;
  }

  #fieldValue(slot: FieldSlot, earlier: unknown): unknown {
    if (slot.use === "list" || slot.kind === "message") this.#countItem();
    switch (slot.kind) {
      case "bytes":
        return this.#delimitedBytes();
      case "text":
        return this.#readText();
      case "message":
        return this.#readNestedMessage(slot, earlier as Values | undefined);
      default:
        this.#varint();
        return this.#scalarFromVarint(slot);
    }
  }

  #scalarFromVarint(slot: FieldSlot): unknown {
    const low = this.#varintLow;
    const high = this.#varintHigh;
    switch (slot.kind) {
      case "flag":
        return low !== 0 || high !== 0;
      case "integer":
        return high === 0 ? low : clampToSafeInteger((high | 0) * TWO_POW_32 + low);
      case "wide":
        return high === 0 ? BigInt(low) : (BigInt(high | 0) << 32n) | BigInt(low);
      case "wideUnsigned":
        return high === 0 ? BigInt(low) : (BigInt(high) << 32n) | BigInt(low);
      case "word":
        return slot.names[low] ?? this.#fail(`${slot.schemaName} has no enum value ${low | 0}`);
      default:
        return low;
    }
  }

  #readNestedMessage(slot: FieldSlot, earlier: Values | undefined): Values {
    const outerEnd = this.#end;
    this.#end = this.#readDelimitedEnd();
    this.#increaseDepth();
    const value = this.message(nestedCodecPlan(slot), earlier);
    this.#depth -= 1;
    this.#end = outerEnd;
    return value;
  }

  #readText(): string {
    const start = this.#offset;
    try {
      return decoder.decode(this.#delimitedBytes());
    } catch (error) {
      if (error instanceof ProtocolError) throw error;
      throw new ProtocolError(`Invalid message: the text at byte ${start} is not valid UTF-8`);
    }
  }

  #delimitedBytes(): Uint8Array {
    const end = this.#readDelimitedEnd();
    const start = this.#offset;
    this.#offset = end;
    return this.#bytes.subarray(start, end);
  }

  /** Reads a length prefix and returns the offset at which the content ends. */
  #readDelimitedEnd(): number {
    this.#varint();
    const end = this.#offset + this.#varintHigh * TWO_POW_32 + this.#varintLow;
    if (end > this.#end) this.#fail(`it ends ${counted(end - this.#end, "byte")} too soon`);
    return end;
  }

  #skipField(plan: MessageCodecPlan): void {
    const number = this.#varintLow >>> 3;
    const wireType = this.#varintLow & 7;
    if (number === 0 || this.#varintHigh !== 0) {
      this.#fail(`${plan.name} has an invalid field number`);
    }
    if (wireType === VARINT) this.#varint();
    else if (wireType === DELIMITED) this.#offset = this.#readDelimitedEnd();
    else if (wireType === FIXED_64) this.#offset += 8;
    else if (wireType === FIXED_32) this.#offset += 4;
    else if (wireType === GROUP_START) this.#skipGroup(plan, number);
    else this.#fail(`field ${number} of ${plan.name} has the invalid wire type ${wireType}`);
    if (this.#offset > this.#end) {
      this.#fail(`it ends ${counted(this.#offset - this.#end, "byte")} too soon`);
    }
  }

  /** A group is the deprecated encoding of a nested message. */
  #skipGroup(plan: MessageCodecPlan, number: number): void {
    this.#increaseDepth();
    for (;;) {
      this.#varint();
      if (this.#varintHigh === 0 && this.#varintLow === ((number << 3 | GROUP_END) >>> 0)) break;
      this.#skipField(plan);
    }
    this.#depth -= 1;
  }

  #varint(): void {
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#offset >= this.#end) this.#fail("it ends within an integer");
      const byte = this.#bytes[this.#offset]!;
      this.#offset += 1;
      const bits = byte & 127;
      if (shift < 32) low |= bits << shift;
      if (shift > 28) high |= bits << (shift - 32);
      else if (shift === 28) high = bits >>> 4;
      if (byte < 128) {
        this.#varintLow = low >>> 0;
        this.#varintHigh = high >>> 0;
        return;
      }
    }
    this.#fail("an integer has more than 10 bytes");
  }

  #increaseDepth(): void {
    this.#depth += 1;
    if (this.#depth > MESSAGE_DEPTH_MAX) {
      this.#fail(`it is more than ${MESSAGE_DEPTH_MAX} messages deep`);
    }
  }

  /** Limits the number of items, because one byte of input can take a hundred bytes of memory. */
  #countItem(): void {
    this.#itemCount += 1;
    if (this.#itemCount > MESSAGE_ITEMS_MAX) {
      this.#fail(`it has more than ${MESSAGE_ITEMS_MAX} items`);
    }
  }

  #fail(why: string): never {
    throw new ProtocolError(`Invalid message: ${why}, at byte ${this.#offset}`);
  }
}

/**
 * The shared encoding buffer, which is safe because encoding is synchronous. It keeps its grown
 * size, because a long response has many large messages. Results are copied out, because a view
 * would keep the whole buffer in memory.
 */
let scratch: Uint8Array = new Uint8Array(SCRATCH_BYTES);

class Writer {
  #bytes: Uint8Array = scratch;
  /** The written bytes extend from this offset to the end of the buffer. */
  #offset: number = scratch.length;

  /** The finished chunks, in reverse order. */
  readonly #chunks: Uint8Array[] = [];
  #chunkBytes = 0;
  readonly #sharedBytesMin: number;

  constructor(sharedBytesMin: number) {
    this.#sharedBytesMin = sharedBytesMin;
  }

  take(): readonly Uint8Array[] {
    if (this.#chunks.length === 0) return [this.#copyWrittenBytes()];
    this.#finishChunk();
    return this.#chunks.reverse();
  }

  message(plan: MessageCodecPlan, value: Values): void {
    const { slots } = plan;
    for (let index = slots.length - 1; index >= 0; index -= 1) {
      const slot = slots[index]!;
      const held = value[slot.name];
      if (held === undefined) continue;
      if (held instanceof EncodedItems) this.#prependChunks(held.chunks);
      else if (slot.use === "list") this.#writeList(slot, held as readonly unknown[]);
      else if (!isOmitted(slot, held)) {
        this.#fieldValue(slot, held);
        this.#writeNumber(slot.tag);
      }
    }
  }

  #prependChunks(chunks: readonly Uint8Array[]): void {
    this.#finishChunk();
    for (let index = chunks.length - 1; index >= 0; index -= 1) {
      this.#chunks.push(chunks[index]!);
      this.#chunkBytes += chunks[index]!.length;
    }
  }

  #finishChunk(): void {
    if (this.#offset === this.#bytes.length) return;
    const chunk = this.#copyWrittenBytes();
    this.#chunks.push(chunk);
    this.#chunkBytes += chunk.length;
    this.#bytes = scratch;
    this.#offset = scratch.length;
  }

  #copyWrittenBytes(): Uint8Array {
    return this.#bytes.slice(this.#offset);
  }

  #writeList(slot: FieldSlot, items: readonly unknown[]): void {
    const isPacked = slot.wireType === VARINT;
    const end = this.#end();
    for (let index = items.length - 1; index >= 0; index -= 1) {
      this.#fieldValue(slot, items[index]);
      if (!isPacked) this.#writeNumber(slot.tag);
    }
    if (!isPacked || items.length === 0) return;
    this.#writeNumber(this.#end() - end);
    this.#writeNumber(slot.tag - VARINT + DELIMITED);
  }

  #fieldValue(slot: FieldSlot, value: unknown): void {
    switch (slot.kind) {
      case "bytes":
        return this.#delimitedBytes(value as Uint8Array);
      case "text":
        return this.#delimitedBytes(encoder.encode(value as string));
      case "message": {
        const end = this.#end();
        this.message(nestedCodecPlan(slot), value as Values);
        return this.#writeNumber(this.#end() - end);
      }
      case "flag":
        return this.#writeNumber(value === true ? 1 : 0);
      case "word": {
        const ordinal = slot.names.indexOf(value as string);
        assert(ordinal >= 0, () => `${slot.schemaName} has no enum value ${String(value)}`);
        return this.#writeNumber(ordinal);
      }
      case "wide":
      case "wideUnsigned":
        return this.#writeBigint(value as bigint);
      default:
        return this.#writeNumber(value as number);
    }
  }

  #end(): number {
    return this.#chunkBytes + this.#bytes.length - this.#offset;
  }

  #delimitedBytes(bytes: Uint8Array): void {
    if (bytes.length >= this.#sharedBytesMin) this.#prependChunks([bytes]);
    else {
      this.#reserve(bytes.length);
      this.#bytes.set(bytes, this.#offset);
    }
    this.#writeNumber(bytes.length);
  }

  #writeNumber(value: number): void {
    // The largest int64 is rounded up to 2^63 as a JavaScript number, so clamp it.
    if (value >= TWO_POW_63) this.#varint(0xffffffff, 0x7fffffff);
    else this.#varint(value >>> 0, Math.floor(value / TWO_POW_32) >>> 0);
  }

  #writeBigint(value: bigint): void {
    const low = BigInt.asUintN(32, value);
    this.#varint(Number(low), Number(BigInt.asUintN(32, value >> 32n)));
  }

  #varint(low: number, high: number): void {
    const bits = high === 0 ? 32 - Math.clz32(low) : 64 - Math.clz32(high);
    const size = Math.max(1, Math.ceil(bits / 7));
    this.#reserve(size);
    const bytes = this.#bytes;
    const last = this.#offset + size - 1;
    for (let at = this.#offset; at < last; at += 1) {
      bytes[at] = low & 127 | 128;
      low = low >>> 7 | high << 25;
      high >>>= 7;
    }
    bytes[last] = low & 127;
  }

  /** Reserves `count` bytes before the written bytes. */
  #reserve(count: number): void {
    if (count > this.#offset) {
      const written = this.#bytes.subarray(this.#offset);
      const size = Math.max(2 * this.#bytes.length, written.length + count + SCRATCH_BYTES);
      this.#bytes = new Uint8Array(size);
      if (size <= SCRATCH_BYTES_MAX) scratch = this.#bytes;
      this.#offset = size - written.length;
      this.#bytes.set(written, this.#offset);
    }
    this.#offset -= count;
  }
}
