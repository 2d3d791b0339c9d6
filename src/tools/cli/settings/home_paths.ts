/**
 * Paths that begin with `~` where no shell has replaced it: in a configuration file, a variable, or
 * behind an equals sign. They mean the home directory, but 0.2.0 took them as they stand: what lies
 * in a folder named `~` is used on, as a node must not begin anew beside its data.
 *
 * @module
 */
import {
  fieldsOf,
  placeholderOf,
  type SettingField,
  type Settings,
} from "../../../core/config/settings.ts";
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import type { ResolvedField } from "./resolve_settings.ts";

/** What such paths mean, by the keys of their settings. */
export type HomePaths = ReadonlyMap<string, string>;

const HOME_PREFIX = /^~(?:\/|$)/;

/** A path that starts with `~`. */
interface WrittenPath {
  readonly path: string;
  readonly isDirectory: boolean;
  /** The flag or argument, for warnings. */
  readonly name: string;
}

/** Whether a setting is such a path. */
function beginsAtHome({ placeholder = "" }: SettingField, raw: unknown): raw is string {
  const kinds = placeholder.split("|");
  // A backup destination (`DIR|URL`) has never been literal: `openPlace` always expands it.
  const isPath = placeholder === "DIR" || kinds.includes("FILE");
  return isPath && typeof raw === "string" && HOME_PREFIX.test(raw);
}

/** Where to look, and whom to tell. */
export interface Surroundings {
  readonly files: Pick<FileSystem, "readDirectory" | "size">;
  readonly home: string | undefined;
  readonly warn: (line: string) => void;
}

/** Whether the path as it stands has what the setting names; what cannot be looked at may have. */
async function isInUse(
  { path, isDirectory }: WrittenPath,
  { files }: Surroundings,
): Promise<boolean> {
  const isMissing = ({ code }: { readonly code?: string }): boolean =>
    code === "ENOENT" || code === "ENOTDIR";
  const look = !isDirectory
    ? files.size(path).then((bytes) => bytes !== null)
    : files.readDirectory(path).then((names) =>
      // A start that was refused has left a lock, and nothing else.
      names.some((name) => !/^lock\b/.test(name))
    );
  return await look.catch((error) => !isMissing(error));
}

/** The expanded path, or undefined if it stays literal. */
async function expand(written: WrittenPath, around: Surroundings): Promise<string | undefined> {
  const { path, name } = written;
  const { home, warn } = around;
  const here = `./${path}`;
  if (home === undefined || home === "") {
    warn(`warning: ${name} resolves to ${here} because HOME is not set: use an absolute path`);
    return undefined;
  }
  if (await isInUse(written, around)) {
    warn(
      `warning: ${name} resolves to ${here}, not to the home directory, because a local ` +
        "directory named ~ already has data: to suppress this warning, write " +
        `${shellWord(toBytes(here))}`,
    );
    return undefined;
  }
  return home.replace(/\/$/, "") + path.slice(1) || "/";
}

/** Finds out what the paths mean; those that are taken as they stand are left out. */
export async function findHomePaths(
  fields: readonly ResolvedField[],
  around: Surroundings,
): Promise<HomePaths> {
  const paths = new Map<string, string>();
  for (const { field, raw } of fields) {
    if (!beginsAtHome(field, raw)) continue;
    const isDirectory = field.placeholder === "DIR";
    const path = await expand({ path: raw, isDirectory, name: `--${field.flag}` }, around);
    if (path !== undefined) paths.set(field.key, path);
  }
  return paths;
}

/** Expands the path of a value that is written as `@FILE`. Shells do not expand `~` after `@`. */
export async function expandValueFile(path: string, around: Surroundings): Promise<string> {
  if (!HOME_PREFIX.test(path)) return path;
  return await expand({ path, isDirectory: false, name: "@FILE" }, around) ?? path;
}

/** Expands the positional arguments of a command, which no shell has seen in `raft shell`. */
export async function expandArguments(
  values: Readonly<Record<string, unknown>>,
  { group, around }: { readonly group: Settings; readonly around: Surroundings },
): Promise<Record<string, unknown>> {
  const expanded = { ...values };
  for (const field of fieldsOf(group)) {
    const expandOne = async (raw: unknown): Promise<unknown> => {
      if (!beginsAtHome(field, raw)) return raw;
      const isDirectory = field.placeholder === "DIR";
      return await expand({ path: raw, isDirectory, name: placeholderOf(field) }, around) ?? raw;
    };
    const value = values[field.key];
    if (value === undefined) continue;
    expanded[field.key] =
      await (Array.isArray(value) ? Promise.all(value.map(expandOne)) : expandOne(value));
  }
  return expanded;
}
