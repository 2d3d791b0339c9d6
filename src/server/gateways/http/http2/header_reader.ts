/**
 * HPACK decoder for header blocks (RFC 7541). A block can refer to fields of earlier blocks, so
 * every block must be decoded completely, even if its headers are not needed.
 *
 * Memory per client is bounded. The dynamic table is limited to {@linkcode TABLE_BYTES_MAX}. A
 * decoded header list is truncated at HTTP_HEADERS_BYTES_MAX, however small its compressed form is.
 *
 * @module
 */
import { HTTP_HEADERS_BYTES_MAX } from "../../../../base/limits.ts";
import { toByteString } from "../../../../base/text/byte_string.ts";
import { STATIC_TABLE } from "./header_tables.ts";
import { ErrorCode, Http2Error } from "./http2_error.ts";
import { readHuffman } from "./huffman.ts";

/**
 * `isValid` is true if the field is allowed in a request (RFC 9113, 8.2 and 8.3). It is stored,
 * because most fields are reused by every request.
 */
interface HeaderField {
  readonly name: string;
  readonly value: string;
  readonly isValid: boolean;
}

/** HTTP/2 forbids these connection-specific headers. */
const FORBIDDEN = new Set([
  ...["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"],
]);
const PSEUDO_HEADERS = new Set([":method", ":scheme", ":path", ":authority"]);

const NAME = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const BAD_VALUE = /[\0\r\n]|^[ \t]|[ \t]$/;

function headerField(name: string, value: string): HeaderField {
  const isNamed = PSEUDO_HEADERS.has(name) || (NAME.test(name) && !FORBIDDEN.has(name));
  const isValid = isNamed && !BAD_VALUE.test(value) && (name !== "te" || value === "trailers");
  return { name, value, isValid };
}

export interface HeaderList {
  readonly fields: readonly HeaderField[];
  /** The size as defined by RFC 7541. */
  readonly bytes: number;
  /** True if fields were dropped because the list exceeds the size limit. */
  readonly isTruncated: boolean;
}

/** The protocol's default size of the dynamic table. */
const TABLE_BYTES_MAX = 4096;
const FIELD_BYTES = 32;
/** A power of two. */
const TABLE_FIELDS_MAX = TABLE_BYTES_MAX / FIELD_BYTES;

const staticFields: readonly HeaderField[] = STATIC_TABLE.map(([name, value]) =>
  headerField(name, value)
);

/** Decodes the header blocks of one connection, which must be passed in order of arrival. */
export class HeaderReader {
  /** The dynamic table, as a ring buffer. The newest field is at `#added - 1`. */
  readonly #table: HeaderField[] = [];
  #insertCount = 0;
  #tableCount = 0;
  #tableVersion = 0;
  #tableBytes = 0;
  #tableBytesMax = TABLE_BYTES_MAX;
  #bytes: Uint8Array = new Uint8Array(0);
  #readOffset = 0;
  #end = 0;

  /** Increases whenever the dynamic table changes. */
  get tableVersion(): number {
    return this.#tableVersion;
  }

  read(bytes: Uint8Array, start: number, end: number): HeaderList {
    this.#bytes = bytes;
    this.#readOffset = start;
    this.#end = end;
    const fields: HeaderField[] = [];
    let listBytes = 0;
    while (this.#readOffset < end) {
      const field = this.#readField(fields.length === 0 && listBytes === 0);
      if (field === null) continue;
      listBytes += sizeOf(field);
      if (listBytes <= HTTP_HEADERS_BYTES_MAX) fields.push(field);
    }
    this.#bytes = NO_BYTES;
    return { fields, bytes: listBytes, isTruncated: listBytes > HTTP_HEADERS_BYTES_MAX };
  }

  /** Returns null for a table size update. */
  #readField(isFirst: boolean): HeaderField | null {
    const first = this.#bytes[this.#readOffset]!;
    if ((first & 0x80) !== 0) return this.#fieldAt(this.#readInteger(7));
    if ((first & 0x40) !== 0) {
      const field = this.#readLiteralField(6);
      this.#addToTable(field);
      return field;
    }
    if ((first & 0x20) === 0) return this.#readLiteralField(4);
    const bytesMax = this.#readInteger(5);
    if (!isFirst || bytesMax > TABLE_BYTES_MAX) {
      throw compressionError(`a header table size update to ${bytesMax} bytes is not allowed here`);
    }
    this.#tableBytesMax = bytesMax;
    this.#tableVersion += 1;
    this.#evict(0);
    return null;
  }

  #readLiteralField(indexBits: number): HeaderField {
    const index = this.#readInteger(indexBits);
    const name = index === 0 ? this.#readString() : this.#fieldAt(index).name;
    return headerField(name, this.#readString());
  }

  #fieldAt(index: number): HeaderField {
    const age = index - staticFields.length;
    const field = age <= 0
      ? staticFields[index - 1]
      : age <= this.#tableCount
      ? this.#table[(this.#insertCount - age) % TABLE_FIELDS_MAX]
      : undefined;
    if (field === undefined) throw compressionError(`the header table has no index ${index}`);
    return field;
  }

  /** A field that is larger than the table empties the table and is not stored. */
  #addToTable(field: HeaderField): void {
    const bytes = sizeOf(field);
    this.#tableVersion += 1;
    this.#evict(bytes);
    if (bytes > this.#tableBytesMax) return;
    this.#table[this.#insertCount % TABLE_FIELDS_MAX] = field;
    this.#insertCount += 1;
    this.#tableCount += 1;
    this.#tableBytes += bytes;
  }

  #evict(bytes: number): void {
    while (this.#tableCount > 0 && this.#tableBytes + bytes > this.#tableBytesMax) {
      const oldest = this.#table[(this.#insertCount - this.#tableCount) % TABLE_FIELDS_MAX]!;
      this.#tableBytes -= sizeOf(oldest);
      this.#tableCount -= 1;
    }
  }

  /** Decodes an HPACK integer whose prefix is the lowest `bits` bits of the next byte. */
  #readInteger(bits: number): number {
    const mask = (1 << bits) - 1;
    let value = this.#readByte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#readByte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw compressionError("an integer is too long");
  }

  #readString(): string {
    const isHuffman = (this.#bytes[this.#readOffset]! & 0x80) !== 0;
    const length = this.#readInteger(7);
    const start = this.#readOffset;
    this.#readOffset += length;
    if (this.#readOffset > this.#end) {
      throw compressionError("a string extends past the end of the header block");
    }
    if (isHuffman) return readHuffman(this.#bytes, start, this.#readOffset);
    return toByteString(this.#bytes.subarray(start, this.#readOffset));
  }

  #readByte(): number {
    if (this.#readOffset >= this.#end) {
      throw compressionError("an integer extends past the end of the header block");
    }
    const byte = this.#bytes[this.#readOffset]!;
    this.#readOffset += 1;
    return byte;
  }
}

const NO_BYTES = new Uint8Array(0);

function sizeOf({ name, value }: HeaderField): number {
  return name.length + value.length + FIELD_BYTES;
}

function compressionError(reason: string): Http2Error {
  return new Http2Error(ErrorCode.compression, `Cannot read the headers: ${reason}`);
}
