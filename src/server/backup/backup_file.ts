/**
 * Presents a backup at a destination as a local file, so that the snapshot readers can read it
 * without making a local copy. An encrypted backup appears decrypted.
 *
 * @module
 */
import { BACKUP_READ_BYTES } from "../../base/limits.ts";
import type { File, Runtime } from "../../base/runtime/runtime.ts";
import { isAgeFile, type SequentialFile } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import { DecryptionError } from "./backup_keys.ts";
import type { Backup } from "./backup_names.ts";
import { type Label, parseLabel } from "./cipher.ts";
import type { DestinationIo } from "./destination.ts";
import type { FileContent } from "./file_content.ts";

type ReadFile = Pick<File, "path" | "size" | "read" | "close"> & SequentialFile;

/** Returns a runtime in which `path` opens the backup for reading. */
export function withBackupFile(
  runtime: Runtime,
  { io, backup, path }: { io: DestinationIo; backup: Backup; path: string },
): Runtime {
  return withVirtualFile(runtime, backupFile(io, backup, path));
}

export function matchesName(meta: SnapshotMeta, backup: Backup): boolean {
  return meta.clusterId === backup.clusterId && meta.lastIncludedIndex === backup.index;
}

/** Yields the stored bytes in large blocks. `first` is the result of `readBlock` at offset 0. */
export async function* readBlocks(
  io: DestinationIo,
  backup: Backup,
  first: Uint8Array,
): AsyncGenerator<Uint8Array, void> {
  yield first;
  for (let offset = BACKUP_READ_BYTES; offset < backup.bytes; offset += BACKUP_READ_BYTES) {
    yield await readBlock(io, backup, offset);
  }
}

export function readBlock(io: DestinationIo, backup: Backup, offset: number): Promise<Uint8Array> {
  const leftBytes = backup.bytes - offset;
  if (leftBytes === 0) return Promise.resolve(new Uint8Array());
  // The last read requests one extra byte, to detect a file that is longer than expected.
  const bytes = leftBytes > BACKUP_READ_BYTES ? BACKUP_READ_BYTES : leftBytes + 1;
  return io.read(backup.file, { offset, bytes });
}

/**
 * Returns null if the backup is plain.
 *
 * @throws {SnapshotFault} If the label is damaged.
 */
export function labelOfBackup(firstBlock: Uint8Array): Label | null {
  if (!isAgeFile(firstBlock)) return null;
  const label = parseLabel(firstBlock);
  if (label === null) throw new SnapshotFault(0, "the header of its encryption is damaged");
  return label;
}

/**
 * @throws {BackupKeyError} If the backup's key is not available.
 * @throws {SnapshotFault} If the backup cannot be decrypted with its key.
 */
export async function* decryptBackup(
  io: DestinationIo,
  { backup, label, stored }: { backup: Backup; label: Label; stored: FileContent["chunks"] },
): AsyncGenerator<Uint8Array, void> {
  let offset = 0;
  let plain;
  try {
    plain = await io.keys.decrypt(backup.file, label, { totalBytes: backup.bytes, chunks: stored });
    for await (const chunk of plain.chunks) {
      offset += chunk.length;
      yield chunk;
    }
  } catch (error) {
    throw error instanceof DecryptionError ? new SnapshotFault(offset, error.message) : error;
  } finally {
    await plain?.cancel();
  }
}

/** Reads the first block at the first call, to find out whether the backup is encrypted. */
function backupFile(io: DestinationIo, backup: Backup, path: string): ReadFile {
  let content: Omit<ReadFile, "path"> | undefined;
  const open = async (): Promise<Omit<ReadFile, "path">> => {
    if (content !== undefined) return content;
    const first = await readBlock(io, backup, 0);
    const label = labelOfBackup(first);
    return content = label === null
      ? bufferedFile(io, backup, first)
      : decryptedFile(io, { backup, label, first });
  };
  return {
    path,
    get isSequential() {
      return content?.isSequential === true;
    },
    read: async (target, position) => await (await open()).read(target, position),
    size: async () => await (await open()).size(),
    close: async () => await content?.close(),
  };
}

/** Reads ahead into a buffer, because each read may be a request to a remote server. */
function bufferedFile(
  io: DestinationIo,
  backup: Backup,
  first: Uint8Array,
): Omit<ReadFile, "path"> {
  let held = { offset: 0, bytes: first };
  const read = async (target: Uint8Array, position: number): Promise<number> => {
    const wanted = Math.min(target.length, backup.bytes - position);
    if (wanted <= 0) return 0;
    if (position < held.offset || position + wanted > held.offset + held.bytes.length) {
      const range = { offset: position, bytes: Math.max(wanted, BACKUP_READ_BYTES) };
      held = { offset: position, bytes: await io.read(backup.file, range) };
    }
    const found = held.bytes.subarray(position - held.offset, position - held.offset + wanted);
    target.set(found);
    return found.length;
  };
  return { read, size: () => Promise.resolve(backup.bytes), close: () => Promise.resolve() };
}

/** The cipher cannot seek, so a read that goes back decrypts the backup again from its start. */
function decryptedFile(
  io: DestinationIo,
  { backup, label, first }: { backup: Backup; label: Label; first: Uint8Array },
): Omit<ReadFile, "path"> {
  let stream: AsyncGenerator<Uint8Array, void> | null = null;
  let held = { offset: 0, bytes: new Uint8Array() as Uint8Array };
  const close = async (): Promise<void> => {
    await stream?.return();
    stream = null;
    held = { offset: 0, bytes: new Uint8Array() };
  };
  const read = async (target: Uint8Array, position: number): Promise<number> => {
    if (position < held.offset) await close();
    stream ??= decryptBackup(io, { backup, label, stored: readBlocks(io, backup, first) });
    let count = 0;
    while (true) {
      const start = position + count - held.offset;
      const found = held.bytes.subarray(start, start + target.length - count);
      target.set(found, count);
      count += found.length;
      if (count === target.length) return count;
      const next = await stream.next().catch(async (error) => {
        // A failed generator would look like the end of the file to the next read.
        await close();
        throw error;
      });
      if (next.done) return count;
      held = { offset: held.offset + held.bytes.length, bytes: next.value };
    }
  };
  return { isSequential: true, read, size: () => Promise.resolve(label.plainBytes), close };
}

function withVirtualFile(runtime: Runtime, file: ReadFile): Runtime {
  const { name, version, network, clock, random } = runtime;
  const files = new Proxy(runtime.files, {
    get: (real, key) => {
      const method = Reflect.get(real, key);
      if (typeof method !== "function") return method;
      return (...given: unknown[]) => {
        if (given[0] !== file.path) return method.apply(real, given);
        return key === "size" ? file.size() : Promise.resolve(file);
      };
    },
  });
  return { name, version, network, clock, random, files };
}
