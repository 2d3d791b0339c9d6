/**
 * Programs that some tests need and not every machine has. They are looked for in the PATH alone,
 * so whoever changes it hides them.
 *
 * Each test that needs one is skipped by itself: of a group that is skipped Bun reports nothing.
 *
 * @example
 * ```ts ignore
 * it("is what capnp reads", { skip: needsTool("capnp") }, () => {});
 * ```
 *
 * @module
 */
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";

/** Whether this is a file that may be run. */
function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Where a program is; null where it is missing. */
export function findTool(name: string): string | null {
  const folders = (process.env["PATH"] ?? "").split(delimiter).filter((folder) => folder !== "");
  return folders.map((folder) => join(folder, name)).find(isProgram) ?? null;
}

/**
 * Where a browser of the Chromium family is, by TEST_CHROMIUM or the names that systems give
 * it; null where it is missing.
 */
export function findChromium(): string | null {
  const names = ["chromium", "chromium-browser", "google-chrome"];
  const path = process.env["TEST_CHROMIUM"] ||
    names.map(findTool).find((found) => found !== null);
  if (path === undefined) sayNeed("chromium");
  return path ?? null;
}

/**
 * The reason for skipping a test that needs `what`. It is also printed, because the reports of Bun
 * and Deno have no reasons.
 */
export function sayNeed(what: string): string {
  const reason = `needs ${what}`;
  console.error(reason);
  return reason;
}

/** Why a test that needs these programs is skipped; false where they are all there. */
export function needsTool(...names: readonly string[]): string | false {
  const missing = names.filter((name) => findTool(name) === null);
  return missing.length > 0 && sayNeed(missing.join(" and "));
}

/** Why a test that gives files to another user is skipped; false for root. */
export function needsRoot(): string | false {
  return process.geteuid?.() !== 0 && sayNeed("root");
}
