/**
 * Decides how long a server must have been fit before it gets leadership because of its priority.
 *
 * Each attempt doubles the server's next wait. A server that fails whenever it leads therefore
 * causes ever fewer elections. The counts survive this node's loss of leadership, because the
 * failure usually follows a successful transfer.
 *
 * @module
 */
import type { NodeId, Term } from "../../../base/types.ts";
import type { Dependencies } from "../dependencies.ts";

const FIRST_WAIT_TIMEOUTS = 10;
const FIRST_WAIT_MS_MIN = 10_000;
const LONGEST_WAIT_MS = 3_600_000;
/** A server's attempts are forgotten after it has led for this long without a break. */
const RESET_MS = 600_000;

type Deps = Dependencies<"clock" | "options" | "timing">;

export class PriorityWaits {
  readonly #clock: Deps["clock"];
  readonly #limits: NonNullable<Deps["options"]["priorityWaits"]>;
  readonly #attemptCounts = new Map<NodeId, number>();
  /** Since when each server has been fit without a break. */
  #fitSinceMs = new Map<NodeId, number>();
  #leadership: { term: Term; leaderId: NodeId | null; sinceMs: number } | null = null;

  constructor({ clock, options, timing }: Deps) {
    this.#clock = clock;
    const firstMs = Math.max(FIRST_WAIT_MS_MIN, FIRST_WAIT_TIMEOUTS * timing.electionTimeoutMs);
    this.#limits = options.priorityWaits ??
      { firstMs, longestMs: Math.max(firstMs, LONGEST_WAIT_MS), resetMs: RESET_MS };
  }

  /** Call this periodically, in any role. */
  observeLeader(term: Term, leaderId: NodeId | null): void {
    const nowMs = this.#clock.nowMs();
    if (this.#leadership?.term !== term || this.#leadership.leaderId !== leaderId) {
      this.#leadership = { term, leaderId, sinceMs: nowMs };
      this.#fitSinceMs.clear();
    }
    const isStable = nowMs - this.#leadership.sinceMs >= this.#limits.resetMs;
    if (isStable && leaderId !== null) this.#attemptCounts.delete(leaderId);
  }

  /** Restarts the waits of all other servers. */
  observeFit(servers: readonly NodeId[]): void {
    const nowMs = this.#clock.nowMs();
    this.#fitSinceMs = new Map(servers.map((id) => [id, this.#fitSinceMs.get(id) ?? nowMs]));
  }

  recordAttempt(id: NodeId): void {
    this.#attemptCounts.set(id, this.attemptCount(id) + 1);
    this.#fitSinceMs.clear();
  }

  attemptCount(id: NodeId): number {
    return this.#attemptCounts.get(id) ?? 0;
  }

  /** Returns 0 after the server's wait has ended. */
  remainingMs(id: NodeId): number {
    const { firstMs, longestMs } = this.#limits;
    const waitMs = Math.min(firstMs * 2 ** this.attemptCount(id), longestMs);
    const nowMs = this.#clock.nowMs();
    return Math.max(0, (this.#fitSinceMs.get(id) ?? nowMs) + waitMs - nowMs);
  }
}
