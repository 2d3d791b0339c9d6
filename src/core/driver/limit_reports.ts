/**
 * Reports requests that are rejected because a client reached a limit. Every rejection is counted
 * in the metrics. Reports in the log and in `raft events` are rate limited.
 *
 * @module
 */
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Logger } from "../../base/logger.ts";

/** A zero counter for each limit. The keys are the metric's label values. */
export const NO_REFUSALS = {
  connections: 0,
  ["connections_per_address"]: 0,
  ["bytes_in_flight"]: 0,
  ["bytes_of_clients"]: 0,
  ["watches_per_client"]: 0,
  ["sessions_per_client"]: 0,
  ["leases_per_client"]: 0,
  ["http_headers"]: 0,
  ["http_idle_frames"]: 0,
  ["http_unread_answers"]: 0,
  memory: 0,
  quota: 0,
};

export type LimitName = keyof typeof NO_REFUSALS;

export interface LimitReport {
  /** The client's name or address. Empty if the limit affects all clients. */
  readonly client: string;
  /** Describes the rejected request and the current usage of the limit. */
  readonly reason: string;
  readonly fix: string;
}

/** The minimum interval between two log lines about one limit. */
const SAME_CLIENT_MS = 10 * 60_000;
const OTHER_CLIENT_MS = 10_000;

export class LimitReports {
  /** Initially the logger of the listening port. It is replaced after the node has been created. */
  logger: Logger;
  readonly #clock: Clock;
  readonly #rejectionCounts = { ...NO_REFUSALS };
  /** The last logged report for each limit, with the rejection count at that time. */
  readonly #lastLoggedReports = new Map<
    LimitName,
    { client: string; atMs: number; count: number }
  >();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.logger = logger;
  }

  get rejectionCounts(): Readonly<Record<LimitName, number>> {
    return this.#rejectionCounts;
  }

  /** Counts a rejection without logging it, for callers that log it themselves. */
  countRejection(limit: LimitName): void {
    this.#rejectionCounts[limit] += 1;
  }

  /** Counts a rejection, and logs it unless this limit was logged recently. */
  reportRejection(limit: LimitName, { client, reason, fix }: LimitReport): void {
    this.countRejection(limit);
    const count = this.#rejectionCounts[limit];
    const atMs = this.#clock.nowMs();
    const last = this.#lastLoggedReports.get(limit);
    const quietMs = last?.client === client ? SAME_CLIENT_MS : OTHER_CLIENT_MS;
    if (last !== undefined && atMs - last.atMs < quietMs) return;
    this.#lastLoggedReports.set(limit, { client, atMs, count });
    const refusedCount = count - (last?.count ?? 0);
    this.logger.warn("A client reached a limit: requests beyond the limit are rejected", {
      event: "limit",
      limit,
      ...(client === "" ? {} : { client }),
      reason,
      fix,
      refusedCount,
    });
  }
}
