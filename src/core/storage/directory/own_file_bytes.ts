/**
 * Measures the files that grow with a node's data.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { SUBDIRECTORIES } from "./directory_steps.ts";
import { MACHINE_DIRECTORY } from "./machine_directory.ts";

/**
 * Returns the size of the log, the snapshots and the state machine's files. It can miss a file that
 * is renamed meanwhile. Never rejects.
 */
export async function ownFileBytes(
  { files, path }: { readonly files: FileSystem; readonly path: string },
): Promise<number> {
  let bytes = 0;
  for (const folder of [...SUBDIRECTORIES, `${MACHINE_DIRECTORY}/files`]) {
    for (const name of await files.readDirectory(`${path}/${folder}`).catch(() => [])) {
      bytes += await files.size(`${path}/${folder}/${name}`).catch(() => 0) ?? 0;
    }
  }
  return bytes;
}
