/**
 * Measures a node's storage and commit latency for the live page, and the disks for the SQL store.
 *
 * @module
 */
import { majorityOf } from "../../../base/majority.ts";
import { pause } from "../../../base/runtime/pause.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import type { NodeUsage } from "../../../wire/messages/node_activity.ts";
import type { Dependencies } from "../dependencies.ts";

/** The minimum time between two measurements of the free disk space. */
const MEASURE_MS = 2_000;

type Deps = Dependencies<"clock" | "directory" | "storage" | "transport" | "driver">;

export class UsageMeter {
  /** The free space plus the node's files. One measurement can miss a file, so the last two count. */
  diskBytes: number | undefined;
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
    const store = identity.isWitness === true || driver?.gate.areKeysOff ? null : this.#store;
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

  /** The largest disks that form a quorum limit the database, so one small disk blocks no write. */
  async watchDisks({ consensus, diskSpace, gate }: DriverLoop, signal: AbortSignal): Promise<void> {
    const { clock, transport } = this.#deps;
    for (let last = 0; !signal.aborted; await pause(MEASURE_MS, { clock, signal })) {
      // Other files can fill the disk while no entry is applied.
      void diskSpace.check();
      const bytes = await diskSpace.meter.usableBytes();
      const freeBytes = await diskSpace.meter.freeBytes();
      [this.diskBytes, last] = [Math.max(last, bytes), bytes];
      const disks = votingServers(consensus.configuration)
        .flatMap(({ id }) => id === consensus.nodeId ? this : transport.stateOf(id) ?? [])
        .map(({ diskBytes = Infinity }) => diskBytes).sort((a, b) => b - a);
      const quorum = disks.slice(0, majorityOf(consensus.configuration.voters.length));
      await gate.store.calls?.disksMeasured?.(this.diskBytes, Math.min(...quorum), freeBytes);
    }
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
