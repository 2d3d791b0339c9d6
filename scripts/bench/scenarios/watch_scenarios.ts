import { elapse } from "../../../tests/e2e/kit/eventually.ts";
import { benchKey } from "../../../src/cli/commands/bench/bench_keys.ts";
import type { WatchConnection } from "../cluster.ts";
import type { KeyValueConnection } from "../own_load.ts";
import { memoryMebibytes } from "../processes.ts";
import { load, loadFigures, type Scenario } from "../scenario.ts";

const WATCHES = 10_000;
const IN_FLIGHT = 64;
/** How many puts are timed, and the pause between them. */
const PROBES = 100;
const PROBE_PAUSE_MS = 20;
/** Delivery counts as complete after this long without an event. */
const SILENCE_MS = 1_000;
const VALUE = new Uint8Array(128).fill(118);
const MIB = 1024 ** 2;

/** All watches of a measurement, over some connections to one node. */
class Watchers {
  eventCount = 0;
  #lastEventMs = 0;
  readonly #connections: readonly WatchConnection[];
  #wantedCount = Infinity;
  #receivedAll: () => void = () => {};

  constructor(connections: readonly WatchConnection[]) {
    this.#connections = connections;
    for (const connection of connections) {
      connection.onEvents = (count) => {
        this.eventCount += count;
        this.#lastEventMs = performance.now();
        if (this.eventCount >= this.#wantedCount) this.#receivedAll();
      };
    }
  }

  /** Starts one watch per key, spread over the connections. */
  async watch(keys: readonly Uint8Array[]): Promise<void> {
    const connections = this.#connections;
    await Promise.all(
      connections.map((connection, number) =>
        connection.watch(keys.filter((_, i) => i % connections.length === number))
      ),
    );
  }

  /** Milliseconds from a put until the last of `count` watches receives its event. */
  async delayOf(writer: KeyValueConnection, count: number): Promise<number> {
    const received = new Promise<void>((resolve) => this.#receivedAll = resolve);
    this.#wantedCount = this.eventCount + count;
    const startMs = performance.now();
    await Promise.all([
      received,
      new Promise<void>((succeeded, failed) => {
        writer.put(benchKey(0), VALUE, { succeeded, failed });
      }),
    ]);
    this.#wantedCount = Infinity;
    return this.#lastEventMs - startMs;
  }

  /** Waits until events stop arriving and returns the time of the last one. */
  async lastEventMs(): Promise<number> {
    while (performance.now() - this.#lastEventMs < SILENCE_MS) await elapse(SILENCE_MS / 10);
    return this.#lastEventMs;
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }
}

/** Spreads `WATCHES` watches on the leader evenly over `keys` keys. */
function watchScenario(name: string, keys: number): Scenario {
  return {
    name,
    summary: `puts with 64 in flight to ${keys} keys that ${WATCHES} watches watch`,
    isOnRequest: true,
    isFor: ({ hasWatches }) => hasWatches === true,
    measure: async (cluster, settings) => {
      const plan = { operation: "put", inFlight: IN_FLIGHT, keys } as const;
      const unwatched = await load(cluster, settings, plan);
      const leader = await cluster.leader();
      const before = memoryMebibytes(leader.pid).now;
      const watchers = new Watchers(
        await Promise.all(
          Array.from({ length: settings.clients }, () => cluster.watcher(leader)),
        ),
      );
      await watchers.watch(Array.from({ length: WATCHES }, (_, i) => benchKey(i % keys)));
      const bytesPerWatch = (memoryMebibytes(leader.pid).now - before) * MIB / WATCHES;
      const writer = await cluster.writer(leader);
      await writer.connected();
      const delays: number[] = [];
      for (let probe = 0; probe < PROBES; probe += 1) {
        delays.push(await watchers.delayOf(writer, WATCHES / keys));
        await elapse(PROBE_PAUSE_MS);
      }
      writer.close();
      delays.sort((a, b) => a - b);
      const startMs = performance.now();
      const countBefore = watchers.eventCount;
      const watched = await load(cluster, settings, { ...plan, skipPreload: true });
      const endMs = performance.now();
      const lastMs = await watchers.lastEventMs();
      watchers.close();
      return [
        {
          name: `one put, to the last of its ${WATCHES / keys} watches`,
          figures: { p50Ms: delays[PROBES / 2]!, p99Ms: delays[PROBES - 2]!, bytesPerWatch },
        },
        { name: `puts, ${keys} keys, unwatched`, figures: loadFigures(unwatched) },
        {
          name: `puts, ${keys} keys, watched`,
          figures: {
            ...loadFigures(watched),
            toldPerSecond: (watchers.eventCount - countBefore) / (lastMs - startMs) * 1_000,
            lateMs: Math.max(0, lastMs - endMs),
          },
        },
      ];
    },
  };
}

export const watchOne: Scenario = watchScenario("watch-one", 1);
export const watchMany: Scenario = watchScenario("watch-many", WATCHES);
