/**
 * Transfers leadership from a leader that has no memory for a write to a server that has room.
 *
 * The new leader lets the state grow on every server. A quorum must therefore have room, or the
 * transfer would turn a refusal into an outage.
 *
 * Servers hold the same data, so they often run out of memory together. After a transfer, this node
 * therefore neither starts another one nor offers to take over for a while.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import { hasQuorum } from "../../../core/consensus/quorum.ts";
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
    if (!hasQuorum(driver.consensus.configuration, (id) => this.#hasRoom(driver, id))) return false;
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

  #hasRoom({ consensus }: DriverLoop, id: NodeId): boolean {
    if (id === consensus.nodeId) return false;
    // A witness holds no state.
    if (id === consensus.configuration.witness) return true;
    const state = this.#deps.transport.stateOf(id);
    return state !== null && !state.lacksMemory;
  }

  #canTakeOver(driver: DriverLoop, id: NodeId): boolean {
    const { transport } = this.#deps;
    const declines = transport.stateOf(id)?.candidacy?.declinesLeadership;
    if (declines || !this.#hasRoom(driver, id)) return false;
    const unfitness = unfitnessOf(transport, driver, id);
    if (unfitness !== "log_behind") return unfitness === null;
    // Under load, every follower lacks the entries that are in flight.
    const { followers, commitIndex } = driver.consensus.status();
    return followers.some((one) => one.id === id && one.matchIndex >= commitIndex);
  }
}
