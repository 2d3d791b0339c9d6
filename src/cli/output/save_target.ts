/**
 * Opens the destination of a command that saves data: a file, a directory, a pipe, a device, or `-`
 * for standard output.
 *
 * @module
 */
import { isDirectory, SavedFile } from "../../server/backup/destination/saved_file.ts";
import { UsageError } from "../../base/usage_error.ts";
import { type BinaryKind, terminalOutputError } from "../binary_data.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";

export interface SaveTarget {
  write(bytes: Uint8Array): Promise<void>;
  finish(): Promise<void>;
  discard(): Promise<void>;
}

interface SaveOptions {
  /** The kind of data, which is also the extension of a generated file name. */
  readonly dataKind: BinaryKind;
  /** The destination as the user typed it. */
  readonly named: string;
  readonly overwrite: boolean;
}

/**
 * Opens the file, pipe or standard output to which data is saved. The returned `file` is the path
 * that is written, or `-` for standard output.
 */
export async function openTarget(
  context: CommandContext,
  options: SaveOptions,
): Promise<{ readonly file: string; readonly target: SaveTarget }> {
  const { dataKind, named, overwrite } = options;
  if (named === "-") {
    if (context.host.standardOutput.isTerminal) throw terminalOutputError(dataKind);
    if (context.globals.field === undefined) {
      return { file: named, target: standardOutputTarget(context, dataKind) };
    }
    throw new UsageError(`Cannot use --field while the ${dataKind} is written to standard output`, {
      fix: ["remove --field, or save to a FILE"],
    });
  }
  const file = await resolveTargetPath(context, options);
  const target = await context.host.files.isStream(file)
    ? await openStreamTarget(context, file, dataKind)
    : await SavedFile.create(await context.runtime(), { path: file, overwrite });
  return { file, target };
}

/** A closed pipe is an error here, because the saved data would be incomplete. */
function standardOutputTarget(
  { host: { standardOutput } }: CommandContext,
  what: string,
): SaveTarget {
  const checkReader = (): void => {
    if (!standardOutput.readerIsGone) return;
    throw new CommandFailure(`the ${what} was not saved: the output pipe was closed`, {
      exit: ExitCode.failed,
      fix: [
        "check why the program that reads the pipe exited, then try again",
        `or save it to a file: raft ${what === "database" ? "sql export" : `${what} save`} FILE`,
      ],
      isRetryable: true,
    });
  };
  return {
    write: async (bytes) => {
      await standardOutput.write(bytes);
      checkReader();
    },
    finish: () => Promise.resolve(checkReader()),
    discard: () => Promise.resolve(),
  };
}

async function openStreamTarget(
  { host }: CommandContext,
  path: string,
  dataKind: BinaryKind,
): Promise<SaveTarget> {
  const stream = await host.files.openStream(path);
  if (stream.isTerminal) {
    await stream.close();
    throw terminalOutputError(dataKind);
  }
  return {
    write: (bytes) => stream.write(bytes),
    finish: () => Promise.resolve(),
    discard: () => stream.close(),
  };
}

/** Returns the path to write. For a directory, generates a file name from the current time. */
async function resolveTargetPath(
  context: CommandContext,
  { dataKind, named: path }: SaveOptions,
): Promise<string> {
  const runtime = await context.runtime();
  if (await isDirectory(runtime, path)) {
    const time = new Date(runtime.clock.wallMs()).toISOString().replace(/:|\.\d+/g, "");
    return `${path.replace(/\/+$/, "")}/raft-${time}.${dataKind}`;
  }
  if (!path.endsWith("/")) return path;
  throw new CommandFailure(`directory "${path}" is missing or unreadable: nothing was saved`, {
    exit: ExitCode.notFound,
    fix: [`check that its disk is mounted, or create it: mkdir -p ${shellWord(toBytes(path))}`],
  });
}
