/**
 * `raft start --state-machine FILE`: a state machine that a user has written, in a file that this
 * program imports.
 *
 * @module
 */
import { describeValue } from "../../../../base/checks.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { placesOf, StateMachineError } from "../../../../base/errors.ts";
import { CODE_NAME_LENGTH_MAX } from "../../../../base/limits.ts";
import { KeyValueStore } from "../../../../core/state_machine/key_value/key_value_store.ts";
import type { StateMachine } from "../../../../core/state_machine/state_machine.ts";
import type { Code } from "../../../../base/types.ts";
import { decodeKvCommand } from "../../../../core/wire/messages/kv_request_decoder.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

/** The value of the flag that means the built-in store. */
export const BUILT_IN = "kv";

/** A state machine, and how its nodes name it. */
export interface UserMachine {
  readonly stateMachine: StateMachine;
  /**
   * The version of the program, with the name of the file and the checksum of its code behind a
   * `+`: so `raft status` shows which nodes run another one.
   */
  readonly version: string;
  readonly code: Code;
}

const METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"] as const;

/** What a machine looks like, for whoever has another one. */
const FORM = "expected `export default class " +
  "{ apply(command, context) … query(query) … *takeSnapshot() … async restoreSnapshot(chunks) … }`, " +
  "an object with these methods, or a function that returns one";

/** What a runtime says of a text that it cannot read. */
interface TextError extends Error {
  readonly position?: { readonly file: string; readonly line: number; readonly column: number };
}

/** Why a module could not be imported: where in which file, or where it threw. */
function explainImport(path: string, thrown: unknown): UsageError {
  const error = (thrown instanceof AggregateError ? thrown.errors[0] : thrown) as TextError;
  const { position, message = String(thrown), name } = error ?? {};
  const missing = /Cannot find package '([^']+)'/.exec(message)?.[1];
  if (position) {
    const { file, line, column } = position;
    return new UsageError(`Cannot read the state machine: ${message}`, {
      why: [`${file}:${line}:${column}`],
      cause: thrown,
    });
  }
  const isFound = name !== "ResolveMessage" && !/^Cannot find (?:module|package)/.test(message);
  return new UsageError(`Cannot load the state machine ${path}: ${message}`, {
    why: isFound ? placesOf(error) : [],
    fix: missing === undefined
      ? []
      : [`install the package in the state machine's directory: npm install ${missing}`],
    cause: thrown,
  });
}

/** A class, or a function. */
interface MachineMaker {
  readonly prototype?: Partial<StateMachine>;
  new (): unknown;
  (): unknown;
}

/** Whether a function is a class of machines, and not one that makes them. */
function isClass(value: MachineMaker): boolean {
  return /^class\b/.test(Function.prototype.toString.call(value)) ||
    typeof value.prototype?.apply === "function";
}

/** The machine that the default export of a module means. */
async function makeMachine(path: string, exported: unknown): Promise<StateMachine> {
  if (exported === undefined) {
    throw new UsageError(`Cannot use ${path} as the state machine: it has no default export`, {
      fix: [FORM],
    });
  }
  let machine: unknown = exported;
  if (typeof exported === "function") {
    try {
      const make = exported as MachineMaker;
      machine = isClass(make) ? new make() : await make();
    } catch (thrown) {
      throw explainImport(path, thrown);
    }
  }
  const isObject = typeof machine === "object" && machine !== null;
  const missing = METHODS.find((name) =>
    typeof (machine as Partial<StateMachine>)?.[name] !== "function"
  );
  if (missing !== undefined) {
    const reason = isObject
      ? `it has no ${missing}() method`
      : `it evaluates to ${describeValue(machine)}`;
    throw new UsageError(`Cannot use the default export of ${path} as a state machine: ${reason}`, {
      fix: [FORM],
    });
  }
  return machine as StateMachine;
}

/**
 * Says what a machine of the user's own threw at a lone node, where, and what to do: its command
 * is in the log, and comes again. Every other error is given back as it is.
 *
 * @param path The file that the user named.
 * @param error What stopped the node.
 */
