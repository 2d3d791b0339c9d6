/**
 * Presents a backup at a destination as a local file, so that the snapshot readers can read it
 * without making a local copy. An encrypted backup appears decrypted.
 *
 * @module
 */
import { BACKUP_READ_BYTES } from "../../../base/limits.ts";
import { deriveRuntime } from "../../../base/runtime/derive_runtime.ts";
import type { File, Runtime } from "../../../base/runtime/runtime.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { isAgeFile, type SequentialFile } from "../../../core/storage/snapshots/snapshot_file.ts";
import {
  SnapshotFault,
  type SnapshotMeta,
} from "../../../core/storage/snapshots/snapshot_format.ts";
import { DecryptionError } from "../encryption/backup_keys.ts";
import type { Backup } from "./backup_names.ts";
import { type Label, parseLabel } from "../encryption/cipher.ts";
import type { DestinationIo } from "./destination.ts";
import type { FileContent } from "../file_content.ts";

type Content = Pick<File, "size" | "read"> & Required<SequentialFile>;
type ReadFile = Pick<File, "path" | "close"> & Content;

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
 * Returns the encryption label of a backup, or null if the backup is plain.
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
  let content: Content | undefined;
  const open = async (): Promise<Content> => {
    if (content !== undefined) return content;
    const first = await readBlock(io, backup, 0);
    const label = labelOfBackup(first);
    return content = label === null
      ? plainFile(io, backup, first)
      : decryptedFile(io, { backup, label, first });
  };
  return {
    path,
    get isSequential() {
      return content?.isSequential === true;
    },
    read: async (target, position) => await (await open()).read(target, position),
    size: async () => await (await open()).size(),
    async *blocks() {
      yield* (await open()).blocks();
    },
    close: () => Promise.resolve(),
  };
}

/** `read` serves only the header and the trailer. Each read after `first` may be a request. */
function plainFile(io: DestinationIo, backup: Backup, first: Uint8Array): Content {
  const read = async (target: Uint8Array, offset: number): Promise<number> => {
    const bytes = Math.min(target.length, backup.bytes - offset);
    if (bytes <= 0) return 0;
    const found = offset + bytes <= first.length
      ? first.subarray(offset, offset + bytes)
      : await io.read(backup.file, { offset, bytes });
    target.set(found);
    return found.length;
  };
  const blocks = (): AsyncIterable<Uint8Array> => readBlocks(io, backup, first);
  return { isSequential: false, read, blocks, size: () => Promise.resolve(backup.bytes) };
}

/** The cipher cannot seek, so each `read` decrypts from the start. It serves only the header. */
function decryptedFile(
  io: DestinationIo,
  { backup, label, first }: { backup: Backup; label: Label; first: Uint8Array },
): Content {
  const blocks = (): AsyncIterable<Uint8Array> =>
    decryptBackup(io, { backup, label, stored: readBlocks(io, backup, first) });
  const read = async (target: Uint8Array, position: number): Promise<number> => {
    const source = new ByteSource(blocks());
    try {
      await source.skip(position);
      const found = await source.read(target.length);
      target.set(found);
      return found.length;
    } finally {
      await source.close();
    }
  };
  return { isSequential: true, read, blocks, size: () => Promise.resolve(label.plainBytes) };
}

function withVirtualFile(runtime: Runtime, file: ReadFile): Runtime {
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
  return deriveRuntime(runtime, { files });
}
