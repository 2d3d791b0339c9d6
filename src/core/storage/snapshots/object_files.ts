/**
 * Stores snapshot files (snapshot_directory.ts) in an object store that the application supplies.
 *
 * Each file is split into parts of 1 MiB, and each part is one object. The last part may be
 * shorter. One more object, the file list, records the name and the committed length of each file.
 * So a rename or a change of length is a single atomic `put` of the list.
 *
 * ```
 * files   a checked message (checked_message.ts), magic "objfiles", with JSON:
 *         [{ "name": "00000000000000100000-0c1d….snapshot", "number": 7, "bytes": 1500000 }, …]
 * 7-0     the first part of the file with number 7
 * 7-1     the second part
 * ```
 *
 * # Crash safety
 *
 * A part is stored before the list refers to it, and is removed after the list stops referring to
 * it. So a crash can leave unreferenced parts, which the next start removes. It can also leave a
 * part that is longer than the list records, and the extra bytes are ignored.
 *
 * The list is created before the first part. A store that has parts but no list has therefore lost
 * data, and is rejected.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, errorMessage } from "../../../base/errors.ts";
import { baseName } from "../../../base/runtime/file_path.ts";
import { type Clock, type File, FileError } from "../../../base/runtime/runtime.ts";
import type { Bytes } from "../../../base/types.ts";
import { decodeChecksummed, encodeChecksummed } from "../checked_message.ts";
import { checkFormatVersion } from "../storage_errors.ts";
import type { ObjectStore } from "./object_store.ts";
import { SnapshotDirectory, type SnapshotFiles } from "./snapshot_directory.ts";

const OBJECT_FILES_FORMAT_VERSION = 1;

const MAGIC = "objfiles";
const LIST = "files";
const PART_BYTES = 1024 * 1024;
const PART_NAME = /^(\d+)-\d+$/;

interface FileEntry {
  name: string;
  /** The prefix of the names of the file's parts. It is not reused while the store is open. */
  readonly number: number;
  /** The committed length of the file. Stored bytes beyond it are ignored. */
  bytes: number;
}

/**
 * Opens a snapshot directory that keeps its files in an object store. The store is closed with the
 * returned directory, or immediately if opening fails.
 */
export async function openSnapshotObjects(
  clock: Clock,
  store: ObjectStore,
): Promise<SnapshotDirectory> {
  try {
    return await SnapshotDirectory.open({ clock, files: new ObjectFiles(store) }, "objects");
  } catch (error) {
    await store.close();
    throw error;
  }
}

