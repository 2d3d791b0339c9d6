/**
 * Recovers the exact bytes of this process's arguments and environment. The runtimes replace
 * invalid UTF-8 with U+FFFD, so different arguments could otherwise become the same string.
 *
 * @module
 */
import process from "node:process";
import { plainBytes } from "../../../base/bytes.ts";
import { orElse } from "../../../base/or_else.ts";
import { escapeBytes, LOST_BYTES, REPLACEMENT } from "../../../base/text/escaped_text.ts";
import { fs } from "../../../base/runtime/lazy_builtins.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Reads a file of NUL-terminated strings. Returns null if the file cannot be read. */
function readNulTerminatedStrings(path: string): string[] | null {
  const bytes = orElse(() => plainBytes(fs.readFileSync(path)), null);
  if (bytes === null) return null;
  const args: string[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = bytes.indexOf(0, start);
    const stop = end < 0 ? bytes.length : end;
    args.push(escapeBytes(bytes.subarray(start, stop)));
    start = stop + 1;
  }
  return args;
}

/** Marks a string whose original bytes cannot be recovered. */
function markLostBytes(arg: string): string {
  return arg.replaceAll(REPLACEMENT, LOST_BYTES);
}

/** True if an argument or an environment variable of this process may not be valid UTF-8. */
export function hasInvalidUtf8(): boolean {
  return process.argv.some((arg) => arg.includes(REPLACEMENT)) ||
    nonUtf8VariableNames().length > 0;
}

function nonUtf8VariableNames(): string[] {
  return Object.keys(process.env).filter((name) =>
    name.startsWith("RAFT_") && process.env[name]?.includes(REPLACEMENT) === true
  );
}

/**
 * Returns the command-line arguments, with invalid UTF-8 escaped instead of replaced, if the system
 * allows it.
 */
export function exactArguments(): readonly string[] {
  const args = process.argv.slice(2);
  if (!args.some((arg) => arg.includes(REPLACEMENT))) return args;
  const exact = readNulTerminatedStrings("/proc/self/cmdline")?.slice(-args.length);
  return args.map((arg, position) =>
    arg.includes(REPLACEMENT) ? exact?.[position] ?? markLostBytes(arg) : arg
  );
}

/**
 * Returns the environment variables, with invalid UTF-8 escaped instead of replaced, if the system
 * allows it.
 */
export function exactEnvironment(): Environment {
  const names = nonUtf8VariableNames();
  if (names.length === 0) return process.env;
  const exact = readNulTerminatedStrings("/proc/self/environ") ?? [];
  const variables = names.map((name) => {
    const start = `${name}=`;
    const value = exact.find((arg) => arg.startsWith(start))?.slice(start.length);
    return [name, value ?? markLostBytes(process.env[name] ?? "")];
  });
  return { ...process.env, ...Object.fromEntries(variables) };
}
