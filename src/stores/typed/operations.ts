/**
 * Selects the definition of a command or query for a request, and validates the request's input.
 *
 * @module
 */
import { checkObject } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { MACHINE_VERSION_MIN, type MachineVersion } from "../../base/types.ts";
import type { EffectPolicy } from "../../core/state_machine/machine_agenda.ts";
import { findDroppedField } from "./dropped_input.ts";
import { type LoggedValues, withLoggedGlobals } from "./logged_globals.ts";
import type { Request } from "./messages.ts";
import { type StandardSchema, validate } from "./standard_schema.ts";
import { copyContainers, formatPath } from "./state/values.ts";

/** One definition of a command, query or effect. A name can have one for each version. */
export interface Operation {
  readonly kind: "command" | "query" | "effect";
  readonly name: string;
  readonly since: MachineVersion;
  readonly schema: StandardSchema | null;
  readonly handler: (state: unknown, ...rest: unknown[]) => unknown;
  /** The options of an effect. Its `handler` is the application's async function. */
  readonly effect?: EffectPolicy & { readonly outcome: Operation["handler"] | undefined };
}

/** The leader's own commands (agenda_commands.ts). */
export const INTERNAL: Operation = {
  kind: "command",
  name: "then",
  since: MACHINE_VERSION_MIN,
  schema: null,
  handler: () => {},
};

export const DEFAULT_POLICY: EffectPolicy = {
  attempts: Infinity,
  concurrency: 16,
  timeoutMs: 60_000,
  backoffMs: 500,
  runsInDrill: false,
};

/** Rejects a misspelled option, because ignoring it would change how the log is replayed. */
export function checkOptionNames(
  subject: string,
  options: unknown,
  names: readonly string[],
): void {
  checkObject(`the options of ${subject}`, options);
  const unknown = Object.keys(options as object).find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new InvalidRequestError(
    `Unknown option "${unknown}" for ${subject}: expected one of ${names.join(", ")}`,
  );
}

/** An operation with its validated input. */
export interface ValidatedCall {
  readonly operation: Operation;
  readonly value: unknown;
}

interface OperationSelector {
  readonly kind: Operation["kind"];
  readonly version: MachineVersion;
  /** The date and the seed for the schema. */
  readonly values: LoggedValues | null;
  /** `revalidate` ignores the definitions that this version or an earlier one has replaced. */
  readonly oldestVersion?: MachineVersion;
}

/** The schema of an operation that takes no input. */
const NO_INPUT: StandardSchema = {
  "~standard": {
    validate: (value) => value === null ? { value } : { issues: [{ message: "expected null" }] },
  },
};

function validateInput(
  { schema }: Operation,
  input: unknown,
  values: LoggedValues | null,
): ReturnType<typeof validate> {
  if (schema === null) return validate(NO_INPUT, input);
  return withLoggedGlobals(values, () => validate(schema, input));
}

/** All methods throw an error that describes the problem if a request is not acceptable. */
export class OperationTable {
  readonly #definitions: readonly Operation[];

  /** `all` is sorted by `since`, newest first. */
  constructor(all: readonly Operation[]) {
    this.#definitions = all;
  }

  get hasEffects(): boolean {
    return this.#definitions.some(({ kind }) => kind === "effect");
  }

  /** Returns the active definition of a name. */
  find(name: string, { kind, version }: Omit<OperationSelector, "values">): Operation {
    const isActive = (one: Operation): boolean => one.kind === kind && one.since <= version;
    const found = this.#definitions.find((operation) =>
      operation.name === name && isActive(operation)
    );
    if (found !== undefined) return found;
    const names = [...new Set(this.#definitions.filter(isActive).map(({ name }) => name))]
      .reverse();
    throw new Error(
      `unknown ${kind} ${JSON.stringify(name)}, expected one of: ${names.join(", ")}`,
    );
  }

  /** Validates a new request. The returned value may share objects with the schema's defaults. */
  validateRequest({ name, input, since }: Request, selection: OperationSelector): ValidatedCall {
    const { kind, version, values } = selection;
    const operation = this.find(name, selection);
    const isNewer = since > version;
    // Some schema libraries modify their input, which the search for dropped fields still needs.
    const result = validateInput(operation, isNewer ? copyContainers(input) : input, values);
    if ("problem" in result) throw new Error(`the ${kind} "${name}" is invalid: ${result.problem}`);
    if (!isNewer) return { operation, value: result.value };
    // With the same seed, a library such as nanoid would refill its pool with bytes that it has used.
    const trial = values?.seed ? { ...values, seed: `${values.seed}/trial` } : values;
    const dropped = findDroppedField(
      input,
      result.value,
      (other) => validateInput(operation, other, trial),
    );
    if (dropped === null) return { operation, value: result.value };
    throw new Error(
      `the ${kind} "${name}" was made for version ${since}, and the active version ${version} ` +
        `would ignore ${formatPath(dropped)}`,
    );
  }

  /**
   * Validates a logged command whose entry has no output of the schema. It also tries older
   * definitions, because the version may have changed since the leader validated the command.
   */
  revalidate(
    { name, input }: Pick<Request, "name" | "input">,
    selection: OperationSelector,
  ): ValidatedCall {
    const { kind, since } = this.find(name, selection);
    let problem: string | undefined;
    for (const operation of this.#definitions) {
      if (operation.name !== name || operation.kind !== kind || operation.since > since) continue;
      const result = validateInput(operation, input, selection.values);
      // A schema may return the same default object for every command. If a handler modified that
      // object, a restarted node would see a different default than the other nodes.
      if ("value" in result) return { operation, value: copyContainers(result.value) };
      problem ??= result.problem;
      if (operation.since <= (selection.oldestVersion ?? 0)) break;
    }
    throw new Error(`the ${kind} "${name}" is invalid: ${problem}`);
  }
}
