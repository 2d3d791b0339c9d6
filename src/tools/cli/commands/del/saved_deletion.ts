/**
 * A deletion that is too large for the history, and so is saved to a file first.
 *
 * Others write on while the keys are read, and up to the deletion itself; the next write behind it
 * has the history forget all that. So a watch tells what changes meanwhile, and the file gets that,
 * too.
 *
 * @module
 */
import type { KeyValueWatch } from "../../../../client/key_value/key_value_watch.ts";
import { counted } from "../../../../base/counted.ts";
import { RaftError } from "../../../../base/errors.ts";
import { toByteString } from "../../../../core/state_machine/byte_string.ts";
import type { Index } from "../../../../base/types.ts";
import type { CommandContext } from "../../command.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { DeletedFileWriter, type KeyState } from "./deleted_file.ts";
import { copyPrefix, HistoryShare } from "./key_copies.ts";

/** Whether the history holds the keys that have a prefix now, or why not. */
export async function roomInHistory(
  context: CommandContext,
  prefix: Uint8Array,
): Promise<"enough" | "too little" | "none"> {
  const share = new HistoryShare();
  for await (const page of copyPrefix(context, prefix)) {
    share.add(page.entries);
    if (share.exceeds(page)) return page.changesMax === 0 ? "none" : "too little";
  }
  return "enough";
}

export class SavedDeletion {
  /** Whether the nodes have told when the keys end. */
  hasLifetimes = true;
  readonly #context: CommandContext;
  readonly #file: DeletedFileWriter;
  readonly #watch: KeyValueWatch;
  /** What has become of keys, and is not in the file yet. */
  readonly #changed = new Map<string, KeyState>();
  /** The revision of the deletion; null until that may be sent. */
  #deletedAt: Promise<Index> | null = null;
  #tellRevision: (revision: Index) => void = () => {};
  #followed: Promise<boolean> = Promise.resolve(false);

  private constructor(context: CommandContext, file: DeletedFileWriter, watch: KeyValueWatch) {
    this.#context = context;
    this.#file = file;
    this.#watch = watch;
  }

  /**
   * Saves the keys that have a prefix; they may be deleted when this resolves.
   *
   * @throws {FileError} If they cannot be written.
   */
  static async begin(context: CommandContext, prefix: Uint8Array): Promise<SavedDeletion> {
    const cluster = await context.cluster();
    const { timeoutMs } = context.globals;
    const { clusterId } = await cluster.status({ timeoutMs });
    // Who may not delete them is told so before anything is written.
    const { revision, count } = await cluster.keyValue.deletePrefix(prefix, {
      dryRun: true,
      timeoutMs,
    });
    const file = await DeletedFileWriter.create(context, { clusterId, revision, prefix });
    const watch = cluster.keyValue.watchPrefix(prefix, { timeoutMs });
    const saved = new SavedDeletion(context, file, watch);
    try {
      await saved.#save(prefix, count);
      return saved;
    } catch (error) {
      await saved.discard();
      throw error;
    }
  }

  /** Where the file is. */
  get path(): string {
    return this.#file.path;
  }

  /**
   * Adds what was written in the last moment before the deletion, and closes the file.
   *
   * @param revision That of the deletion; null where its outcome is not known.
   */
  async finish(revision: Index | null): Promise<void> {
    const { clock } = await this.#context.runtime();
    const waitMs = revision === null ? 0 : this.#context.globals.timeoutMs;
    const timer = clock.setTimer(() => this.#watch.close(), waitMs);
    this.#tellRevision(revision ?? 0);
    const isExact = await this.#followed;
    clock.clearTimer(timer);
    try {
      this.#file.add(this.#changed.values());
      if (isExact && revision !== null) this.#file.deletedAt(revision);
      await this.#file.sync();
    } finally {
      await this.#file.close();
    }
  }

  /** Removes the file: nothing was deleted. */
  async discard(): Promise<void> {
    this.#watch.close();
    this.#tellRevision(0);
    await this.#file.discard();
  }

  async #save(prefix: Uint8Array, total: number): Promise<void> {
    const context = this.#context;
    // A cluster without a history has no watches either.
    const isWatched = await this.#watch.ready().then(() => true, () => false);
    if (isWatched) this.#followed = this.#follow();
    await withProgress(context, "saving the keys", async (progress) => {
      let count = 0;
      for await (const { entries, logTimeMs } of copyPrefix(context, prefix)) {
        this.#file.add(entries);
        if (logTimeMs === null) this.hasLifetimes = false;
        count += entries.length;
        progress(count, Math.max(count, total));
      }
    }, (count) => counted(count, "key"));
    await this.#file.complete(this);
    this.#file.add(this.#changed.values());
    this.#changed.clear();
    await this.#file.sync();
    this.#deletedAt = new Promise((resolve) => this.#tellRevision = resolve);
  }

  /** Notes each change; true once the deletion has come, and none was missed. */
  async #follow(): Promise<boolean> {
    try {
      for await (const { op, key, value, leaseId, revision, deadlineMs = 0 } of this.#watch) {
        // Only the answer to the deletion tells it from those of others.
        const mayBeOwn = op === "delete" && this.#deletedAt !== null;
        if (mayBeOwn && revision >= await this.#deletedAt!) return true;
        const state = op === "put" ? { key, value, leaseId, deadlineMs } : { key, value: null };
        this.#changed.set(toByteString(key), state);
      }
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
    }
    return false;
  }
}
