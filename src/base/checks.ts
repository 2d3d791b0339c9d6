/**
 * Run-time validation of the arguments that an application passes to the library. An invalid value
 * would otherwise cause a failure much later, in unrelated code. The `check…` functions throw an
 * `InvalidRequestError`.
 *
 * @module
 */
import { splitAddress } from "./address.ts";
import { counted } from "./text/counted.ts";
import { InvalidRequestError } from "./errors.ts";
import {
  ANY_ID,
  type Bytes,
  type BytesOrText,
  MEMBER_ACTIONS,
  type MemberChange,
  type MemberChangeRequest,
  type NodeId,
} from "./types.ts";
import { redactTokens } from "./text/without_tokens.ts";

const CONSISTENCIES = ["linearizable", "lease", "stale"];

const encoder = new TextEncoder();

/** Both bounds are inclusive. */
export interface NumberRange {
  readonly min: number;
  readonly max?: number;
  readonly isInteger?: boolean;
}

/**
 * True if `value` is a Uint8Array, even one from another JavaScript realm, as some test runners
 * create.
 */
export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array ||
    Object.prototype.toString.call(value) === "[object Uint8Array]";
}

/** Describes a value briefly for an error message, for example `NaN`, `"text"` or `a promise`. */
export function describeValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(redactTokens(value.slice(0, 64)));
  if (value === null || typeof value !== "object") return String(value);
  if (isBytes(value)) return `a Uint8Array of ${counted(value.length, "byte")}`;
  if (typeof (value as { then?: unknown }).then === "function") return "a promise";
  return Array.isArray(value) ? "an array" : `an object (${value.constructor?.name ?? "no class"})`;
}

export function checkNumber(name: string, value: unknown, range: NumberRange): void {
  const { min, max = Infinity, isInteger = false } = range;
  const isInRange = typeof value === "number" && value >= min && value <= max;
  if (isInRange && (!isInteger || Number.isSafeInteger(value))) return;
  const what = isInteger ? "an integer" : "a number";
  const span = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
  throw invalidArgument(name, value, `${what} ${span}`);
}

export function checkEnum(name: string, value: unknown, allowed: readonly string[]): void {
  if (typeof value === "string" && allowed.includes(value)) return;
  const last = allowed.at(-1);
  throw invalidArgument(
    name,
    value,
    `${allowed.slice(0, -1).map(quote).join(", ")} or ${quote(last!)}`,
  );
}

/** Throws an `InvalidRequestError` unless `value` is a non-negative integer. */
export function checkIndex(name: string, value: unknown): void {
  checkNumber(name, value, { min: 0, isInteger: true });
}

export function checkText(name: string, value: unknown): void {
  if (typeof value !== "string") throw invalidArgument(name, value, "a string");
}

export function checkObject(name: string, value: unknown, expected: string = "an object"): void {
  if (typeof value !== "object" || value === null) throw invalidArgument(name, value, expected);
}

/** The option names that a library call accepts. The lists are in client/known_options.ts. */
export interface KnownOptions {
  readonly callName: string;
  readonly names: ReadonlySet<string>;
  /** Reports an unknown option. It logs a warning, or throws if the option is unsafe to ignore. */
  report(name: string, options: Readonly<Record<string, unknown>>): void;
}

/** Reports each option that the call does not accept, such as a misspelled one. */
export function reportUnknownOptions(options: object, known: KnownOptions): void {
  checkObject("the options", options);
  for (const name in options) {
    if (!known.names.has(name)) known.report(name, options as Record<string, unknown>);
  }
}

/**
 * Validates `timeoutMs` and `signal`. With `known`, also reports the options that the call does not
 * accept.
 */
export function checkOptions(
  options: { readonly timeoutMs?: number; readonly signal?: AbortSignal | undefined },
  known?: KnownOptions,
): void {
  if (known === undefined) checkObject("the options", options);
  else reportUnknownOptions(options, known);
  // Accept null as well as undefined, as the options of `fetch` do.
  const timeoutMs = options.timeoutMs ?? 0;
  if (typeof timeoutMs !== "number" || Number.isNaN(timeoutMs)) {
    throw invalidArgument("timeoutMs", timeoutMs, "a number of milliseconds");
  }
  const signal = options.signal ?? null;
  if (signal !== null && typeof signal.aborted !== "boolean") {
    throw invalidArgument("signal", signal, "an AbortSignal");
  }
}

