/**
 * The sequential model of one key of the key-value store, for the linearizability checker.
 *
 * Every write gives the key a revision larger than all earlier revisions. After a write with an
 * unknown outcome, the model knows only a lower bound for the revision, until a later response
 * shows the exact value. In a condition, an absent key has revision 0.
 *
 * @module
 */
import { assert, unreachable } from "../../../base/assert.ts";
import type { SequentialModel } from "./linearizability.ts";

/** The condition of a conditional write. The write is applied only if the condition holds. */
export type KeyValueCondition =
  | { readonly kind: "revision"; readonly revision: number }
  | { readonly kind: "value"; readonly value: string }
  | { readonly kind: "absent" }
  | { readonly kind: "present" };

/** A client's request for one key. */
export type KeyValueInput =
  | { readonly kind: "get" }
  | { readonly kind: "put"; readonly value: string; readonly condition?: KeyValueCondition }
  | { readonly kind: "delete"; readonly condition?: KeyValueCondition }
  /** Adds `by` to a decimal integer value. An absent key counts as 0. */
  | { readonly kind: "increment"; readonly by: number };

/** The value and revision of a key as shown in a response, or null if the key is absent. */
export type KeyValueSeen = { readonly value: string; readonly revision: number } | null;

/** The response that a client received. Optional fields are checked only if they are present. */
export type KeyValueOutput =
  /** The response to a get of an existing key. */
  | { readonly kind: "found"; readonly value: string; readonly revision?: number }
  /** The response to a get or a delete of a key that does not exist. */
  | { readonly kind: "absent" }
  /**
   * The response to a put. `created` is true if the key was absent. `previous` is the key's state
   * before the put.
   */
  | {
    readonly kind: "written";
    readonly revision?: number;
    readonly created?: boolean;
    readonly previous?: KeyValueSeen;
  }
  /** The response to a delete of an existing key. */
  | { readonly kind: "deleted"; readonly revision?: number }
  /** The response to an increment. */
  | { readonly kind: "incremented"; readonly value: number; readonly revision?: number }
  /**
   * The write changed nothing, because its condition did not hold or the value to increment is not
   * a number.
   */
  | { readonly kind: "refused"; readonly current?: KeyValueSeen };

/** The model's state for one key. */
export interface KeyValueState {
  /** The value, or null if the key is absent. */
  readonly value: string | null;
  /**
   * The revision of the value. Null if the key is absent or no response has shown the revision yet.
   */
  readonly revision: number | null;
  /** The largest revision that any response has shown. Future and unknown revisions are larger. */
  readonly revisionFloor: number;
}

const DECIMAL_INTEGER = /^(?:0|-?[1-9][0-9]{0,15})$/;

type Call = { input: KeyValueInput; output: KeyValueOutput | null };

/** The sequential model of one key of the key-value store. Pass it to `checkLinearizability`. */
export const keyValueModel: SequentialModel<KeyValueState, KeyValueInput, KeyValueOutput> = {
  initial: { value: null, revision: null, revisionFloor: 0 },
  step: applyCall,
  fingerprint: ({ value, revision, revisionFloor }) =>
    `${revision ?? "?"} ${revisionFloor} ${value === null ? "" : `=${value}`}`,
  isReadOnly: ({ input, output }) =>
    input.kind === "get" || output?.kind === "refused" || output?.kind === "absent",
  rankOf,
  describe: ({ input, output }) => `${describeInput(input)} → ${describeOutput(output)}`,
  describeState: ({ value, revision, revisionFloor }) => {
    const known = revision ?? `unknown, above ${revisionFloor}`;
    return value === null ? "absent" : `${JSON.stringify(value)} (revision ${known})`;
  },
};

/** A write ranks at its revision. A response that only shows a revision ranks just after it. */
function rankOf(output: KeyValueOutput): number | null {
  if (output.kind === "absent") return null;
  const revision = output.kind === "refused" ? output.current?.revision : output.revision;
  if (revision === undefined) return null;
  return output.kind === "found" || output.kind === "refused" ? revision + 0.5 : revision;
}

function applyCall(state: KeyValueState, call: Call): KeyValueState | null {
  const { input, output } = call;
  assert(
    state.revision === null || state.revision <= state.revisionFloor,
    "the revision is above revisionFloor",
  );
  assert(state.value !== null || state.revision === null, "an absent key has a revision");
  if (input.kind === "get") return output === null ? null : applyGet(state, output);
  if (output?.kind === "refused") {
    return applyRefusedWrite(state, { input, current: output.current });
  }
  if (output?.kind === "written") {
    if ((output.created ?? state.value === null) !== (state.value === null)) return null;
  }
  const before = output?.kind === "written" ? refineWithResponse(state, output.previous) : state;
  const pinned = before === null ? null : assumeConditionHolds(before, input);
  if (pinned === null) return null;
  switch (input.kind) {
    case "put":
      if (output !== null && output.kind !== "written") return null;
      return stateAfterWrite(pinned, { value: input.value, revision: output?.revision });
    case "delete":
      if (output?.kind === "absent") return pinned.value === null ? pinned : null;
      if (pinned.value === null || (output !== null && output.kind !== "deleted")) return null;
      return stateAfterWrite(pinned, { value: null, revision: output?.revision });
    case "increment": {
      const sum = incrementedValue(pinned, input.by);
      if (sum === null || (output !== null && output.kind !== "incremented")) return null;
      if (output !== null && output.value !== sum) return null;
      return stateAfterWrite(pinned, { value: String(sum), revision: output?.revision });
    }
    default:
      return unreachable(input);
  }
}

