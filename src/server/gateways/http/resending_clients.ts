/**
 * Recognizes the HTTP clients that send a POST again if a reused connection closes before the
 * response. The node may have applied the first request before it crashed, so a load balancer would
 * then have another node apply it twice. Such a client must therefore never reuse a connection.
 *
 * @module
 */
import type { HttpExchange } from "./calls.ts";

const RUNTIME = /^(Bun|Deno)\/(\d+)\.(\d+)\.(\d+)/;

type Version = readonly [major: number, minor: number, patch: number];

const FIRST_SAFE_BUN: Version = [1, 3, 14];
/** No later Deno is known to be safe. */
const FIRST_RESENDING_DENO: Version = [2, 7, 6];
/** Earlier versions also resend on a new connection, so the node refuses their writes. */
const FIRST_PROTECTED_DENO: Version = [2, 9, 6];

/** True if the client is a version of Bun or Deno that may resend a POST request by itself. */
export function resendsPosts(userAgent: string = ""): boolean {
  const runtime = parseRuntime(userAgent);
  if (runtime === null) return false;
  if (runtime.name === "Bun") return isBefore(runtime.version, FIRST_SAFE_BUN);
  return !isBefore(runtime.version, FIRST_RESENDING_DENO);
}

/**
 * Returns the reason to refuse a write without an idempotency key, or null. Some versions of Deno
 * resend a request even on a new connection, unless its body is streamed.
 */
export function resendRefusal(exchange: HttpExchange): string | null {
  const runtime = parseRuntime(exchange.header("user-agent") ?? "");
  if (runtime?.name !== "Deno" || exchange.header("transfer-encoding") !== null) return null;
  const { version } = runtime;
  if (isBefore(version, FIRST_RESENDING_DENO) || !isBefore(version, FIRST_PROTECTED_DENO)) {
    return null;
  }
  return `Cannot accept a write from Deno ${
    version.join(".")
  }, which resends requests by itself, ` +
    "so the write could be applied twice";
}

export const RESENDING_DENO_FIX: string = `upgrade the client to Deno ${
  FIRST_PROTECTED_DENO.join(".")
} or later, or send the body as a stream`;

function parseRuntime(userAgent: string): { name: string; version: Version } | null {
  const match = RUNTIME.exec(userAgent);
  if (match === null) return null;
  return { name: match[1]!, version: [Number(match[2]), Number(match[3]), Number(match[4])] };
}

function isBefore(version: Version, other: Version): boolean {
  const at = version.findIndex((part, index) => part !== other[index]);
  return at >= 0 && version[at]! < other[at]!;
}
