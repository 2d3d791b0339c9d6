/**
 * HPACK encoder for response headers (RFC 7541). The two fields that nearly every response has,
 * `content-type: application/grpc` and `grpc-status: 0`, are added to the client's dynamic table
 * and then take one byte each. Other fields are sent as literals.
 *
 * @module
 */
import type { ByteBuilder } from "../../../../wire/format/byte_builder.ts";
import { STATIC_TABLE } from "./header_tables.ts";

/** Prefix bits of a literal field that is added, or not added, to the dynamic table. */
const INDEXED = 0x40;
const NOT_INDEXED = 0;
const SIZE_ZERO = 0x20;
/** The default size of the dynamic table. A client can request a smaller one. */
const TABLE_BYTES = 4096;

const STATUS_200 = 0x88;
const STATUS = staticTableIndex(":status");
const CONTENT_TYPE = staticTableIndex("content-type");
const CONTENT_LENGTH = staticTableIndex("content-length");

function staticTableIndex(name: string): number {
  return 1 + STATIC_TABLE.findIndex(([known]) => known === name);
}

/** Encodes the header blocks of one connection, which must be sent in the same order. */
export class HeaderWriter {
  readonly #builder: ByteBuilder;
  /** Number of fields added to the client's dynamic table, at most two. */
  #insertCount = 0;
  /** The insertion order (0 or 1) of each indexed field, or -1 if it is not in the table. */
  #grpcTypeTableSlot = -1;
  #statusOkTableSlot = -1;
  #mayIndex = true;
  /** False while a table size update to zero is pending. */
  #isTableSizeSent = true;

  constructor(builder: ByteBuilder) {
    this.#builder = builder;
  }

  /** Stops using the dynamic table if the client sets a size below the default. */
  limitTable(bytesMax: number): void {
    if (bytesMax >= TABLE_BYTES || !this.#mayIndex) return;
    this.#mayIndex = false;
    this.#isTableSizeSent = false;
    this.#grpcTypeTableSlot = -1;
    this.#statusOkTableSlot = -1;
  }

  writeGrpcStart(): void {
    this.#writePendingTableSize();
    this.#writeByte(STATUS_200);
    if (this.#grpcTypeTableSlot >= 0) {
      return this.#writeByte(this.#indexedFieldByte(this.#grpcTypeTableSlot));
    }
    this.#writeField(CONTENT_TYPE, "", "application/grpc", this.#mayIndex);
    if (this.#mayIndex) this.#grpcTypeTableSlot = this.#insertCount++;
  }

  /** `message` must already be percent-encoded. */
  writeGrpcEnd(status: number, message: string): void {
    this.#writePendingTableSize();
    if (status === 0 && this.#statusOkTableSlot >= 0) {
      return this.#writeByte(this.#indexedFieldByte(this.#statusOkTableSlot));
    }
    const isIndexed = status === 0 && this.#mayIndex;
    this.#writeField(0, "grpc-status", String(status), isIndexed);
    if (isIndexed) this.#statusOkTableSlot = this.#insertCount++;
    if (message !== "") this.#writeField(0, "grpc-message", message, false);
  }

  /** `length` is null if the body size is unknown. */
  writeHttpStart(status: number, contentType: string, length: number | null): void {
    this.#writePendingTableSize();
    this.#writeField(STATUS, "", String(status), false);
    if (contentType !== "") this.#writeField(CONTENT_TYPE, "", contentType, false);
    if (length !== null) this.#writeField(CONTENT_LENGTH, "", String(length), false);
  }

  #writePendingTableSize(): void {
    if (this.#isTableSizeSent) return;
    this.#isTableSizeSent = true;
    this.#writeByte(SIZE_ZERO);
  }

  /**
   * Encodes a reference to the field with insertion order `at`. The newest field has the lowest
   * index.
   */
  #indexedFieldByte(at: number): number {
    return 0x80 | (STATIC_TABLE.length + this.#insertCount - at);
  }

  /** The name is written as a literal if `nameIndex` is 0. */
  #writeField(nameIndex: number, name: string, value: string, isIndexed: boolean): void {
    if (isIndexed) this.#writeInteger(INDEXED, 6, nameIndex);
    else this.#writeInteger(NOT_INDEXED, 4, nameIndex);
    if (nameIndex === 0) this.#writeText(name);
    this.#writeText(value);
  }

  #writeText(text: string): void {
    this.#writeInteger(0, 7, text.length);
    const at = this.#builder.reserve(text.length);
    const { bytes } = this.#builder;
    for (let i = 0; i < text.length; i += 1) bytes[at + i] = text.charCodeAt(i);
  }

  #writeInteger(firstBits: number, bits: number, value: number): void {
    const mask = (1 << bits) - 1;
    if (value < mask) return this.#writeByte(firstBits | value);
    this.#writeByte(firstBits | mask);
    let rest = value - mask;
    for (; rest >= 0x80; rest >>>= 7) this.#writeByte((rest & 0x7f) | 0x80);
    this.#writeByte(rest);
  }

  #writeByte(value: number): void {
    const at = this.#builder.reserve(1);
    this.#builder.bytes[at] = value;
  }
}
