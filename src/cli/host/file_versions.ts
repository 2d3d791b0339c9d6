/**
 * Detects that another program has changed a file or its companions, such as SQLite's `-wal` file.
 *
 * @module
 */
import { fs } from "../../base/runtime/lazy_builtins.ts";
import { withFileError } from "../../adapters/system_error.ts";

export interface FileVersion {
  readonly path: string;
  readonly suffix: string;
  readonly size: number;
  readonly mtimeMs: number;
}

/**
 * Returns the size and modification time of each file that exists at the real path of `named` plus
 * one of the suffixes.
 */
export function fileVersions(named: string, suffixes: readonly string[]): Promise<FileVersion[]> {
  return withFileError({ verb: "read", path: named }, async () => {
    const target = await fs.promises.realpath(named);
    return suffixes.flatMap((suffix) => {
      const path = target + suffix;
      const found = fs.statSync(path, { throwIfNoEntry: false });
      return found === undefined ? [] : { path, suffix, size: found.size, mtimeMs: found.mtimeMs };
    });
  });
}
