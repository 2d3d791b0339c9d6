/**
 * Loads a custom state machine from the module given with `raft start --state-machine FILE`.
 *
 * @module
 */
import { describeValue } from "../../../base/checks.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { StateMachineError, topStackFrames } from "../../../base/errors.ts";
import { CODE_NAME_LENGTH_MAX } from "../../../base/limits.ts";
import {
  ignoredAliasWarnings,
  isLocalFile,
  POSSIBLE_ALIAS,
  tsconfigOf,
} from "../../host/modules/path_aliases.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { HashMismatchError } from "../../../core/driver/apply/apply_loop.ts";
import { inheritInitialState } from "../../../core/state_machine/machine_reuse.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import type { Code } from "../../../base/types.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { isKeyValueCommand } from "../../../server/node/options/machine_kind.ts";
import { readIdentity } from "../../../core/storage/directory/identity_file.ts";
import { builtInParts } from "../../../core/state_machine/store_adapter.ts";

/** The value of `--state-machine` that selects the built-in key-value store. */
export const BUILT_IN = "kv";

export interface UserMachine {
  readonly stateMachine: StateMachine;
  /** `VERSION+FILE.CHECKSUM`, which lets `raft status` show nodes that run different code. */
  readonly version: string;
  readonly code: Code;
}

const METHODS = ["apply", "query", "takeSnapshot", "restoreSnapshot"] as const;

const EXPORT_FIX = "expected `export default defineStateMachine(…)`, `export default class " +
  "{ apply(command, context) … query(query) … *takeSnapshot() … async restoreSnapshot(chunks) … }`, " +
  "an object with these methods, or a function that returns one";

const ALIAS_FIX = 'define the alias under "paths" in a tsconfig.json in or above the folder of ' +
  "the importing file. Node does not read that file, so use a relative import there";

/** Some runtimes add the source position of a syntax error. */
interface ImportError extends Error {
  readonly position?: { readonly file: string; readonly line: number; readonly column: number };
  /** Bun adds the import that it could not resolve, and the file that contains it. */
  readonly specifier?: string;
  readonly referrer?: string;
}

/** Never advises installing an alias, because a package of that name would be unrelated. */
function explainMissingImport(
  { message, specifier = "", referrer = "" }: ImportError,
): { why: string[]; fix: string[] } {
  if (isLocalFile(referrer) && POSSIBLE_ALIAS.test(specifier)) {
    const config = tsconfigOf(referrer);
    const targets = config.isAlias(specifier) ? config.targetsOf(specifier) : [];
    const why = [...config.faults, ...targets.map((target) => `no module exists at ${target}`)];
    const fix = ["correct the import, or correct tsconfig.json"];
    if (config.faults.length > 0) fix.push("if the project's packages are missing, install them");
    if (why.length > 0) return { why, fix };
  }
  const [, kind, name = ""] = /Cannot find (package|module) '([^']+)'/.exec(message) ?? [];
  const looksLikeAlias = /^(?:@\/|[~$])/.test(name);
  if (looksLikeAlias) return { why: [], fix: [ALIAS_FIX] };
  const install = `install the package in the state machine's directory: npm install ${name}`;
  return { why: [], fix: kind === "package" ? [install] : [] };
}

function explainImportError(path: string, thrown: unknown): UsageError {
  const error = (thrown instanceof AggregateError ? thrown.errors[0] : thrown) as ImportError;
  const { position, message = String(thrown), name } = error ?? {};
  if (position) {
    const { file, line, column } = position;
    return new UsageError(`Cannot read the state machine: ${message}`, {
      why: [`${file}:${line}:${column}`],
      cause: thrown,
    });
  }
  const isFound = name !== "ResolveMessage" && !/^Cannot find (?:module|package)/.test(message);
  // An outdated build of a package can lack an export that its source has.
  const why = [...topStackFrames(error), ...ignoredAliasWarnings()];
  return new UsageError(`Cannot load the state machine ${path}: ${message}`, {
    ...isFound ? { why } : explainMissingImport(error),
    cause: thrown,
  });
}

interface MachineConstructor {
  readonly prototype?: Partial<StateMachine>;
  new (): unknown;
  (): unknown;
}

function isClass(value: MachineConstructor): boolean {
  return /^class\b/.test(Function.prototype.toString.call(value)) ||
    typeof value.prototype?.apply === "function";
}

async function makeMachine(path: string, exported: unknown): Promise<StateMachine> {
  if (exported === undefined) {
    throw new UsageError(`Cannot use ${path} as the state machine: it has no default export`, {
      fix: [EXPORT_FIX],
    });
  }
  let machine: unknown = exported;
  if (typeof exported === "function") {
    try {
      const make = exported as MachineConstructor;
      machine = isClass(make) ? new make() : await make();
    } catch (thrown) {
      throw explainImportError(path, thrown);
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
      fix: [EXPORT_FIX],
    });
  }
  return machine as StateMachine;
}

const TYPED_FAILURE_FIX = "the entry stays in the log and is replayed at every start: restore a " +
  "command or schema that you have removed or changed, or correct the handler or migration that " +
  "the error names, then restart the node";

/**
 * Adds the stack location and advice to an exception from a custom state machine. Such an exception
 * repeats on every start, because the command stays in the log.
 */
