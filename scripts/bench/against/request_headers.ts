import { STATIC_TABLE } from "../../../src/server/gateways/http/http2/header_tables.ts";

const METHOD_POST = indexOf(":method", "POST");

function indexOf(name: string, value: string): number {
  return 1 + STATIC_TABLE.findIndex((field) => field[0] === name && field[1] === value);
}

/** HPACK encoder for one connection. A field that was sent before takes only one byte. */
export class RequestHeaders {
  readonly #scheme: string;
  readonly #authority: string;
  /** Mirrors the server's dynamic table, newest entry last. */
  readonly #table: string[] = [];
  /** Fully indexed header blocks by path. Cleared when the table grows, because indexes shift. */
  readonly #cache = new Map<string, Uint8Array>();

  constructor(scheme: "http" | "https", authority: string) {
    this.#scheme = scheme;
    this.#authority = authority;
  }

  /** Encodes the headers of a call. Blocks must be sent in the order they were encoded. */
  block(path: string): Uint8Array {
    const known = this.#cache.get(path);
    if (known !== undefined) return known;
    const keptCount = this.#table.length;
    const bytes = Uint8Array.from([
      0x80 | METHOD_POST,
      0x80 | indexOf(":scheme", this.#scheme),
      ...this.#field(":path", path),
      ...this.#field(":authority", this.#authority),
      ...this.#field("content-type", "application/grpc"),
      ...this.#field("te", "trailers"),
    ]);
    if (this.#table.length === keptCount) this.#cache.set(path, bytes);
    else this.#cache.clear();
    return bytes;
  }

  #field(name: string, value: string): number[] {
    const field = `${name}: ${value}`;
    const at = this.#table.indexOf(field);
    if (at >= 0) return [0x80 | (STATIC_TABLE.length + this.#table.length - at)];
    this.#table.push(field);
    return [0x40, ...textBytes(name), ...textBytes(value)];
  }
}

/** Supports only strings shorter than 127 bytes. */
function textBytes(text: string): number[] {
  return [text.length, ...new TextEncoder().encode(text)];
}
