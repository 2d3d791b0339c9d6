/**
 * Records the write throughput and commit latency of the last hour for the live page.
 *
 * Unlike the other feeds, this one also runs without viewers, because an operator opens the page
 * after a problem has begun. A sample costs one or two status requests. It is computed from the
 * leader's counters, so it covers its whole interval.
 *
 * @module
 */
import type { RaftClient } from "../../../client/raft_client.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { LiveLoad, LoadSample } from "../../../wire/pages/live_view.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";

const INTERVAL_MS = 10_000;
const RETENTION_MS = 3_600_000;
const TIMEOUT_MS = 2_000;

/** The delay of the first reading, during which a starting cluster usually elects its leader. */
const FIRST_MS = 2_000;

type Client = Pick<RaftClient, "status">;
type Rates = Omit<LoadSample, "ageMs">;

interface Reading {
  readonly atMs: number;
  readonly leader: NodeStatus | null;
}

export class LoadHistory {
  readonly #clock: Clock;
  #samples: readonly (Rates & { readonly atMs: number })[] = [];
  #previousReading: Reading | null = null;
  /** The timer of the next or the running reading. Null while paused. */
  #timer: TimerHandle | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  read(): LiveLoad {
    const nowMs = this.#clock.nowMs();
    const samples = this.#samples
      .map(({ atMs, ...rates }) => ({ ageMs: Math.round(nowMs - atMs), ...rates }))
      .filter(({ ageMs }) => ageMs <= RETENTION_MS);
    return { intervalMs: INTERVAL_MS, samples };
  }

  follow(client: Client): void {
    this.pause();
    this.#scheduleRead(FIRST_MS, client);
  }

  /** Stops sampling, but keeps the samples. The pause appears as a gap. */
  pause(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    if (this.#previousReading !== null) {
      this.#previousReading = { ...this.#previousReading, leader: null };
    }
  }

  #scheduleRead(delayMs: number, client: Client): void {
    const timer = this.#clock.setTimer(async () => {
      const leader = await leaderStatus(client).catch(() => null);
      if (this.#timer !== timer) return;
      this.#addReading({ atMs: this.#clock.nowMs(), leader });
      this.#scheduleRead(INTERVAL_MS, client);
    }, delayMs);
    this.#clock.unref?.(timer);
    this.#timer = timer;
  }

  #addReading(reading: Reading): void {
    const { atMs } = reading;
    if (this.#previousReading !== null) {
      const kept = this.#samples.filter((sample) => atMs - sample.atMs <= RETENTION_MS);
      this.#samples = [...kept, { atMs, ...ratesBetween(this.#previousReading, reading) }];
    }
    this.#previousReading = reading;
  }
}

async function leaderStatus(client: Client): Promise<NodeStatus | null> {
  const options = { timeoutMs: TIMEOUT_MS, activity: true };
  const first = await client.status(options);
  if (first.role === "leader") return first;
  const endpoint = first.leader?.address;
  const second = endpoint ? await client.status({ ...options, endpoint }) : null;
  return second?.role === "leader" ? second : null;
}

function ratesBetween(start: Reading, end: Reading): Rates {
  const [before, after] = [start.leader, end.leader];
  // The log indexes of a restored cluster are unrelated to those of its predecessor.
  if (before === null || after === null || before.cluster?.id !== after.cluster?.id) {
    return { entriesPerSecond: null, commitMs: null };
  }
  const entries = Math.max(0, after.commitIndex - before.commitIndex);
  const [from, to] = [before.activity?.usage, after.activity?.usage];
  // The counters are comparable only within one term, which has one leader process.
  const count = from && to && before.term === after.term ? to.timedCommits - from.timedCommits : 0;
  return {
    entriesPerSecond: roundToHundredths(entries * 1000 / (end.atMs - start.atMs)),
    commitMs: count > 0
      ? roundToHundredths((to!.timedCommitsMs - from!.timedCommitsMs) / count)
      : null,
  };
}

function roundToHundredths(value: number): number {
  return Math.round(value * 100) / 100;
}
