import { readdirSync } from "node:fs";
import { join } from "node:path";

const ignoredFolders = new Set(["node_modules", "dist", "coverage", "tmp", ".git"]);

/**
 * Lists the files under `folder` in name order, as paths relative to `root` with "/" separators. ""
 * means the whole repository. A missing folder gives an empty list.
 */
export function findFiles(root: string, folder: string): string[] {
  let entries;
  try {
    entries = readdirSync(join(root, folder), { withFileTypes: true });
  } catch {
    return [];
  }
  entries.sort((a, b) => (a.name < b.name ? -1 : 1));
  return entries.flatMap((entry) => {
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (!entry.isDirectory()) return [path];
    return ignoredFolders.has(entry.name) ? [] : findFiles(root, path);
  });
}
