/**
 * Reads the value of `put`, `propose` or `query` from its argument, standard input or a file. A
 * script may pass untrusted text as the argument, so only the flag `--file` can name a file.
 *
 * @module
 */
import { optional, type Setting, text, toggle } from "./flags/settings.ts";
import { formatSize } from "../base/text/units.ts";
import { UsageError } from "../base/usage_error.ts";
import { TooLargeError } from "../base/errors.ts";
import { shellPath, toBytes } from "./bytes_text.ts";
import type { CommandContext } from "./command.ts";
import { readStandardInput, readUpTo } from "./terminal.ts";

export interface ValueSource {
  /** The arguments before the value, such as `put KEY`, for error messages. */
  readonly command: string;
  /** The name of the argument in the usage line. */
  readonly placeholder: string;
  readonly argument: string | undefined;
  /** True if the argument follows `--`. */
  readonly followsDashes: boolean;
  readonly file: string | undefined;
  readonly literal: boolean;
  /** A larger file or standard input is refused. */
  readonly bytesMax: number;
}

/** Declares the flags that belong to the value argument with the name `placeholder`. */
export function valueSettings(placeholder: string): {
  readonly file: Setting<string | undefined>;
  readonly literal: Setting<boolean>;
} {
  return {
    file: optional(text({
      placeholder: "FILE",
      summary: `Read ${placeholder} from this file; - is standard input`,
      needsSeparateValue: true,
    })),
    literal: toggle({ summary: `Use ${placeholder} literally, even if it is - or begins with @` }),
  };
}

function tooLargeError(what: string, { bytesMax }: ValueSource): TooLargeError {
  return new TooLargeError(
    `Cannot use ${what}: it has more than the maximum of ${bytesMax} bytes ` +
      `(${formatSize(bytesMax)})`,
  );
}

async function readInput(context: CommandContext, source: ValueSource): Promise<Uint8Array> {
  const { host } = context;
  const { command, bytesMax } = source;
  if (context.isInShell) {
    throw new UsageError("Cannot read a value from standard input inside the shell", {
      fix: [
        "give the value as an argument, or with --file FILE",
        'to use "-" as the value, add --literal',
      ],
    });
  }
  if (host.standardInput.isTerminal) context.info("Type the value, then press Ctrl-D:");
  const instead = [
    `give the value through a pipe or from a file: raft ${command} --file FILE`,
    `for an empty value: raft ${command} ''`,
  ];
  const bytes = await readStandardInput(host, instead, bytesMax);
  if (bytes.length > bytesMax) throw tooLargeError("standard input", source);
  return bytes;
}

async function readFile(
  context: CommandContext,
  path: string,
  source: ValueSource,
): Promise<Uint8Array> {
  const { bytesMax } = source;
  const { files } = await context.runtime();
  // If the file is inaccessible, the read below reports the cause.
  const size = await files.size(path).catch(() => null);
  if (size !== null && size > bytesMax) throw tooLargeError(`"${path}"`, source);
  // A pipe or a device has no size, so the read needs the limit too.
  const bytes = await readUpTo(context.host.files.chunks(path), bytesMax);
  if (bytes.length > bytesMax) throw tooLargeError(`"${path}"`, source);
  return bytes;
}

function ambiguousValueError(reason: string, path: string, { command }: ValueSource): UsageError {
  return new UsageError(`Cannot use a value that ${reason} without --literal`, {
    fix: [
      "to use the text as the value, add --literal",
      `to read ${path === "-" ? "standard input" : "a file"}: raft ${command} --file ${path}`,
    ],
  });
}

/** Returns the bytes of the value. A trailing newline is neither added nor removed. */
export async function readValue(context: CommandContext, source: ValueSource): Promise<Uint8Array> {
  const { command, placeholder, argument, file } = source;
  const forms = [`raft ${command} ${placeholder}`, `raft ${command} --file FILE`];
  if (file !== undefined) {
    if (argument !== undefined) {
      throw new UsageError(`Cannot use ${placeholder} and --file together`, { fix: forms });
    }
    return await (file === "-" ? readInput(context, source) : readFile(context, file, source));
  }
  if (argument === undefined) {
    throw new UsageError(`The argument ${placeholder} is missing`, { fix: forms });
  }
  if (source.literal) return toBytes(argument);
  // curl and earlier releases read a file for `@FILE`, so a script may expect either meaning.
  if (argument.startsWith("@")) {
    throw ambiguousValueError("begins with @", shellPath(argument.slice(1) || "FILE"), source);
  }
  if (argument !== "-") return toBytes(argument);
  if (source.followsDashes) throw ambiguousValueError("is - and follows --", "-", source);
  return await readInput(context, source);
}
