/**
 * Transfers leadership from a leader that has no memory for a write to a server that has room.
 *
 * Servers hold the same data, so they often run out of memory together. After a transfer, this node
 * therefore neither starts another one nor offers to take over for a while.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { Dependencies } from "../dependencies.ts";
import type { PriorityTransfers } from "./priority_transfers.ts";
import { otherServers, unfitnessOf } from "./target_fitness.ts";

const QUIET_MS = 60_000;

interface Deps extends Dependencies<"clock" | "logger" | "transport" | "driver"> {
  readonly priorityTransfers: PriorityTransfers;
}

export class MemoryTransfers {
  readonly #deps: Deps;
  #startedAtMs = -Infinity;
  #isRunning = false;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get isRecent(): boolean {
    return this.#deps.clock.nowMs() - this.#startedAtMs < QUIET_MS;
  }

  /** Starts a transfer if that is possible. Returns true while one is running. */
  start(): boolean {
    const { clock, logger, priorityTransfers } = this.#deps;
    const driver = this.#deps.driver();
    if (this.#isRunning || this.isRecent || driver === null) return this.#isRunning;
    const target = otherServers(driver).find((id) => this.#canTakeOver(driver, id));
    if (target === undefined || !priorityTransfers.mayTransfer(driver)) return false;
    this.#startedAtMs = clock.nowMs();
    this.#isRunning = true;
    const transfer = async (): Promise<void> => {
      const fields = { event: "memory_transfer", peer: target };
      logger.info("Transferring leadership to a server with more free memory", fields);
      await driver.transferLeadership(target);
    };
    // The caller is in the middle of admitting a command.
    clock.defer(() => {
      void priorityTransfers.runPaused(transfer).then(() => this.#isRunning = false);
    });
    return true;
  }

  #canTakeOver(driver: DriverLoop, id: NodeId): boolean {
    const { transport } = this.#deps;
    const state = transport.stateOf(id);
    if (state?.lacksMemory || state?.candidacy?.declinesLeadership) return false;
    const unfitness = unfitnessOf(transport, driver, id);
    if (unfitness !== "log_behind") return unfitness === null;
    // Under load, every follower lacks the entries that are in flight.
    const { followers, commitIndex } = driver.consensus.status();
    return followers.some((one) => one.id === id && one.matchIndex >= commitIndex);
  }
}
