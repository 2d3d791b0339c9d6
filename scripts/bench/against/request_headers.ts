import { STATIC_TABLE } from "../../../src/server/gateways/http/http2/header_tables.ts";

const METHOD_POST = indexOf(":method", "POST");

function indexOf(name: string, value: string): number {
  return 1 + STATIC_TABLE.findIndex((field) => field[0] === name && field[1] === value);
}

/** The header blocks of calls over one connection: what one has said is a byte from then on. */
export class RequestHeaders {
  readonly #scheme: string;
  readonly #authority: string;
  /** What the server has in its table, the newest last. */
  readonly #kept: string[] = [];
  /** Those that only refer to the table, by their paths; gone when it grows. */
  readonly #short = new Map<string, Uint8Array>();

  /** For calls of one server. */
  constructor(scheme: "http" | "https", authority: string) {
    this.#scheme = scheme;
    this.#authority = authority;
  }

  /** The block of a call, which has to be sent before that of the next one. */
  block(path: string): Uint8Array {
    const known = this.#short.get(path);
    if (known !== undefined) return known;
    const keptCount = this.#kept.length;
    const bytes = Uint8Array.from([
      0x80 | METHOD_POST,
      0x80 | indexOf(":scheme", this.#scheme),
      ...this.#field(":path", path),
      ...this.#field(":authority", this.#authority),
      ...this.#field("content-type", "application/grpc"),
      ...this.#field("te", "trailers"),
    ]);
    if (this.#kept.length === keptCount) this.#short.set(path, bytes);
    else this.#short.clear();
    return bytes;
  }

  #field(name: string, value: string): number[] {
    const field = `${name}: ${value}`;
    const at = this.#kept.indexOf(field);
    if (at >= 0) return [0x80 | (STATIC_TABLE.length + this.#kept.length - at)];
    this.#kept.push(field);
    return [0x40, ...textBytes(name), ...textBytes(value)];
  }
}

/** Texts here have less than 127 bytes. */
function textBytes(text: string): number[] {
  return [text.length, ...new TextEncoder().encode(text)];
}
