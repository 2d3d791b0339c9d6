/**
 * Packs the npm package and installs it outside the checkout. Packing is slow, so the test runner
 * does it once for all tests.
 *
 * @module
 */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { installPackage } from "../../../scripts/test_runner/install_package.ts";

const root = dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url)))));

const modules = join(root, "node_modules");

/** The commands with which the guides run a TypeScript program. */
export const runners = {
  Node: ["node"],
  Deno: [join(modules, ".bin/deno"), "run", "-A"],
  Bun: [join(modules, ".bin/bun")],
} as const;

/** A test's folder, in which `import "raft"` resolves to the installed package. It has zod. */
export interface Project {
  readonly path: string;
  /** The parent folder, whose `node_modules` contains the package. */
  readonly installedIn: string;
  /** Removes the folder, and also the package unless it is shared. */
  remove(): void;
}

/** Creates a project. Without the test runner's shared package, this takes about 30 s. */
export async function createProject(): Promise<Project> {
  const shared = process.env["INSTALLED_PACKAGE"];
  const installedIn = shared ?? mkdtempSync(join(tmpdir(), "raft-package-"));
  const path = mkdtempSync(join(installedIn, "project-"));
  mkdirSync(join(path, "node_modules"));
  symlinkSync(join(modules, "zod"), join(path, "node_modules/zod"));
  const remove = (): void => {
    rmSync(shared === undefined ? installedIn : path, { recursive: true, force: true });
  };
  if (shared !== undefined) return { path, installedIn, remove };
  const ended = await installPackage(root, installedIn);
  if (ended.code !== 0) remove();
  assert.equal(ended.code, 0, `Cannot install the package: ${ended.ending}\n${ended.output}`);
  return { path, installedIn, remove };
}

/** Copies the examples and node-cron into a folder of a project, which already has zod. */
export function copyExamples(folder: string): void {
  // These examples have their own dependencies and their own tests.
  const omitted = ["guestbook", "protocol_client"].map((name) => join(root, "examples", name));
  const filter = (path: string): boolean => !omitted.includes(path);
  cpSync(join(root, "examples"), folder, { recursive: true, filter });
  cpSync(join(modules, "node-cron"), join(folder, "node_modules/node-cron"), { recursive: true });
}
