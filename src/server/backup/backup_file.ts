/**
 * Presents a backup at a destination as a local file, so that the snapshot readers can read it
 * without making a local copy.
 *
 * @module
 */
import { BACKUP_READ_BYTES } from "../../base/limits.ts";
import type { File, Runtime } from "../../base/runtime/runtime.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { Backup } from "./backup_names.ts";
import type { DestinationIo } from "./destination.ts";

type ReadFile = Pick<File, "path" | "size" | "read" | "close">;

/** Returns a runtime in which `path` opens the backup for reading. */
export function withBackupFile(
  runtime: Runtime,
  { io, backup, path }: { io: DestinationIo; backup: Backup; path: string },
): Runtime {
  return withVirtualFile(runtime, bufferedFile(io, backup, path));
}

export function matchesName(meta: SnapshotMeta, backup: Backup): boolean {
  return meta.clusterId === backup.clusterId && meta.lastIncludedIndex === backup.index;
}

/** Reads ahead into a buffer, because each read may be a request to a remote server. */
function bufferedFile(io: DestinationIo, backup: Backup, path: string): ReadFile {
  let held = { offset: 0, bytes: new Uint8Array() as Uint8Array };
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
  return { path, read, size: () => Promise.resolve(backup.bytes), close: () => Promise.resolve() };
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
