/**
 * Builds the package when npm installs it from a git repository, just before npm packs the clone.
 * npm also runs this script after every other install in this folder, and then it does nothing. It
 * is not a `prepare` script, because npm would ask every user for permission to run that.
 */
import { spawnSync } from "node:child_process";
import process from "node:process";

/** Set by npm for an install in a clone that it will pack. */
if (process.env._PACOTE_NO_PREPARE_ !== undefined) {
  const command = ["--import", "tsx", "scripts/package.ts"];
  process.exitCode = spawnSync(process.execPath, command, { stdio: "inherit" }).status ?? 1;
}
