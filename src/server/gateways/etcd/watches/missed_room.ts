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

const takenBytes = new WeakMap<EtcdNode, number>();

/** One reservation from the node's budget. */
export class MissedRoom {
  readonly #node: EtcdNode;
  #bytes = 0;

  constructor(node: EtcdNode) {
    this.#node = node;
  }

  take(bytes: number): boolean {
    const taken = (takenBytes.get(this.#node) ?? 0) + bytes;
    if (taken > (this.#node.missedBytesMax ?? WATCHES_MISSED_BYTES_MAX)) return false;
    takenBytes.set(this.#node, taken);
    this.#bytes += bytes;
    return true;
  }

  /** Releases the reservation, or transfers it to `target`. */
  free(heir?: MissedRoom): void {
    if (this.#bytes === 0) return;
    if (heir !== undefined) heir.#bytes += this.#bytes;
    else takenBytes.set(this.#node, takenBytes.get(this.#node)! - this.#bytes);
    this.#bytes = 0;
  }
}