class ObjectFiles implements SnapshotFiles {
  readonly isDurable = true;
  readonly #store: ObjectStore;
  #entries: FileEntry[] = [];
  #lastFileNumber = 0;
  /** One number per open handle. The parts of an open file are not removed. */
  readonly #openFileNumbers: number[] = [];
  /** The queue that runs changes one at a time. Never rejects. */
  #changeQueue: Promise<unknown> = Promise.resolve();
  /** Resolves after all `get` calls so far have finished. Never rejects. */
  #pendingGets: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(store: ObjectStore) {
    this.#store = store;
  }

  /** Loads or creates the file list, and removes the parts of files that are not listed. */
  async makeDirectory(): Promise<void> {
    const list = await this.get(LIST);
    if (list !== null) this.#entries = decodeFileList(list);
    else {
      const [stray] = await this.#store.list();
      if (stray !== undefined) {
        throw new BadDataError(
          `Cannot use the snapshot object store: it contains "${stray}", but "${LIST}" is missing`,
          DAMAGED_DIRECTORY_FIX,
        );
      }
      await this.saveFileList();
    }
    this.#lastFileNumber = Math.max(0, ...this.#entries.map(({ number }) => number));
    await this.#removeUnusedParts();
  }

  /** Every change of the file list is already durable. */
  async syncDirectory(): Promise<void> {}

  async readDirectory(): Promise<string[]> {
    return this.#entries.map(({ name }) => name).sort((a, b) => a < b ? -1 : 1);
  }

  async size(path: string): Promise<number | null> {
    return this.#findEntry(path)?.bytes ?? null;
  }

  async freeBytes(): Promise<number | null> {
    return await this.#store.freeBytes?.() ?? null;
  }

  async open(path: string, mode: "read" | "write" | "create"): Promise<File> {
    let entry = this.#findEntry(path);
    assert(mode !== "create" || entry === undefined, () => `"${path}" already exists`);
    if (entry === undefined) {
      if (mode === "read") throw new FileError("ENOENT", path, `Cannot find "${path}"`);
      this.#lastFileNumber += 1;
      entry = { name: baseName(path), number: this.#lastFileNumber, bytes: 0 };
      this.#entries.push(entry);
    }
    this.#openFileNumbers.push(entry.number);
    return new ObjectFile(path, entry, this);
  }

  async rename(from: string, to: string): Promise<void> {
    const entry = this.#findEntry(from);
    assert(entry !== undefined, () => `there is no "${from}"`);
    this.#entries = this.#entries.filter(({ name }) => name !== baseName(to));
    entry.name = baseName(to);
    await this.saveFileList();
    await this.#removeUnusedParts();
  }

  async remove(path: string): Promise<void> {
    this.#entries = this.#entries.filter(({ name }) => name !== baseName(path));
    await this.saveFileList();
    await this.#removeUnusedParts();
  }

  /** Waits for running operations. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#changeQueue, this.#pendingGets]);
    await this.#store.close();
  }

  get(name: string): Promise<Uint8Array | null> {
    const got = this.#withFileErrors(`read object "${name}"`, () => this.#store.get(name));
    const others = this.#pendingGets;
    this.#pendingGets = got.then(() => others, () => others);
    return got;
  }

  /** Calls `bytes` after all previously queued changes have finished. */
  put(name: string, bytes: () => Bytes): Promise<void> {
    return this.#enqueueChange(
      `store object "${name}"`,
      async () => this.#store.put(name, bytes()),
    );
  }

  /** `change` runs just before the list is serialized. */
  saveFileList(change: () => void = () => {}): Promise<void> {
    return this.put(LIST, () => {
      change();
      return encodeFileList(this.#entries);
    });
  }

  async closeFile(number: number): Promise<void> {
    this.#openFileNumbers.splice(this.#openFileNumbers.indexOf(number), 1);
    if (!this.#entries.some((entry) => entry.number === number)) await this.#removeUnusedParts();
  }

  /** Errors are ignored, because leftover parts are harmless. */
  #removeUnusedParts(): Promise<void> {
    const removed = this.#enqueueChange("remove objects", async () => {
      for (const name of await this.#store.list()) {
        const number = Number(PART_NAME.exec(name)?.[1]);
        const isUsed = Number.isNaN(number) || this.#openFileNumbers.includes(number) ||
          this.#entries.some((entry) => entry.number === number);
        if (!isUsed) await this.#store.remove(name);
      }
    });
    return removed.catch(() => {});
  }

  #enqueueChange(what: string, step: () => Promise<void>): Promise<void> {
    const changed = this.#changeQueue.then(() => this.#withFileErrors(what, step));
    this.#changeQueue = changed.catch(() => {});
    return changed;
  }

  async #withFileErrors<T>(what: string, step: () => Promise<T>): Promise<T> {
    try {
      if (this.#isClosed) throw new Error("the store is closed");
      return await step();
    } catch (error) {
      if (error instanceof FileError) throw error;
      const { code, message } = errorCodeAndMessage(error);
      throw new FileError(code, "objects", `Cannot ${what}: ${message}`, { cause: error });
    }
  }

  #findEntry(path: string): FileEntry | undefined {
    return this.#entries.find(({ name }) => name === baseName(path));
  }
}

/** Writes can only append. */
class ObjectFile implements File {
  readonly path: string;
  readonly #entry: FileEntry;
  readonly #files: ObjectFiles;
  /** Includes the bytes that the file list does not record yet. */
  #bytes = 0;
  /** The last part, which is not full yet. */
  #partialLastPart = new Uint8Array(0);
  #failure: unknown = null;
  /** The part that was read last, cached for sequential reads. */
  #cachedPart: { readonly part: number; readonly bytes: Promise<Uint8Array> } | null = null;

  constructor(path: string, entry: FileEntry, files: ObjectFiles) {
    this.path = path;
    this.#entry = entry;
    this.#files = files;
  }

