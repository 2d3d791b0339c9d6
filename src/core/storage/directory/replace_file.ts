/**
 * Replaces a small file atomically: writes a temporary file, syncs it, renames it, and syncs the
 * directory. A crash leaves either the old or the new file.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { isShortage, NoRoomError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

/**
 * Durably replaces the file `name` in the directory at `path` with `bytes`.
 *
 * @throws {NoRoomError} If the disk is full. The old file is then unchanged.
 */
export async function replaceFile(
  files: FileSystem,
  path: string,
  { name, bytes }: { readonly name: string; readonly bytes: Uint8Array },
): Promise<void> {
  const temporary = `${path}/${name}.new`;
  try {
    const file = await files.open(temporary, "write");
    try {
      await file.truncate(0);
      file.write([bytes], 0);
      await syncFile(file);
    } finally {
      await file.close();
    }
    await files.rename(temporary, `${path}/${name}`);
  } catch (error) {
    if (!isShortage(error)) throw error;
    await files.remove(temporary).catch(() => {});
    throw new NoRoomError(bytes.length, error);
  }
  await files.syncDirectory(path);
}