/** Throws an `InvalidRequestError` unless `value` is an object that has all the `methods`. */
export function checkMethods(name: string, value: unknown, methods: readonly string[]): void {
  checkObject(name, value);
  for (const method of methods) {
    const found = (value as Record<string, unknown>)[method];
    if (typeof found === "function") continue;
    const what = describeValue(found);
    throw new InvalidRequestError(`Cannot use ${name}: ${method} is ${what}, expected a function`);
  }
}

export function checkBytes(name: string, value: unknown): void {
  if (!isBytes(value)) throw invalidArgument(name, value, "a Uint8Array");
}

/** Encodes a string as UTF-8. Returns bytes unchanged, and throws for any other value. */
export function toBytes(value: BytesOrText): Uint8Array {
  if (typeof value === "string") return encodeShortAscii(value) ?? encoder.encode(value);
  if (isBytes(value)) return value;
  throw invalidArgument("a key or a value", value, "a string or a Uint8Array");
}

/** Up to this length, a loop is about ten times faster than TextEncoder on V8. */
const SHORT_TEXT_BYTES_MAX = 64;

function encodeShortAscii(text: string): Uint8Array | null {
  if (text.length > SHORT_TEXT_BYTES_MAX) return null;
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return null;
    bytes[at] = code;
  }
  return bytes;
}

export function checkAddress(name: string, value: unknown): void {
  if (typeof value !== "string" || splitAddress(value) === null) {
    throw invalidArgument(name, value, "HOST:PORT");
  }
}

/**
 * Copies bytes from the application, which may reuse its buffer before they are sent. `slice` would
 * not work, because `Buffer.slice` shares memory.
 */
export function copyBytes(name: string, value: Uint8Array): Bytes {
  checkBytes(name, value);
  return new Uint8Array(value);
}

/** Throws an `InvalidRequestError` unless `value` is a non-empty array. */
export function checkList(name: string, value: unknown): void {
  if (!Array.isArray(value) || value.length === 0) {
    const found = Array.isArray(value) ? "it is empty" : describeValue(value);
    throw new InvalidRequestError(`Cannot use ${name}: ${found}, expected a non-empty array`);
  }
}

export function invalidArgument(
  name: string,
  value: unknown,
  expected: string,
): InvalidRequestError {
  return new InvalidRequestError(
    `Cannot use ${name} ${describeValue(value)}: expected ${expected}`,
  );
}

function quote(word: string): string {
  return `"${word}"`;
}

/** Validates the options `consistency` and `maxAgeMs` of a read. */
export function checkFreshness(
  freshness: { readonly consistency?: string; readonly maxAgeMs?: number },
): void {
  const { consistency, maxAgeMs } = freshness;
  if (consistency !== undefined) checkEnum("consistency", consistency, CONSISTENCIES);
  if (maxAgeMs !== undefined) checkNumber("maxAgeMs", maxAgeMs, { min: 0 });
}

/**
 * Validates the changes, and returns them with an omitted `address` or `instanceId` set to the
 * empty string.
 */
export function checkMemberChanges(changes: readonly MemberChangeRequest[]): MemberChange[] {
  if (!Array.isArray(changes)) throw invalidArgument("changes", changes, "an array");
  return changes.map((change: MemberChangeRequest) => {
    checkObject("a change", change, 'an object such as { action: "remove", id: 3 }');
    const { action, id, address = "", instanceId = "" } = change;
    checkEnum("the action of a change", action, MEMBER_ACTIONS);
    const min = instanceId === "" ? 1 : ANY_ID;
    checkNumber("the id of a member", id, { min, isInteger: true });
    if (address !== "") checkAddress("the address of a member", address);
    if (instanceId !== "" && !/^[0-9a-f]{32}$/.test(instanceId)) {
      throw invalidArgument("the instanceId of a member", instanceId, "32 hexadecimal digits");
    }
    return { action, id, address, instanceId };
  });
}

/** Validates the target of a leadership transfer. Null selects the most up-to-date voter. */
export function checkTransferTarget(target: NodeId | null): void {
  if (target !== null) checkNumber("target", target, { min: 1, isInteger: true });
}
