/**
 * The arguments and the environment of this process as they were given. The runtimes put U+FFFD in
 * the place of what is not UTF-8, so that different words become the same one.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { plainBytes } from "../../bytes.ts";
import { orElse } from "../../or_else.ts";
import { escapeBytes, LOST_BYTES, REPLACEMENT } from "../escaped_text.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The words of a file that Linux ends with a zero byte each; null where there is no such file. */
function readWords(path: string): string[] | null {
  const bytes = orElse(() => plainBytes(readFileSync(path)), null);
  if (bytes === null) return null;
  const words: string[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = bytes.indexOf(0, start);
    const stop = end < 0 ? bytes.length : end;
    words.push(escapeBytes(bytes.subarray(start, stop)));
    start = stop + 1;
  }
  return words;
}

/** What stands for a word that only the runtime's reading is known of. */
function lost(word: string): string {
  return word.replaceAll(REPLACEMENT, LOST_BYTES);
}

/** Whether the runtime may have read this process's words wrongly. */
export function hasUnreadableWords(): boolean {
  return process.argv.some((word) => word.includes(REPLACEMENT)) ||
    unreadableVariables().length > 0;
}

function unreadableVariables(): string[] {
  return Object.keys(process.env).filter((name) =>
    name.startsWith("RAFT_") && process.env[name]?.includes(REPLACEMENT) === true
  );
}

/** What follows the program's name, byte for byte: see escaped_text.ts. */
export function exactArguments(): readonly string[] {
  const words = process.argv.slice(2);
  if (!words.some((word) => word.includes(REPLACEMENT))) return words;
  const exact = readWords("/proc/self/cmdline")?.slice(-words.length);
  return words.map((word, position) =>
    word.includes(REPLACEMENT) ? exact?.[position] ?? lost(word) : word
  );
}

/** The environment; the variables of this program byte for byte. */
export function exactEnvironment(): Environment {
  const names = unreadableVariables();
  if (names.length === 0) return process.env;
  const exact = readWords("/proc/self/environ") ?? [];
  const variables = names.map((name) => {
    const start = `${name}=`;
    const value = exact.find((word) => word.startsWith(start))?.slice(start.length);
    return [name, value ?? lost(process.env[name] ?? "")];
  });
  return { ...process.env, ...Object.fromEntries(variables) };
}
