/**
 * Reads the input of an import, and rejects a file that changes during the read.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import { fileVersions } from "../../host/file_versions.ts";
import type { CommandContext } from "../../command.ts";
import { requireStandardInput } from "../../terminal.ts";

/**
 * Calls `read` for each existing file whose name is `file` plus a suffix, such as "" and "-wal" for
 * a SQLite database. Rejects if a file changes meanwhile. A pipe, or "-" for standard input, is
 * read once without that check.
 */
export async function readUnchanged(
  { host }: CommandContext,
  { file, suffixes = [""] }: { readonly file: string; readonly suffixes?: string[] },
  read: (chunks: AsyncIterable<Uint8Array>, suffix: string) => Promise<void>,
): Promise<void> {
  if (file === "-") return await read(requireStandardInput(host, ["pass a file name"]), "");
  if (await host.files.isStream(file)) return await read(host.files.chunks(file), "");
  // A file's version is its size and modification time.
  const before = await fileVersions(file, suffixes);
  for (const { path, suffix } of before) await read(host.files.chunks(path), suffix);
  if (JSON.stringify(await fileVersions(file, suffixes)) === JSON.stringify(before)) return;
  throw new RefusedError(`"${file}" changed while it was read: nothing was imported`, [], {
    fix: ["stop the programs that write to it, and try again"],
  });
}
