/**
 * Detects that the data directory of a running node was removed, renamed or replaced.
 *
 * Open files continue to work after such a change. But a file that is created by path would end up
 * in another node's directory and corrupt it. Every path-based call therefore checks the directory
 * first.
 *
 * The check tests that the path of `hard_state` still refers to the open file. That file is never
 * replaced and stays open, so no other file can get its inode number. If this test is unavailable,
 * the check relies on the instance id in the identity file, which cannot distinguish a copy of the
 * same directory.
 *
 * The identity file also reveals a directory that was copied over this one file by file. It is read
 * only if its file stamp has changed, because a process may run a hundred nodes that each check
 * every second.
 *
 * The loss of a log segment or a snapshot (needed_files.ts) is reported in the same way. It blocks
 * only the calls for the log, so the node can still write a snapshot of its state.
 *
 * A race remains between the check and the call. It leaves at most one temporary file, which the
 * next startup removes. The rename to its final name fails, because the source is missing.
 */
import { deriveRuntime } from "../../../base/runtime/derive_runtime.ts";
import type { FileSystem, Runtime } from "../../../base/runtime/runtime.ts";
import { isFileMissing, LostDirectoryError } from "../storage_errors.ts";
import { identityPath, readIdentity } from "./identity_file.ts";
import { NeededFiles } from "./needed_files.ts";

interface Anchor {
  isInPlace(): Promise<boolean | null>;
}

export class OwnDirectory {
  /** Its file operations throw a LostDirectoryError if the directory is no longer at its path. */
  readonly runtime: Runtime;
  readonly neededFiles: NeededFiles;
  /** Called with a description of each loss, and with null after everything is back. */
  changed: (loss: string | null) => void = () => {};
  readonly #systemRuntime: Runtime;
  readonly #path: string;
  readonly #instanceId: string;
  #directoryAnchor: Anchor | null = null;
  /**
   * The stamp of the identity file before the last read that found this directory's instance id.
   */
  #identityFileStamp: string | null = null;
  #isHeld = false;
  #lossReason: string | null = null;
  /** False if only a log segment or a snapshot is lost. */
  #isDirectoryLost = false;
  /** Checks can finish out of order. These numbers identify outdated results. */
  #checkCount = 0;
  #latestCheckNumber = 0;

  constructor(runtime: Runtime, path: string, instanceId: string) {
    this.#systemRuntime = runtime;
    this.#path = path;
    this.#instanceId = instanceId;
    this.neededFiles = new NeededFiles(runtime.files, path);
    this.runtime = deriveRuntime(runtime, { files: this.#guardedFileSystem() });
  }

  /**
   * Enables the checks on file operations. `anchor` must be an open file that is never replaced.
   */
  hold(anchor: Anchor | null): void {
    this.#isHeld = true;
    this.#directoryAnchor ??= anchor;
  }

  /** Returns what happened to the directory or its files, or null if no loss is known. */
  async look(): Promise<string | null> {
    this.#checkCount += 1;
    const number = this.#checkCount;
    const directoryFault = await this.#findLossReason();
    const fault = directoryFault ?? await this.#findFileLossReason();
    if (number < this.#latestCheckNumber) return this.#lossReason;
    this.#latestCheckNumber = number;
    const loss = fault === null ? null : `the data directory "${this.#path}" ${fault}`;
    const hasChanged = loss !== this.#lossReason;
    this.#lossReason = loss;
    this.#isDirectoryLost = directoryFault !== null;
    if (hasChanged) this.changed(loss);
    return loss;
  }

  async #findLossReason(): Promise<string | null> {
    const [isInPlace, stamp = null] = await Promise.all([
      this.#directoryAnchor?.isInPlace(),
      this.#systemRuntime.files.stamp?.(identityPath(this.#path)),
    ]);
    if (isInPlace !== false && stamp !== null && stamp === this.#identityFileStamp) return null;
    const replaced = "was replaced by another directory while the node was running";
    try {
      const found = await readIdentity(this.#systemRuntime, this.#path);
      if (found.instanceId !== this.#instanceId) return replaced;
      if (isInPlace === false) {
        const path = `${this.#path}/hard_state`;
        return await this.#systemRuntime.files.size(path) === null ? fileLoss(path) : replaced;
      }
      this.#identityFileStamp = stamp;
      return null;
    } catch (error) {
      if (isFileMissing(error)) return "was removed or renamed while the node was running";
      return isInPlace === false ? replaced : null;
    }
  }

  async #findFileLossReason(): Promise<string | null> {
    const path = await this.neededFiles.findLost();
    return path === null ? null : fileLoss(path);
  }

  async #throwIfLost(path: string): Promise<void> {
    if (!this.#isHeld) return;
    const [isInPlace, isInLostLog] = await Promise.all([
      this.#isDirectoryLost ? null : this.#directoryAnchor?.isInPlace(),
      this.neededFiles.isInLostLog(path),
    ]);
    if (isInPlace === true && !isInLostLog) return;
    const loss = await this.look();
    const isBlocked = this.#isDirectoryLost || isInLostLog;
    if (loss !== null && isBlocked) throw new LostDirectoryError(path, loss);
  }

  /** Checks again if a file is missing, because the directory may have disappeared in between. */
  async #withLossCheck<T>(path: string, call: () => Promise<T>): Promise<T> {
    await this.#throwIfLost(path);
    try {
      return await call();
    } catch (error) {
      if (isFileMissing(error)) await this.#throwIfLost(path);
      throw error;
    }
  }

  #guardedFileSystem(): FileSystem {
    const { files } = this.#systemRuntime;
    const { neededFiles } = this;
    return {
      open: async (path, mode, options) => {
        const file = await this.#withLossCheck(path, () => files.open(path, mode, options));
        if (mode === "write") await neededFiles.add(path, file);
        return file;
      },
      readDirectory: (path) => this.#withLossCheck(path, () => files.readDirectory(path)),
      makeDirectory: (path) => this.#withLossCheck(path, () => files.makeDirectory(path)),
      rename: (from, to) => this.#withLossCheck(to, () => neededFiles.rename(from, to)),
      replacesOnlyClosedFiles: files.replacesOnlyClosedFiles,
      remove: (path) => this.#withLossCheck(path, () => neededFiles.remove(path)),
      removeDirectory: (path) =>
        this.#withLossCheck(path, async () => await files.removeDirectory?.(path)),
      size: (path) => this.#withLossCheck(path, () => files.size(path)),
      freeBytes: (path) => this.#withLossCheck(path, () => files.freeBytes(path)),
      capacityBytes: async (path) => await files.capacityBytes?.(path) ?? null,
      lacksInodes: async (path) => await files.lacksInodes?.(path) ?? false,
      syncDirectory: (path) => this.#withLossCheck(path, () => files.syncDirectory(path)),
      lock: (path) => this.#withLossCheck(path, () => files.lock(path)),
      lockHolder: (path) => files.lockHolder(path),
    };
  }
}

function fileLoss(path: string): string {
  return `lost the file "${path}" (removed, renamed or replaced) while the node was running`;
}
