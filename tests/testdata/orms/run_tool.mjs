import { execFile } from "node:child_process";
import process from "node:process";
import { promisify } from "node:util";

/** Runs the command of an installed package, without Prisma's update check and telemetry. */
export function runTool([name, ...args], variables = {}) {
  const env = { ...process.env, CHECKPOINT_DISABLE: "1", ...variables };
  return promisify(execFile)(`node_modules/.bin/${name}`, args, { env });
}
