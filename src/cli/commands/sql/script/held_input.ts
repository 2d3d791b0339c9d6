/**
 * Reads the whole input of a script before anything runs, so that a slow or faulty input never holds
 * the write lock. It holds the bytes and parses them again, because parsed statements need several
 * times as much memory.
 *
 * @module
 */
import { collectGarbage } from "../../../../adapters/process/collect_garbage.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { interruptedFailure, LARGE_SCRIPT_FIXES } from "../sql_failure.ts";
import type { CallOptions } from "../sql_stream.ts";
import { isQuit, type ReadThrough, type Statement } from "../statement_reader.ts";

const SCRIPT_MIB_MAX = 64;
export const SCRIPT_BYTES_MAX: number = SCRIPT_MIB_MAX * 1024 * 1024;
const INPUT_WAIT_MS = 60_000;
/**
 * A runtime lets garbage grow to several times the held bytes. It is therefore collected after this
 * much text. Each statement adds to the length, because its objects are garbage too.
 */
const COLLECTED_LENGTH = 2 * 1024 * 1024;
const STATEMENT_LENGTH = 100;

/** Each item has the statements that one chunk of the input has completed. */
export type ScriptParts = AsyncIterable<readonly Statement[]>;
/** Parses a script. It must read each of its files through `through`, and always in one order. */
export type ScriptInput = (through: ReadThrough) => ScriptParts;

interface HoldOptions extends CallOptions {
  /** Receives each statement while the input is read. */
  readonly inspect: (statement: Statement) => void;
}

/** Returns the statements of `input`, up to its `.quit`. Rejects if it is too large or too slow. */
export async function holdInput(
  context: CommandContext,
  input: ScriptInput,
  { inspect, signal, timeoutMs = INPUT_WAIT_MS }: HoldOptions,
): Promise<ScriptParts> {
  const files: Uint8Array[][] = [];
  let bytes = 0;
  async function* record(open: () => AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    const file: Uint8Array[] = [];
    files.push(file);
    for await (const chunk of open()) {
      bytes += chunk.length;
      if (bytes > SCRIPT_BYTES_MAX) throw refusal(`The script exceeds ${SCRIPT_MIB_MAX} MiB`);
      // A chunk can be a small view of a large buffer.
      file.push(chunk.length === chunk.buffer.byteLength ? chunk : new Uint8Array(chunk));
      yield chunk;
    }
  }
  async function* replay(): AsyncGenerator<Uint8Array, void> {
    yield* files.shift()!;
  }
  const readAll = async (): Promise<void> => {
    for await (const statements of untilQuit(input(record))) statements.forEach(inspect);
  };

  const { clock } = await context.runtime();
  const { promise: stopped, reject } = Promise.withResolvers<never>();
  const interrupt = (): void => reject(interruptedFailure("the script was not run"));
  const expire = (): void => reject(refusal("The input has not ended", "to wait, raise --timeout"));
  const timer = clock.setTimer(expire, timeoutMs);
  if (signal?.aborted) interrupt();
  signal?.addEventListener("abort", interrupt);
  await Promise.race([readAll(), stopped]).finally(() => clock.clearTimer(timer));
  return untilQuit(input(replay));
}

/** Also collects the garbage of the statements that it has passed on. */
async function* untilQuit(parts: ScriptParts): ScriptParts {
  let parsedLength = 0;
  for await (const statements of parts) {
    const quitAt = statements.findIndex(isQuit);
    if (quitAt >= 0) return yield statements.slice(0, quitAt);
    yield statements;
    for (const { text } of statements) parsedLength += text.length + STATEMENT_LENGTH;
    if (parsedLength < COLLECTED_LENGTH) continue;
    parsedLength = 0;
    collectGarbage();
  }
}

function refusal(message: string, ...fix: string[]): CommandFailure {
  return new CommandFailure(message, {
    exit: ExitCode.refused,
    why: ["nothing has run, because a script starts only after its whole input has been read"],
    fix: [...LARGE_SCRIPT_FIXES, ...fix],
  });
}
