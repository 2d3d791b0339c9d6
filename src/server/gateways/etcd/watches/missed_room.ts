/**
 * Room for what watches have missed, while it is put together for one message, and until that is
 * read. All clients of a node share it, for thousands of them may begin their watches anew at the
 * same time, and read slowly. Where there is none, a watch is told what it missed as it is found.
 *
 * @module
 */
import { WATCHES_MISSED_BYTES_MAX } from "../../../../base/limits.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";

/** What is taken at each node, in bytes. */
const takenBytes = new WeakMap<EtcdNode, number>();

/** What one holder has of it. */
export class MissedRoom {
  readonly #node: EtcdNode;
  #bytes = 0;

  /** Has none yet. */
  constructor(node: EtcdNode) {
    this.#node = node;
  }

  /** Takes so much more; false where there is not so much. */
  take(bytes: number): boolean {
    const taken = (takenBytes.get(this.#node) ?? 0) + bytes;
    if (taken > (this.#node.missedBytesMax ?? WATCHES_MISSED_BYTES_MAX)) return false;
    takenBytes.set(this.#node, taken);
    this.#bytes += bytes;
    return true;
  }

  /** Gives back all that it has, or leaves it to another holder. */
  free(heir?: MissedRoom): void {
    if (this.#bytes === 0) return;
    if (heir !== undefined) heir.#bytes += this.#bytes;
    else takenBytes.set(this.#node, takenBytes.get(this.#node)! - this.#bytes);
    this.#bytes = 0;
  }
}
