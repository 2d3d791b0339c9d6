/**
 * Authorizes requests for the pages that reveal more than names, addresses and numbers. A request
 * is accepted if it has either of these:
 *
 * - A TLS client certificate with the role `operator`, or that of a member.
 * - The token, as `Authorization: Bearer TOKEN`, as `Raft-Token: TOKEN`, or as the password of HTTP
 *   Basic authentication.
 *
 * The token file is read for each request, so a new token takes effect immediately.
 *
 * @module
 */
import { NO_TOKEN, operatorRequiredMessage, TOKEN_REQUIRED } from "./page_advice.ts";
import { counted } from "../../base/text/counted.ts";
import { type HttpResponse, TEXT_TYPE } from "../gateways/http/calls.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { sha256Of } from "../../base/crypto/sha256.ts";
import { callerOf } from "../node/clients/caller.ts";
import type { PageRequest } from "./page_server.ts";

/** A shorter token would be too easy to guess. */
const TOKEN_CHARACTERS_MIN = 16;

export class PageGuard {
  /** True if the token also grants access to SQL, typed state and error texts. */
  readonly tokenReadsData: boolean;
  readonly #readToken: (() => Promise<Uint8Array>) | null;

  /** If `readToken` is null, only a client certificate grants access. */
  constructor(readToken: (() => Promise<Uint8Array>) | null, { data = false } = {}) {
    this.#readToken = readToken;
    this.tokenReadsData = data && readToken !== null;
  }

  /** Returns the reason why the configured token is unusable, or null. */
  async tokenProblem(): Promise<string | null> {
    if (this.#readToken === null) return null;
    const { length } = decodeTrimmed(await this.#readToken());
    if (length >= TOKEN_CHARACTERS_MIN) return null;
    return `the token has ${counted(length, "character")}, expected at least ` +
      `${TOKEN_CHARACTERS_MIN}`;
  }

  get acceptsToken(): boolean {
    return this.#readToken !== null;
  }

  /** Returns the 401 or 403 response for an unauthorized request, or null. */
  async denialResponse(request: PageRequest): Promise<HttpResponse | null> {
    const { certificate } = request;
    const objection = certificate === undefined ? NO_TOKEN : rejectionReason(certificate);
    if (objection === null || await this.hasToken(request)) return null;
    if (!this.acceptsToken) return { status: 403, contentType: TEXT_TYPE, body: `${objection}\n` };
    const reasons = certificate === undefined ? [TOKEN_REQUIRED] : [TOKEN_REQUIRED, objection];
    return { status: 401, contentType: TEXT_TYPE, body: `${reasons.join("\n")}\n` };
  }

  async hasToken({ authorization }: PageRequest): Promise<boolean> {
    const given = parseAuthorizationToken(authorization);
    if (this.#readToken === null || given === "") return false;
    const token = decodeTrimmed(await this.#readToken());
    // The live page percent-encodes the token, because a header cannot contain every character.
    const isRight = [token, encodeURI(token)].some((form) => equalsInConstantTime(given, form));
    return token.length >= TOKEN_CHARACTERS_MIN && isRight;
  }
}

export function cachedReader(
  durationMs: number,
  { read, clock }: {
    readonly read: () => Promise<Uint8Array>;
    readonly clock: Pick<Clock, "nowMs">;
  },
): () => Promise<Uint8Array> {
  let known: Promise<Uint8Array> | null = null;
  let readMs = 0;
  return () => {
    const nowMs = clock.nowMs();
    if (known === null || nowMs - readMs >= durationMs) {
      known = read();
      readMs = nowMs;
    }
    return known;
  };
}

/** Returns the reason why a certificate does not grant access, or null if it does. */
function rejectionReason(certificate: NonNullable<PageRequest["certificate"]>): string | null {
  if ("reason" in certificate) return operatorRequiredMessage(certificate.reason);
  const { name, role } = callerOf(certificate)!;
  if (role === "operator") return null;
  const has = role === null ? "no role" : `the role ${role}`;
  return operatorRequiredMessage(`the certificate of "${name}" has ${has}`);
}

function decodeTrimmed(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes).trim();
}

/** Returns the token of a Bearer or Basic header, or "". */
function parseAuthorizationToken(authorization: string): string {
  const [, scheme = "", value = ""] = /^(\w+) +(.+)$/.exec(authorization.trim()) ?? [];
  if (scheme.toLowerCase() === "bearer") return value;
  if (scheme.toLowerCase() !== "basic") return "";
  try {
    const pair = atob(value);
    return pair.slice(pair.indexOf(":") + 1);
  } catch {
    return "";
  }
}

/** Compares the digests of two strings in constant time, to prevent timing attacks. */
function equalsInConstantTime(one: string, other: string): boolean {
  const [first, second] = [sha256Of(one), sha256Of(other)];
  let difference = 0;
  for (let at = 0; at < first.length; at += 1) {
    difference |= first.charCodeAt(at) ^ second.charCodeAt(at);
  }
  return difference === 0;
}
