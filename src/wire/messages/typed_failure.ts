/**
 * Recognizes a failure in the response of a typed state machine (stores/typed/messages.ts). The
 * exit code of the CLI and the status of the HTTP API both follow this rule.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";

const RESULT_START = new TextEncoder().encode('{"result":');

const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Returns the kind of failure that a response reports. Returns null for a result, and for another
 * machine's response, such as `{"error":false}`.
 */
export function failureKindOf(bytes: Uint8Array): "error" | "invalid" | null {
  // A result can be large, so it is not parsed.
  if (RESULT_START.every((byte, at) => bytes[at] === byte)) return null;
  const json: unknown = orElse(() => JSON.parse(decoder.decode(bytes)), null);
  if (typeof json !== "object" || json === null || Object.keys(json).length !== 1) return null;
  const { error, invalid } = json as Record<string, unknown>;
  if (typeof invalid === "string") return "invalid";
  const { message, code } = Object(error);
  const isError = typeof message === "string" && (code === null || typeof code === "string");
  return isError ? "error" : null;
}
