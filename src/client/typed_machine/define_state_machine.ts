/**
 * The public API of typed state machines: a builder for the definition, and the client for it.
 *
 * @module
 */
import { checkNumber, checkObject, invalid } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import {
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type MachineVersions,
} from "../../base/types.ts";
import type {
  ApplyContext,
  QueryContext,
  StateMachine,
} from "../../core/state_machine/state_machine.ts";
import { type Versioned, versionsOf } from "../../core/state_machine/versioned_state_machine.ts";
import { clusterOf, type ProposeOptions, type Proposer, type QueryOptions } from "../proposer.ts";
import type { HandlerContext } from "./logged_globals.ts";
import { decodeResponse, encodeRequest } from "./messages.ts";
import type { Operation } from "./operations.ts";
import type { StandardSchema } from "./standard_schema.ts";
import { encodeState } from "./state_snapshot.ts";
import { copyValue } from "./transaction.ts";
import { type MachineParts, TypedMachine } from "./typed_machine.ts";
import { type Container, kindOf, UnsupportedValueError } from "./values.ts";

/** The options of {@linkcode defineStateMachine}. You need them once its behavior changes. */
export interface DefinitionOptions<State> {
  /** The versions that this code supports. Default: the state machine declares no versions. */
  readonly versions?: MachineVersions;
  /** Migrates the state. It runs on every node when `context.version` becomes active. */
  readonly upgrade?: (state: State, context: Versioned<ApplyContext> & HandlerContext) => void;
}

/** The options of one command or query. */
export interface OperationOptions {
  /**
   * The first version in which this definition applies. To change an operation, define its name
   * again with a higher `since`, and keep the older definition. Default: 1.
   */
  readonly since?: MachineVersion;
}

/** The result of a handler. A promise is not allowed, because handlers run synchronously. */
export type HandlerResult<Result> = Result extends PromiseLike<unknown> ? never : Result;

/**
 * The state, commands and queries of an application. See {@linkcode defineStateMachine}.
 *
 * Pass it as `stateMachine` to `Raft.start`, as `createMachine` to the functions of `raft/testing`,
 * or make it the default export of the file in `--state-machine`.
 *
 * A definition is immutable: `command` and `query` return a new one.
 */
export interface StateMachineDefinition<State, Client = unknown, Encoders = unknown> {
  /** The same as `create`. It makes a definition usable wherever a factory function is expected. */
  (): StateMachine & { readonly state: State };

