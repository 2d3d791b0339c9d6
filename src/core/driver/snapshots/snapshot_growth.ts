/**
 * Limits the memory that a follower's state gains while the follower writes a snapshot.
 *
 * A snapshot in progress retains the values that later commands overwrite or delete. The leader has
 * admitted those commands for its own memory, which has no such values. If the growth exceeds its
 * budget, the follower therefore applies no entries until the snapshot has ended. It still stores
 * them, so the cluster keeps committing. If it becomes leader meanwhile, it must apply its log, so it
 * aborts the snapshot.
 *
 * @module
 */
import { NO_BUDGETS } from "../../../base/runtime/memory_budgets.ts";
import type { ApplyLoop } from "../apply/apply_loop.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView, Inbox } from "../inbox.ts";
import type { SnapshotTaker } from "./snapshot_taker.ts";

type SnapshotGrowthOptions = Pick<DriverOptions, "budgets" | "gate">;

interface SnapshotGrowthDriver extends Pick<DriverView, "isLeader">, Pick<Inbox, "fail"> {
  readonly applyLoop: Pick<ApplyLoop, "setPaused">;
  readonly snapshotTaker: Pick<SnapshotTaker, "runningEnd" | "abort">;
}

export class SnapshotGrowth {
  readonly #options: SnapshotGrowthOptions;
  readonly #driver: SnapshotGrowthDriver;
  /** The end of a snapshot, which identifies it, and the first size of the state seen during it. */
  #baseline: { readonly end: Promise<void>; readonly stateBytes: number } | null = null;
  #isPaused = false;

  constructor(options: SnapshotGrowthOptions, driver: SnapshotGrowthDriver) {
    this.#options = options;
    this.#driver = driver;
  }

  /** Call this after each batch of entries. */
  applied(): void {
    const { isLeader, snapshotTaker: { runningEnd: end } } = this.#driver;
    if (end === null) return;
    const { budgets = NO_BUDGETS, gate } = this.#options;
    const stateBytes = gate.store.memory?.bytes() ?? 0;
    if (this.#baseline?.end !== end) this.#baseline = { end, stateBytes };
    // A leader rejects new commands instead, so that it can still renew locks.
    if (isLeader || budgets.fits("snapshotGrowth", stateBytes - this.#baseline.stateBytes)) return;
    this.#setPaused(true);
    end.then(() => this.#setPaused(false)).catch((error) => this.#driver.fail(error));
  }

  roleChanged(): void {
    if (!this.#isPaused || !this.#driver.isLeader) return;
    this.#driver.snapshotTaker.abort(
      "this node has become leader, and needs the snapshot's memory",
    );
    this.#setPaused(false);
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    this.#driver.applyLoop.setPaused(isPaused);
  }
}
