/**
 * The slice of the exhaustive tests that this gate tries; tests/slice.ts says what that means to
 * them.
 *
 * @module
 */
import { spawnSync } from "node:child_process";

/** The number of a slice, or the whole. */
export type Slice = number | "all";

/** What git answers in a folder; null where it is none of git's, or there is no git. */
function askGit(root: string, ...words: string[]): string | null {
  const { status, stdout } = spawnSync("git", words, { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/**
 * The slice of the commit that is checked out: the number of commits so far. A clone without its
 * history has the time of the commit.
 *
 * @param root The repository.
 */
export function sliceOfCommit(root: string): number {
  const isShallow = askGit(root, "rev-parse", "--is-shallow-repository") === "true";
  const words = isShallow ? ["log", "-1", "--format=%ct"] : ["rev-list", "--count", "HEAD"];
  return Number(askGit(root, ...words) ?? 0);
}

/** The variables by which tests are told. */
export function variablesOf(slice: Slice): Readonly<Record<string, string>> {
  return slice === "all" ? {} : { TEST_SLICE: String(slice) };
}
