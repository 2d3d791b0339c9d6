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
 * @module
 */
import { InternalError, InvalidRequestError, RaftError } from "../../base/errors.ts";
import {
  decodeValue,
  encodeValue,
  fromJsonBytes,
  kindOf,
  toJsonBytes,
  UnsupportedValueError,
} from "./values.ts";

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

export function encodeInvalid(problem: string): Uint8Array {
  return toJsonBytes({ invalid: problem });
}

/**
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
  if (invalid !== undefined) throw new InvalidRequestError(`Cannot run the query: ${invalid}`);
  if (error !== undefined) throw new HandlerError(error.message, error.code);
  return decodeValue(result, ["result"]);
}
