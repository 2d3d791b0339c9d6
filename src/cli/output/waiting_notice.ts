/**
 * Prints what a slow command is waiting for and when it will time out, so that the command does not
 * appear to hang.
 *
 * @module
 */
import type { EndpointObservation } from "../../client/pending/request_report.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import type { Cluster } from "../cluster_client.ts";

const STALL_MS = 1_000;
const POLL_MS = 100;

const NODES_NAMED_MAX = 5;

export interface WaitingNoticeOptions {
  readonly clock: Clock;
  readonly cluster: Pick<Cluster, "observations" | "requestCounts">;
  /** Returns 0 if no timeout is pending. */
  readonly remainingMs: () => number;
  readonly info: (line: string) => void;
}

/** Describes the unreachable nodes. If all nodes are reachable, describes all of them. */
function describeNodes(observations: readonly EndpointObservation[]): string {
  const unreachable = observations.filter(({ reached }) => !reached);
  const shown = unreachable.length > 0 ? unreachable : observations;
  const nodes = shown.slice(0, NODES_NAMED_MAX).map(({ id, address, text }) =>
    `${id === null ? "" : `node ${id} at `}${address}: ${text}`
  );
  const more = shown.length - nodes.length;
  return [...nodes, ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
}

function describeAwaited(observations: readonly EndpointObservation[]): string {
  const reachable = observations.filter(({ reached }) => reached);
  const hasLeader = reachable.some(({ isLeader }) => isLeader);
  return reachable.length > 0 && !hasLeader ? "a leader" : "a response";
}

/**
 * Polls the requests of one command from construction until `end`, and prints at most one notice.
 */
export class WaitingNotice {
  readonly #options: WaitingNoticeOptions;
  #timer: TimerHandle | null = null;
  #waitingSinceMs: number;
  #settledRequestCount = 0;
  /** The condition declared with `reportWaiting`, and why it is not met yet. */
  #awaitedCondition: { readonly what: string; readonly why: string | undefined } | null = null;

  constructor(options: WaitingNoticeOptions) {
    this.#options = options;
    this.#waitingSinceMs = options.clock.nowMs();
    this.#schedulePoll();
  }

  reportWaiting(what: string, why?: string): void {
    this.#awaitedCondition = { what, why };
  }

  end(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #schedulePoll(): void {
    this.#timer = this.#options.clock.setTimer(() => this.#poll(), POLL_MS);
  }

  #poll(): void {
    const { clock, cluster, remainingMs, info } = this.#options;
    const { open, settled } = cluster.requestCounts;
    const isAnswered = open === 0 || settled !== this.#settledRequestCount;
    this.#settledRequestCount = settled;
    if (this.#awaitedCondition === null && isAnswered) this.#waitingSinceMs = clock.nowMs();
    if (clock.nowMs() - this.#waitingSinceMs < STALL_MS) return this.#schedulePoll();
    this.#timer = null;
    const { observations } = cluster;
    const { what, why = describeNodes(observations) } = this.#awaitedCondition ??
      { what: describeAwaited(observations) };
    const leftMs = 1_000 * Math.ceil(remainingMs() / 1_000);
    const end = leftMs > 0 ? `, timeout in ${formatDuration(leftMs)} (--timeout)` : "";
    info(`waiting for ${what}${end}: ${why}`);
  }
}
