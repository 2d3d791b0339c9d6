/**
 * Reports the storage that a node uses, and its commit latency, for the live page.
 *
 * @module
 */
import type { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import type { NodeUsage } from "../../../core/wire/messages/node_activity.ts";
import type { Dependencies } from "../dependencies.ts";

/** The minimum time between two measurements of the free disk space. */
const MEASURE_MS = 2_000;

type Deps = Dependencies<"clock" | "directory" | "storage" | "driver">;

export class UsageMeter {
  readonly #deps: Deps;
  readonly #store: KeyValueStore | null;
  #freeBytes: number | null = null;
  /** Infinity while a measurement is running, so that a stalled disk gets only one request. */
  #nextMeasurementAtMs = -Infinity;

  constructor(deps: Deps, store: KeyValueStore | null) {
    this.#deps = deps;
    this.#store = store;
  }

  /** Does not wait for the disk. The free space is the result of the previous measurement. */
  read(): NodeUsage {
    const { clock, directory: { identity }, storage: { log, snapshots } } = this.#deps;
    const driver = this.#deps.driver();
    if (clock.nowMs() >= this.#nextMeasurementAtMs) void this.#measureFreeSpace();
    const store = identity.isWitness === true ? null : this.#store;
    const timed = driver?.timedCommits;
    return {
      dataBytes: (log.usage?.bytes ?? 0) + (snapshots.latest?.totalBytes ?? 0),
      freeBytes: this.#freeBytes,
      databaseBytes: driver?.gate.store.calls?.databaseBytes,
      timedCommits: timed?.count ?? 0,
      timedCommitsMs: timed?.totalMs ?? 0,
      store: store && {
        usedBytes: store.quota.usedBytes,
        quotaBytes: store.quota.quotaBytes,
        keys: store.keyCount,
      },
    };
  }

  async #measureFreeSpace(): Promise<void> {
    const { clock, storage } = this.#deps;
    this.#nextMeasurementAtMs = Infinity;
    const freeBytes = await storage.snapshots.freeBytes().catch(() => null);
    // Some network file systems report more space than the wire format can represent.
    this.#freeBytes = freeBytes && Math.min(Math.floor(freeBytes), Number.MAX_SAFE_INTEGER);
    this.#nextMeasurementAtMs = clock.nowMs() + MEASURE_MS;
  }
}
