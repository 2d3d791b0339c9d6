/**
 * Finds the version of a CLI that runs from a clone, as it does after `deno install`.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { fs } from "../../../base/runtime/lazy_builtins.ts";

/**
 * Returns the version in the package.json next to `entryUrl`. A copy of the sources may lack that
 * file.
 */
export function sourceVersion(entryUrl: string): string {
  const readManifest = (): { version?: string } =>
    JSON.parse(fs.readFileSync(new URL("package.json", entryUrl), "utf8"));
  return orElse(readManifest, null)?.version ?? "0.0.0-source";
}
