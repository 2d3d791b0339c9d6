/**
 * Schedules the faults in a simulated cluster. Each fault has its own random number generator, so
 * omitting one fault does not change the others. A failing run can therefore be shrunk to the few
 * faults that cause the failure.
 *
 * @module
 */
import { machineName, type SimulatedCluster } from "../cluster/simulated_cluster.ts";
import type { Timeline } from "../cluster/timeline.ts";
import { healthyDisk } from "../world/simulated_disk.ts";
import { healthyNetwork } from "../world/simulated_link.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";
import { type FaultContext, FrameFaults } from "./fault_context.ts";
import { faultActions, type FaultKind, frameFaultKinds } from "./fault_table.ts";

/** A fault that was injected. */
export interface FaultEvent {
  /**
   * The fault's sequence number in the run, starting at 1. Use it to select the faults for a rerun.
   */
  readonly number: number;
  /** The kind of fault. */
  readonly kind: FaultKind;
  /** Time of the injection, in virtual milliseconds. */
  readonly atMs: number;
}

export interface FaultPlan {
  /** If the list is empty, no faults are injected. */
  readonly kinds: readonly FaultKind[];
  /** Mean interval between two faults. */
  readonly everyMs: number;
  readonly lastsMsMin: number;
  readonly lastsMsMax: number;
}

export interface SimulatedFaultsOptions extends FaultPlan {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly timeline: Timeline;
  /** The sequence numbers of the faults to inject, or null to inject all faults. */
  readonly selectedFaults: ReadonlySet<number> | null;
}

export class SimulatedFaults {
  readonly events: FaultEvent[] = [];
  readonly #options: SimulatedFaultsOptions;
  readonly #frameFaults = new FrameFaults();
  readonly #undoActions = new Set<() => void>();
  #stopped = false;

  constructor(options: SimulatedFaultsOptions) {
    this.#options = options;
    const { kinds, world } = options;
    if (kinds.some((kind) => frameFaultKinds.includes(kind))) {
      this.#frameFaults.install(world.network.faults);
    }
    if (kinds.length > 0) this.#scheduleFault(1);
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  /** Stops injecting faults, undoes all active faults, and restarts the crashed nodes. */
  stop(): void {
    this.#stopped = true;
    this.#options.timeline.add("faults end");
    const { world, cluster } = this.#options;
    for (const undo of this.#undoActions) undo();
    this.#undoActions.clear();
    this.#frameFaults.clear();
    world.network.mendAll();
    Object.assign(world.network.faults, {
      ...healthyNetwork(),
      frameFault: world.network.faults.frameFault,
    });
    for (const node of cluster.nodes) {
      Object.assign(node.machine.disk.faults, healthyDisk());
      node.machine.clock.setRate(1);
      node.machine.clock.latenessMs = 0;
      for (const other of world.machines) {
        if (other === node.machine) continue;
        world.network.link(machineName(node.id), other.name).latency = null;
      }
      node.machine.runtime?.process.resume();
    }
    cluster.startAll();
  }

  #scheduleFault(number: number): void {
    const { world, everyMs, kinds, selectedFaults } = this.#options;
    const prng = world.prng.fork(`fault ${number}`);
    const pauseMs = prng.range(Math.ceil(everyMs / 2), Math.ceil((everyMs * 3) / 2));
    world.scheduler.schedule(() => {
      if (this.#stopped) return;
      const kind = prng.pick(kinds);
      const { lastsMsMin, lastsMsMax } = this.#options;
      const lastsMs = prng.range(lastsMsMin, lastsMsMax);
      if (selectedFaults === null || selectedFaults.has(number)) {
        this.events.push({ number, kind, atMs: world.scheduler.nowMs });
        faultActions[kind](this.#createFaultContext(number, lastsMs, prng));
      }
      this.#scheduleFault(number + 1);
    }, pauseMs);
  }

  #createFaultContext(number: number, lastsMs: number, prng: FaultContext["prng"]): FaultContext {
    const { world, cluster, timeline } = this.#options;
    return {
      world,
      cluster,
      frameFaults: this.#frameFaults,
      prng,
      lastsMs,
      addToTimeline: (text) => timeline.add(`#${number} ${text}`),
      after: (delayMs, action) => {
        world.scheduler.schedule(() => {
          if (!this.#stopped) action();
        }, delayMs);
      },
      onEnd: (action) => {
        if (this.#stopped) return action();
        this.#undoActions.add(action);
        world.scheduler.schedule(() => {
          if (this.#undoActions.delete(action)) action();
        }, lastsMs);
      },
    };
  }
}
