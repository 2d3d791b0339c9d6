/**
 * What this process has inherited from its parent, and passes on to the command after `--`: an
 * ignored SIGHUP, as under `nohup`, and open descriptors, as from `<(…)` or `3>FILE`.
 *
 * The runtimes pass on neither. A helper process therefore learns of both from a variable.
 *
 * @module
 */
import process from "node:process";
import { isatty } from "node:tty";
import { orElse } from "../../../base/or_else.ts";
import { fs } from "../../../base/runtime/lazy_builtins.ts";
import { isWindows } from "../../../base/runtime/platform.ts";
import { loadFunction } from "../../../adapters/foreign.ts";

export interface Inheritance {
  /** Always false on Node, which resets every signal at startup. */
  readonly ignoresHangup: boolean;
  /** Excludes the standard streams. */
  readonly descriptors: readonly number[];
}

/** The underscore distinguishes it from the variables that users set. */
export const INHERITANCE_VARIABLE = "_RAFT_INHERITANCE";

const STANDARD_STREAMS = [0, 1, 2];
/** The standard streams, the pipes of a helper, and a reserve for the runtime. */
const SPAWN_DESCRIPTORS = 8;
const DESCRIPTOR_PATH = /\/(?:dev|proc\/self)\/fd\/(\d+)$/;
const SIGHUP = 1;
const SIG_IGN = 1n;

/**
 * Reads the inheritance, and keeps an ignored SIGHUP without effect. Call it before the process
 * opens a file or handles a signal.
 */
export function takeInheritance(): Inheritance {
  // Bun leaves an ignored SIGHUP alone until a handler is added, and looking would load node:fs.
  const isPlain = !(INHERITANCE_VARIABLE in process.env) && !process.argv.includes("--");
  if (!isPlain || !("bun" in process.versions)) return readInheritance();
  let read: Inheritance | undefined;
  return {
    descriptors: [],
    get ignoresHangup(): boolean {
      return (read ??= readInheritance()).ignoresHangup;
    },
  };
}

function readInheritance(): Inheritance {
  const fromParent = process.env[INHERITANCE_VARIABLE];
  delete process.env[INHERITANCE_VARIABLE];
  const inheritance: Inheritance = fromParent ? JSON.parse(fromParent) : inspectProcess();
  // A helper starts with the default action, and Deno restores it when it handles any signal.
  if (inheritance.ignoresHangup) process.on("SIGHUP", () => {});
  // Deno crashes at the exit of a child process while SIGCHLD is ignored.
  if ("deno" in process.versions && !isWindows()) process.on("SIGCHLD", () => {});
  return inheritance;
}

function inspectProcess(): Inheritance {
  if (isWindows()) return { ignoresHangup: false, descriptors: [] };
  const hasCommand = process.argv.includes("--");
  return { ignoresHangup: isHangupIgnored(), descriptors: hasCommand ? findDescriptors() : [] };
}

function isHangupIgnored(): boolean {
  const status = orElse(() => fs.readFileSync("/proc/self/status", "latin1"), null);
  // SIGHUP is the lowest bit of the hexadecimal mask.
  if (status !== null) return /^SigIgn:.*[13579bdf]$/m.test(status);
  // On macOS, `struct sigaction` has 16 bytes, and starts with the handler.
  const action = new BigUint64Array(32);
  loadFunction("sigaction", ["i32", "i64", "bytes"])?.(SIGHUP, 0, new Uint8Array(action.buffer));
  return action[0] === SIG_IGN;
}

/**
 * Only for Bun on Linux can the runtime's own descriptors be recognized. Elsewhere, this finds only
 * those that an argument names.
 */
function findDescriptors(): number[] {
  const all = "bun" in process.versions ? orElse(() => fs.readdirSync("/proc/self/fd"), []) : [];
  const named = process.argv.flatMap((word) => DESCRIPTOR_PATH.exec(word)?.[1] ?? []);
  const found = [...all.filter((name) => !targetOf(name).startsWith("/proc/")), ...named]
    .filter((name) => !targetOf(name).startsWith("anon_inode:"))
    .map(Number)
    .filter((descriptor) => descriptor > 2 && orElse(() => fs.fstatSync(descriptor), null));
  // `spawn` copies each descriptor to a number above the highest one, and fails at the limit.
  const end = descriptorLimit() - found.length - SPAWN_DESCRIPTORS;
  return found.filter((descriptor) => descriptor < end);
}

/** Returns an empty string if the descriptor is closed, or if the system is not Linux. */
function targetOf(name: string): string {
  return orElse(() => fs.readlinkSync(`/proc/self/fd/${name}`), "");
}

function descriptorLimit(): number {
  const limits = orElse(() => fs.readFileSync("/proc/self/limits", "latin1"), "");
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

/** Returns the entries of `stdio` for `spawn` that follow the standard streams. */
export function extraStdio({ descriptors }: Inheritance): (number | "ignore")[] {
  const stdio = Array.from(
    { length: Math.max(0, ...descriptors) + 1 },
    (_, descriptor) => descriptors.includes(descriptor) ? descriptor : "ignore" as const,
  );
  return stdio.slice(STANDARD_STREAMS.length);
}

/** Returns a command that ignores SIGHUP if this process does, and then becomes `command`. */
export function withInheritedHangup(
  command: readonly string[],
  { ignoresHangup }: Inheritance,
): readonly string[] {
  if (!ignoresHangup) return command;
  // A shell may drop variables with unusual names, but `nohup` would redirect a terminal.
  const wrapper = STANDARD_STREAMS.some((descriptor) => isatty(descriptor))
    ? ["/bin/sh", "-c", 'trap "" HUP; exec "$@"', "raft"]
    : ["/usr/bin/nohup"];
  return fs.existsSync(wrapper[0]!) ? [...wrapper, ...command] : command;
}
