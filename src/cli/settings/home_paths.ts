/**
 * Expands a leading `~` to the home directory in paths that no shell has expanded: in a
 * configuration file, in an environment variable, or in `--flag=~/path`.
 *
 * Release 0.2.0 used such paths literally, so data may exist in a local directory named `~`. In
 * that case the literal path stays in use, because the node must not start with an empty data
 * directory.
 *
 * @module
 */
import { isDeletedFileName } from "../../base/runtime/file_path.ts";
import { fieldsOf, placeholderOf, type SettingField, type Settings } from "../flags/settings.ts";
import type { FileSystem } from "../../base/runtime/runtime.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import type { ResolvedField } from "./resolve_settings.ts";

/** The expanded paths, keyed by setting key. */
export type HomePaths = ReadonlyMap<string, string>;

const HOME_PREFIX = /^~(?:\/|$)/;

interface TildePath {
  readonly path: string;
  readonly isDirectory: boolean;
  /** The name of the flag or argument, for use in warnings. */
  readonly name: string;
}

function isTildePath({ placeholder = "" }: SettingField, raw: unknown): raw is string {
  const kinds = placeholder.split("|");
  // Skip backup destinations (`DIR|URL`). `openDestination` expands them, and no release has used them
  // literally.
  const isPath = placeholder === "DIR" || kinds.includes("FILE");
  return isPath && typeof raw === "string" && HOME_PREFIX.test(raw);
}

export interface HomeContext {
  readonly files: Pick<FileSystem, "readDirectory" | "size">;
  readonly home: string | undefined;
  readonly warn: (line: string) => void;
}

/**
 * True if the unexpanded path is an existing file or a directory with data. An unreadable path
 * counts too, because it may contain data.
 */
async function literalPathHasData(
  { path, isDirectory }: TildePath,
  { files }: HomeContext,
): Promise<boolean> {
  const isMissing = ({ code }: { readonly code?: string }): boolean =>
    code === "ENOENT" || code === "ENOTDIR";
  const check = !isDirectory
    ? files.size(path).then((bytes) => bytes !== null)
    : files.readDirectory(path).then((names) =>
      // A failed start leaves a lock file but no data.
      names.some((name) => !/^lock\b/.test(name) && !isDeletedFileName(name))
    );
  return await check.catch((error) => !isMissing(error));
}

/** If the path must stay literal, prints a warning and returns undefined. */
async function expandTildePath(
  written: TildePath,
  context: HomeContext,
): Promise<string | undefined> {
  const { path, name } = written;
  const { home, warn } = context;
  const here = `./${path}`;
  if (home === undefined || home === "") {
    warn(`warning: ${name} resolves to ${here} because HOME is not set: use an absolute path`);
    return undefined;
  }
  if (await literalPathHasData(written, context)) {
    warn(
      `warning: ${name} resolves to ${here}, not to the home directory, because a local ` +
        "directory named ~ already has data: to suppress this warning, write " +
        `${shellWord(toBytes(here))}`,
    );
    return undefined;
  }
  return home.replace(/\/$/, "") + path.slice(1) || "/";
}

/**
 * Expands `~` in the settings that are paths, and returns the paths by key. Paths that stay literal
 * are omitted from the result.
 */
export async function findHomePaths(
  fields: readonly ResolvedField[],
  context: HomeContext,
): Promise<HomePaths> {
  const paths = new Map<string, string>();
  for (const { field, raw } of fields) {
    if (!isTildePath(field, raw)) continue;
    const isDirectory = field.placeholder === "DIR";
    const path = await expandTildePath(
      { path: raw, isDirectory, name: `--${field.flag}` },
      context,
    );
    if (path !== undefined) paths.set(field.key, path);
  }
  return paths;
}

/** Expands `~` in positional arguments, because no system shell does so inside `raft shell`. */
export async function expandArguments(
  values: Readonly<Record<string, unknown>>,
  { group, context }: { readonly group: Settings; readonly context: HomeContext },
): Promise<Record<string, unknown>> {
  const expanded = { ...values };
  for (const field of fieldsOf(group)) {
    const expandOne = async (raw: unknown): Promise<unknown> => {
      if (!isTildePath(field, raw)) return raw;
      const isDirectory = field.placeholder === "DIR";
      return await expandTildePath(
        { path: raw, isDirectory, name: placeholderOf(field) },
        context,
      ) ?? raw;
    };
    const value = values[field.key];
    if (value === undefined) continue;
    expanded[field.key] =
      await (Array.isArray(value) ? Promise.all(value.map(expandOne)) : expandOne(value));
  }
  return expanded;
}
