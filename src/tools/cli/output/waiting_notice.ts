/**
 * A notice that tells the person at a terminal what a command waits for and until when, once that
 * takes longer than a moment: who sees nothing takes it for hanging. Scripts are not told.
 *
 * @module
 */
import type { EndpointObservation } from "../../../client/pending/request_report.ts";
import { formatDuration } from "../../../core/config/units.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Cluster } from "../cluster_client.ts";

/** How long a command may be silent, and how often that is checked, in milliseconds. */
const PATIENCE_MS = 1_000;
const LOOK_MS = 100;

/** The most nodes that are named. */
const NODES_NAMED_MAX = 5;

/** What a notice needs of its command. */
export interface WaitingNoticeOptions {
  readonly clock: Clock;
  readonly cluster: Pick<Cluster, "observations" | "requestCounts">;
  /** Milliseconds until the command gives up; 0 where it has no such end. */
  readonly remainingMs: () => number;
  readonly talk: (line: string) => void;
}

/** Whom no answer came from, or all of them where each is there. */
function describeNodes(observations: readonly EndpointObservation[]): string {
  const silent = observations.filter(({ reached }) => !reached);
  const told = silent.length > 0 ? silent : observations;
  const nodes = told.slice(0, NODES_NAMED_MAX).map(({ id, address, text }) =>
    `${id === null ? "" : `node ${id} at `}${address}: ${text}`
  );
  const more = told.length - nodes.length;
  return [...nodes, ...(more > 0 ? [`and ${more} more`] : [])].join("; ");
}

/** What a cluster lacks that does not answer. */
function lackOf(observations: readonly EndpointObservation[]): string {
  const there = observations.filter(({ reached }) => reached);
  const isLed = there.some(({ isLeader }) => isLeader);
  return there.length > 0 && !isLed ? "a leader" : "a response";
}

/** Looks after one command from its first use of the cluster on; speaks once. */
export class WaitingNotice {
  readonly #options: WaitingNoticeOptions;
  #timer: TimerHandle | null = null;
  /** Since when nothing was answered, in the clock's milliseconds. */
  #sinceMs: number;
  #settledCount = 0;
  /** What the command itself says that it waits for, and why that is not there yet. */
  #awaited: { readonly what: string; readonly why: string | undefined } | null = null;

  /** Begins to look. */
  constructor(options: WaitingNoticeOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.nowMs();
    this.#arm();
  }

  /** See `waitsFor` of a command's context. */
  waitsFor(what: string, why?: string): void {
    this.#awaited = { what, why };
  }

  /** Looks no more. */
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
