/**
 * Implements the byte interface of a state machine with the handlers of a definition.
 *
 * @module
 */
import {
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type MachineVersions,
} from "../../base/types.ts";
import { joinChunks } from "../../core/state_machine/machine_snapshot.ts";
import type {
  ApplyContext,
  QueryContext,
  StateMachine,
  VersionContext,
} from "../../core/state_machine/state_machine.ts";
import { decodeRequest, encodeError, encodeInvalid, encodeResult } from "./messages.ts";
import { type StandardSchema, validate } from "./standard_schema.ts";
import { decodeState, encodeState } from "./state_snapshot.ts";
import { runTransaction } from "./transaction.ts";
import { type Container, copyContainers } from "./values.ts";

/** One definition of a command or query. A name can have one for each version. */
export interface Operation {
  readonly kind: "command" | "query";
  readonly name: string;
  readonly since: MachineVersion;
  readonly schema: StandardSchema | null;
  readonly handler: (state: unknown, ...rest: unknown[]) => unknown;
}

export interface MachineParts {
  /** The initial state as a snapshot, so that every instance gets its own copy. */
  readonly initialState: Uint8Array;
  /** Sorted by `since`, newest first. */
  readonly operations: readonly Operation[];
  readonly versions: MachineVersions | undefined;
  readonly upgrade: ((state: never, context: ApplyContext & VersionContext) => void) | undefined;
}

/** An operation with its validated input. */
interface Call {
  readonly operation: Operation;
  readonly value: unknown;
}

/** The messages of these errors come from the JavaScript engine, and differ between runtimes. */
const ENGINE_ERRORS = [
  ...["TypeError", "RangeError", "ReferenceError", "SyntaxError", "URIError"],
  ...["DataCloneError", "InvalidCharacterError"],
];

/** Returns the response for an error of a handler. It must be the same on every replica. */
function encodeFailure({ kind, name }: Operation, thrown: unknown): Uint8Array {
  const error: { name?: unknown; message?: unknown; code?: unknown } = Object(thrown);
  if (ENGINE_ERRORS.includes(error.name as string)) {
    const message = `The handler of the ${kind} "${name}" threw a ${error.name}`;
    console.error(`${message}:`, thrown);
    return encodeError(`${message}; the node's standard error has the details`, null);
  }
  const message = typeof thrown === "string" ? thrown : error.message;
  return encodeError(
    typeof message === "string" ? message : `The handler of the ${kind} "${name}" failed`,
    typeof error.code === "string" ? error.code : null,
  );
}

function messageOf(thrown: unknown): string {
  return String(Object(thrown).message ?? thrown);
}

function checkSynchronous(subject: string, result: unknown): void {
  if (!(result instanceof Promise)) return;
  result.catch(() => {});
  throw new Error(`${subject} must not be async`);
}

function versionIn(context: object | undefined): MachineVersion {
  return (context as Partial<VersionContext> | undefined)?.version ?? MACHINE_VERSION_MIN;
}

export class TypedMachine implements StateMachine {
  readonly machineVersions: MachineVersions | undefined;
  readonly #parts: MachineParts;
  #state: Container;

  constructor(parts: MachineParts) {
    this.machineVersions = parts.versions;
    this.#parts = parts;
    this.#state = decodeState(parts.initialState);
  }

  get state(): unknown {
    return decodeState(encodeState(this.#state));
  }

  versionOf(command: Uint8Array): MachineVersion {
    const { name } = decodeRequest(command);
    const oldest = this.#parts.operations.findLast((operation) => operation.name === name);
    return oldest?.since ?? MACHINE_VERSION_MIN;
  }

  refusal(command: Uint8Array, context?: VersionContext): string | null {
    try {
      this.#parse(command, { kind: "command", version: versionIn(context), triesOlder: false });
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  /**
   * Throws if this code does not accept a command that the leader accepted. The node is then stuck
   * until its code is corrected. Skipping the command would silently lose a write on this replica.
   */
  apply(command: Uint8Array, { index, term, logTimeMs, ...rest }: ApplyContext): Uint8Array {
    const version = versionIn(rest);
    // The version may have changed since the leader validated the command.
    const call = this.#parse(command, { kind: "command", version, triesOlder: true });
    return this.#run(call, { index, term, logTimeMs, version });
  }

  query(query: Uint8Array, context: QueryContext): Uint8Array {
    const version = versionIn(context);
    let call: Call;
    try {
      call = this.#parse(query, { kind: "query", version, triesOlder: false });
    } catch (error) {
      return encodeInvalid(messageOf(error));
    }
    return this.#run(call, { logTimeMs: context.logTimeMs, version });
  }

  upgrade(context: ApplyContext & VersionContext): void {
    runTransaction(this.#state, { isReadOnly: false }, (state) => {
      checkSynchronous("The upgrade function", this.#parts.upgrade?.(state as never, context));
    });
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encodeState(this.#state);
  }

  /** Handlers can observe the order of keys and elements, so only equal bytes are equal states. */
  canonicalState(): Iterable<Uint8Array> {
    return this.takeSnapshot();
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#state = decodeState(await joinChunks(chunks));
  }

  #parse(
    bytes: Uint8Array,
    { kind, version, triesOlder }: { kind: string; version: MachineVersion; triesOlder: boolean },
  ): Call {
    const { name, input } = decodeRequest(bytes);
    const active = this.#parts.operations.filter((operation) =>
      operation.kind === kind && operation.since <= version
    );
    let problem: string | undefined;
    for (const operation of active) {
      if (operation.name !== name) continue;
      const result = validate(operation.schema ?? NO_INPUT, input);
      // A schema may return the same default object for every command. If a handler modified that
      // object, a restarted node would see a different default than the other nodes.
      if ("value" in result) return { operation, value: copyContainers(result.value) };
      problem ??= result.problem;
      if (!triesOlder) break;
    }
    if (problem !== undefined) throw new Error(`the ${kind} "${name}" is invalid: ${problem}`);
    const names = [...new Set(active.map((operation) => operation.name))].reverse().join(", ");
    throw new Error(`unknown ${kind} ${JSON.stringify(name)}, expected one of: ${names}`);
  }

  #run({ operation, value }: Call, context: object): Uint8Array {
    const { kind, schema, handler } = operation;
    let failure: Uint8Array | undefined;
    try {
      return runTransaction(this.#state, { isReadOnly: kind === "query" }, (state) => {
        try {
          const result = schema === null ? handler(state, context) : handler(state, value, context);
          checkSynchronous(`The handler of the ${kind} "${operation.name}"`, result);
          return encodeResult(result);
        } catch (thrown) {
          // The thrown value may be part of the state, which is readable only in the transaction.
          failure = encodeFailure(operation, thrown);
          throw thrown;
        }
      });
    } catch (thrown) {
      return failure ?? encodeFailure(operation, thrown);
    }
  }
}

/** The schema of an operation that takes no input. */
const NO_INPUT: StandardSchema = {
  "~standard": {
    validate: (value) => value === null ? { value } : { issues: [{ message: "expected null" }] },
  },
};
