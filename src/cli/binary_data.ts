/**
 * Keeps binary data away from terminals. A terminal rewrites line endings, acts on control
 * characters, and mixes standard error into the output.
 *
 * @module
 */
import { UsageError } from "../base/usage_error.ts";
import type { CommandContext } from "./command.ts";

export type BinaryKind = "snapshot" | "incident" | "database";

const NO_TERMINAL_FIX = "with docker, podman, kubectl or ssh, leave out the flag -t; with docker " +
  "compose, add -T";

export function terminalOutputError(kind: BinaryKind): UsageError {
  return new UsageError(`Cannot write the ${kind} to a terminal, which would damage the data`, {
    fix: [NO_TERMINAL_FIX, "save to a FILE, or redirect standard output: > FILE"],
  });
}

/** Throws a `UsageError` if `file` is `-` and standard input is a terminal. */
export function refuseTerminalInput(
  { host }: CommandContext,
  file: string,
  kind: BinaryKind,
): void {
  if (file !== "-" || !host.standardInput.isTerminal) return;
  throw new UsageError(`Cannot read the ${kind} from a terminal, which would damage the data`, {
    fix: [NO_TERMINAL_FIX, "pass a FILE, or redirect standard input: < FILE"],
  });
}
