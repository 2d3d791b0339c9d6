/**
 * The limits that clients have met at a node: each refusal is counted for the metrics, and the
 * first of many is said in the log and in `raft events`.
 *
 * @module
 */
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Logger } from "./logger.ts";

/** What has a limit that a client can meet, as the metrics name it; none was met. */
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
  quota: 0,
};

/** One of them. */
export type LimitName = keyof typeof NO_REFUSALS;

/** A refusal in words. */
export interface LimitReport {
  /** Whom it concerns: the name or the address of a client; empty where it is everybody. */
  readonly client: string;
  /** What was refused, and how much of the limit is used. */
  readonly reason: string;
  readonly fix: string;
}

/** The same refusal is news again after so long, and that of another client after this. */
const SAID_AGAIN_MS = 10 * 60_000;
const OTHER_CLIENT_MS = 10_000;

export class LimitReports {
  /** Where it is said; that of the port until there is a node. */
  logger: Logger;
  readonly #clock: Clock;
  readonly #counts = { ...NO_REFUSALS };
  /** What was said last of each limit, and how many were refused by then. */
  readonly #said = new Map<LimitName, { client: string; atMs: number; count: number }>();

  /** Nothing was refused yet. */
  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.logger = logger;
  }

  /** How often each limit was met since the start. */
  get counts(): Readonly<Record<LimitName, number>> {
    return this.#counts;
  }

  /** Counts a refusal that is said elsewhere. */
  count(limit: LimitName): void {
    this.#counts[limit] += 1;
  }

  /** Counts a refusal, and says it where it is news. */
  refused(limit: LimitName, { client, reason, fix }: LimitReport): void {
    this.count(limit);
    const count = this.#counts[limit];
    const atMs = this.#clock.nowMs();
    const last = this.#said.get(limit);
    const quietMs = last?.client === client ? SAID_AGAIN_MS : OTHER_CLIENT_MS;
    if (last !== undefined && atMs - last.atMs < quietMs) return;
    this.#said.set(limit, { client, atMs, count });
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
