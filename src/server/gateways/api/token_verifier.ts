/**
 * Decides whether a node accepts a bearer token, for a new request and while a request runs. No
 * message contains the token.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import { clusterTokenFix, NEW_TOKEN_FIX } from "./api_advice.ts";
import { readSignedToken, type TokenClaims } from "./bearer_token.ts";
import { type Problem, unauthenticated } from "./problems.ts";

/** The interval at which the tokens of running requests are checked again. */
const REVIEW_MS = 1_000;

const CACHED_TOKENS_MAX = 4_096;

export interface TokenVerifierOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: string;
  /** Returns the PEM text of the CAs that the node trusts now. */
  readonly authorities: () => string;
  readonly isRevoked: (id: string) => boolean;
}

interface RunningRequest {
  readonly token: string;
  readonly rejected: (problem: Problem) => void;
}

export class TokenVerifier {
  readonly #options: TokenVerifierOptions;
  /** Caches the signature check, which is valid for as long as the CAs stay the same. */
  readonly #signed = new Map<string, { claims: TokenClaims; authorities: string }>();
  readonly #running = new Set<RunningRequest>();
  #timer: TimerHandle | null = null;

  constructor(options: TokenVerifierOptions) {
    this.#options = options;
  }

  /** Never rejects. */
  async verify(token: string): Promise<TokenClaims | Problem> {
    const { clock, cluster, isRevoked } = this.#options;
    const claims = await this.#claimsOf(token);
    if (claims === null) {
      return unauthenticated(
        "The token is malformed, or was not signed by a trusted CA",
        NEW_TOKEN_FIX,
      );
    }
    const what = `The token of "${claims.name}"`;
    if (claims.cluster !== cluster) {
      const detail = `${what} is for cluster "${claims.cluster}", but this is cluster "${cluster}"`;
      return unauthenticated(detail, clusterTokenFix(cluster));
    }
    if (isRevoked(claims.id)) return unauthenticated(`${what} has been revoked`, NEW_TOKEN_FIX);
    if (claims.expiresAtMs > clock.wallMs()) return claims;
    const time = new Date(claims.expiresAtMs).toISOString();
    return unauthenticated(`${what} expired at ${time}`, NEW_TOKEN_FIX);
  }

  /** Calls `rejected` if the token becomes invalid. Returns a function that ends the checks. */
  monitor(token: string, rejected: RunningRequest["rejected"]): () => void {
    const request = { token, rejected };
    this.#running.add(request);
    this.#schedule();
    return () => void this.#running.delete(request);
  }

  close(): void {
    this.#running.clear();
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  #schedule(): void {
    this.#timer ??= this.#options.clock.setTimer(() => void this.#review(), REVIEW_MS);
  }

  async #review(): Promise<void> {
    for (const request of [...this.#running]) {
      const result = await this.verify(request.token);
      if (result instanceof Error && this.#running.delete(request)) request.rejected(result);
    }
    this.#timer = null;
    if (this.#running.size > 0) this.#schedule();
  }

  async #claimsOf(token: string): Promise<TokenClaims | null> {
    const authorities = this.#options.authorities();
    const cached = this.#signed.get(token);
    if (cached?.authorities === authorities) return cached.claims;
    const claims = await readSignedToken(token, authorities);
    if (claims === null) return null;
    if (this.#signed.size >= CACHED_TOKENS_MAX) this.#signed.clear();
    if (!this.#signed.has(token)) {
      // An operator who no longer has a token needs its id to revoke it.
      const fields = { event: "token_seen", client: claims.name, tokenId: claims.id };
      this.#options.logger.info("A client presented a token for the first time", fields);
    }
    this.#signed.set(token, { claims, authorities });
    return claims;
  }
}
