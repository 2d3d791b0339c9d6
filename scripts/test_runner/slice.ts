/**
 * Selects the seeds and cases of the exhaustive tests. tests/kit/slice.ts reads the selection.
 *
 * @module
 */
import { spawnSync } from "node:child_process";

/** A slice is a sample of the cases. A round is every case. The number selects the seeds. */
export interface Coverage {
  readonly kind: "slice" | "round";
  readonly number: number;
  /** True if the simulations of a round run their full counts of seeds. */
  readonly isLong?: boolean;
}

/** Returns the output of git, or null if git is missing or fails. */
export function runGit(root: string, ...args: string[]): string | null {
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/** The slice and round of HEAD: the commit count, or the commit time in a shallow clone. */
export function sliceOfCommit(root: string): number {
  const isShallow = runGit(root, "rev-parse", "--is-shallow-repository") === "true";
  const args = isShallow ? ["log", "-1", "--format=%ct"] : ["rev-list", "--count", "HEAD"];
  return Number(runGit(root, ...args) ?? 0);
}

/** The environment variables that pass the coverage to the tests. */
export function variablesOf({ kind, number, isLong }: Coverage): Readonly<Record<string, string>> {
  if (kind === "slice") return { TEST_SLICE: String(number) };
  return { TEST_ROUND: String(number), TEST_LONG: isLong ? "1" : "0" };
}
