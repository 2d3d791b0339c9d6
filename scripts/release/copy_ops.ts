import { chmodSync, copyFileSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Release } from "./release.ts";

/**
 * Copies the tracked files of `ops/` to `folder/ops/`, and returns their paths from `folder`. The
 * file modes come from git, so that they do not depend on the umask of the checkout.
 */
export function copyOps(release: Release, folder: string): string[] {
  const entries = release.run(["git", "ls-files", "--stage", "ops"]).trim().split("\n");
  return entries.map((entry) => {
    const [, path = ""] = entry.split("\t");
    const target = join(folder, path);
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(join(release.root, path), target);
    chmodSync(target, entry.startsWith("100755") ? 0o755 : 0o644);
    return path;
  });
}
