import { execFile } from "node:child_process";
import process from "node:process";
import { promisify } from "node:util";

/**
 * These turn off Prisma's update check, its telemetry, and the download of its native schema engine.
 * `prisma generate` does not run that engine.
 */
const OFFLINE = { CHECKPOINT_DISABLE: "1", PRISMA_SCHEMA_ENGINE_BINARY: process.execPath };

/** Runs the command of an installed package. */
export function runTool([name, ...args], variables = {}) {
  const env = { ...process.env, ...OFFLINE, ...variables };
  return promisify(execFile)(`node_modules/.bin/${name}`, args, { env });
}
