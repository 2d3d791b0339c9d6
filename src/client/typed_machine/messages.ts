/**
 * The bytes of a typed state machine's requests and responses. Both are JSON (values.ts).
 *
 * ```
 * command or query   { "NAME": INPUT }       INPUT is null if the operation has no schema
 * response           { "result": VALUE }  or  { "error": { "message": TEXT, "code": TEXT or null } }
 * ```
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import {
  decodeValue,
  encodeValue,
  fromJsonBytes,
  kindOf,
  toJsonBytes,
  UnsupportedValueError,
} from "./values.ts";

/**
 * The handler of a command or query threw an error. The state is unchanged, and the same request
 * fails again until the state changes.
 */
export class HandlerError extends Error {
  /** The name of this class. */
  override readonly name = "HandlerError";
  /** The `code` property of the error that the handler threw, if that is a string. */
  readonly code: string | null;
  /** Always "no", because the changes of the handler were discarded. */
  readonly applied = "no";

  /** The client of a typed state machine creates this error from the response. */
  constructor(message: string, code: string | null = null) {
    super(message);
    this.code = code;
  }
}

/** @throws {InvalidRequestError} If the input contains an unsupported value. */
export function encodeRequest(name: string, input: unknown): Uint8Array {
  try {
    return toJsonBytes({ [name]: encodeValue(input, ["input"]) });
  } catch (error) {
    if (!(error instanceof UnsupportedValueError)) throw error;
    throw new InvalidRequestError(`Cannot send "${name}": ${error.message}`, { cause: error });
  }
}

/** Throws an error that describes the problem if the bytes are not a request. */
export function decodeRequest(bytes: Uint8Array): { name: string; input: unknown } {
  const json = fromJsonBytes(bytes);
  const entries = kindOf(json) === "object" ? Object.entries(json as object) : [];
  if (entries.length !== 1) throw new Error('expected JSON of the form {"NAME": INPUT}');
  const [name, input] = entries[0]!;
  return { name, input: decodeValue(input, ["input"]) };
}

export function encodeResult(result: unknown): Uint8Array {
  return toJsonBytes(result === undefined ? {} : { result: encodeValue(result, ["result"]) });
}

export function encodeError(message: string, code: string | null): Uint8Array {
  return toJsonBytes({ error: { message, code } });
}

/** @throws {HandlerError} If the response is an error. */
export function decodeResponse(bytes: Uint8Array): unknown {
  const json = fromJsonBytes(bytes);
  if (kindOf(json) !== "object") {
    throw new Error("Cannot decode the response: the cluster runs a different state machine");
  }
  const { result, error } = json as { result?: unknown; error?: HandlerError };
  if (error !== undefined) throw new HandlerError(error.message, error.code);
  return decodeValue(result, ["result"]);
}
