/** The compilation of the command line to an executable that needs nothing else. */
import { spawnSync } from "node:child_process";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";
import { buildConstants, currentCommit } from "../build_constants.ts";

/** What becomes of the sources in an executable. */
export const BINARY_FORM = ["--compile", "--minify", "--bytecode", "--format=esm", "--sourcemap"];

/** For which machine, where that is not this one. */
export interface ForeignMachine {
  /** The name that Bun has for it, such as "bun-linux-arm64". */
  readonly name: string;
  /** Bun's own executable for it. */
  readonly runtime: string;
}

/**
 * Builds beside the old executable and renames, so that a running one keeps its file and nobody
 * sees half of one. The same sources give the same bytes, in whatever folder they lie.
 *
 * @param root The repository.
 * @param file The executable to write; its folder exists.
 * @param foreign The machine that it is for, unless it is this one.
 * @returns Whether it is there; if not, the compiler has said why.
 */
export function compileBinary(root: string, file: string, foreign?: ForeignMachine): boolean {
  // The compiler leaves source maps beside the binary, which has them inside as well.
  const folder = `${file}.${process.pid}`;
  mkdirSync(folder, { recursive: true });
  const fresh = join(folder, basename(file));
  const defines = Object.entries(buildConstants(root, currentCommit(root)))
    .map(([name, value]) => `--define=${name}=${value}`);
  const command = [
    ...["build", "cli.ts", ...BINARY_FORM],
    // A command loads only its own part of the program, and starts a quarter sooner.
    "--splitting",
    // A function is compiled after ten times as many runs as usual, until the process says that it
    // lasts: `restoreJitThresholds`.
    "--compile-jit-policy=10",
    // Without these two the binary would run code from the folder that it is started in.
    ...["--no-compile-autoload-dotenv", "--no-compile-autoload-bunfig"],
    // A state machine of the user's own finds the packages by it that it imports.
    "--compile-autoload-package-json",
    // With any argument of its own Bun starts where the working directory was deleted. This one
    // changes nothing: a binary installs no packages.
    "--compile-exec-argv=--no-install",
    ...defines,
    ...(foreign
      ? [`--target=${foreign.name}`, `--compile-executable-path=${foreign.runtime}`]
      : []),
    `--outfile=${fresh}`,
  ];
  const bun = spawnSync("bun", command, { cwd: root, stdio: ["ignore", 2, 2] });
  if (bun.status === 0) renameSync(fresh, file);
  rmSync(folder, { recursive: true, force: true });
  return bun.status === 0;
}