  write(parts: readonly Uint8Array[], position: number): void {
    assert(
      position === this.#bytes,
      () => `the write is at offset ${position}, expected ${this.#bytes}`,
    );
    for (const bytes of parts) {
      for (let at = 0; at < bytes.length;) {
        const start = this.#bytes % PART_BYTES;
        if (start === 0) this.#partialLastPart = new Uint8Array(PART_BYTES);
        const chunk = bytes.subarray(at, at + PART_BYTES - start);
        this.#partialLastPart.set(chunk, start);
        this.#bytes += chunk.length;
        at += chunk.length;
        if (start + chunk.length === PART_BYTES) this.#putLastPart(this.#partialLastPart);
      }
    }
  }

  sync(done: (error: Error | null) => void): void {
    const rest = this.#bytes % PART_BYTES;
    if (rest > 0) this.#putLastPart(this.#partialLastPart.slice(0, rest));
    this.#commitLength(this.#bytes).then(() => done(null), done);
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    const end = Math.min(position + target.length, this.#entry.bytes);
    let at = position;
    while (at < end) {
      const start = at % PART_BYTES;
      const bytes = (await this.#getPart(Math.floor(at / PART_BYTES))).subarray(
        start,
        start + end - at,
      );
      if (bytes.length === 0) break;
      target.set(bytes, at - position);
      at += bytes.length;
    }
    return at - position;
  }

  async size(): Promise<number> {
    return this.#entry.bytes;
  }

  /** The next write must start at the new end. */
  async truncate(bytes: number): Promise<void> {
    assert(
      bytes <= this.#entry.bytes,
      () => `cannot truncate to ${bytes} bytes: the file has only ${this.#entry.bytes}`,
    );
    const rest = bytes % PART_BYTES;
    this.#partialLastPart = new Uint8Array(PART_BYTES);
    if (rest > 0) {
      this.#partialLastPart.set(
        (await this.#getPart((bytes - rest) / PART_BYTES)).subarray(0, rest),
      );
    }
    this.#bytes = bytes;
    await this.#commitLength(bytes);
  }

  async reserve(): Promise<boolean> {
    return false;
  }

  forget(): void {}

  close(): Promise<void> {
    return this.#files.closeFile(this.#entry.number);
  }

  /** Stores `bytes` as the part that contains the last written byte. */
  #putLastPart(bytes: Bytes): void {
    const name = `${this.#entry.number}-${Math.ceil(this.#bytes / PART_BYTES) - 1}`;
    this.#files.put(name, () => bytes).catch((error) => this.#failure ??= error);
  }

  /** Records the file's length in the file list, after the queued parts have been stored. */
  #commitLength(bytes: number): Promise<void> {
    return this.#files.saveFileList(() => {
      if (this.#failure !== null) throw this.#failure;
      this.#entry.bytes = bytes;
    });
  }

  /** Returns an empty array if the part is missing. */
  #getPart(part: number): Promise<Uint8Array> {
    if (this.#cachedPart?.part !== part) {
      const got = this.#files.get(`${this.#entry.number}-${part}`);
      this.#cachedPart = { part, bytes: got.then((bytes) => bytes ?? new Uint8Array(0)) };
    }
    return this.#cachedPart.bytes;
  }
}

function errorCodeAndMessage(error: unknown): { readonly code: string; readonly message: string } {
  const code = error instanceof Error && "code" in error ? String(error.code) : "EIO";
  return { code, message: errorMessage(error) };
}

function encodeFileList(entries: readonly FileEntry[]): Bytes {
  const header = { magic: MAGIC, formatVersion: OBJECT_FILES_FORMAT_VERSION, generation: 0 };
  return encodeChecksummed(header, new TextEncoder().encode(JSON.stringify(entries)));
}

function decodeFileList(bytes: Uint8Array): FileEntry[] {
  const checked = decodeChecksummed(MAGIC, bytes);
  if (typeof checked === "string") {
    throw new BadDataError(
      `The object "${LIST}" in the snapshot object store is damaged: ${checked}`,
      DAMAGED_DIRECTORY_FIX,
    );
  }
  checkFormatVersion(LIST, checked.formatVersion, OBJECT_FILES_FORMAT_VERSION);
  return JSON.parse(new TextDecoder().decode(checked.message));
}
