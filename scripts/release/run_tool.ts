import { spawnSync } from "node:child_process";
import process from "node:process";

export interface ToolOptions {
  readonly cwd: string;
  /** The commit time, passed to the program as SOURCE_DATE_EPOCH. */
  readonly epochSeconds?: number;
}

/** Runs a program in a reproducible environment and returns its standard output. */
export function runTool(command: readonly string[], options: ToolOptions): string {
  const [program = "", ...args] = command;
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    cwd: options.cwd,
    encoding: "utf8",
    maxBuffer: 2 ** 30,
    env: {
      ...process.env,
      LC_ALL: "C",
      TZ: "UTC",
      ...(options.epochSeconds && { SOURCE_DATE_EPOCH: `${options.epochSeconds}` }),
    },
  });
  if (status === 0) return stdout;
  throw new Error(`Cannot run ${command.join(" ")}: ${error?.message ?? (stderr || stdout)}`);
}
