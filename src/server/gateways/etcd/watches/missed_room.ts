/**
 * Memory budget for watches that are catching up. Such a watch batches past changes into one
 * message. The memory stays reserved until the client has read that message.
 *
 * All clients of a node share the budget, because thousands of them may restart their watches at
 * the same time and read slowly. If the budget is exhausted, a watch sends past changes without
 * batching.
 *
 * @module
 */
import { WATCHES_MISSED_BYTES_MAX } from "../../../../base/limits.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";

/** Total reserved bytes per node. */
const takenBytes = new WeakMap<EtcdNode, number>();

/** One holder's reservation from the node's budget for batching past watch events. */
export class MissedRoom {
  readonly #node: EtcdNode;
  #bytes = 0;

  constructor(node: EtcdNode) {
    this.#node = node;
  }

  /** Reserves `bytes` more. Returns false if that would exceed the node's budget. */
  take(bytes: number): boolean {
    const taken = (takenBytes.get(this.#node) ?? 0) + bytes;
    if (taken > (this.#node.missedBytesMax ?? WATCHES_MISSED_BYTES_MAX)) return false;
    takenBytes.set(this.#node, taken);
    this.#bytes += bytes;
    return true;
  }

  /** Releases the whole reservation, or transfers it to `heir` if given. */
  free(heir?: MissedRoom): void {
    if (this.#bytes === 0) return;
    if (heir !== undefined) heir.#bytes += this.#bytes;
    else takenBytes.set(this.#node, takenBytes.get(this.#node)! - this.#bytes);
    this.#bytes = 0;
  }
}
