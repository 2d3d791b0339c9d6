/**
 * Parses HTTP/2 header blocks into request heads.
 *
 * A client sends the same few header bytes with nearly every call. Recent blocks are therefore
 * cached with their parsed result. The cache is cleared when the HPACK dynamic table changes.
 *
 * @module
 */
import { splitTarget } from "../exchange.ts";
import { type HeaderList, HeaderReader } from "./header_reader.ts";

export interface RequestHead {
  readonly method: string;
  /** Excludes the query string. */
  readonly path: string;
  /** Excludes the `?`. */
  readonly query: string;
  readonly isGrpc: boolean;
  /** The client's `grpc-timeout`, or Infinity if it sent none. */
  readonly timeoutMs: number;
  /** The `content-length`, or Infinity if the client sent none. */
  readonly bodyBytes: number;
}

export interface DecodedHeaders {
  readonly headers: HeaderList;
  /** Null if the headers are not a valid request, for example if they are trailers. */
  readonly head: RequestHead | null;
}

interface CachedBlock {
  readonly bytes: Uint8Array;
  readonly block: DecodedHeaders;
}

const CACHED_BLOCKS_MAX = 4;
const CACHED_BYTES_MAX = 256;

const GRPC = /^application\/grpc(?:$|[+; ])/;
const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 } as const;

/** Parses the header blocks of one connection, which must be passed in order of arrival. */
export class RequestReader {
  readonly #reader = new HeaderReader();
  /** Oldest first. */
  #cache: CachedBlock[] = [];

  read(bytes: Uint8Array, start: number, end: number): DecodedHeaders {
    for (const known of this.#cache) {
      if (equalsByteRange(known.bytes, bytes, start, end)) return known.block;
    }
    const { tableVersion } = this.#reader;
    const headers = this.#reader.read(bytes, start, end);
    const block = { headers, head: headers.isTruncated ? null : readHead(headers) };
    if (this.#reader.tableVersion !== tableVersion) {
      if (this.#cache.length > 0) this.#cache = [];
    } else if (end - start <= CACHED_BYTES_MAX) {
      this.#cache = [...this.#cache.slice(1 - CACHED_BLOCKS_MAX), {
        bytes: bytes.slice(start, end),
        block,
      }];
    }
    return block;
  }
}

function equalsByteRange(
  known: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (known.length !== end - start) return false;
  for (let i = 0; i < known.length; i += 1) if (known[i] !== bytes[start + i]) return false;
  return true;
}

/** True if the fields are valid as HTTP/2 trailers, which have no pseudo-headers. */
export function areTrailers({ fields }: HeaderList): boolean {
  return fields.every(({ name, isValid }) => isValid && !name.startsWith(":"));
}

function readHead({ fields }: HeaderList): RequestHead | null {
  let [method, scheme, target, authority] = ["", "", "", ""];
  let [isGrpc, timeoutMs, bodyBytes] = [false, Infinity, Infinity];
  /** The previous value of the current pseudo-header, to detect duplicates. */
  let before = "";
  let isRegular = false;
  for (const { name, value, isValid } of fields) {
    if (!isValid || (isRegular && name.startsWith(":"))) return null;
    switch (name) {
      case ":method":
        [before, method] = [method, value];
        break;
      case ":scheme":
        [before, scheme] = [scheme, value];
        break;
      case ":path":
        [before, target] = [target, value];
        break;
      case ":authority":
        [before, authority] = [authority, value];
        break;
      default:
        isRegular = true;
        if (name === "content-type") isGrpc = GRPC.test(value);
        else if (name === "grpc-timeout") timeoutMs = timeoutMsOf(value);
        else if (name === "content-length") bodyBytes = Number(value);
    }
    if (before !== "") return null;
  }
  if (method === "" || scheme === "" || target === "") return null;
  const [path, query] = splitTarget(target);
  return { method, path, query, isGrpc, timeoutMs, bodyBytes };
}

/** Parses a `grpc-timeout` value. Returns Infinity if it is invalid. */
function timeoutMsOf(text: string): number {
  const unitMs = UNIT_MS[text.slice(-1) as keyof typeof UNIT_MS] ?? Infinity;
  const count = text.length > 1 ? Number(text.slice(0, -1)) : NaN;
  return count >= 0 ? count * unitMs : Infinity;
}
