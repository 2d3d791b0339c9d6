/**
 * The directory of a state machine that keeps its files across restarts.
 *
 * ```
 * machine_state/
 *   complete    an empty marker file; without it, the files are never opened again
 *   files/      the state machine's own directory
 * ```
 *
 * The marker is created after the first save, and durably removed before the files are replaced. A
 * crash during a deletion or a restore therefore never leaves files that look usable.
 *
 * @module
 */
import { isDeletedFileName } from "../../../base/runtime/file_path.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { createMarkerFile } from "./directory_steps.ts";
import { MACHINE_DIRECTORY, removeTree } from "./machine_directory.ts";

const MARKER = "complete";

/** Calls must not overlap. */
export class MachineFiles {
  readonly files: FileSystem;
  /** The state machine's own directory. */
  readonly path: string;
  readonly #dataPath: string;
  readonly #parentPath: string;

  constructor(files: FileSystem, dataPath: string) {
    this.files = files;
    this.#dataPath = dataPath;
    this.#parentPath = `${dataPath}/${MACHINE_DIRECTORY}`;
    this.path = `${this.#parentPath}/files`;
  }

  exist(): Promise<boolean> {
    return this.files.readDirectory(this.path)
      .then((names) => names.some((name) => !isDeletedFileName(name)), () => false);
  }

  async isComplete(): Promise<boolean> {
    return await this.files.size(`${this.#parentPath}/${MARKER}`) !== null;
  }

  setComplete(): Promise<void> {
    return createMarkerFile(this.files, this.#parentPath, MARKER);
  }

  /** Durably removes the marker. Returns the names that remain. */
  async invalidate(): Promise<string[]> {
    await this.files.makeDirectory(this.#parentPath);
    await removeTree(this.files, `${this.#parentPath}/${MARKER}`);
    await this.files.syncDirectory(this.#parentPath);
    return await this.files.readDirectory(this.#parentPath);
  }

  /** Leaves an empty directory at `path`, in which no old file can reappear after a crash. */
  async reset(): Promise<void> {
    const { files } = this;
    for (const name of await this.invalidate()) {
      await removeTree(files, `${this.#parentPath}/${name}`);
    }
    await files.makeDirectory(this.path);
    for (const path of [this.path, this.#parentPath, this.#dataPath]) {
      await files.syncDirectory(path);
    }
  }
}
