/**
 * Creates the files that hold a backup key or a cluster secret.
 *
 * @module
 */
import { RefusedError } from "../base/errors.ts";
import { parentDirectory } from "../base/runtime/file_path.ts";
import { FileError, type FileSystem } from "../base/runtime/runtime.ts";
import { syncFile } from "../core/storage/sync_file.ts";

/**
 * Durably creates a file that only its owner can read. It never replaces a file, and `why` is the
 * reason that the error gives for that.
 */
export async function createKeyFile(
  files: FileSystem,
  path: string,
  { text, why }: { readonly text: string; readonly why: string },
): Promise<void> {
  const file = await files.open(path, "create").catch((error) => {
    if (!(error instanceof FileError && error.code === "EEXIST")) throw error;
    throw new RefusedError(`"${path}" already exists: nothing was written`, [why], {
      fix: ["choose another file name"],
    });
  });
  try {
    file.write([new TextEncoder().encode(text)], 0);
    await syncFile(file);
  } catch (error) {
    await files.remove(path).catch(() => {});
    throw error;
  } finally {
    await file.close();
  }
  await files.syncDirectory(parentDirectory(path));
}
