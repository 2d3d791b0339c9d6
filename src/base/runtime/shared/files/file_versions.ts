/**
 * Detects that another program has changed a file or its companions, such as SQLite's `-wal` file.
 *
 * @module
 */
import { fs } from "../../lazy_builtins.ts";
import { withFileError } from "../system_error.ts";

export interface FileVersion {
  readonly path: string;
  readonly suffix: string;
  readonly size: number;
  readonly mtimeMs: number;
}

/** Follows a symbolic link, appends each suffix to its target, and lists the files that exist. */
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
