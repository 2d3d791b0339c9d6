/**
 * The npm package as its users have it: packed, and installed outside the checkout. Packing takes
 * most of the time of the tests that need it, so the gate does it once for all of them.
 *
 * @module
 */
import { buildSync } from "esbuild";
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { installPackage } from "../../../scripts/test_runner/install_package.ts";

const root = dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url)))));

const modules = join(root, "node_modules");

/** What people run a program with: `npx tsx`, `deno run -A` and `bun`. */
export const runners = {
  Node: ["node", "--import", pathToFileURL(join(modules, "tsx/dist/loader.mjs")).href],
  Deno: [join(modules, ".bin/deno"), "run", "-A"],
  Bun: [join(modules, ".bin/bun")],
} as const;

/** A folder of one test, where `import "raft"` finds the installed package. */
export interface Project {
  readonly path: string;
  /** The folder above it, whose `node_modules` has the package. */
  readonly installedIn: string;
  /** Removes the folder, and the package where no gate installed it. */
  remove(): void;
}

/** Makes a folder in which the package is installed; by hand that takes half a minute. */
export async function createProject(): Promise<Project> {
  const shared = process.env["INSTALLED_PACKAGE"];
  const installedIn = shared ?? mkdtempSync(join(tmpdir(), "raft-package-"));
  const path = mkdtempSync(join(installedIn, "project-"));
  const remove = (): void => {
    rmSync(shared === undefined ? installedIn : path, { recursive: true, force: true });
  };
  if (shared !== undefined) return { path, installedIn, remove };
  const ended = await installPackage(root, installedIn);
  if (ended.code !== 0) remove();
  assert.equal(ended.code, 0, `Cannot install the package: ${ended.ending}\n${ended.output}`);
  return { path, installedIn, remove };
}

/** Copies the examples into a folder, with what their first lines say to install. */
export function copyExamples(folder: string): void {
  cpSync(join(root, "examples"), folder, { recursive: true });
  cpSync(join(modules, "node-cron"), join(folder, "node_modules/node-cron"), { recursive: true });
}

/**
 * Compiles programs for Node, as `tsx` would at each start: that takes it longer than most tests.
 *
 * @param folder Where the programs are, and with them what they import.
 * @param programs Their paths in it.
 * @returns The folder with each `NAME.ts` as `NAME.js`.
 */
export function compileForNode(folder: string, programs: readonly string[]): string {
  const outdir = join(folder, "compiled");
  buildSync({
    absWorkingDir: folder,
    outbase: ".",
    entryPoints: [...programs],
    outdir,
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
  });
  return outdir;
}
