/**
 * Prints what a slow command is waiting for and when it will time out, so that the command does not
 * appear to hang.
 *
 * @module
 */
import type { EndpointObservation } from "../../../client/pending/request_report.ts";
import { formatDuration } from "../../../core/config/units.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Cluster } from "../cluster_client.ts";

const PATIENCE_MS = 1_000;
const LOOK_MS = 100;

const NODES_NAMED_MAX = 5;

export interface WaitingNoticeOptions {
  readonly clock: Clock;
  readonly cluster: Pick<Cluster, "observations" | "requestCounts">;
  /** Returns 0 if no timeout is pending. */
  readonly remainingMs: () => number;
  readonly talk: (line: string) => void;
}

/** Describes the unreachable nodes. If all nodes are reachable, describes all of them. */
function describeNodes(observations: readonly EndpointObservation[]): string {
  const silent = observations.filter(({ reached }) => !reached);
  const told = silent.length > 0 ? silent : observations;
  const nodes = told.slice(0, NODES_NAMED_MAX).map(({ id, address, text }) =>
    `${id === null ? "" : `node ${id} at `}${address}: ${text}`
  );
  const more = told.length - nodes.length;
  return [...nodes, ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
}

function lackOf(observations: readonly EndpointObservation[]): string {
  const there = observations.filter(({ reached }) => reached);
  const isLed = there.some(({ isLeader }) => isLeader);
  return there.length > 0 && !isLed ? "a leader" : "a response";
}

/**
 * Polls the requests of one command from construction until `end`, and prints at most one notice.
 */
export class WaitingNotice {
  readonly #options: WaitingNoticeOptions;
  #timer: TimerHandle | null = null;
  #sinceMs: number;
  #settledCount = 0;
  /** The condition declared with `waitsFor`, and why it is not met yet. */
  #awaited: { readonly what: string; readonly why: string | undefined } | null = null;

  constructor(options: WaitingNoticeOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.nowMs();
    this.#arm();
  }

  waitsFor(what: string, why?: string): void {
    this.#awaited = { what, why };
  }

  end(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #arm(): void {
    this.#timer = this.#options.clock.setTimer(() => this.#look(), LOOK_MS);
  }

  #look(): void {
    const { clock, cluster, remainingMs, talk } = this.#options;
    const { open, settled } = cluster.requestCounts;
    const isAnswered = open === 0 || settled !== this.#settledCount;
    this.#settledCount = settled;
    if (this.#awaited === null && isAnswered) this.#sinceMs = clock.nowMs();
    if (clock.nowMs() - this.#sinceMs < PATIENCE_MS) return this.#arm();
    this.#timer = null;
    const { observations } = cluster;
    const { what, why = describeNodes(observations) } = this.#awaited ??
      { what: lackOf(observations) };
    const leftMs = 1_000 * Math.ceil(remainingMs() / 1_000);
    const end = leftMs > 0 ? `, timeout in ${formatDuration(leftMs)} (--timeout)` : "";
    talk(`waiting for ${what}${end}: ${why}`);
  }
}
