/**
 * Runs after npm has installed the dependencies of a checkout. It bundles the web pages and the
 * SQLite child program, which the source imports. If npm is installing from a git URL, it also
 * builds the package, just before npm packs the clone.
 *
 * It is not a `prepare` script, because npm would ask every user for permission to run that.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import process from "node:process";

function run(script) {
  // Callers of `npm pack --silent` read the name of the archive from stdout.
  const stdio = ["ignore", "ignore", "inherit"];
  const { status } = spawnSync(process.execPath, [script], { stdio });
  if (status !== 0) process.exit(status ?? 1);
}

// The Containerfile installs the dependencies before it copies the source, and `--omit=dev`
// installs no tools.
if (existsSync("src") && existsSync("node_modules/esbuild")) run("scripts/build/bundle.ts");
// npm sets this variable for an install in a clone that it will pack.
if (process.env._PACOTE_NO_PREPARE_ !== undefined) run("scripts/build/package.ts");
