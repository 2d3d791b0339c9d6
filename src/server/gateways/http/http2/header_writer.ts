/**
 * The writer of the header blocks of answers (RFC 7541). What nearly every answer says is put into
 * the table of the client, and takes a byte from then on; all else is written out.
 *
 * @module
 */
import type { ByteBuilder } from "../../../../core/wire/format/byte_builder.ts";
import { STATIC_TABLE } from "./header_tables.ts";

/** The first bits of a field that is written out: with or without a place in the table. */
const KEPT = 0x40;
const NOT_KEPT = 0;
const SIZE_ZERO = 0x20;
/** The size of the table unless a client wants less. */
const TABLE_BYTES = 4096;

const STATUS_200 = 0x88;
const STATUS = indexOf(":status");
const CONTENT_TYPE = indexOf("content-type");
const CONTENT_LENGTH = indexOf("content-length");

function indexOf(name: string): number {
  return 1 + STATIC_TABLE.findIndex(([known]) => known === name);
}

/** Writes the header blocks of one connection, in the order in which they are sent. */
export class HeaderWriter {
  readonly #builder: ByteBuilder;
  /** How many fields the client has in its table, of the two that are ever put there. */
  #keptCount = 0;
  /** Each with its place among them, from 0, or -1. */
  #grpcTypeAt = -1;
  #allWellAt = -1;
  #mayKeep = true;
  /** The client is still to be told that its table is not used. */
  #isToldSize = true;

  /** What is written goes into `builder`. */
  constructor(builder: ByteBuilder) {
    this.#builder = builder;
  }

  /** The client wants a table of this size. A smaller one than all others have is not used. */
  limitTable(bytesMax: number): void {
    if (bytesMax >= TABLE_BYTES || !this.#mayKeep) return;
    this.#mayKeep = false;
    this.#isToldSize = false;
    this.#grpcTypeAt = -1;
    this.#allWellAt = -1;
  }

  /** What every answer to a call of gRPC begins with. */
  writeGrpcStart(): void {
    this.#begin();
    this.#byte(STATUS_200);
    if (this.#grpcTypeAt >= 0) return this.#byte(this.#kept(this.#grpcTypeAt));
    this.#writeField(CONTENT_TYPE, "", "application/grpc", this.#mayKeep);
    if (this.#mayKeep) this.#grpcTypeAt = this.#keptCount++;
  }

  /** What it ends with; `message` as it goes on the line. */
  writeGrpcEnd(status: number, message: string): void {
    this.#begin();
    if (status === 0 && this.#allWellAt >= 0) return this.#byte(this.#kept(this.#allWellAt));
    const isKept = status === 0 && this.#mayKeep;
    this.#writeField(0, "grpc-status", String(status), isKept);
    if (isKept) this.#allWellAt = this.#keptCount++;
    if (message !== "") this.#writeField(0, "grpc-message", message, false);
  }

  /** The headers of an answer that is none of gRPC; null for a length that is not known. */
  writeHttpStart(status: number, contentType: string, length: number | null): void {
    this.#begin();
    this.#writeField(STATUS, "", String(status), false);
    if (contentType !== "") this.#writeField(CONTENT_TYPE, "", contentType, false);
    if (length !== null) this.#writeField(CONTENT_LENGTH, "", String(length), false);
  }

  #begin(): void {
    if (this.#isToldSize) return;
    this.#isToldSize = true;
    this.#byte(SIZE_ZERO);
  }

  /** How the client knows a field in its table: the newest comes first. */
  #kept(at: number): number {
    return 0x80 | (STATIC_TABLE.length + this.#keptCount - at);
  }

  /** Writes a field out; its name too where `nameIndex` is 0. */
  #writeField(nameIndex: number, name: string, value: string, isKept: boolean): void {
    if (isKept) this.#writeInteger(KEPT, 6, nameIndex);
    else this.#writeInteger(NOT_KEPT, 4, nameIndex);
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
    if (value < mask) return this.#byte(firstBits | value);
    this.#byte(firstBits | mask);
    let rest = value - mask;
    for (; rest >= 0x80; rest >>>= 7) this.#byte((rest & 0x7f) | 0x80);
    this.#byte(rest);
  }

  #byte(value: number): void {
    const at = this.#builder.reserve(1);
    this.#builder.bytes[at] = value;
  }
}
