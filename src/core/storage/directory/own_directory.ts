/**
 * The check that the path of an open data directory still leads to it, and files that refuse where
 * not.
 *
 * Open files outlive their names: where somebody renames or removes the directory of a running
 * node, or puts another one in its place, what is open is written on as before. But whatever is
 * named by its path (a new segment, a snapshot, the identity) would get into a directory that is
 * not this node's, and ruin it for its own. So each call that names something looks first.
 *
 * What is looked at is the file `hard_state`: it is never replaced, and open as long as the node
 * runs, so that no other file can look like it. That tells a copy of this very directory too, as a
 * backup is one. Where the hard state is kept elsewhere, or the system does not know the file again
 * when it was just opened, the instance in the identity decides, which a copy shares.
 *
 * The identity also tells a directory that was copied over this one file by file. A node looks
 * every second and a process may have a hundred nodes, so it is read only when its stamp is new.
 *
 * Between the look and the call somebody may still be faster, by microseconds. Then there is one
 * stray file at most, of a kind that the next start removes: what gives a file a name that counts
 * is a rename from beside it, and finds nothing to rename.
 *
 * @module
 */
import type { FileSystem, Runtime } from "../../../base/runtime/runtime.ts";
import { isMissing, LostDirectoryError } from "../storage_errors.ts";
import { identityPath, readIdentity } from "./identity_file.ts";

/** An open file that knows whether its path leads to it; null where nobody can say. */
interface Mark {
  isInPlace(): Promise<boolean | null>;
}

export class OwnDirectory {
  /** The runtime, whose files refuse with a LostDirectoryError where the directory is gone. */
  readonly runtime: Runtime;
  /** Called with what became of the directory, and with null when it is back in its place. */
  changed: (loss: string | null) => void = () => {};
  readonly #system: Runtime;
  readonly #path: string;
  readonly #instanceId: string;
  #mark: Mark | null = null;
  /** The stamp that the identity had before it was last read and found to be the own one. */
  #ownStamp: string | null = null;
  #isHeld = false;
  #loss: string | null = null;
  /** Looks overtake one another: one counts only where none has ended that began later. */
  #lookCount = 0;
  #latestLook = 0;

  /** Takes the directory at `path` for the own one, which has this instance. */
  constructor(runtime: Runtime, path: string, instanceId: string) {
    const { name, version, network, clock, random } = runtime;
    this.#system = runtime;
    this.#path = path;
    this.#instanceId = instanceId;
    this.runtime = { name, version, network, clock, random, files: this.#files() };
  }

  /** From now on the files refuse; `mark` is one that is never replaced, and open. */
  hold(mark: Mark | null): void {
    this.#isHeld = true;
    this.#mark ??= mark;
  }

  /** Looks what became of the directory; null where it is in its place, or nothing can be said. */
  async look(): Promise<string | null> {
    this.#lookCount += 1;
    const number = this.#lookCount;
    const fault = await this.#fault();
    if (number < this.#latestLook) return this.#loss;
    this.#latestLook = number;
    const loss = fault === null ? null : `the data directory "${this.#path}" ${fault}`;
    const hasChanged = (loss === null) !== (this.#loss === null);
    this.#loss = loss;
    if (hasChanged) this.changed(loss);
    return loss;
  }

  async #fault(): Promise<string | null> {
    const [isInPlace, stamp = null] = await Promise.all([
      this.#mark?.isInPlace(),
      this.#system.files.stamp?.(identityPath(this.#path)),
    ]);
    if (isInPlace !== false && stamp !== null && stamp === this.#ownStamp) return null;
    const replaced = "was replaced by another directory while the node was running";
    try {
      const found = await readIdentity(this.#system, this.#path);
      if (isInPlace === false || found.instanceId !== this.#instanceId) return replaced;
      this.#ownStamp = stamp;
      return null;
    } catch (error) {
      if (isMissing(error)) return "was removed or renamed while the node was running";
      return isInPlace === false ? replaced : null;
    }
  }

  /** Refuses where the directory is gone: says so before anything is done by its path. */
  async #check(path: string): Promise<void> {
    if (!this.#isHeld) return;
    const isInPlace = this.#loss === null ? await this.#mark?.isInPlace() ?? null : null;
    if (isInPlace === true) return;
    const loss = await this.look();
    if (loss !== null) throw new LostDirectoryError(path, loss);
  }

  /** Does something by a path; where it finds nothing, the directory may have gone meanwhile. */
  async #within<T>(path: string, call: () => Promise<T>): Promise<T> {
    await this.#check(path);
    try {
      return await call();
    } catch (error) {
      if (isMissing(error)) await this.#check(path);
      throw error;
    }
  }

  #files(): FileSystem {
    const { files } = this.#system;
    return {
      open: (path, mode) => this.#within(path, () => files.open(path, mode)),
      readDirectory: (path) => this.#within(path, () => files.readDirectory(path)),
      makeDirectory: (path) => this.#within(path, () => files.makeDirectory(path)),
      rename: (from, to) => this.#within(to, () => files.rename(from, to)),
      remove: (path) => this.#within(path, () => files.remove(path)),
      size: (path) => this.#within(path, () => files.size(path)),
      freeBytes: (path) => this.#within(path, () => files.freeBytes(path)),
      lacksInodes: async (path) => await files.lacksInodes?.(path) ?? false,
      syncDirectory: (path) => this.#within(path, () => files.syncDirectory(path)),
      lock: (path) => this.#within(path, () => files.lock(path)),
      lockHolder: (path) => files.lockHolder(path),
    };
  }
}