  /**
   * Adds a command. The leader validates the input with `schema` before it appends the command to
   * the log. Every node then runs `handler`, which may modify `state` in place.
   *
   * `Date`, `Math.random` and the global `crypto` return the same values on every node. The handler
   * must use no other source of data, such as a file or the time zone.
   *
   * If the handler throws, its changes are discarded and the client receives a `HandlerError`.
   */
  command<Name extends string, Input, Output, Result>(
    name: Name,
    schema: StandardSchema<Input, Output>,
    handler: (
      state: State,
      input: Output,
      context: Versioned<ApplyContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (input: Input, options?: ProposeOptions) => Promise<Result>> & Client,
    Record<Name, (input: Input) => Uint8Array> & Encoders
  >;
  /** Adds a command that takes no input. */
  command<Name extends string, Result>(
    name: Name,
    handler: (
      state: State,
      context: Versioned<ApplyContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (options?: ProposeOptions) => Promise<Result>> & Client,
    Record<Name, () => Uint8Array> & Encoders
  >;

  /** Adds a query. One node runs `handler`. An attempt to modify `state` fails the query. */
  query<Name extends string, Input, Output, Result>(
    name: Name,
    schema: StandardSchema<Input, Output>,
    handler: (
      state: State,
      input: Output,
      context: Versioned<QueryContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (input: Input, options?: QueryOptions) => Promise<Result>> & Client,
    Record<Name, (input: Input) => Uint8Array> & Encoders
  >;
  /** Adds a query that takes no input. */
  query<Name extends string, Result>(
    name: Name,
    handler: (
      state: State,
      context: Versioned<QueryContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (options?: QueryOptions) => Promise<Result>> & Client,
    Record<Name, () => Uint8Array> & Encoders
  >;

  /**
   * Returns a new state machine in the initial state. Each node needs its own. Its `state` property
   * returns a copy of the whole state, for tests.
   */
  readonly create: () => StateMachine & { readonly state: State };

  /**
   * Returns an object with one method for each command and query.
   *
   * @param cluster A `Raft` node, a `RaftClient` or a `Session`.
   */
  client(cluster: Proposer): Client;

  /** One function for each command and query, which returns its bytes. The simulator takes these. */
  readonly encode: Encoders;
}

/** Rejects a misspelled option, because ignoring it would change how the log is replayed. */
function checkOptionNames(subject: string, options: unknown, names: readonly string[]): void {
  checkObject(`the options of ${subject}`, options);
  const unknown = Object.keys(options as object).find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new InvalidRequestError(
    `Unknown option "${unknown}" for ${subject}: expected one of ${names.join(", ")}`,
  );
}

/** Validates the arguments of `command` or `query`. */
function toOperation(parts: MachineParts, kind: Operation["kind"], args: unknown[]): Operation {
  const [name, ...rest] = args;
  // A client with a method named "then" would be mistaken for a promise.
  if (typeof name !== "string" || name === "" || name === "then") {
    throw invalid(`the name of a ${kind}`, name, 'a non-empty string other than "then"');
  }
  const schema = "~standard" in Object(rest[0]) ? rest.shift() as StandardSchema : null;
  const [handler, options = {}] = rest;
  if (typeof handler !== "function") {
    throw invalid(`the handler of "${name}"`, handler, "a function, after an optional schema");
  }
  checkOptionNames(`"${name}"`, options, ["since"]);
  const { since = MACHINE_VERSION_MIN } = options as OperationOptions;
  const max = parts.versions?.newest ?? MACHINE_VERSION_MIN;
  checkNumber(`"since" of "${name}" (at most versions.newest)`, since, {
    min: MACHINE_VERSION_MIN,
    max,
    isInteger: true,
  });
  const conflicts = (other: Operation): boolean =>
    other.name === name &&
    (other.since === since || other.kind !== kind || (other.schema === null) !== (schema === null));
  if (parts.operations.some(conflicts)) {
    throw new InvalidRequestError(
      `Cannot define "${name}" again. A new definition needs a different "since", must be of the ` +
        "same kind, and must take an input if and only if the first one does",
    );
  }
  return { kind, name, since, schema, handler: handler as Operation["handler"] };
}

/** Returns the newest definition of each name. */
function newestOf({ operations }: MachineParts): Operation[] {
  return operations.filter((one) => one === operations.find(({ name }) => name === one.name));
}

function createClient(parts: MachineParts, proposer: Proposer): unknown {
  const cluster = clusterOf(proposer);
  return Object.fromEntries(
    newestOf(parts).map(({ kind, name, since, schema }) => [
      name,
      async (...args: unknown[]): Promise<unknown> => {
        const request = encodeRequest({ name, since }, schema === null ? null : args.shift());
        const options = args[0] as ProposeOptions | undefined;
        const { result } = kind === "command"
          ? await cluster.propose(request, options)
          : await cluster.query(request, options);
        return decodeResponse(result);
      },
    ]),
  );
}

/** The types of a definition exist only at compile time, so this function is untyped. */
function createDefinition(parts: MachineParts): unknown {
  const add = (kind: Operation["kind"]) => (...args: unknown[]): unknown => {
    const operations = [toOperation(parts, kind, args), ...parts.operations];
    return createDefinition({ ...parts, operations: operations.sort((a, b) => b.since - a.since) });
  };
  const create = (): StateMachine => new TypedMachine(parts);
  return Object.assign(() => create(), {
    command: add("command"),
    query: add("query"),
    create,
    client: (cluster: Proposer) => createClient(parts, cluster),
    encode: Object.fromEntries(
      newestOf(parts).map(({ name, since, schema }) => [
        name,
        (input: unknown) => encodeRequest({ name, since }, schema === null ? null : input),
      ]),
    ),
  });
}

/**
 * Defines a state machine by its initial state and its commands and queries. The library encodes
 * requests, results and snapshots, and infers the types of the client.
 *
 * The state, inputs and results may contain JSON values, `undefined`, `bigint`, `Date`, `Map` and
 * `Set`. A command that stores anything else fails, and the error names the path of the value.
 *
 * @throws {InvalidRequestError} If the initial state contains an unsupported value.
 * @example
 * ```ts
 * import { defineStateMachine, Raft } from "raft";
 * import { z } from "zod";
 *
 * const counter = defineStateMachine({ total: 0 })
 *   .command("add", z.int(), (state, amount) => state.total += amount)
 *   .query("total", (state) => state.total);
 *
 * await using raft = await Raft.start({
 *   nodeId: 1,
 *   dataPath: "data/1",
 *   listen: "127.0.0.1:0",
 *   formation: { kind: "bootstrap" },
 *   stateMachine: counter,
 * });
 * console.log(await counter.client(raft).add(5));
 * ```
 */
export function defineStateMachine<State extends object>(
  initialState: State,
  options: DefinitionOptions<State> = {},
): StateMachineDefinition<State> {
  if (!["object", "array", "map", "set"].includes(kindOf(initialState) ?? "")) {
    throw invalid("the initial state", initialState, "a plain object, an array, a Map or a Set");
  }
  checkOptionNames("defineStateMachine", options, ["versions", "upgrade"]);
  const { versions, upgrade } = options;
  if (upgrade !== undefined && (typeof upgrade !== "function" || versions === undefined)) {
    throw invalid("upgrade", upgrade, 'a function, together with the option "versions"');
  }
  const machine = { machineVersions: versions } as unknown as StateMachine;
  try {
    return createDefinition({
      initialState: encodeState(copyValue(initialState, ["state"], new Map()) as Container),
      operations: [],
      versions: versionsOf(machine) ?? undefined,
      upgrade,
    }) as StateMachineDefinition<State>;
  } catch (error) {
    if (!(error instanceof UnsupportedValueError)) throw error;
    throw new InvalidRequestError(`Cannot use the initial state: ${error.message}`, {
      cause: error,
    });
  }
}