/** Returns the next state, or null if the write could not have been refused in this state. */
function applyRefusedWrite(
  state: KeyValueState,
  refusal: { input: KeyValueInput; current: KeyValueSeen | undefined },
): KeyValueState | null {
  const { input, current } = refusal;
  assert(input.kind !== "get", "a get was refused");
  const seen = refineWithResponse(state, current);
  if (seen === null) return null;
  const refused = input.kind === "increment"
    ? incrementedValue(seen, input.by) === null
    : conditionHolds(seen, input.condition) !== true;
  return refused ? seen : null;
}

/** Refines the state with what a response showed. Returns null on a contradiction. */
function refineWithResponse(
  state: KeyValueState,
  seen: KeyValueSeen | undefined,
): KeyValueState | null {
  if (seen === undefined) return state;
  if (seen === null) return state.value === null ? state : null;
  return seen.value === state.value ? withRevision(state, seen.revision) : null;
}

/** Returns the state after a get with this response, or null if the response is impossible. */
function applyGet(state: KeyValueState, output: KeyValueOutput): KeyValueState | null {
  if (output.kind === "absent") return state.value === null ? state : null;
  if (output.kind !== "found" || output.value !== state.value) return null;
  return output.revision === undefined ? state : withRevision(state, output.revision);
}

/** Refines the state with the exact revision. Returns null if that revision is impossible. */
function withRevision(state: KeyValueState, revision: number): KeyValueState | null {
  if (state.revision !== null) return state.revision === revision ? state : null;
  if (revision <= state.revisionFloor) return null;
  return { value: state.value, revision, revisionFloor: revision };
}

/** Evaluates a condition. Returns null if the result depends on an unknown revision. */
function conditionHolds(
  state: KeyValueState,
  condition: KeyValueCondition | undefined,
): boolean | null {
  if (condition === undefined) return true;
  switch (condition.kind) {
    case "absent":
      return state.value === null;
    case "present":
      return state.value !== null;
    case "value":
      return state.value === condition.value;
    case "revision":
      if (state.value === null) return condition.revision === 0;
      if (state.revision !== null) return state.revision === condition.revision;
      return condition.revision > state.revisionFloor ? null : false;
    default:
      return unreachable(condition);
  }
}

/**
 * Refines the state by assuming that the write's condition holds. Returns null if it cannot hold.
 */
function assumeConditionHolds(state: KeyValueState, input: KeyValueInput): KeyValueState | null {
  const condition = input.kind === "put" || input.kind === "delete" ? input.condition : undefined;
  const holds = conditionHolds(state, condition);
  if (holds === false) return null;
  // If the key's revision is unknown, assume that it equals the revision in the condition.
  return holds === null && condition?.kind === "revision"
    ? withRevision(state, condition.revision)
    : state;
}

function stateAfterWrite(
  state: KeyValueState,
  write: { value: string | null; revision: number | undefined },
): KeyValueState | null {
  const { value, revision } = write;
  const floor = state.revisionFloor;
  if (revision === undefined) return { value, revision: null, revisionFloor: floor };
  if (revision <= floor) return null;
  return { value, revision: value === null ? null : revision, revisionFloor: revision };
}

/** Returns null if the value is not an integer or the sum is not a safe integer. */
function incrementedValue(state: KeyValueState, by: number): number | null {
  const number = state.value === null ? 0 : Number(state.value);
  const isNumber = state.value === null || DECIMAL_INTEGER.test(state.value);
  return isNumber && Number.isSafeInteger(number + by) ? number + by : null;
}

function describeInput(input: KeyValueInput): string {
  switch (input.kind) {
    case "get":
      return "get";
    case "put":
      return `put ${JSON.stringify(input.value)}${describeCondition(input.condition)}`;
    case "delete":
      return `delete${describeCondition(input.condition)}`;
    case "increment":
      return `increment by ${input.by}`;
    default:
      return unreachable(input);
  }
}

function describeCondition(condition: KeyValueCondition | undefined): string {
  if (condition === undefined) return "";
  if (condition.kind === "revision") return ` if revision is ${condition.revision}`;
  if (condition.kind === "value") return ` if value is ${JSON.stringify(condition.value)}`;
  return ` if ${condition.kind}`;
}

function describeOutput(output: KeyValueOutput | null): string {
  if (output === null) return "outcome unknown";
  const revision = "revision" in output && output.revision !== undefined
    ? ` (revision ${output.revision})`
    : "";
  if (output.kind === "found") return `${JSON.stringify(output.value)}${revision}`;
  if (output.kind === "incremented") return `${output.value}${revision}`;
  return `${output.kind}${revision}`;
}
