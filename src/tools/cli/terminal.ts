/**
 * Helpers for stop signals, confirmation prompts and standard input.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";
import { formatSize } from "../../core/config/units.ts";
import { UsageError } from "../../core/config/usage_error.ts";
import { IMPORT_LINE_BYTES_MAX } from "../../base/limits.ts";
import { escapeBytes } from "../../base/runtime/escaped_text.ts";
import type { HostProcess, SignalName } from "../../base/runtime/process.ts";
import type { CommandContext } from "./command.ts";

/** The newline byte. */
export const LINE_END = 10;

/**
 * Installs handlers for SIGINT and SIGTERM. The first signal calls `stop` for a graceful shutdown.
 * A second signal exits the process immediately. Inside `raft shell`, the first Ctrl-C calls `stop`
 * with SIGINT, and does not exit the process.
 *
 * @param clearAway Called just before the immediate exit.
 * @returns A function that removes the handlers.
 */
export function onStopSignals(
  { host, signal: stopped }: Pick<CommandContext, "host" | "signal">,
  stop: (signal: SignalName) => void,
  clearAway = () => {},
): () => void {
  let isStopping = false;
  const react = (signal: SignalName): void => {
    if (!isStopping) {
      isStopping = true;
      return stop(signal);
    }
    clearAway();
    host.exitNow(signalExitCode(signal));
  };
  const releases = (["SIGINT", "SIGTERM"] as const).map((signal) =>
    host.onSignal(signal, () => react(signal))
  );
  const interrupt = (): void => stop("SIGINT");
  stopped.addEventListener("abort", interrupt);
  return () => {
    releases.forEach((release) => release());
    stopped.removeEventListener("abort", interrupt);
  };
}

/**
 * Returns the conventional exit code for a process that a signal has ended: 128 plus the signal
 * number.
 */
export function signalExitCode(signal: SignalName): number {
  return signal === "SIGTERM" ? 143 : signal === "SIGHUP" ? 129 : 130;
}

/** Prompts the user with a yes/no question. Returns true only for "y" or "yes". */
export async function askPerson(
  { standardInput, standardError }: HostProcess,
  question: string,
): Promise<boolean> {
  await standardError.write(`${question} [y/N] `);
  for await (const line of readLines(standardInput.chunks())) return /^\s*y(es)?\s*$/i.test(line);
  await standardError.write("\n");
  return false;
}

/**
 * Splits a byte stream into lines, each including its newline. A final line without a newline is
 * also yielded. If an unfinished line grows beyond `bytesMax`, yields the part read so far and
 * stops.
 */
export async function* splitLines(
  chunks: AsyncIterable<Uint8Array>,
  bytesMax = Infinity,
): AsyncGenerator<Uint8Array, void> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (const chunk of chunks) {
    let start = 0;
    for (let end = chunk.indexOf(LINE_END); end >= 0; end = chunk.indexOf(LINE_END, start)) {
      yield joinBytes([...held, chunk.subarray(start, end + 1)]);
      held = [];
      heldBytes = 0;
      start = end + 1;
    }
    held.push(chunk.subarray(start));
    heldBytes += chunk.length - start;
    if (heldBytes > bytesMax) break;
  }
  if (heldBytes > 0) yield joinBytes(held);
}

/** The byte order marks of UTF-16, which Windows editors call "Unicode". */
const UTF_16_MARKS = ["\xff\xfe", "\xfe\xff"];

/**
 * Yields lines of text without their line endings. Bytes that are not valid UTF-8 are escaped in
 * the same way as in command-line arguments.
 */
export async function* readLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  let isFirst = true;
  for await (const bytes of splitLines(chunks, IMPORT_LINE_BYTES_MAX)) {
    if (bytes.length > IMPORT_LINE_BYTES_MAX && bytes.at(-1) !== LINE_END) {
      throw new UsageError(`An input line is longer than ${formatSize(IMPORT_LINE_BYTES_MAX)}`, {
        fix: ["check that the input is text, and not a binary file"],
      });
    }
    if (isFirst && UTF_16_MARKS.includes(String.fromCharCode(...bytes.subarray(0, 2)))) {
      throw new UsageError("Cannot read the input: it is UTF-16", { fix: ["save it in UTF-8"] });
    }
    const line = escapeBytes(bytes).replace(/\r?\n?$/, "");
    // Remove the byte order mark that Windows editors write at the start of a file.
    yield isFirst ? line.replace(/^\ufeff/, "") : line;
    isFirst = false;
  }
}

/**
 * Reads all lines into memory, so that the caller can detect unreadable input before it does any
 * work.
 */
export async function readAllLines(chunks: AsyncIterable<Uint8Array>): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of readLines(chunks)) lines.push(line);
  return lines;
}

/**
 * Returns standard input as a stream of chunks. A closed standard input is an error instead of
 * empty input, because the parent process provided no input at all.
 *
 * @param instead The alternatives to suggest in the error.
 * @throws {UsageError} If the process was started with standard input closed.
 */
export function standardInputOf(
  { standardInput }: Pick<HostProcess, "standardInput">,
  instead: readonly string[],
): AsyncIterable<Uint8Array> {
  if (!standardInput.isClosed) return standardInput.chunks();
  throw new UsageError("Cannot read standard input: it is closed", { fix: instead });
}

/**
 * Reads standard input to its end, or until more than `bytesMax` bytes have been read.
 *
 * @throws {UsageError} See {@linkcode standardInputOf}.
 */
export async function readStandardInput(
  host: Pick<HostProcess, "standardInput">,
  instead: readonly string[],
  bytesMax = Infinity,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of standardInputOf(host, instead)) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > bytesMax) break;
  }
  return joinBytes(chunks);
}

/**
 * Runs `work`, and lets it clean up if it is interrupted. On SIGINT or SIGTERM, calls `stop`, which
 * must make `work` fail soon. After `work` has failed, the process exits with the signal's exit
 * code, except inside `raft shell`. A second signal exits immediately.
 */
export async function interruptible<Result>(
  context: CommandContext,
  work: () => Promise<Result>,
  stop: () => void,
): Promise<Result> {
  let code = 0;
  const release = onStopSignals(context, (signal) => {
    code = signalExitCode(signal);
    stop();
  });
  try {
    return await work();
  } catch (error) {
    if (code !== 0 && !context.isInShell) context.host.exitNow(code);
    throw error;
  } finally {
    release();
  }
}
