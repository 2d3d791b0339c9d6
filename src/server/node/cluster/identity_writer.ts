/**
 * Updates the identity file of a running node. The file stores what must survive a restart: the
 * members, the data format and the node's promises to leaders.
 *
 * @module
 */
import { ShutdownError } from "../../../base/errors.ts";
import { SPACE_RETRY_MS } from "../../../base/limits.ts";
import { NoSpaceError } from "../../../core/storage/storage_errors.ts";
import type { Identity } from "../../../core/wire/messages/storage_codec.ts";
import type { ThisNode } from "../this_node.ts";

/**
 * Serializes the changes to the identity file. If the disk is full, the node keeps running with the
 * old file, and retries the write.
 */
export class IdentityWriter {
  readonly #node: ThisNode;
  #saving: Promise<void> = Promise.resolve();
  #isClosed = false;
  #close: () => void = () => {};
  readonly #closed = new Promise<void>((resolve) => this.#close = resolve);

  constructor(node: ThisNode) {
    this.#node = node;
  }

  /** True if the node is stopping. Callers should queue no further changes. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Delays all later changes until `what` resolves. They fail if the node stops first. */
  waitFor(what: () => Promise<void>): void {
    this.#saving = this.#saving.then(() => Promise.race([what(), this.#closed.then(stopping)]));
  }

  /** Queues a change, and resolves after it is durable. A failed write stops the node. */
  save(change: (identity: Identity) => Identity): Promise<void> {
    this.#saving = this.#saving.then(() => this.#save(change));
    this.#saving.catch((error) => this.#node.owner.fail(error));
    return this.#saving;
  }

  /** Stops retrying, and waits for the pending writes to finish or fail. */
  async settled(): Promise<void> {
    this.#isClosed = true;
    this.#close();
    await this.#saving.catch(() => {});
  }

  async #save(change: (identity: Identity) => Identity): Promise<void> {
    const { directory, logger } = this.#node;
    for (let logged = "";;) {
      try {
        return await directory.saveIdentity(change(directory.identity));
      } catch (error) {
        if (!(error instanceof NoSpaceError) || this.#isClosed) throw error;
        const { message: reason } = error;
        if (reason !== logged) {
          logger.warn("Cannot save the member list to disk, retrying", {
            event: "member_list_not_saved",
            reason,
          });
        }
        logged = reason;
      }
      await this.#pause();
    }
  }

  #pause(): Promise<void> {
    const { clock } = this.#node;
    return new Promise((resolve) => {
      const timer = clock.setTimer(resolve, SPACE_RETRY_MS);
      void this.#closed.then(() => {
        clock.clearTimer(timer);
        resolve();
      });
    });
  }
}

function stopping(): never {
  throw new ShutdownError("Cannot save the member list because the node is stopping");
}
