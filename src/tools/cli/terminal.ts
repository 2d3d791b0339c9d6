/**
 * The contact with the person or supervisor that runs the process: signals, questions and input.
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

/** The byte that ends a line. */
export const LINE_END = 10;

/**
 * Reacts to SIGINT and SIGTERM: the first one calls `stop`, to end in good order, and every further
 * one ends the process at once. Ctrl-C in a shell is such a SIGINT, of which only the first counts.
 *
 * @param context Of the command.
 * @param stop Gets the signal.
 * @param clearAway Called before the process ends at once.
 * @returns A function that gives the signals back.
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

/** The exit code of a process that a signal ended at once. */
export function signalExitCode(signal: SignalName): number {
  return signal === "SIGTERM" ? 143 : signal === "SIGHUP" ? 129 : 130;
}

/** Asks the person at the terminal; everything but y and yes is no. */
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
 * The lines of a stream of bytes, with their ends; a last one without an end counts. One that does
 * not end within `bytesMax` is the last, and is not all there.
 *
 * @param chunks The bytes, cut at any place.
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

/** How a file begins that Windows has saved as "Unicode". */
const UTF_16_MARKS = ["\xff\xfe", "\xfe\xff"];

/** The lines that somebody types; what is not UTF-8 is escaped, as in arguments of a program. */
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
    // Windows begins a file with a mark of its encoding.
    yield isFirst ? line.replace(/^\ufeff/, "") : line;
    isFirst = false;
  }
}

/** All of them, for who has to know that they can be read before anything begins. */
export async function readAllLines(chunks: AsyncIterable<Uint8Array>): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of readLines(chunks)) lines.push(line);
  return lines;
}

/**
 * Standard input for a command that reads it. One that is closed is not an empty one: whoever
 * started the program had nothing to give.
 *
 * @param host The process.
 * @param instead What else the user can do.
 * @throws {UsageError} If the program was started without it.
 */
export function standardInputOf(
  { standardInput }: Pick<HostProcess, "standardInput">,
  instead: readonly string[],
): AsyncIterable<Uint8Array> {
  if (!standardInput.isClosed) return standardInput.chunks();
  throw new UsageError("Cannot read standard input: it is closed", { fix: instead });
}

/**
 * Reads standard input to its end, or until there is more than `bytesMax`.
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
 * Runs `work`, with all the cleaning up; on SIGINT or SIGTERM calls `stop`, which must make it
 * fail soon, and ends the process, unless it is a shell, with the code of the signal once it has.
 * A second signal ends it at once.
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
