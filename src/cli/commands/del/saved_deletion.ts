/**
 * Saves keys to a file before deleting them, if the deletion is too large for the cluster's history
 * of changes.
 *
 * Other clients can keep writing while the keys are copied, right up to the deletion. The first
 * write after the deletion evicts all those changes from the history. A watch therefore collects
 * the concurrent changes, and they are appended to the file too.
 *
 * @module
 */
import type { KeyValueWatch } from "../../../client/key_value/key_value_watch.ts";
import { counted } from "../../../base/text/counted.ts";
import { RaftError } from "../../../base/errors.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import type { Index } from "../../../base/types.ts";
import type { CommandContext } from "../../command.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { DeletedFileWriter, type KeyState } from "./deleted_file.ts";
import { copyPrefix, HistoryUsage } from "./key_copies.ts";

/**
 * Checks whether deleting the prefix fits in the history. Returns `none` if there is no history.
 */
export async function historyCapacity(
  context: CommandContext,
  prefix: Uint8Array,
): Promise<"enough" | "too little" | "none"> {
  const usage = new HistoryUsage();
  for await (const page of copyPrefix(context, prefix)) {
    usage.add(page.entries);
    if (usage.exceedsHalf(page)) return page.changesMax === 0 ? "none" : "too little";
  }
  return "enough";
}

export class SavedDeletion {
  readonly #context: CommandContext;
  readonly #file: DeletedFileWriter;
  readonly #watch: KeyValueWatch;
  /** Changes from the watch that are not in the file yet. */
  readonly #unsavedChanges = new Map<string, KeyState>();
  /** Resolves to the revision of the deletion. Null until the keys are saved. */
  #deletionRevision: Promise<Index> | null = null;
  #resolveDeletionRevision: (revision: Index) => void = () => {};
  #watchReachedDeletion: Promise<boolean> = Promise.resolve(false);

  private constructor(context: CommandContext, file: DeletedFileWriter, watch: KeyValueWatch) {
    this.#context = context;
    this.#file = file;
    this.#watch = watch;
  }

  /**
   * Saves all keys with the prefix to a file. The caller may delete the keys after this resolves.
   *
   * @throws {FileError} If the file cannot be written.
   */
  static async begin(context: CommandContext, prefix: Uint8Array): Promise<SavedDeletion> {
    const cluster = await context.cluster();
    const { timeoutMs } = context.globals;
    const { clusterId } = await cluster.status({ timeoutMs });
    // The dry run checks the permission to delete before any file is created.
    const { revision, count } = await cluster.keyValue.deletePrefix(prefix, {
      dryRun: true,
      timeoutMs,
    });
    const file = await DeletedFileWriter.create(context, { clusterId, revision, prefix });
    const watch = cluster.keyValue.watchPrefix(prefix, { timeoutMs });
    const saved = new SavedDeletion(context, file, watch);
    try {
      await saved.#saveKeys(prefix, count);
      return saved;
    } catch (error) {
      await saved.discard();
      throw error;
    }
  }

  get path(): string {
    return this.#file.path;
  }

  /**
   * Appends the changes made just before the deletion, and closes the file.
   *
   * @param revision The revision of the deletion, or null if its outcome is unknown.
   */
  async finish(revision: Index | null): Promise<void> {
    const { clock } = await this.#context.runtime();
    const waitMs = revision === null ? 0 : this.#context.globals.timeoutMs;
    const timer = clock.setTimer(() => this.#watch.close(), waitMs);
    this.#resolveDeletionRevision(revision ?? 0);
    const isExact = await this.#watchReachedDeletion;
    clock.clearTimer(timer);
    try {
      this.#file.add(this.#unsavedChanges.values());
      if (isExact && revision !== null) this.#file.deletedAt(revision);
      await this.#file.sync();
    } finally {
      await this.#file.close();
    }
  }

  async discard(): Promise<void> {
    this.#watch.close();
    this.#resolveDeletionRevision(0);
    await this.#file.discard();
  }

  async #saveKeys(prefix: Uint8Array, total: number): Promise<void> {
    const context = this.#context;
    // The watch fails on a cluster that keeps no history. Continue without it.
    const isWatched = await this.#watch.ready().then(() => true, () => false);
    if (isWatched) this.#watchReachedDeletion = this.#watchUntilDeletion();
    await withProgress(context, "saving the keys", async (progress) => {
      let count = 0;
      for await (const { entries } of copyPrefix(context, prefix)) {
        this.#file.add(entries);
        count += entries.length;
        progress(count, Math.max(count, total));
      }
    }, (count) => counted(count, "key"));
    await this.#file.markComplete();
    this.#file.add(this.#unsavedChanges.values());
    this.#unsavedChanges.clear();
    await this.#file.sync();
    this.#deletionRevision = new Promise((resolve) => this.#resolveDeletionRevision = resolve);
  }

  /** Returns true if the watch reached the deletion without missing a change. */
  async #watchUntilDeletion(): Promise<boolean> {
    try {
      for await (const { op, key, value, leaseId, revision, deadlineMs = 0 } of this.#watch) {
        // Only the revision in the response distinguishes this deletion from those of other
        // clients.
        const mayBeOwn = op === "delete" && this.#deletionRevision !== null;
        if (mayBeOwn && revision >= await this.#deletionRevision!) return true;
        const state = op === "put" ? { key, value, leaseId, deadlineMs } : { key, value: null };
        this.#unsavedChanges.set(toByteString(key), state);
      }
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
    }
    return false;
  }
}
