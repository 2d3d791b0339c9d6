/**
 * The replacement of a small file in one step: written beside, synced, renamed, and its directory
 * synced. A crash leaves the old one or the new one.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { isShortage, NoRoomError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

/**
 * Has the file `name` in the directory at `path` hold these bytes, durably.
 *
 * @throws {NoRoomError} If there is no room for it: the old one stays.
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
