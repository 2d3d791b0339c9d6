/**
 * Completes the upgrade of the data format in a simulated cluster, after the faults have ended.
 *
 * A member that rejects its corrupt data stays down, so it cannot confirm that it supports the new
 * format. The cluster then keeps the old format, and new features stay unavailable. This module
 * replaces such a member, as docs/reference/troubleshooting.md tells the operator to.
 */
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import type { SubjectContext } from "../../../../src/tools/simulator/clients/workload.ts";
import {
  isDownFromCorruption,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { SimulationReport } from "../../../../src/tools/simulator/simulation_report.ts";

const POLL_MS = 250;

const REPLACED = "is replaced, because it blocks the upgrade of the format";

export class FormatUpgrade {
  readonly #contextOf: () => SubjectContext;
  #isPolling = false;
  /** The member whose replacement has begun. A replacement takes several steps. */
  #replacing: SimulatedNode | undefined;

  constructor(contextOf: () => SubjectContext) {
    this.#contextOf = contextOf;
  }

  /**
   * Implements `SimulationSubject.unfinished`. The simulator first calls it when the faults end, so
   * the first call starts the search for members to replace.
   */
  unfinished(): string | null {
    if (!this.#isPolling) this.#pollLater();
    this.#isPolling = true;
    return this.#isComplete() ? null : `the cluster has not reached format ${FORMAT_MAX}`;
  }

  #isComplete(): boolean {
    const format = this.#contextOf().cluster.leader?.watch.configuration?.format;
    return format === FORMAT_MAX && this.#replacing === undefined;
  }

  #pollLater(): void {
    this.#contextOf().world.scheduler.schedule(() => this.#poll(), POLL_MS);
  }

  #poll(): void {
    const { cluster, timeline } = this.#contextOf();
    this.#replacing ??= this.#findBlockingMember();
    if (this.#replacing !== undefined && cluster.members.replace(this.#replacing.id)) {
      timeline.add(`node ${this.#replacing.id} ${REPLACED}`);
      this.#replacing = undefined;
    }
    // Polling never ends, because a new leader may lack the entry that upgraded the format.
    this.#pollLater();
  }

  /** Returns a corrupt member that the leader itself reports as an obstacle to the upgrade. */
  #findBlockingMember(): SimulatedNode | undefined {
    const { leader, nodes } = this.#contextOf().cluster;
    const waits = leader?.running?.status().formatWaits ?? [];
    return nodes.find((node) =>
      isDownFromCorruption(node) && !node.lost && waits.some(({ id }) => id === node.id)
    );
  }
}

/** True if the run replaced a member that blocked the upgrade. */
export function hasReplacedMember({ timeline }: SimulationReport): boolean {
  return timeline.some(({ text }) => text.endsWith(REPLACED));
}
