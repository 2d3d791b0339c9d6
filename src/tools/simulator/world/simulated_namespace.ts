/**
 * The directory tree of one simulated disk.
 *
 * Create, rename and remove operations are visible immediately, but durable only after every
 * directory that they modified is synced. A power loss keeps or loses each unsynced operation as a
 * whole, so a rename is atomic. An operation that depends on a lost one is always lost.
 */
import { assert } from "../../../base/assert.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import type { Prng } from "../prng.ts";
import { type PowerLoss, RandomPowerLoss } from "./power_loss.ts";
import { SimulatedInode } from "./simulated_inode.ts";

type Node = SimulatedDirectory | SimulatedInode;

class SimulatedDirectory {
  /** The entries that processes see, including unsynced changes. */
  readonly visibleEntries = new Map<string, Node>();
  readonly durableEntries = new Map<string, Node>();
}

/** A null `node` removes the entry. */
interface NameChange {
  readonly directory: SimulatedDirectory;
  readonly name: string;
  readonly node: Node | null;
}

/** The directory changes of one file system call that are not durable yet. */
interface UnsyncedDirectoryOperation {
  readonly changes: readonly NameChange[];
  /** The modified directories that have not been synced yet. */
  readonly unsyncedDirectories: Set<SimulatedDirectory>;
  /** The file that this operation deletes, if any. */
  readonly removed?: SimulatedInode | undefined;
}

interface Location {
  readonly parent: SimulatedDirectory;
  readonly name: string;
  readonly node: Node | null;
}

