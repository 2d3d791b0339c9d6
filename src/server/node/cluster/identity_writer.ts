/**
 * The writer of the identity file, which keeps what a running node must not forget of its cluster:
 * who belongs to it, its format, and what this node has promised.
 *
 * @module
 */
import { ShutdownError } from "../../../base/errors.ts";
import { ROOM_RETRY_MS } from "../../../base/limits.ts";
import { NoRoomError } from "../../../core/storage/storage_errors.ts";
import type { Identity } from "../../../core/wire/messages/storage_codec.ts";
import type { ThisNode } from "../this_node.ts";

/**
 * Writes the identity of a running node, one change after the other. Where there is no room for it,
 * the old one stays, and the change waits until there is some: a full disk does not end the node.
 */
export class IdentityWriter {
  readonly #node: ThisNode;
  /** One change at a time. */
  #saving: Promise<void> = Promise.resolve();
  #isClosed = false;
  #close: () => void = () => {};
  readonly #closed = new Promise<void>((resolve) => this.#close = resolve);

  /** Writes nothing yet. */
  constructor(node: ThisNode) {
    this.#node = node;
  }

  /** Whether the node is stopping: nothing new is to be written. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Has the changes that follow wait for something, unless the node stops before. */
  waitFor(what: () => Promise<void>): void {
    this.#saving = this.#saving.then(() => Promise.race([what(), this.#closed.then(stopping)]));
  }

  /** Makes a change durable. */
  save(change: (identity: Identity) => Identity): Promise<void> {
    this.#saving = this.#saving.then(() => this.#save(change));
    this.#saving.catch((error) => this.#node.owner.fail(error));
    return this.#saving;
  }

  /** Waits no longer for room; resolves when nothing is being written. */
  async settled(): Promise<void> {
    this.#isClosed = true;
    this.#close();
    await this.#saving.catch(() => {});
  }

  async #save(change: (identity: Identity) => Identity): Promise<void> {
    const { directory, logger } = this.#node;
    for (let told = "";;) {
      try {
        return await directory.saveIdentity(change(directory.identity));
      } catch (error) {
        if (!(error instanceof NoRoomError) || this.#isClosed) throw error;
        const { message: reason } = error;
        if (reason !== told) {
          logger.warn("Cannot save the member list to disk, retrying", { reason });
        }
        told = reason;
      }
      await this.#pause();
    }
  }

  #pause(): Promise<void> {
    const { clock } = this.#node;
    return new Promise((resolve) => {
      const timer = clock.setTimer(resolve, ROOM_RETRY_MS);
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
