/**
 * Completes advice that names a flag. The SQL prompt and its dot commands accept no flags, so such
 * advice must also name the command that does.
 *
 * @module
 */
import { shellWord, toBytes } from "../../../bytes_text.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { commandHint, flagWithValue } from "../../../line/suggested_command.ts";
import { sqlLimitFlagOf } from "../../../../base/message_text.ts";

/** Returns the command that replaces `.import` if the user needs a CSV flag. */
export function importFlagAdvice(
  context: CommandContext,
  { file, table }: { readonly file: string; readonly table: string },
): string {
  const words = ["sql import", shellWord(toBytes(file)), flagWithValue("--table", table)];
  return `.import does not accept these flags, so add them to: ${commandHint(context, words)}`;
}

/** Adds a fix if the failure's message names the server's flag for an exceeded limit. */
export function withServerFlagAdvice(failure: CommandFailure): CommandFailure {
  const flag = sqlLimitFlagOf(failure.message);
  if (flag === undefined || failure.exit !== ExitCode.refused) return failure;
  return withFix(failure, [`${flag} is a flag of raft start: set it on every server`]);
}

export function withFix(failure: CommandFailure, steps: readonly string[]): CommandFailure {
  return new CommandFailure(failure.message, { ...failure, fix: [...failure.fix, ...steps] });
}
