/**
 * Decides whether a node accepts a bearer token, for a new request and while a request runs. No
 * message contains the token.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Logger } from "../../../base/logger.ts";
import { clusterTokenFix, NEW_TOKEN_FIX } from "./api_advice.ts";
import { readSignedToken, type TokenClaims } from "./bearer_token.ts";
import { Problem, unauthenticated } from "./problems.ts";

/** The interval at which the tokens of running requests are checked again. */
const REVIEW_MS = 1_000;

const CACHED_TOKENS_MAX = 4_096;

type DatedClaims = Required<TokenClaims>;

export interface TokenVerifierOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns null if the node will learn the name only when it joins its cluster. */
  readonly clusterName: () => string | null;
  /** Returns the PEM text of the CAs that the node trusts now. */
  readonly authorities: () => string;
  readonly isRevoked: (id: string) => boolean;
  readonly onAccepted?: (claims: DatedClaims) => void;
}

interface TokenRecheckedRequest {
  readonly token: string;
  readonly id: string;
  readonly onRejected: (problem: Problem, isRevoked: boolean) => void;
}

export class TokenVerifier {
  readonly #options: TokenVerifierOptions;
  /** Caches the signature check, which is valid for as long as the CAs stay the same. */
  readonly #signatureCache = new Map<string, { claims: DatedClaims; authorities: string }>();
  readonly #runningRequests = new Set<TokenRecheckedRequest>();
  #recheckTimer: TimerHandle | null = null;

  constructor(options: TokenVerifierOptions) {
    this.#options = options;
  }

  /** Never rejects. */
  async verify(token: string): Promise<TokenClaims | Problem> {
    const { clock, clusterName, isRevoked } = this.#options;
    const claims = await this.#readSignedClaims(token);
    if (claims === null) {
      return unauthenticated(
        "The token is malformed, or was not signed by a trusted CA",
        NEW_TOKEN_FIX,
      );
    }
    const what = `The token of "${claims.name}"`;
    const cluster = clusterName();
    if (cluster === null) {
      const detail = `${what} cannot be checked, because this node has not joined its cluster yet`;
      return new Problem("no_quorum", detail);
    }
    if (claims.cluster !== cluster) {
      const detail = `${what} is for cluster "${claims.cluster}", but this is cluster "${cluster}"`;
      return unauthenticated(detail, clusterTokenFix(cluster));
    }
    if (isRevoked(claims.id)) return unauthenticated(`${what} has been revoked`, NEW_TOKEN_FIX);
    if (claims.expiresAtMs > clock.wallMs()) {
      this.#options.onAccepted?.(claims);
      return claims;
    }
    const time = new Date(claims.expiresAtMs).toISOString();
    return unauthenticated(`${what} expired at ${time}`, NEW_TOKEN_FIX);
  }

  /** Calls `onRejected` if the request's token becomes invalid. Returns a function that ends the checks. */
  monitor(request: TokenRecheckedRequest): () => void {
    this.#runningRequests.add(request);
    this.#scheduleRecheck();
    return () => void this.#runningRequests.delete(request);
  }

  /** Call this after the revocation list has changed. */
  rejectRevoked(): void {
    for (const request of this.#runningRequests) {
      if (!this.#options.isRevoked(request.id)) continue;
      this.#runningRequests.delete(request);
      request.onRejected(unauthenticated("The token has been revoked", NEW_TOKEN_FIX), true);
    }
  }

  close(): void {
    this.#runningRequests.clear();
    if (this.#recheckTimer !== null) this.#options.clock.clearTimer(this.#recheckTimer);
  }

  #scheduleRecheck(): void {
    this.#recheckTimer ??= this.#options.clock.setTimer(
      () => void this.#recheckRunningRequests(),
      REVIEW_MS,
    );
  }

  async #recheckRunningRequests(): Promise<void> {
    for (const request of [...this.#runningRequests]) {
      const result = await this.verify(request.token);
      if (result instanceof Error && this.#runningRequests.delete(request)) {
        request.onRejected(result, false);
      }
    }
    this.#recheckTimer = null;
    if (this.#runningRequests.size > 0) this.#scheduleRecheck();
  }

  async #readSignedClaims(token: string): Promise<DatedClaims | null> {
    const authorities = this.#options.authorities();
    const cached = this.#signatureCache.get(token);
    if (cached?.authorities === authorities) return cached.claims;
    const signed = await readSignedToken(token, authorities);
    if (signed === null) return null;
    const claims = { startsAtMs: this.#options.clock.wallMs(), ...signed };
    if (this.#signatureCache.size >= CACHED_TOKENS_MAX) this.#signatureCache.clear();
    if (!this.#signatureCache.has(token)) {
      // An operator who no longer has a token needs its id to revoke it.
      const fields = { event: "token_seen", client: claims.name, tokenId: claims.id };
      this.#options.logger.info("A client presented a token for the first time", fields);
    }
    this.#signatureCache.set(token, { claims, authorities });
    return claims;
  }
}
