/**
 * Recognizes the HTTP clients that send a POST again if a reused connection closes before the
 * response. The node may have applied the first request before it crashed, so a load balancer would
 * then have another node apply it twice. Such a client must therefore never reuse a connection.
 *
 * @module
 */
import type { Logger } from "../../../../core/observability/logger.ts";
import type { HttpExchange } from "../calls.ts";

const RUNTIME = /^(Bun|Deno)\/(\d+)\.(\d+)\.(\d+)/;

type Version = readonly [major: number, minor: number, patch: number];

const FIRST_SAFE_BUN: Version = [1, 3, 14];
/** No later Deno is known to be safe. */
const FIRST_RESENDING_DENO: Version = [2, 7, 6];
/** Earlier versions also resend on a new connection, which the node cannot prevent. */
const FIRST_PROTECTED_DENO: Version = [2, 9, 6];

/** Each node has one logger, which its ports share. */
const warnedLoggers = new WeakSet<Logger>();

/** True if the client is a version of Bun or Deno that may resend a POST request by itself. */
export function resendsPosts(userAgent: string = ""): boolean {
  const runtime = parseRuntime(userAgent);
  if (runtime === null) return false;
  if (runtime.name === "Bun") return isBefore(runtime.version, FIRST_SAFE_BUN);
  return !isBefore(runtime.version, FIRST_RESENDING_DENO);
}

/**
 * Warns if a POST request comes from a version of Deno that can cause a write to be applied twice.
 * Call this for a request that no idempotency key protects. Each node warns only once.
 */
export function warnIfUnprotected(exchange: HttpExchange, logger: Logger): void {
  if (exchange.method !== "POST") return;
  const runtime = parseRuntime(exchange.header("user-agent") ?? "");
  if (runtime?.name !== "Deno" || warnedLoggers.has(logger)) return;
  const { version } = runtime;
  if (isBefore(version, FIRST_RESENDING_DENO) || !isBefore(version, FIRST_PROTECTED_DENO)) return;
  warnedLoggers.add(logger);
  logger.warn("A client's version of Deno resends requests, so a write can be applied twice", {
    event: "client_resends_writes",
    address: exchange.client.remoteAddress,
    version: version.join("."),
    fix: `upgrade the client to Deno ${FIRST_PROTECTED_DENO.join(".")} or later`,
  });
}

function parseRuntime(userAgent: string): { name: string; version: Version } | null {
  const match = RUNTIME.exec(userAgent);
  if (match === null) return null;
  return { name: match[1]!, version: [Number(match[2]), Number(match[3]), Number(match[4])] };
}

function isBefore(version: Version, other: Version): boolean {
  const at = version.findIndex((part, index) => part !== other[index]);
  return at >= 0 && version[at]! < other[at]!;
}