export class SimulatedNamespace {
  readonly #prng: Prng;
  readonly #root = new SimulatedDirectory();
  readonly #pagePool: Uint8Array[] = [];
  #unsyncedOperations: UnsyncedDirectoryOperation[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  get unsyncedCount(): number {
    return this.#unsyncedOperations.length;
  }

  /** Returns null if the file does not exist. Throws `EISDIR` for a directory. */
  file(path: string): SimulatedInode | null {
    const node = this.#locateEntry(path)?.node ?? null;
    if (node instanceof SimulatedDirectory) throw fileError("EISDIR", path);
    return node;
  }

  refersTo(path: string, inode: SimulatedInode): boolean {
    return this.#locateEntry(path)?.node === inode;
  }

  create(path: string): SimulatedInode {
    const entry = this.#locateEntryOrThrow(path);
    if (entry.node !== null) throw fileError("EEXIST", path);
    const node = new SimulatedInode(this.#prng, this.#pagePool);
    this.#changeEntries([{ directory: entry.parent, name: entry.name, node }]);
    return node;
  }

  content(path: string): Uint8Array | null {
    const inode = this.file(path);
    if (inode === null) return null;
    const bytes = new Uint8Array(inode.sizeBytes);
    inode.read(bytes, 0);
    return bytes;
  }

  /** The names are sorted by UTF-16 code unit. */
  list(path: string): string[] {
    return [...this.#resolveDirectory(path).visibleEntries.keys()].sort((one, other) =>
      one < other ? -1 : 1
    );
  }

  /** Also creates missing parent directories. */
  makeDirectory(path: string): void {
    let directory = this.#root;
    for (const name of pathSegments(path)) {
      const known = directory.visibleEntries.get(name);
      if (known instanceof SimulatedInode) throw fileError("ENOTDIR", path);
      const next = known ?? new SimulatedDirectory();
      if (known === undefined) this.#changeEntries([{ directory, name, node: next }]);
      directory = next;
    }
  }

  /** Replaces any existing file at `to`. */
  rename(from: string, to: string): void {
    const source = this.#locateEntryOrThrow(from);
    const target = this.#locateEntryOrThrow(to);
    if (source.node === null) throw fileError("ENOENT", from);
    if (target.node instanceof SimulatedDirectory) throw fileError("EISDIR", to);
    if (source.node === target.node) return;
    this.#changeEntries([
      { directory: source.parent, name: source.name, node: null },
      { directory: target.parent, name: target.name, node: source.node },
    ]);
  }

  remove(path: string): void {
    const entry = this.#locateEntryOrThrow(path);
    if (entry.node === null) throw fileError("ENOENT", path);
    if (entry.node instanceof SimulatedDirectory) throw fileError("EISDIR", path);
    this.#changeEntries([{ directory: entry.parent, name: entry.name, node: null }], entry.node);
  }

  removeDirectory(path: string): void {
    if (this.#resolveDirectory(path).visibleEntries.size > 0) throw fileError("ENOTEMPTY", path);
    const entry = this.#locateEntryOrThrow(path);
    this.#changeEntries([{ directory: entry.parent, name: entry.name, node: null }]);
  }

  /** Returns a function that completes the sync. Later operations are not covered. */
  beginSync(path: string): () => void {
    const directory = this.#resolveDirectory(path);
    const covered = this.#unsyncedOperations.filter((operation) =>
      operation.unsyncedDirectories.has(directory)
    );
    return () => {
      for (const operation of covered) operation.unsyncedDirectories.delete(directory);
      this.#persistOperations((operation) => operation.unsyncedDirectories.size === 0);
    };
  }

  losePower(loss: PowerLoss = new RandomPowerLoss(this.#prng)): void {
    const keepsName = loss.directoryChangeFilter(this.#unsyncedOperations.length);
    this.#persistOperations(() => keepsName());
    this.#unsyncedOperations = [];
    this.#revertToDurable(this.#root, loss);
  }

  fork(): SimulatedNamespace {
    const copy = new SimulatedNamespace(this.#prng);
    const copies = new Map<Node, Node>([[this.#root, copy.#root]]);
    const copyOf = (node: Node): Node => {
      const known = copies.get(node);
      if (known !== undefined) return known;
      const made = node instanceof SimulatedInode
        ? node.fork(this.#prng)
        : new SimulatedDirectory();
      copies.set(node, made);
      if (node instanceof SimulatedDirectory) fill(node, made as SimulatedDirectory);
      return made;
    };
    const fill = (from: SimulatedDirectory, to: SimulatedDirectory) => {
      for (const [name, node] of from.visibleEntries) to.visibleEntries.set(name, copyOf(node));
      for (const [name, node] of from.durableEntries) to.durableEntries.set(name, copyOf(node));
    };
    fill(this.#root, copy.#root);
    const directoryOf = (directory: SimulatedDirectory) => copyOf(directory) as SimulatedDirectory;
    copy.#unsyncedOperations = this.#unsyncedOperations.map(({ changes, unsyncedDirectories }) => ({
      changes: changes.map(({ directory, name, node }) => ({
        directory: directoryOf(directory),
        name,
        node: node === null ? null : copyOf(node),
      })),
      unsyncedDirectories: new Set([...unsyncedDirectories].map(directoryOf)),
    }));
    return copy;
  }

  /** Two trees with the same fingerprint behave identically from now on. */
  fingerprint(): string {
    const numbers = new Map<Node, number>();
    const lines: string[] = [];
    const numberOf = (node: Node | null): number => {
      if (node === null) return -1;
      const known = numbers.get(node);
      if (known !== undefined) return known;
      const number = numbers.size;
      numbers.set(node, number);
      if (node instanceof SimulatedInode) {
        lines.push(`${number} file ${node.fingerprint()}`);
      } else {
        const names = [node.durableEntries, node.visibleEntries].map((map) =>
          [...map].sort(([one], [other]) => one < other ? -1 : 1)
            .map(([name, child]) => `${name}=${numberOf(child)}`)
            .join(" ")
        );
        lines.push(`${number} directory ${names.join(" / ")}`);
      }
      return number;
    };
    numberOf(this.#root);
    for (const { changes, unsyncedDirectories } of this.#unsyncedOperations) {
      const texts = changes.map(({ directory, name, node }) =>
        `${numberOf(directory)}/${name}=${numberOf(node)}`
      );
      lines.push(`${texts.join(" ")} unsynced ${[...unsyncedDirectories].map(numberOf).join(" ")}`);
    }
    return lines.join("\n");
  }

  /** Returns the size of all files that have a name, and of `openInodes`. */
  usedBytes(openInodes: readonly SimulatedInode[] = []): number {
    const inodes = new Set(openInodes);
    const add = (directory: SimulatedDirectory) => {
      for (const node of directory.visibleEntries.values()) {
        if (node instanceof SimulatedInode) inodes.add(node);
        else add(node);
      }
    };
    add(this.#root);
    return [...inodes].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  #changeEntries(changes: readonly NameChange[], removed?: SimulatedInode): void {
    assert(changes.length > 0, "the directory operation has no changes");
    for (const change of changes) applyNameChange(change.directory.visibleEntries, change);
    const unsyncedDirectories = new Set(changes.map((change) => change.directory));
    this.#unsyncedOperations.push({ changes, unsyncedDirectories, removed });
  }

  /**
   * Makes the selected operations durable, oldest first. An operation stays pending if an earlier
   * pending one changes the same entry.
   */
  #persistOperations(isDurable: (operation: UnsyncedDirectoryOperation) => boolean): void {
    const blocked = new Map<SimulatedDirectory, Set<string>>();
    this.#unsyncedOperations = this.#unsyncedOperations.filter((operation) => {
      const free = operation.changes.every((change) =>
        blocked.get(change.directory)?.has(change.name) !== true
      );
      if (isDurable(operation) && free) {
        for (const change of operation.changes) {
          applyNameChange(change.directory.durableEntries, change);
        }
        operation.removed?.recyclePages();
        return false;
      }
      for (const { directory, name } of operation.changes) {
        const names = blocked.get(directory) ?? new Set<string>();
        blocked.set(directory, names.add(name));
      }
      return true;
    });
  }

  #revertToDurable(directory: SimulatedDirectory, loss: PowerLoss): void {
    directory.visibleEntries.clear();
    for (const [name, node] of directory.durableEntries) {
      directory.visibleEntries.set(name, node);
      if (node instanceof SimulatedDirectory) this.#revertToDurable(node, loss);
      else node.losePower(loss.nextFileLoss());
    }
  }

  #resolveDirectory(path: string): SimulatedDirectory {
    let directory = this.#root;
    for (const name of pathSegments(path)) {
      const next = directory.visibleEntries.get(name);
      if (next === undefined) throw fileError("ENOENT", path);
      if (next instanceof SimulatedInode) throw fileError("ENOTDIR", path);
      directory = next;
    }
    return directory;
  }

  #locateEntry(path: string): Location | null {
    const names = pathSegments(path);
    const name = names.pop();
    if (name === undefined) throw fileError("EISDIR", path);
    let parent = this.#root;
    for (const above of names) {
      const next = parent.visibleEntries.get(above);
      if (!(next instanceof SimulatedDirectory)) return null;
      parent = next;
    }
    return { parent, name, node: parent.visibleEntries.get(name) ?? null };
  }

  #locateEntryOrThrow(path: string): Location {
    const entry = this.#locateEntry(path);
    if (entry === null) throw fileError("ENOENT", path);
    return entry;
  }
}

function applyNameChange(names: Map<string, Node>, change: NameChange): void {
  if (change.node === null) names.delete(change.name);
  else names.set(change.name, change.node);
}

function fileError(code: string, path: string): FileError {
  return new FileError(code, path, `Cannot use "${path}": ${code}`);
}

/** Relative paths start at the root, which is the working directory of every simulated process. */
function pathSegments(path: string): string[] {
  const names: string[] = [];
  for (const name of path.split("/")) {
    if (name === "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  }
  return names;
}
