/**
 * The SQL transactions whose latest request came through this node. Their clients may know no other
 * node, so a stopping follower waits for them.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { SqlRoutes } from "./sql_requests.ts";

/** A transaction that is idle for this long has probably continued through another node. */
const IDLE_MS = 10_000;
const BATONS_MAX = 256;
/** Drivers send the baton first. If another client does not, the node only waits for longer. */
const TRANSACTION_BATON = /"baton":\s*"([^"]+\.t)"/;
const PREFIX_LENGTH = 800;

const decoder = new TextDecoder();

export class OpenTransactions {
  readonly #clock: Clock;
  /** When each baton was sent to its client, oldest first. */
  readonly #sentAtMs = new Map<string, number>();
  #onEmpty: () => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  observe(routes: SqlRoutes): SqlRoutes {
    return async (request, cluster) => {
      const batons = this.#sentAtMs;
      const used = batons.size === 0 ? undefined : transactionBaton(request.body);
      const response = await routes(request, cluster);
      const next = hasNullBaton(response.body) ? undefined : transactionBaton(response.body);
      if (next !== undefined && !request.signal?.aborted) batons.set(next, this.#clock.nowMs());
      if (used !== undefined) batons.delete(used);
      for (const [baton, atMs] of batons) {
        if (batons.size <= BATONS_MAX && this.#clock.nowMs() - atMs < IDLE_MS) break;
        batons.delete(baton);
      }
      if (batons.size === 0) this.#onEmpty();
      return response;
    };
  }

  /** Resolves when no transaction is open, or at `endMs`. */
  async settled(endMs: number): Promise<void> {
    const newestMs = Math.max(...this.#sentAtMs.values());
    if (this.#clock.nowMs() - newestMs >= IDLE_MS) return;
    await new Promise<void>((resolve) => {
      const timer = this.#clock.setTimer(resolve, Math.max(0, endMs - this.#clock.nowMs()));
      this.#onEmpty = () => {
        this.#clock.clearTimer(timer);
        resolve();
      };
    });
  }
}

/** Avoids a search in most responses, because each successful response starts with its baton. */
function hasNullBaton(body: string | Uint8Array): boolean {
  return body['{"baton":'.length] === "n".charCodeAt(0);
}

function transactionBaton(body: string | Uint8Array): string | undefined {
  const prefix = body.slice(0, PREFIX_LENGTH);
  return TRANSACTION_BATON.exec(typeof prefix === "string" ? prefix : decoder.decode(prefix))?.[1];
}
