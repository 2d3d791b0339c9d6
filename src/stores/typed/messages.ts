/**
 * The bytes of a typed state machine's requests and responses. Both are JSON (values.ts).
 *
 * ```
 * command or query   { "NAME": INPUT }       INPUT is null if the operation has no schema
 * result             { "result": VALUE }     {} if the value is undefined
 * handler's error    { "error": { "message": TEXT, "code": TEXT or null } }
 * invalid query      { "invalid": TEXT }
 * ```
 *
 * A request can also have annotations (annotations.ts).
 *
 * @module
 */
import { InternalError, InvalidRequestError, RaftError } from "../../base/errors.ts";
import { findRoundedInteger } from "../../base/text/json_source.ts";
import { MACHINE_VERSION_MIN, type MachineVersion } from "../../base/types.ts";
import { annotate, splitAnnotation } from "./annotations.ts";
import {
  decodeValue,
  encodeValue,
  fromJsonBytes,
  kindOf,
  toJsonBytes,
  UnsupportedValueError,
} from "./state/values.ts";

/**
 * Thrown if the handler of a command or query of a typed state machine threw an error. The state is
 * unchanged, and the message is that of the handler's error.
 */
export class HandlerError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "HandlerError";
  /** The stable, machine-readable error code. */
  override readonly code = "handler_failed";
  /** The changes of the handler were discarded. */
  override readonly applied = "no";
  /** The `code` property of the error that the handler threw, or null if that is not a string. */
  readonly handlerCode: string | null;

  /** Creates the error with the message and the code of the handler's error. */
  constructor(message: string, handlerCode: string | null = null) {
    super(message);
    this.handlerCode = handlerCode;
  }
}

export interface Request {
  readonly name: string;
  readonly input: unknown;
  /** The first version of the definition with which the caller made the request. */
  readonly since: MachineVersion;
  /** The request without its annotation. */
  readonly text: string;
}

/** JSON of this length cannot exceed the nesting limit. Without tags, it needs no decoding. */
const SHALLOW_LENGTH_MAX = 400;

const DIGITS_SHOWN_MAX = 40;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

const SLAB_BYTES = 16_384;
let slab = new Uint8Array(0);

/**
 * Encodes text as UTF-8. Short texts share a buffer, because allocating one for each would be a
 * large part of a command's cost.
 */
export function encodeUtf8Pooled(text: string): Uint8Array {
  const bytesMax = 3 * text.length;
  if (bytesMax > SLAB_BYTES / 4) return encoder.encode(text);
  if (bytesMax > slab.length) slab = new Uint8Array(SLAB_BYTES);
  const { written } = encoder.encodeInto(text, slab);
  const bytes = slab.subarray(0, written);
  slab = slab.subarray(written);
  return bytes;
}

/** @throws {InvalidRequestError} If the input contains an unsupported value. */
export function encodeRequest(
  { name, since }: Pick<Request, "name" | "since">,
  input: unknown,
): Uint8Array {
  try {
    const text = JSON.stringify({ [name]: encodeValue(input, ["input"]) });
    return encoder.encode(since > MACHINE_VERSION_MIN ? annotate(text, name, `${since}`) : text);
  } catch (error) {
    if (!(error instanceof UnsupportedValueError)) throw error;
    throw new InvalidRequestError(`Cannot send "${name}": ${error.message}`, { cause: error });
  }
}

/** Keeps a byte order mark, so that the text has the same bytes. Returns "" for invalid UTF-8. */
export function decodeUtf8OrEmpty(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch {
    return "";
  }
}

/** Throws an error that describes the problem if the text is not a request. */
export function parseRequest(annotated: string): Request {
  let json: unknown;
  try {
    json = JSON.parse(annotated.startsWith("\ufeff") ? annotated.slice(1) : annotated);
  } catch {
    // Reported below, without the engine's wording.
  }
  const names = kindOf(json) === "object" ? Object.keys(json as object) : [];
  if (names.length !== 1) throw new Error('expected JSON of the form {"NAME": INPUT}');
  const name = names[0]!;
  const encoded = (json as Record<string, unknown>)[name];
  const isDecoded = annotated.length <= SHALLOW_LENGTH_MAX && !/[$\\]/.test(annotated);
  const input = isDecoded ? encoded : decodeValue(encoded, ["input"]);
  const [annotation, text] = splitAnnotation(annotated);
  const since = Number.isInteger(annotation) ? annotation as number : MACHINE_VERSION_MIN;
  return { name, input, since, text };
}

export function decodeRequest(bytes: Uint8Array): Request {
  return parseRequest(decodeUtf8OrEmpty(bytes));
}

/**
 * Throws if parsing would change an integer in a new request. Logged commands are not checked,
 * because they must apply as they did when they were accepted.
 */
export function refuseRoundedInteger({ text }: Request): void {
  const rounded = findRoundedInteger(text)?.text;
  if (rounded === undefined) return;
  const shown = rounded.length > DIGITS_SHOWN_MAX
    ? `${rounded.slice(0, DIGITS_SHOWN_MAX)}…`
    : rounded;
  throw new Error(
    `the integer ${shown} would be rounded as a JSON number: send it as a string, or as ` +
      `{"$bigint": "${shown}"}`,
  );
}

export function messageOf(thrown: unknown): string {
  return String(Object(thrown).message ?? thrown);
}

export function encodeResult(result: unknown): Uint8Array {
  const json = result === undefined ? {} : { result: encodeValue(result, ["result"]) };
  return encodeUtf8Pooled(JSON.stringify(json)).slice();
}

export function encodeError(message: string, code: string | null): Uint8Array {
  return toJsonBytes({ error: { message, code } });
}

export function invalidQueryError(problem: string): InvalidRequestError {
  return new InvalidRequestError(`Cannot run the query: ${problem}`);
}

export function encodeInvalid(problem: string): Uint8Array {
  return toJsonBytes({ invalid: problem });
}

/**
 * Returns the result in a response, or throws its error.
 *
 * @throws {HandlerError} If the handler threw an error.
 * @throws {InvalidRequestError} If the query was invalid.
 */
export function decodeResponse(bytes: Uint8Array): unknown {
  const json = fromJsonBytes(bytes);
  const isKnown = (key: string): boolean => ["result", "error", "invalid"].includes(key);
  if (kindOf(json) !== "object" || !Object.keys(json as object).every(isKnown)) {
    throw new InternalError(
      "Cannot decode the response: the cluster does not run a typed state machine",
      "unknown",
      { fix: ["check that the client is connected to the right cluster"] },
    );
  }
  const { result, error, invalid } = json as {
    invalid?: string;
    result?: unknown;
    error?: { message: string; code: string | null };
  };
  if (invalid !== undefined) throw invalidQueryError(invalid);
  if (error !== undefined) throw new HandlerError(error.message, error.code);
  return decodeValue(result, ["result"]);
}