export function explainMachineFailure(path: string, error: unknown, isTyped: boolean): unknown {
  if (!(error instanceof StateMachineError) || path === BUILT_IN) return error;
  if (error instanceof HashMismatchError) {
    return new CommandFailure(`the state machine ${path} failed: ${error.message}`, {
      exit: ExitCode.failed,
      fix: [
        "during development, use raft dev FILE or raft start --dev: after a clean stop, edits then " +
        "apply only to later commands",
      ],
      cause: error,
    });
  }
  return new CommandFailure(`the state machine ${path} failed: ${error.message}`, {
    exit: ExitCode.failed,
    why: topStackFrames(error.cause),
    fix: isTyped ? [TYPED_FAILURE_FIX] : [
      "the entry stays in the log and is replayed at every start: change apply() so that it " +
      "returns a result for this command instead of throwing, then restart the node",
      "to reject such commands before they enter the log, implement refusal(command)",
    ],
    cause: error,
  });
}

/**
 * Makes the leader reject key-value commands before they enter the log. Otherwise an accidental
 * `raft put` could make the state machine throw on every node, and again after every restart.
 */
function refuseKeyValueCommands(machine: StateMachine, path: string): void {
  if (builtInParts(machine)?.keys) return;
  // The state machine may keep data of its own under this name.
  if ((machine.refusal ?? null) !== null && typeof machine.refusal !== "function") return;
  const refusal = machine.refusal?.bind(machine);
  const reason = `this cluster runs the state machine ${path}, not the key-value store: use ` +
    "raft propose and raft query";
  machine.refusal = (command, ...rest) =>
    isKeyValueCommand(command) ? reason : refusal?.(command, ...rest) ?? null;
}

/**
 * Returns a factory for the state machine in `path`. Each call of it imports a separate copy of the
 * module, so that the instances share no module-level variables.
 */
export function machineFactory(
  { host, program: { library } }: CommandContext,
  path: string,
): () => Promise<StateMachine> {
  let copy = 0;
  return async () => {
    copy += 1;
    const options = { path, libraryName: "raft", loadLibrary: library, copy };
    const module = await host.importModule(options).catch((thrown) => {
      throw explainImportError(path, thrown);
    });
    return await makeMachine(path, module["default"]);
  };
}

/**
 * The file in a data directory that records the `--state-machine` path, exactly as it was typed.
 */
const PATH_FILE = "state-machine";

export async function readMachinePath(
  { host }: Pick<CommandContext, "host">,
  dataPath: string,
): Promise<string | null> {
  const note = await host.files.read(`${dataPath}/${PATH_FILE}`).catch(() => null);
  return note && new TextDecoder().decode(note).trim();
}

/** Records the path, so that a later start without `--state-machine` can be rejected. */
export async function saveMachinePath(
  context: CommandContext,
  dataPath: string,
  path: string,
): Promise<void> {
  const file = `${dataPath}/${PATH_FILE}`;
  if (path !== BUILT_IN) await context.host.files.replace(file, `${path}\n`);
  else if (await readMachinePath(context, dataPath) !== null) {
    await (await context.runtime()).files.remove(file);
  }
}

/** Returns the node options for `--state-machine`. The default key-value store needs none. */
export async function openMachine(
  context: CommandContext,
  { dataPath, path }: { readonly dataPath: string; readonly path: string },
): Promise<Partial<UserMachine>> {
  if (path !== BUILT_IN) return await loadUserMachine(context, path);
  const recorded = await readMachinePath(context, dataPath);
  if (recorded === null) return {};
  // If no cluster has admitted the node, the recorded state machine may have been the mistake.
  const identity = await readIdentity(await context.runtime(), dataPath).catch(() => null);
  if (identity?.born === false && identity.joinIndex === 0 && identity.replaces.length === 0) {
    return {};
  }
  // The node refuses another kind by itself, but a subclass of the store has the same kind.
  throw new UsageError(
    `Cannot run the key-value store on ${dataPath}: its data was written by ` +
      `the state machine ${recorded}`,
    { fix: [`start the node as before: --state-machine ${shellQuote(recorded)}`] },
  );
}

/**
 * The last state machine that each default export created. A module is evaluated only once, so its
 * variables keep their values if the node restarts in this process, as it does after self-repair.
 */
const lastMachines = new WeakMap<object, StateMachine>();

/** Imports and creates the state machine in `path`, and computes the checksum of its code. */
export async function loadUserMachine(
  context: Pick<CommandContext, "host" | "program">,
  path: string,
): Promise<UserMachine> {
  const { host, program } = context;
  // Read the file first, so that an unreadable file gives a file error and not an import error.
  await host.files.read(path);
  const options = { path, libraryName: "raft", loadLibrary: program.library };
  const module = await host.importModule(options).catch((thrown) => {
    throw explainImportError(path, thrown);
  });
  const stateMachine = await makeMachine(path, module["default"]);
  const previous = lastMachines.get(module["default"] as object);
  if (previous !== undefined) inheritInitialState(stateMachine, previous);
  lastMachines.set(module["default"] as object, stateMachine);
  refuseKeyValueCommands(stateMachine, path);
  const name = path.replace(/^.*[/\\]/, "").replace(/\.\w+$/, "").replace(/[^0-9A-Za-z-]+/g, "-");
  const { way, sum } = await host.checksumModule(options);
  const checksum = sum.toString(16).padStart(8, "0");
  const code = `${way} ${checksum} ${name.slice(0, CODE_NAME_LENGTH_MAX)}.${checksum}`;
  return { stateMachine, version: `${program.version}+${name}.${checksum}`, code };
}
