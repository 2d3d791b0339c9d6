/**
 * Installs the pinned dependencies if they are missing or differ from package-lock.json, bundles
 * the web pages and the SQLite child program, and then runs the given TypeScript script on Bun. An
 * up-to-date install is left alone, because reinstalling would break other processes that run in
 * this folder.
 *
 * Usage: node scripts/bootstrap.mjs SCRIPT [ARGUMENT…]
 *   or:  node scripts/bootstrap.mjs deno [ARGUMENT…]    runs the pinned Deno instead
 *
 * This file is plain JavaScript because it also runs on an unsupported Node, to name the version
 * that is required.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const modules = join(root, "node_modules");
const tools = join(modules, ".bin");
const windows = process.platform === "win32";
// Bun's package uses this file name on every system.
const bun = join(modules, "bun", "bin", "bun.exe");
const deno = join(modules, "deno", windows ? "deno.exe" : "deno");
// On Windows, .bin has only scripts, which cannot be started without a shell.
const toolFolders = windows ? [dirname(bun), dirname(deno), tools] : [tools];

function packagesIn(lock) {
  return existsSync(lock) ? JSON.parse(readFileSync(lock, "utf8")).packages : {};
}

function isForThisMachine({ os = [process.platform], cpu = [process.arch] }) {
  return os.includes(process.platform) && cpu.includes(process.arch);
}

/**
 * Compares package-lock.json with the hidden lock file that npm writes as its last step. Also runs
 * Bun, which fails if the packages' install scripts were skipped.
 */
function isInstalled() {
  const installed = packagesIn(join(modules, ".package-lock.json"));
  const { "": _, ...wanted } = packagesIn(join(root, "package-lock.json"));
  return Object.entries(wanted).every(([path, entry]) =>
    path in installed
      ? installed[path].integrity === entry.integrity && isForThisMachine(entry)
      : entry.optional
  ) && spawnSync(bun, ["--version"]).status === 0;
}

function runNpmCi(...flags) {
  return spawnSync(windows ? "npm.cmd" : "npm", ["ci", "--no-fund", "--no-audit", ...flags], {
    cwd: root,
    // Redirect npm's output to stderr, because stdout belongs to the script.
    stdio: ["ignore", 2, 2],
    shell: windows,
  });
}

function install() {
  console.error("bootstrap: installing the pinned dependencies with npm ci");
  let result = runNpmCi("--prefer-offline");
  // The cached metadata of a package may be older than the pinned version.
  if (result.status !== 0 && result.signal === null) result = runNpmCi();
  if (result.status !== 0) {
    console.error(`bootstrap: npm ci failed: ${result.error?.message ?? `exit ${result.status}`}`);
    process.exit(result.status ?? 1);
  }
}

/** The source imports these bundles, which are not committed. */
function bundle() {
  const options = { cwd: root, stdio: ["ignore", "ignore", 2] };
  const { status } = spawnSync(bun, ["scripts/build/bundle.ts"], options);
  if (status !== 0) {
    console.error("bootstrap: cannot bundle the web pages or the SQLite child program");
    process.exit(status ?? 1);
  }
}

/** Runs the program and exits with its exit code, or with 128 plus its signal number. */
function run(program, programArguments) {
  // Windows calls the variable `Path`. Only `process.env` itself ignores the case, and a copy does not.
  process.env.PATH = [...toolFolders, process.env.PATH ?? ""].join(delimiter);
  const child = spawn(program, programArguments, { cwd: root, stdio: "inherit" });
  // A terminal also signals the child, but a supervisor signals only this process.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => {
      // On Windows, every signal comes from the console, and `kill` would prevent a clean exit.
      if (windows) return;
      if (signal !== "SIGINT" || !process.stdin.isTTY) child.kill(signal);
    });
  }
  child.on("error", (error) => {
    console.error(`bootstrap: cannot run ${program}: ${error.message}`);
    process.exitCode = 1;
  });
  child.on("close", (code, signal) => {
    process.exitCode = code ?? 128 + (constants.signals[signal] ?? 0);
  });
}

const { engines } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const oldest = engines.node.replace(">=", "");
if (process.versions.node.localeCompare(oldest, "en", { numeric: true }) < 0) {
  console.error(`bootstrap: this project needs Node ${engines.node}, not ${process.versions.node}`);
  process.exit(2);
}

const [script, ...scriptArguments] = process.argv.slice(2);
if (script === "deno") {
  if (!isInstalled()) install();
  run(deno, scriptArguments);
} else if (script === undefined || !existsSync(join(root, script))) {
  console.error(`bootstrap: no such script: ${script ?? "(none given)"}`);
  process.exitCode = 2;
} else {
  if (!isInstalled()) install();
  bundle();
  run(bun, [join(root, script), ...scriptArguments]);
}
