/**
 * Temporary copies of input that must be read more than once, or modified.
 *
 * @module
 */
import type { SignalName } from "../base/runtime/process.ts";
import type { File, Runtime } from "../base/runtime/runtime.ts";
import type { CommandContext } from "./command.ts";
import { onStopSignals, signalExitCode } from "./terminal.ts";

/**
 * Calls `work` with a new temporary directory. Removes the directory afterwards, also if a signal
 * ends the process.
 */
export async function withTemporaryDirectory<Result>(
  context: CommandContext,
  prefix: string,
  work: (directory: string) => Promise<Result>,
): Promise<Result> {
  const { host } = context;
  const directory = await host.files.makeTemporaryDirectory(prefix);
  const end = (signal: SignalName): void => {
    host.files.removeDirectory(directory);
    host.exitNow(signalExitCode(signal));
  };
  const release = onStopSignals(context, end);
  try {
    return await work(directory);
  } finally {
    host.files.removeDirectory(directory);
    release();
  }
}

/** Writes the chunks to a new file, and returns its path. */
export async function copyTo(
  runtime: Runtime,
  path: string,
  chunks: AsyncIterable<Uint8Array>,
): Promise<string> {
  const file = await runtime.files.open(path, "create");
  await writeChunks(file, chunks).finally(() => file.close());
  return path;
}

export async function writeChunks(
  file: File,
  chunks: AsyncIterable<Uint8Array>,
  onCopied?: (totalBytes: number) => void,
): Promise<void> {
  let position = 0;
  for await (const chunk of chunks) {
    file.write([chunk], position);
    position += chunk.length;
    onCopied?.(position);
  }
}
