/** Runs other programs on the current runtime. */
import process from "node:process";

/** The command line that runs `file` on the current runtime. */
export function runtimeCommand(file: string): [program: string, ...words: string[]] {
  if ("deno" in process.versions) return [process.execPath, "run", "-A", "--no-check", file];
  return [process.execPath, file];
}
