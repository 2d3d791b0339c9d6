/** Compiles the CLI to a standalone executable. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import process from "node:process";
import { buildConstants, currentCommit } from "../build/build_constants.ts";
import { licenseNotices, NOTICE_SEPARATOR } from "../build/license_notices.ts";

/**
 * Bun's experimental ahead-of-time compiler starts faster than bytecode. However, it cannot build
 * for other platforms, and custom state machines would run without compilation.
 */
export const BINARY_FLAGS = ["--compile", "--minify", "--bytecode", "--format=esm", "--sourcemap"];

export interface CrossTarget {
  /** Bun's name for the platform, such as "bun-linux-arm64". */
  readonly name: string;
  /** Path of the Bun executable for that platform. */
  readonly runtime: string;
}

/**
 * `--trim` removes Bun's own command line, which is over a third of the binary. It keeps all modules,
 * globals and locales. RAFT_BUILD_UNTRIMMED=1 disables it, for comparisons.
 *
 * The macOS binary is not trimmed. A running node there starts SQLite's processes from the file that
 * an upgrade or a rollback has installed, and it uses `BUN_BE_BUN` for that.
 */
function trimFlags(platform: string): string[] {
  if (platform.includes("darwin") || process.env["RAFT_BUILD_UNTRIMMED"] === "1") return [];
  return ["--trim", "--define=RAFT_BUILD_TRIMMED=true"];
}

/** The file in which `compileBinary` lists the licenses of everything in the executable. */
export function noticesFileOf(binary: string): string {
  return join(dirname(binary), "LICENSES.txt");
}

function binaryNotices(root: string, metafile: string): string {
  const { version } = JSON.parse(readFileSync(join(root, "node_modules/bun/package.json"), "utf8"));
  const { inputs } = JSON.parse(readFileSync(metafile, "utf8"));
  const runtime = `Bun ${version}: MIT

Bun statically links other libraries, including JavaScriptCore (LGPL-2). This page has their
licenses, their sources and the steps to relink Bun: https://bun.com/docs/project/license
`;
  return runtime + NOTICE_SEPARATOR + licenseNotices(root, Object.keys(inputs));
}

/**
 * Builds in a temporary folder and then renames, so that a running executable is unaffected and
 * `file` is never incomplete. The output does not depend on the location of the sources.
 *
 * @param root The repository.
 * @param file The executable to write. Its folder must exist.
 * @param foreign The target platform, if it differs from the host.
 * @returns False if the build failed. The compiler has then printed the reason.
 */
export function compileBinary(root: string, file: string, foreign?: CrossTarget): boolean {
  // The compiler also writes source maps next to the binary. They are embedded, so discard them.
  const folder = `${file}.${process.pid}`;
  mkdirSync(folder, { recursive: true });
  const fresh = join(folder, basename(file));
  const metafile = join(folder, "metafile.json");
  const defines = Object.entries(buildConstants(root, currentCommit(root)))
    .map(([name, value]) => `--define=${name}=${value}`);
  const command = [
    ...["build", "cli.ts", ...BINARY_FLAGS],
    ...trimFlags(foreign?.name ?? process.platform),
    // Each command loads only its own code, which cuts the start time by a quarter.
    "--splitting",
    // Raise the JIT thresholds tenfold. A long-running process restores them with
    // `restoreJitThresholds`.
    "--compile-jit-policy=10",
    // Without these two the binary would run code from the folder that it is started in.
    ...["--no-compile-autoload-dotenv", "--no-compile-autoload-bunfig"],
    // A user's state machine needs this to resolve the packages that it imports.
    "--compile-autoload-package-json",
    // Bun can start in a deleted working directory only if it has a runtime argument. This argument
    // has no other effect, because a binary installs no packages.
    "--compile-exec-argv=--no-install",
    ...defines,
    ...(foreign
      ? [`--target=${foreign.name}`, `--compile-executable-path=${foreign.runtime}`]
      : []),
    `--metafile=${metafile}`,
    `--outfile=${fresh}`,
  ];
  try {
    const bun = spawnSync("bun", command, { cwd: root, stdio: ["ignore", 2, 2] });
    if (bun.status !== 0) return false;
    writeFileSync(noticesFileOf(file), binaryNotices(root, metafile));
    renameSync(fresh, file);
    return true;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
