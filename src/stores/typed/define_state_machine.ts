/**
 * The public API of typed state machines: a builder for the definition, and the client for it.
 *
 * @module
 */
import { checkNumber, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { MACHINE_VERSION_MIN, ONE_MACHINE_VERSION } from "../../base/types.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { declaredVersions } from "../../core/state_machine/versioned_state_machine.ts";
import { clusterClientOf, type ProposeOptions, type Proposer } from "../../client/proposer.ts";
import { watchOpenerOf } from "../../client/watch_opener.ts";
import type { DefinitionOptions, StateMachineDefinition } from "./definition.ts";
import { decodeResponse, encodeRequest } from "./messages.ts";
import { checkOptionNames, DEFAULT_POLICY, type Operation } from "./operations.ts";
import type { StandardSchema } from "./standard_schema.ts";
import { encodeState } from "./state/state_snapshot.ts";
import { type SubscribeOptions, Subscription } from "../../client/subscription.ts";
import { copyValue } from "./state/transaction.ts";
import { type MachineParts, TypedMachine } from "./typed_machine.ts";
import { type Container, kindOf, UnsupportedValueError } from "./state/values.ts";

/** Runtimes cannot wait much longer with one timer. */
const DELAY_RANGE = { min: 1, max: 14 * 24 * 3_600_000 };

function isSynchronous(handler: unknown): boolean {
  return Object.prototype.toString.call(handler) === "[object Function]";
}

function parseEffectOptions(name: string, options: object): NonNullable<Operation["effect"]> {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const effect = { ...DEFAULT_POLICY, outcome: undefined, ...Object.fromEntries(given) };
  const { attempts, concurrency, timeoutMs, backoffMs, runsInDrill, outcome } = effect;
  checkNumber(`"attempts" of "${name}"`, attempts, { min: 1, isInteger: attempts !== Infinity });
  checkNumber(`"concurrency" of "${name}"`, concurrency, { min: 1, isInteger: true });
  checkNumber(`"timeoutMs" of "${name}"`, timeoutMs, DELAY_RANGE);
  checkNumber(`"backoffMs" of "${name}"`, backoffMs, DELAY_RANGE);
  if (typeof runsInDrill !== "boolean") {
    throw invalidArgument(`"runsInDrill" of "${name}"`, runsInDrill, "true or false");
  }
  if (outcome !== undefined && !isSynchronous(outcome)) {
    throw invalidArgument(`"outcome" of "${name}"`, outcome, "a function that is not async");
  }
  return effect;
}

function withVersion(parts: MachineParts, version: unknown, migrate: unknown): MachineParts {
  const { oldest, newest } = parts.versions ?? ONE_MACHINE_VERSION;
  if (version !== newest + 1) throw invalidArgument("the next version", version, `${newest + 1}`);
  if (!isSynchronous(migrate)) {
    throw invalidArgument("the migration", migrate, "a function that is not async");
  }
  const migrations = new Map(parts.migrations).set(version, migrate as Operation["handler"]);
  return { ...parts, versions: { oldest, newest: version }, migrations };
}

/** Validates the arguments of `command`, `query` or `effect`. */
function toOperation(parts: MachineParts, kind: Operation["kind"], args: unknown[]): Operation {
  const [name, ...rest] = args;
  // A client with a method named "then" would be mistaken for a promise.
  if (typeof name !== "string" || name === "" || name === "then") {
    throw invalidArgument(`the name of the ${kind}`, name, 'a non-empty string other than "then"');
  }
  const schema = "~standard" in Object(rest[0]) ? rest.shift() as StandardSchema : null;
  const [handler, options = {}] = rest;
  if (typeof handler !== "function") {
    throw invalidArgument(
      `the handler of "${name}"`,
      handler,
      "a function, after an optional schema",
    );
  }
  const isEffect = kind === "effect";
  if (isEffect && schema === null) {
    throw invalidArgument(`the schema of "${name}"`, handler, "a schema");
  }
  const effectNames = isEffect ? ["outcome", ...Object.keys(DEFAULT_POLICY)] : [];
  checkOptionNames(`"${name}"`, options, ["since", ...effectNames]);
  const min = Math.max(MACHINE_VERSION_MIN, ...parts.migrations.keys());
  const { since = min } = options as Partial<Operation>;
  const max = parts.versions?.newest ?? MACHINE_VERSION_MIN;
  checkNumber(`"since" of "${name}" (at most versions.newest)`, since, {
    min,
    max,
    isInteger: true,
  });
  const conflicts = (other: Operation): boolean =>
    other.name === name && (other.kind === "effect") === isEffect &&
    (other.since === since || other.kind !== kind || (other.schema === null) !== (schema === null));
  if (parts.operations.some(conflicts)) {
    throw new InvalidRequestError(
      `Cannot define "${name}" again. A new definition needs a different "since", must be of the ` +
        "same kind, and must take an input if and only if the first one does",
    );
  }
  const operation = { kind, name, since, schema, handler: handler as Operation["handler"] };
  return isEffect
    ? { ...operation, effect: parseEffectOptions(name, options as object) }
    : operation;
}

/** Returns the newest definition of each command and query. */
function newestOperations(parts: MachineParts): Operation[] {
  const operations = parts.operations.filter(({ kind }) => kind !== "effect");
  return operations.filter((one) => one === operations.find(({ name }) => name === one.name));
}

function createClient(parts: MachineParts, proposer: Proposer): unknown {
  const cluster = clusterClientOf(proposer);
  const client = Object.fromEntries(
    newestOperations(parts).map(({ kind, name, since, schema }) => [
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
  for (const operation of newestOperations(parts)) {
    if (operation.kind !== "query") continue;
    const subscribe = (...args: unknown[]): Subscription<unknown> => {
      const request = encodeRequest(operation, operation.schema === null ? null : args.shift());
      const encoded = { query: request, decode: decodeResponse };
      const options = args[0] as SubscribeOptions | undefined;
      return new Subscription(watchOpenerOf(cluster), encoded, options);
    };
    Object.assign(client[operation.name]!, { subscribe });
  }
  return client;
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
    effect: add("effect"),
    version: (version: unknown, migrate: unknown = () => {}) =>
      createDefinition(withVersion(parts, version, migrate)),
    create,
    client: (cluster: Proposer) => createClient(parts, cluster),
    encode: Object.fromEntries(
      newestOperations(parts).map(({ name, since, schema }) => [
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
 * A handler works on a view of the state. A stored `Date` is read-only, and an object inherits no
 * properties. docs/reference/typed-state.md lists all differences from plain JavaScript.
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
    throw invalidArgument(
      "the initial state",
      initialState,
      "a plain object, an array, a Map or a Set",
    );
  }
  checkOptionNames("defineStateMachine", options, ["versions", "upgrade"]);
  const { versions, upgrade } = options;
  if (upgrade !== undefined && (typeof upgrade !== "function" || versions === undefined)) {
    throw invalidArgument("upgrade", upgrade, 'a function, together with the option "versions"');
  }
  const machine = { machineVersions: versions } as unknown as StateMachine;
  try {
    const copy = copyValue(initialState, ["state"], { copies: new Map(), isStrict: false });
    return createDefinition({
      initialState: encodeState(copy as Container),
      operations: [],
      versions: declaredVersions(machine) ?? undefined,
      upgrade,
      migrations: new Map(),
    }) as StateMachineDefinition<State>;
  } catch (error) {
    if (!(error instanceof UnsupportedValueError)) throw error;
    throw new InvalidRequestError(`Cannot use the initial state: ${error.message}`, {
      cause: error,
    });
  }
}
