/**
 * `raft events`: collects the recent events of all members and prints them in time order.
 *
 * @module
 */
import type { MemberStatus } from "../../client/administration/probe_members.ts";
import { EVENT_HOLD_MS, EventFollower } from "../../client/administration/event_follower.ts";
import { isAlarm } from "../../client/administration/event_merger.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { settings, toggle } from "../flags/settings.ts";
import { DeniedError, RaftError } from "../../base/errors.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { buildClusterView } from "../cluster/cluster_view.ts";
import { pollTimeouts, probeTimeouts } from "../cluster/probe_timeouts.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { pause } from "../../base/runtime/pause.ts";
import { timeLeftMs } from "../output/repeated_view.ts";

/** Interval between checks for new or restarted members during `--follow`. */
const PROBE_MS = 2_000;

class EventPrinter {
  readonly #context: CommandContext;
  readonly #cluster: Pick<RaftClient, "events" | "statusOfAll">;
  readonly #clock: Clock;
  readonly #eventFollower: EventFollower;
  /** The failed probes, if no member responded and at least one denied access. */
  #deniedProbes: readonly MemberStatus[] | null = null;

  constructor(
    context: CommandContext,
    { cluster, clock }: { cluster: Pick<RaftClient, "events" | "statusOfAll">; clock: Clock },
  ) {
    this.#context = context;
    this.#cluster = cluster;
    this.#clock = clock;
    this.#eventFollower = new EventFollower({ client: cluster, clock });
  }

  async fetchPastEvents(nodes: readonly Address[]): Promise<void> {
    const { signal } = this.#context;
    const times = { waitMs: 0, timeoutMs: this.#context.remainingMs(), signal };
    await Promise.all(
      nodes.map((endpoint) =>
        this.#eventFollower.poll(endpoint, times).catch((error) =>
          this.#reportEndpointError(endpoint, error)
        )
      ),
    );
  }

  async printPastEvents(): Promise<void> {
    await this.#printEventsUntil(Infinity);
  }

  /** Subscribes to new events. Resolves after the requests have been issued. */
  async subscribe(nodes: readonly Address[]): Promise<void> {
    for (const endpoint of nodes) void this.#eventFollower.follow(endpoint, this.#context.signal);
    await nextTurn(this.#clock);
  }

  /**
   * Prints new events until the user interrupts, the timeout expires, the output pipe closes, or
   * the cluster denies access.
   */
  async follow(): Promise<void> {
    const { signal } = this.#context;
    let probedMs = this.#clock.nowMs();
    let isRead = true;
    const release = this.#context.host.onReaderGone(() => isRead = false);
    while (
      isRead && this.#deniedProbes === null && !signal.aborted && timeLeftMs(this.#context) > 0
    ) {
      await pause(EVENT_HOLD_MS, { clock: this.#clock, signal });
      isRead &&= await this.#printEventsUntil(this.#clock.wallMs() - EVENT_HOLD_MS);
      if (this.#clock.nowMs() < probedMs + PROBE_MS) continue;
      probedMs = this.#clock.nowMs();
      void this.#subscribeToMembers();
    }
    release();
    // `buildClusterView` throws an error that explains why access was denied.
    if (this.#deniedProbes !== null) buildClusterView(this.#deniedProbes);
  }

  /** Subscribes to the events of new or restarted members. */
  async #subscribeToMembers(): Promise<void> {
    const times = { ...pollTimeouts(this.#context), timeoutMs: PROBE_MS };
    const statuses = await this.#cluster.statusOfAll(times);
    const isDenied = statuses.some(({ error }) => error instanceof DeniedError);
    if (isDenied && statuses.every(({ status }) => status === null)) this.#deniedProbes = statuses;
    for (const { address, status } of statuses) {
      if (status !== null) void this.#eventFollower.follow(address, this.#context.signal);
    }
  }

  #reportEndpointError(endpoint: Address, error: unknown): void {
    if (!(error instanceof RaftError)) throw error;
    this.#context.warn(`note: cannot get events from ${endpoint}: ${error.message}`);
  }

  /** `untilMs` is a wall clock time. Returns false if the output pipe is closed. */
  async #printEventsUntil(untilMs: number): Promise<boolean> {
    const { style } = this.#context;
    const printer = this.#context.itemPrinter();
    for (const { timeMs, event, message, fields } of this.#eventFollower.takeEvents(untilMs)) {
      const time = new Date(timeMs).toISOString();
      printer.add({
        document: () => ({ time, event, ...fields, message }),
        line: () => `${style.dim(time)}  ${isAlarm({ event }) ? style.red(message) : message}`,
      });
    }
    await printer.flush();
    return !printer.isPipeClosed;
  }
}

export const events = declareCommand({
  name: "events",
  summary: "Show recent events: leaders, members, snapshots, alarms",
  description: "Each node keeps the last 1,000 events since it started. Recoveries, restores and " +
    "retirements are also kept across restarts. This command collects the events from " +
    "all members, and prints an event once even if several members report it. Times use this " +
    "machine's clock.\n\nWith --follow, it keeps printing new events until Ctrl-C. A new term " +
    "can then appear twice: first from a follower, and then with the time of its election.",
  examples: {
    "raft events": "print past events",
    "raft events --follow": "print past events, then new ones until Ctrl-C",
    "raft events --follow -o json": "one JSON object per line, with time, event and message",
  },
  options: settings({
    follow: toggle({ short: "f", summary: "Keep printing new events" }),
  }),
  async run(context, { options: { follow } }) {
    const cluster = await context.cluster();
    const { clock } = await context.runtime();
    const statuses = await cluster.statusOfAll(probeTimeouts(context));
    // Throws if no node responded.
    buildClusterView(statuses);
    const nodes = statuses.flatMap(({ address, status }) => status === null ? [] : [address]);
    const reporter = new EventPrinter(context, { cluster, clock });
    await reporter.fetchPastEvents(nodes);
    // Subscribe before printing the past events. A script that reads the output may stop a node
    // immediately, and that node's last events would otherwise be lost.
    if (follow) await reporter.subscribe(nodes);
    await reporter.printPastEvents();
    if (follow) await reporter.follow();
    return { document: {}, isPrinted: true };
  },
});
