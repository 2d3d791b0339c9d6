/** Checks whether the repository is ready for a release. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

function git(root: string, ...args: readonly string[]): string[] {
  const { status, stdout, stderr } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  if (status !== 0) throw new Error(`Cannot run git ${args.join(" ")}: ${stderr}`);
  return stdout.split("\n").filter((line) => line !== "");
}

/** Returns a message if there are uncommitted changes. */
export function checkClean(root: string): string[] {
  const changed = git(root, "status", "--porcelain").map((line) => line.slice(3));
  if (changed.length === 0) return [];
  const names = changed.slice(0, 3).join(", ") + (changed.length > 3 ? ", …" : "");
  return [`Files differ from the commit: ${names}; commit them`];
}

/**
 * Returns the problems that block a release, each with its fix. A version must identify exactly one
 * commit, and must have a changelog entry.
 */
export function checkReady(root: string): string[] {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const reasons = checkClean(root);
  const heading = `## ${version}`;
  const changelog = readFileSync(join(root, "CHANGELOG.md"), "utf8").split("\n");
  if (!changelog.some((line) => line === heading || line.startsWith(`${heading} `))) {
    reasons.push(`CHANGELOG.md has no "${heading}": add that section`);
  }
  const tag = `v${version}`;
  const here = git(root, "tag", "--points-at", "HEAD", "v*");
  const others = here.filter((name) => name !== tag);
  if (others.length > 0) {
    reasons.push(
      `This commit has the tag ${others.join(", ")}, but package.json has version ${version}`,
    );
  } else if (here.length === 0 && git(root, "tag", "--list", tag).length > 0) {
    reasons.push(`${version} is released: ${tag} names another commit; increase the version`);
  }
  return reasons;
}
