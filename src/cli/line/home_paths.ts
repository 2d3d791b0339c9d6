/**
 * Paths that begin with `~` where no shell has replaced it: in a configuration file, a variable, or
 * behind an equals sign. They mean the home directory, but 0.2.0 took them as they stand: what lies
 * in a folder named `~` is used on, as a node must not begin anew beside its data.
 *
 * @module
 */
import type { FileSystem } from "../../runtime/runtime.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import type { ResolvedField } from "./resolve_settings.ts";

/** What such paths mean, by the keys of their settings. */
export type HomePaths = ReadonlyMap<string, string>;

/** Whether a setting is such a path. */
export function beginsAtHome({ field: { placeholder }, raw }: ResolvedField): boolean {
  const isPath = placeholder === "DIR" || placeholder === "FILE";
  return isPath && typeof raw === "string" && /^~(?:\/|$)/.test(raw);
}

/** Where to look, and whom to tell. */
interface Surroundings {
  readonly files: Pick<FileSystem, "readDirectory" | "size">;
  readonly home: string | undefined;
  readonly warn: (line: string) => void;
}

/** Whether the path as it stands has what the setting names; what cannot be looked at may have. */
async function isInUse({ field, raw }: ResolvedField, { files }: Surroundings): Promise<boolean> {
  const path = String(raw);
  const isMissing = ({ code }: { readonly code?: string }): boolean =>
    code === "ENOENT" || code === "ENOTDIR";
  const look = field.placeholder === "FILE"
    ? files.size(path).then((bytes) => bytes !== null)
    : files.readDirectory(path).then((names) =>
      // A start that was refused has left a lock, and nothing else.
      names.some((name) => !/^lock\b/.test(name))
    );
  return await look.catch((error) => !isMissing(error));
}

/** Finds out what the paths mean; those that are taken as they stand are left out. */
export async function findHomePaths(
  fields: readonly ResolvedField[],
  around: Surroundings,
): Promise<HomePaths> {
  const { home, warn } = around;
  const paths = new Map<string, string>();
  for (const one of fields) {
    const { field: { key, flag }, raw } = one;
    const here = `./${raw}`;
    if (home === undefined || home === "") {
      warn(`warning: --${flag} means ${here}, as HOME is not set: name the path from the root`);
    } else if (await isInUse(one, around)) {
      warn(
        `warning: --${flag} means ${here}, which is in use, and not the home directory: to end ` +
          `this warning write ${shellWord(toBytes(here))}`,
      );
    } else paths.set(key, home.replace(/\/$/, "") + String(raw).slice(1) || "/");
  }
  return paths;
}
