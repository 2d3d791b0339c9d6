/**
 * The guard of the pages that tell more than names, addresses and numbers. Over TLS it lets in who
 * has the certificate of an operator, or one without a role; and everywhere whoever has the token,
 * as `Authorization: Bearer TOKEN`, or as the password that a browser asks for. The file is read
 * for each such page, so a new token counts at once.
 *
 * @module
 */
import { NO_TOKEN, operatorWanted, TOKEN_WANTED } from "./page_advice.ts";
import { counted } from "../../base/counted.ts";
import { type HttpAnswer, TEXT_TYPE } from "../gateways/http/calls.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { Sha256 } from "../../base/runtime/sha256.ts";
import { callerOf } from "../node/clients/caller.ts";
import type { PageRequest } from "./page_server.ts";

/** A shorter one is guessed. */
const TOKEN_CHARACTERS_MIN = 16;

export class PageGuard {
  readonly #readToken: (() => Promise<Uint8Array>) | null;

  /** Without a token a certificate alone opens them. */
  constructor(readToken: (() => Promise<Uint8Array>) | null) {
    this.#readToken = readToken;
  }

  /** Says why the token is of no use, or null where it is. */
  async fault(): Promise<string | null> {
    if (this.#readToken === null) return null;
    const { length } = textOf(await this.#readToken());
    if (length >= TOKEN_CHARACTERS_MIN) return null;
    return `the token has ${counted(length, "character")}, expected at least ` +
      `${TOKEN_CHARACTERS_MIN}`;
  }

  /** Whether there is a token that opens the pages. */
  get takesToken(): boolean {
    return this.#readToken !== null;
  }

  /** Answers in place of a page that is not for whoever asks; null where it is. */
  async refusal(request: PageRequest): Promise<HttpAnswer | null> {
    const { certificate } = request;
    const objection = certificate === undefined ? NO_TOKEN : objectionTo(certificate);
    if (objection === null || await this.hasToken(request)) return null;
    if (!this.takesToken) return { status: 403, contentType: TEXT_TYPE, body: `${objection}\n` };
    const reasons = certificate === undefined ? [TOKEN_WANTED] : [TOKEN_WANTED, objection];
    return { status: 401, contentType: TEXT_TYPE, body: `${reasons.join("\n")}\n` };
  }

  /** Whether a request brings the token. */
  async hasToken({ authorization }: PageRequest): Promise<boolean> {
    const given = tokenOf(authorization);
    if (this.#readToken === null || given === "") return false;
    const token = textOf(await this.#readToken());
    return token.length >= TOKEN_CHARACTERS_MIN && isSame(given, token);
  }
}

/** Reads a token for all who ask in this time, in milliseconds: those who ask again and again. */
export function rememberFor(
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

/** Why a certificate does not open the pages; null where it does. */
function objectionTo(certificate: NonNullable<PageRequest["certificate"]>): string | null {
  if ("reason" in certificate) return operatorWanted(certificate.reason);
  const { name, role } = callerOf(certificate)!;
  if (role === null || role === "operator") return null;
  return operatorWanted(`the certificate of "${name}" has the role ${role}`);
}

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes).trim();
}

/** What a request gives as the token; empty where it gives none. */
function tokenOf(authorization: string): string {
  const [, scheme = "", value = ""] = /^(\w+) +(\S+)$/.exec(authorization.trim()) ?? [];
  if (scheme.toLowerCase() === "bearer") return value;
  if (scheme.toLowerCase() !== "basic") return "";
  try {
    const pair = atob(value);
    return pair.slice(pair.indexOf(":") + 1);
  } catch {
    return "";
  }
}

/** Takes as long wherever they differ: what is compared are digests. */
function isSame(one: string, other: string): boolean {
  const [first, second] = [digestOf(one), digestOf(other)];
  let difference = 0;
  for (let at = 0; at < first.length; at += 1) {
    difference |= first.charCodeAt(at) ^ second.charCodeAt(at);
  }
  return difference === 0;
}

function digestOf(text: string): string {
  const sum = new Sha256();
  sum.update(new TextEncoder().encode(text));
  return sum.digest();
}
