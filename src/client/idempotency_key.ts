/**
 * Derives a request id from a text that the user chose: `idempotencyKey` in the library,
 * `--request-id` in the CLI, and `Idempotency-Key` in the HTTP API. See command_id.ts for the layout.
 *
 * The digest is synchronous, so that pipelined commands keep their order, and simulations stay
 * deterministic.
 *
 * @module
 */
import { isSameBytes } from "../base/bytes.ts";
import { invalidArgument } from "../base/checks.ts";
import { InvalidRequestError } from "../base/errors.ts";
import { nodeCrypto } from "../base/runtime/lazy_builtins.ts";
import {
  COMMAND_ID_BYTES,
  formatRequestId,
  parseRequestId,
  REQUEST_ID_RANDOM_BYTES,
} from "../wire/messages/command_id.ts";
import type { ProposeOptions } from "./proposer.ts";

/** Measured in UTF-8 bytes. */
const TEXT_BYTES_MAX = 128;

const DIGEST_DIGITS = 2 * REQUEST_ID_RANDOM_BYTES;
const USER_ID_PREFIX = formatRequestId(new Uint8Array(COMMAND_ID_BYTES)).slice(0, -DIGEST_DIGITS);

const encoder = new TextEncoder();

/**
 * Converts a user's text to a request id. A text that is not already an id is hashed.
 *
 * @throws {InvalidRequestError} If the text is empty or too long. `name` is its name there.
 */
export function requestIdFromText(text: string, name = "request id"): Uint8Array {
  const { length } = encoder.encode(text);
  if (length === 0 || length > TEXT_BYTES_MAX) {
    throw new InvalidRequestError(
      `The ${name} must have 1 to ${TEXT_BYTES_MAX} bytes, but it has ${length}`,
    );
  }
  const digest = nodeCrypto.createHash("sha256").update(text).digest("hex");
  return parseRequestId(text) ??
    parseRequestId(USER_ID_PREFIX + digest.slice(0, DIGEST_DIGITS))!;
}

/** Returns the id that the options select, or null if the sender must generate one. */
export function explicitCommandId(
  { commandId, idempotencyKey }: ProposeOptions,
): Uint8Array | null {
  if (idempotencyKey === undefined) return commandId ?? null;
  if (typeof idempotencyKey !== "string") {
    throw invalidArgument("idempotencyKey", idempotencyKey, "a string");
  }
  const id = requestIdFromText(idempotencyKey, "idempotencyKey");
  // A retry loop may add the `commandId` of an error to the options of the first attempt.
  if (!commandId || isSameBytes(commandId, id)) return id;
  throw new InvalidRequestError(
    "Cannot use idempotencyKey with the commandId of another command: pass only one of them",
  );
}