export function explainMachineFailure(path: string, error: unknown): unknown {
  if (!(error instanceof StateMachineError) || path === BUILT_IN) return error;
  return new CommandFailure(`the state machine ${path} failed: ${error.message}`, {
    exit: ExitCode.failed,
    why: placesOf(error.cause),
    fix: [
      "the entry stays in the log and is replayed at every start: change apply() so that it " +
      "returns a result for this command instead of throwing, then restart the node",
      "to reject such commands before they enter the log, implement refusal(command)",
    ],
    cause: error,
  });
}

/** Whether the bytes are what `raft put` and its like send. */
function isKeyValueCommand(bytes: Uint8Array): boolean {
  try {
    const command = decodeKvCommand(bytes);
    // An empty message is a put of no key, and may be anybody's.
    return command.type !== "put" || command.key.length > 0;
  } catch {
    return false;
  }
}

/**
 * Has a leader refuse the commands of the key-value store. They would come to every node, and to
 * each of its starts: a machine that throws at them would never run again.
 */
function refuseKeyValueCommands(machine: StateMachine, path: string): void {
  if (machine instanceof KeyValueStore) return;
  const refusal = machine.refusal?.bind(machine);
  const reason = `this cluster runs the state machine ${path}, not the key-value store: use ` +
    "raft propose and raft query";
  machine.refusal = (command, ...told) =>
    isKeyValueCommand(command) ? reason : refusal?.(command, ...told) ?? null;
}

/**
 * What makes one machine of a file after the other, each of a module of its own: so none has what
 * another one has left in a variable of that file.
 */
export function machineMaker(
  { host, program: { library } }: CommandContext,
  path: string,
): () => Promise<StateMachine> {
  let copy = 0;
  return async () => {
    copy += 1;
    const options = { path, libraryName: "raft", library, copy };
    const module = await host.importModule(options).catch((thrown) => {
      throw explainImport(path, thrown);
    });
    return await makeMachine(path, module["default"]);
  };
}

/** The file in a data directory that says whose state machine made the data. */
const NOTE = "state-machine";

/** The file that the node of a data directory was started with, as it was typed; null for none. */
export async function notedMachine(
  { host }: Pick<CommandContext, "host">,
  dataPath: string,
): Promise<string | null> {
  const note = await host.files.read(`${dataPath}/${NOTE}`).catch(() => null);
  return note && new TextDecoder().decode(note).trim();
}

/** Notes in the data directory which machine it belongs to, for a start without the flag. */
export async function noteMachine(
  { host }: Pick<CommandContext, "host">,
  dataPath: string,
  path: string,
): Promise<void> {
  if (path !== BUILT_IN) await host.files.replace(`${dataPath}/${NOTE}`, `${path}\n`);
}

/** What a node of `raft start` runs: nothing for the built-in machine, which needs no word. */
export async function openMachine(
  context: CommandContext,
  { dataPath, path }: { readonly dataPath: string; readonly path: string },
): Promise<Partial<UserMachine>> {
  if (path !== BUILT_IN) return await loadUserMachine(context, path);
  const made = await notedMachine(context, dataPath);
  if (made === null) return {};
  throw new UsageError(
    `Cannot run the key-value store on ${dataPath}: its data was written by ` +
      `the state machine ${made}`,
    { fix: [`start the node as before: --state-machine ${made}`] },
  );
}

/**
 * Loads a state machine.
 *
 * @param path The file that the user named.
 * @throws {UsageError} If it cannot be imported, or its default export is none.
 */
export async function loadUserMachine(context: CommandContext, path: string): Promise<UserMachine> {
  const { host, program } = context;
  // One that is not there, or is no file, is told as every other file is.
  await host.files.read(path);
  const options = { path, libraryName: "raft", library: program.library };
  const module = await host.importModule(options).catch((thrown) => {
    throw explainImport(path, thrown);
  });
  const stateMachine = await makeMachine(path, module["default"]);
  refuseKeyValueCommands(stateMachine, path);
  const name = path.replace(/^.*[/\\]/, "").replace(/\.\w+$/, "").replace(/[^0-9A-Za-z-]+/g, "-");
  const { way, sum } = await host.sumModule(options);
  const checksum = sum.toString(16).padStart(8, "0");
  const code = `${way} ${checksum} ${name.slice(0, CODE_NAME_LENGTH_MAX)}.${checksum}`;
  return { stateMachine, version: `${program.version}+${name}.${checksum}`, code };
}
