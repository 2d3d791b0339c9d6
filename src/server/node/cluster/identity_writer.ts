/**
 * Updates the identity file of a running node. The file stores what must survive a restart: the
 * members, the data format and the node's promises to leaders.
 *
 * @module
 */
import { ShutdownError } from "../../../base/errors.ts";
import { SPACE_RETRY_MS } from "../../../base/limits.ts";
import { NoSpaceError } from "../../../core/storage/storage_errors.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import type { Dependencies } from "../dependencies.ts";
import { pause } from "../../../base/runtime/pause.ts";

type Deps = Dependencies<"clock" | "logger" | "directory" | "fail">;

/**
 * Serializes the changes to the identity file. If the disk is full, the node keeps running with the
 * old file, and retries the write.
 */
export class IdentityWriter {
  readonly #deps: Deps;
  #saveQueue: Promise<void> = Promise.resolve();
  readonly #closing = new AbortController();
  readonly #closed = new Promise((resolve) => this.#closing.signal.onabort = resolve);

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Delays all later changes until `what` resolves. They fail if the node stops first. */
  delayUntil(what: () => Promise<void>): void {
    this.#saveQueue = this.#saveQueue.then(() =>
      Promise.race([what(), this.#closed.then(throwShutdownError)])
    );
  }

  /** Queues a change, and resolves after it is durable. A failed write stops the node. */
  save(change: Partial<Identity>): Promise<void> {
    this.#saveQueue = this.#saveQueue.then(() => this.#save(change));
    this.#saveQueue.catch((error) => this.#deps.fail(error));
    return this.#saveQueue;
  }

  /** Like `save`, but drops the change if the node is stopping. */
  saveUnlessClosed(change: Partial<Identity>): void {
    if (!this.#closing.signal.aborted) void this.save(change);
  }

  /** Stops retrying, and waits for the pending writes to finish or fail. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#saveQueue.catch(() => {});
  }

  async #save(change: Partial<Identity>): Promise<void> {
    const { clock, directory, logger } = this.#deps;
    const { signal } = this.#closing;
    for (let logged = "";;) {
      try {
        return await directory.saveIdentity({ ...directory.identity, ...change });
      } catch (error) {
        if (!(error instanceof NoSpaceError) || signal.aborted) throw error;
        const { message: reason } = error;
        if (reason !== logged) {
          logger.warn("Cannot save the identity file, retrying", {
            event: "member_list_not_saved",
            reason,
          });
        }
        logged = reason;
      }
      await pause(SPACE_RETRY_MS, { clock, signal });
    }
  }
}

function throwShutdownError(): never {
  throw new ShutdownError("Cannot save the identity file because the node is stopping");
}
