/**
 * Recovers the exact bytes of this process's arguments and environment. The runtimes replace
 * invalid UTF-8 with U+FFFD, so different arguments could otherwise become the same string.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { plainBytes } from "../../bytes.ts";
import { orElse } from "../../or_else.ts";
import { escapeBytes, LOST_BYTES, REPLACEMENT } from "../escaped_text.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Reads a file of NUL-terminated strings. Returns null if the file cannot be read. */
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

/** Marks a string whose original bytes cannot be recovered. */
function lost(word: string): string {
  return word.replaceAll(REPLACEMENT, LOST_BYTES);
}

export function hasUnreadableWords(): boolean {
  return process.argv.some((word) => word.includes(REPLACEMENT)) ||
    unreadableVariables().length > 0;
}

function unreadableVariables(): string[] {
  return Object.keys(process.env).filter((name) =>
    name.startsWith("RAFT_") && process.env[name]?.includes(REPLACEMENT) === true
  );
}

export function exactArguments(): readonly string[] {
  const words = process.argv.slice(2);
  if (!words.some((word) => word.includes(REPLACEMENT))) return words;
  const exact = readWords("/proc/self/cmdline")?.slice(-words.length);
  return words.map((word, position) =>
    word.includes(REPLACEMENT) ? exact?.[position] ?? lost(word) : word
  );
}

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
