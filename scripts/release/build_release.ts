/**
 * Builds all release files and their SHA256SUMS. The same commit always produces the same bytes.
 *
 * Usage: npm run release -- [--only KIND,…] [--out DIR] [--draft] [--check]
 *
 * --only   kinds of files to build: a platform such as linux-x64, debian, npm, install or learn
 * --out    output folder, dist/release by default; an earlier release there is replaced
 * --draft  build even if the version is not ready for release
 * --check  build again from a clone of the commit, in a different environment, and compare
 *
 * Requires Linux with git, GNU tar, gzip, zip and dpkg-deb. The script publishes nothing.
 */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { currentCommit } from "../build/build_constants.ts";
import { readOptions, refuse } from "../command_line.ts";
import { bundlePage } from "../build/bundle_page.ts";
import { makeArchive } from "./archives.ts";
import { makeDebianPackages } from "./debian.ts";
import { type Maker, Release, type Target, targets } from "./release.ts";
import { checkClean, checkReady } from "./release_checks.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const SUMS = "SHA256SUMS";

const makers: Readonly<Record<string, Maker>> = {
  ...Object.fromEntries(
    Object.keys(targets).map((name) => [name, (made) => makeArchive(made, name as Target)]),
  ),
  debian: makeDebianPackages,
  npm: (made) => copyFileSync(made.npmPackage(), join(made.folder, basename(made.npmPackage()))),
  install: ({ folder }) => {
    for (const name of ["install.sh", "Containerfile"]) {
      writeFileSync(join(folder, name), readFileSync(join(root, "scripts/release", name)));
    }
  },
  learn: async ({ folder }) => writeFileSync(join(folder, "learn.html"), await bundlePage("learn")),
};

/** Programs that may not be installed, by the kind of file that needs them. */
const tools: Readonly<Record<string, string>> = { "windows-x64": "zip", debian: "dpkg-deb" };

function readKinds(only: string | undefined): string[] {
  const known = Object.keys(makers);
  const kinds = only?.split(",") ?? known;
  const unknown = kinds.filter((kind) => !known.includes(kind));
  if (unknown.length > 0) refuse(`--only: expected some of ${known.join(",")}, not "${unknown}"`);
  for (const kind of kinds) {
    const tool = tools[kind];
    if (tool === undefined || !spawnSync(tool, ["--version"]).error) continue;
    refuse(`Cannot run ${tool}, which builds ${kind}: install it, or skip that with --only`);
  }
  return [...new Set(kinds)];
}

/** The checksums in the format of `sha256sum --check`. */
function sumsOf(folder: string): string {
  return readdirSync(folder).sort((a, b) => (a < b ? -1 : 1)).map((name) => {
    const sum = createHash("sha256").update(readFileSync(join(folder, name))).digest("hex");
    return `${sum}  ${name}\n`;
  }).join("");
}

/** Builds in a temporary folder, so that `out` never holds a partial release. */
async function make(kinds: readonly string[], out: string): Promise<void> {
  const commit = currentCommit(root);
  mkdirSync(dirname(out), { recursive: true });
  const tempDir = mkdtempSync(`${out}.`);
  const [folder, scratch] = [join(tempDir, "files"), join(tempDir, "scratch")];
  try {
    mkdirSync(folder);
    mkdirSync(scratch);
    const release = new Release(root, { folder, scratch });
    for (const kind of kinds) {
      console.error(`release: ${kind}`);
      await makers[kind]?.(release);
    }
    writeFileSync(join(folder, SUMS), sumsOf(folder));
    const now = currentCommit(root);
    if (now !== commit) {
      throw new Error(`The checkout changed during the build: ${now}, expected ${commit}`);
    }
    rmSync(out, { recursive: true, force: true });
    renameSync(folder, out);
  } finally {
    rmSync(tempDir, { recursive: true, force: true });
  }
}

/**
 * Rebuilds the release from a fresh clone and returns the files that differ. If any differ, the
 * second build is kept, and each returned line includes its path.
 */
function differences(kinds: readonly string[], out: string): string[] {
  const run = (command: readonly string[], cwd: string): void => {
    const [program = "", ...args] = command;
    const env = { ...process.env, TZ: "Pacific/Kiritimati" };
    const { status } = spawnSync(program, args, { cwd, env, stdio: ["ignore", 2, 2] });
    if (status !== 0) throw new Error(`Cannot run ${command.join(" ")}`);
  };
  // The clone hard-links node_modules, so it must be on the same file system.
  mkdirSync(join(root, "dist"), { recursive: true });
  const tempDir = mkdtempSync(join(root, "dist/check."));
  const [clone, again] = [join(tempDir, "raft"), join(tempDir, "again")];
  try {
    process.umask(0o077);
    run(["git", "clone", "--quiet", root, clone], tempDir);
    run(["cp", "-al", join(root, "node_modules"), clone], tempDir);
    const args = [
      "scripts/release/build_release.ts",
      "--draft",
      "--only",
      kinds.join(","),
      "--out",
      again,
    ];
    run([process.execPath, ...args], clone);
    const [first, second] = [out, again].map((folder) =>
      readFileSync(join(folder, SUMS), "utf8").trim().split("\n")
    );
    const names = first!.filter((line) => !second!.includes(line)).map((line) => line.slice(66));
    if (names.length > 0) renameSync(again, `${tempDir}.differs`);
    return names.map((name) => `${name}, see ${tempDir}.differs`);
  } finally {
    rmSync(tempDir, { recursive: true, force: true });
  }
}

const values = readOptions(import.meta.url, {
  only: { type: "string" },
  out: { type: "string", default: join(root, "dist", "release") },
  draft: { type: "boolean", default: false },
  check: { type: "boolean", default: false },
});
const kinds = readKinds(values.only);
const out = resolve(values.out);
if (existsSync(out) && !existsSync(join(out, SUMS))) {
  refuse(`--out: expected a new folder or one with a release, not "${values.out}"`);
}
// Ctrl-C also stops the running child process. This handler lets the cleanup run before the exit.
process.once("SIGINT", () => process.exit(130));
// Give generated files the same modes for every user. Copied files would keep the checkout's modes.
process.umask(0o022);
// --check runs this script without npm, in a clone that has no bundles yet.
const bundled = spawnSync(process.execPath, ["scripts/build/bundle.ts"], {
  cwd: root,
  stdio: ["ignore", 2, 2],
});
if (bundled.status !== 0) {
  console.error("release: Cannot bundle the web pages or the SQLite child program");
  process.exit(1);
}
// --check compares with a clone, so even a draft must not have uncommitted changes.
const reasons = values.draft ? (values.check ? checkClean(root) : []) : checkReady(root);
if (reasons.length > 0) {
  if (!values.draft) reasons.push("Pass --draft to build a test release anyway");
  console.error(reasons.join("\n"));
  process.exit(1);
}
try {
  await make(kinds, out);
  console.error(`${readFileSync(join(out, SUMS), "utf8")}release: ${out}`);
  const lines = values.check ? differences(kinds, out) : [];
  for (const line of lines) console.error(`release: The second build differs: ${line}`);
  if (values.check && lines.length === 0) console.error("release: both builds are identical");
  process.exitCode = lines.length === 0 ? 0 : 1;
} catch (error) {
  console.error(`release: ${error instanceof Error ? error.message : error}`);
  process.exitCode = 1;
}
