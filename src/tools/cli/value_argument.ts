/**
 * Reads a value argument, which is literal text, `-` for standard input, or `@FILE` for the
 * contents of a file.
 *
 * @module
 */
import { UsageError } from "../../core/config/usage_error.ts";
import { VALUE_BYTES_MAX } from "../../base/limits.ts";
import { FileError } from "../../base/runtime/runtime.ts";
import { toBytes } from "./bytes_text.ts";
import type { CommandContext } from "./command.ts";
import { CommandFailure, ExitCode } from "./errors/exit_codes.ts";
import { findFileFailure } from "./errors/file_failure.ts";
import { expandValueFile } from "./settings/home_paths.ts";
import { readStandardInput } from "./terminal.ts";

export interface ReadValueOptions {
  /** The arguments before the value, such as `put KEY`, for error messages. */
  readonly command: string;
  /** True to treat `-` and `@FILE` as literal text (`--literal`). */
  readonly isLiteral: boolean;
  /** Reading from standard input stops beyond this size. Default: `VALUE_BYTES_MAX`. */
  readonly bytesMax?: number;
}

const LITERAL_HINT = "to use the text as the value and not as a file name, add --literal";

async function readInput(
  context: CommandContext,
  { command, bytesMax = VALUE_BYTES_MAX }: ReadValueOptions,
): Promise<Uint8Array> {
  const { host } = context;
  if (context.isInShell) {
    throw new UsageError("Cannot read a value from standard input inside the shell", {
      fix: ["give the value as an argument, or as @FILE", 'to use "-" as the value, add --literal'],
    });
  }
  if (host.standardInput.isTerminal) context.info("Type the value, then press Ctrl-D:");
  const instead = [
    `give the value through a pipe or from a file: raft ${command} - < FILE`,
    `for an empty value: raft ${command} ''`,
  ];
  return await readStandardInput(host, instead, bytesMax);
}

async function readFile(context: CommandContext, path: string, command: string) {
  if (path === "") {
    throw new UsageError('Cannot use "@" as a value: the file name is missing', {
      fix: ["write @FILE", LITERAL_HINT],
    });
  }
  if (!path.isWellFormed()) {
    throw new UsageError("Cannot read the file: its name is not UTF-8", {
      fix: [`pass the file on standard input: raft ${command} - < FILE`, LITERAL_HINT],
    });
  }
  const { host, warn } = context;
  const { files } = await context.runtime();
  const expanded = await expandValueFile(path, { files, home: host.environment["HOME"], warn });
  try {
    return await host.files.read(expanded);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    const { exit, fix } = findFileFailure(error) ?? { exit: ExitCode.failed, fix: [] };
    throw new CommandFailure(error.message, { exit, fix: [...fix, LITERAL_HINT], cause: error });
  }
}

/**
 * Returns the bytes of a value argument. Unless `isLiteral` is set, `-` reads standard input and
 * `@FILE` reads a file. A trailing newline is neither added nor removed.
 */
export async function readValue(
  context: CommandContext,
  value: string,
  options: ReadValueOptions,
): Promise<Uint8Array> {
  const { isLiteral, command } = options;
  if (!isLiteral && value === "-") return await readInput(context, options);
  if (!isLiteral && value.startsWith("@")) return await readFile(context, value.slice(1), command);
  return toBytes(value);
}
