/**
 * The reader of what requests ask for, in their header blocks.
 *
 * A client says the same with nearly every call, in the same few bytes. So the last blocks are kept
 * with what they mean, as long as the table that they refer to stays as it is.
 *
 * @module
 */
import { splitTarget } from "../exchange.ts";
import { type HeaderList, HeaderReader } from "./header_reader.ts";

/** What a request says of itself. */
export interface RequestHead {
  readonly method: string;
  /** Without what stands behind a question mark. */
  readonly path: string;
  /** What stands there; empty where there is no question mark. */
  readonly query: string;
  /** Whether it is a call of gRPC. */
  readonly isGrpc: boolean;
  /** How long the client waits; infinite if it has not said. */
  readonly timeoutMs: number;
  /** How long the body is; infinite if that was not said. */
  readonly bodyBytes: number;
}

/** A header block that was read. */
export interface ReadBlock {
  readonly headers: HeaderList;
  /** Null where they are not those of a request. */
  readonly head: RequestHead | null;
}

interface KnownBlock {
  readonly bytes: Uint8Array;
  readonly block: ReadBlock;
}

/** So many blocks are kept, up to this size. */
const KNOWN_BLOCKS_MAX = 4;
const KNOWN_BYTES_MAX = 256;

const GRPC = /^application\/grpc(?:$|[+; ])/;
const UNIT_MS = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 } as const;

/** Reads the header blocks of one connection, in the order in which they come. */
export class RequestReader {
  readonly #reader = new HeaderReader();
  /** The newest last. */
  #known: KnownBlock[] = [];

  /** What is in `bytes` from `start` to `end`. Throws an {@linkcode Http2Error}. */
  read(bytes: Uint8Array, start: number, end: number): ReadBlock {
    for (const known of this.#known) if (isAt(known.bytes, bytes, start, end)) return known.block;
    const { tableVersion } = this.#reader;
    const headers = this.#reader.read(bytes, start, end);
    const block = { headers, head: headers.isCut ? null : readHead(headers) };
    if (this.#reader.tableVersion !== tableVersion) {
      if (this.#known.length > 0) this.#known = [];
    } else if (end - start <= KNOWN_BYTES_MAX) {
      this.#known = [...this.#known.slice(1 - KNOWN_BLOCKS_MAX), {
        bytes: bytes.slice(start, end),
        block,
      }];
    }
    return block;
  }
}

function isAt(known: Uint8Array, bytes: Uint8Array, start: number, end: number): boolean {
  if (known.length !== end - start) return false;
  for (let i = 0; i < known.length; i += 1) if (known[i] !== bytes[start + i]) return false;
  return true;
}

/** Whether headers may stand behind a body: they say nothing of the request itself. */
export function areTrailers({ fields }: HeaderList): boolean {
  return fields.every(({ name, isValid }) => isValid && !name.startsWith(":"));
}

function readHead({ fields }: HeaderList): RequestHead | null {
  let [method, scheme, target, authority] = ["", "", "", ""];
  let [isGrpc, timeoutMs, bodyBytes] = [false, Infinity, Infinity];
  /** Of the fields of the request itself, each comes once, and before all others. */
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

/** A number and a unit; infinite where it is none. */
function timeoutMsOf(text: string): number {
  const unitMs = UNIT_MS[text.slice(-1) as keyof typeof UNIT_MS] ?? Infinity;
  const count = text.length > 1 ? Number(text.slice(0, -1)) : NaN;
  return count >= 0 ? count * unitMs : Infinity;
}
