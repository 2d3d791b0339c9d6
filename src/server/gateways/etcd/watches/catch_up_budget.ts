/**
 * Memory budget for watches that batch past changes while they catch up. The memory stays reserved
 * until the client has read the batch.
 *
 * All clients of a node share the budget, because thousands of them may restart their watches at
 * once and read slowly. If the budget is exhausted, watches do not batch.
 *
 * @module
 */
import { WATCHES_MISSED_BYTES_MAX } from "../../../../base/limits.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";

const reservedBytes = new WeakMap<EtcdNode, number>();

/** One reservation from the node's budget. */
export class CatchUpBudget {
  readonly #node: EtcdNode;
  #reservedBytes = 0;

  constructor(node: EtcdNode) {
    this.#node = node;
  }

  reserve(bytes: number): boolean {
    const total = (reservedBytes.get(this.#node) ?? 0) + bytes;
    if (total > (this.#node.missedBytesMax ?? WATCHES_MISSED_BYTES_MAX)) return false;
    if (!this.#node.budgets.fits("watchBatches", total)) return false;
    reservedBytes.set(this.#node, total);
    this.#reservedBytes += bytes;
    return true;
  }

  /** Releases the reservation, or transfers it to `target`. */
  free(target?: CatchUpBudget): void {
    if (this.#reservedBytes === 0) return;
    if (target !== undefined) target.#reservedBytes += this.#reservedBytes;
    else reservedBytes.set(this.#node, reservedBytes.get(this.#node)! - this.#reservedBytes);
    this.#reservedBytes = 0;
  }
}
