/** Replaces a small file atomically and durably. A crash leaves either the old or the new file. */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { isResourceShortage, NoSpaceError } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

/**
 * Replaces the file `name` in the directory `path`, atomically and durably. If the disk is full,
 * throws a NoSpaceError and leaves the old file unchanged.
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
    if (!isResourceShortage(error)) throw error;
    await files.remove(temporary).catch(() => {});
    throw new NoSpaceError(bytes.length, error);
  }
  await files.syncDirectory(path);
}
