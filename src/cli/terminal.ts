/**
 * Helpers for stop signals and standard input.
 *
 * @module
 */
import { joinBytes } from "../base/bytes.ts";
import type { HostProcess, SignalName } from "../base/runtime/process.ts";
import { UsageError } from "../base/usage_error.ts";
import type { CommandContext } from "./command.ts";

export const LINE_END = 10;

/**
 * Installs handlers for the stop signals. The first SIGINT or SIGTERM calls `stop`, and a second
 * exits the process immediately. Inside `raft shell`, Ctrl-C calls `stop` with SIGINT.
 *
 * @param cleanUp Called just before the immediate exit.
 * @returns A function that removes the handlers.
 */
export function onStopSignals(
  { host, signal: stopped }: Pick<CommandContext, "host" | "signal">,
  stop: (signal: SignalName) => void,
  cleanUp = () => {},
): () => void {
  let isStopping = false;
  const react = (signal: SignalName): void => {
    if (!isStopping) {
      isStopping = true;
      return stop(signal);
    }
    cleanUp();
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

/** Returns 128 plus the signal number, by convention. */
export function signalExitCode(signal: SignalName): number {
  return signal === "SIGTERM" ? 143 : signal === "SIGHUP" ? 129 : 130;
}

/**
 * Yields lines including their newline, if any. If an unfinished line exceeds `bytesMax`, yields
 * the part read so far and stops.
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

/**
 * Throws a `UsageError` if the process was started with standard input closed, which differs from
 * empty input.
 *
 * @param instead The alternatives to suggest in the error.
 */
export function requireStandardInput(
  { standardInput }: Pick<HostProcess, "standardInput">,
  instead: readonly string[],
): AsyncIterable<Uint8Array> {
  if (!standardInput.isClosed) return standardInput.chunks();
  throw new UsageError("Cannot read standard input: it is closed", { fix: instead });
}

/** Stops early after more than `bytesMax` bytes. Throws like {@linkcode requireStandardInput}. */
export async function readStandardInput(
  host: Pick<HostProcess, "standardInput">,
  instead: readonly string[],
  bytesMax = Infinity,
): Promise<Uint8Array> {
  return await readUpTo(requireStandardInput(host, instead), bytesMax);
}

/** Joins the chunks, but stops early after more than `bytesMax` bytes. */
export async function readUpTo(
  input: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of input) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > bytesMax) break;
  }
  return joinBytes(chunks);
}

/**
 * Runs `work`. On SIGINT or SIGTERM, calls `stop`, which must make `work` fail soon. The process
 * then exits with the signal's exit code, except inside `raft shell`.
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
