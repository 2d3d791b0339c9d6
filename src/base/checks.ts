/**
 * Run-time validation of the values that a program hands in. The program's types are gone when it
 * runs, and a value that is none of them does its harm much later and far away: a time-out that is
 * no number never ends.
 *
 * @module
 */
import { splitAddress } from "./address.ts";
import { counted } from "./counted.ts";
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

const CONSISTENCIES = ["linearizable", "lease", "stale"];

const encoder = new TextEncoder();

/** What a number may be. */
export interface NumberRange {
  readonly min: number;
  /** Infinity unless given. */
  readonly max?: number;
  readonly isInteger?: boolean;
}

/** Whether a value is bytes, also of another realm, as test runners have them. */
export function isBytes(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array ||
    Object.prototype.toString.call(value) === "[object Uint8Array]";
}

/** A value in few words, for a message: `NaN`, `"text"`, `a promise`. */
export function describeValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, 64));
  if (value === null || typeof value !== "object") return String(value);
  if (isBytes(value)) return `a Uint8Array of ${counted(value.length, "byte")}`;
  if (typeof (value as { then?: unknown }).then === "function") return "a promise";
  return Array.isArray(value) ? "an array" : `an object (${value.constructor?.name ?? "no class"})`;
}

/**
 * Refuses what is no number of a range.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkNumber(name: string, value: unknown, range: NumberRange): void {
  const { min, max = Infinity, isInteger = false } = range;
  const isInRange = typeof value === "number" && value >= min && value <= max;
  if (isInRange && (!isInteger || Number.isSafeInteger(value))) return;
  const what = isInteger ? "an integer" : "a number";
  const span = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
  throw invalid(name, value, `${what} ${span}`);
}

/**
 * Refuses what is none of some words.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkWord(name: string, value: unknown, words: readonly string[]): void {
  if (typeof value === "string" && words.includes(value)) return;
  const last = words.at(-1);
  throw invalid(name, value, `${words.slice(0, -1).map(quote).join(", ")} or ${quote(last!)}`);
}

/**
 * Refuses what can be no index, and no number of things.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkIndex(name: string, value: unknown): void {
  checkNumber(name, value, { min: 0, isInteger: true });
}

/**
 * Refuses what is no text.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkText(name: string, value: unknown): void {
  if (typeof value !== "string") throw invalid(name, value, "a string");
}

/**
 * Refuses what has no fields; `wanted` says what it should be.
 *
 * @throws {InvalidRequestError} If it has none.
 */
export function checkObject(name: string, value: unknown, wanted: string = "an object"): void {
  if (typeof value !== "object" || value === null) throw invalid(name, value, wanted);
}

/** The options that a call takes: client/known_options.ts has them. */
export interface KnownOptions {
  /** How messages name the call. */
  readonly call: string;
  readonly names: ReadonlySet<string>;
  /** Tells of an option that is none of them: by a warning, or by throwing. */
  tell(name: string, options: Readonly<Record<string, unknown>>): void;
}

/**
 * Tells of options that a call does not take, such as misspelt ones.
 *
 * @throws {InvalidRequestError} If they are no object, or one must not be passed over.
 */
export function checkNames(options: object, known: KnownOptions): void {
  checkObject("the options", options);
  for (const name in options) {
    if (!known.names.has(name)) known.tell(name, options as Record<string, unknown>);
  }
}

/**
 * Refuses the options of a request where they are none, or hold a time or a signal that never ends
 * it.
 *
 * @throws {InvalidRequestError} If that is so.
 */
export function checkOptions(
  options: { readonly timeoutMs?: number; readonly signal?: AbortSignal | undefined },
  known?: KnownOptions,
): void {
  if (known === undefined) checkObject("the options", options);
  else checkNames(options, known);
  // Those of fetch may be null as well.
  const timeoutMs = options.timeoutMs ?? 0;
  if (typeof timeoutMs !== "number" || Number.isNaN(timeoutMs)) {
    throw invalid("timeoutMs", timeoutMs, "a number of milliseconds");
  }
  const signal = options.signal ?? null;
  if (signal !== null && typeof signal.aborted !== "boolean") {
    throw invalid("signal", signal, "an AbortSignal");
  }
}

/**
 * Refuses an object without these methods.
 *
 * @throws {InvalidRequestError} If one of them is missing.
 */
export function checkMethods(name: string, value: unknown, methods: readonly string[]): void {
  checkObject(name, value);
  for (const method of methods) {
    const found = (value as Record<string, unknown>)[method];
    if (typeof found === "function") continue;
    const what = describeValue(found);
    throw new InvalidRequestError(`Cannot use ${name}: ${method} is ${what}, expected a function`);
  }
}

/**
 * Refuses what is no bytes.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkBytes(name: string, value: unknown): void {
  if (!isBytes(value)) throw invalid(name, value, "a Uint8Array");
}

/**
 * The bytes of a key or a value.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function toBytes(value: BytesOrText): Uint8Array {
  if (typeof value === "string") return shortAscii(value) ?? encoder.encode(value);
  if (isBytes(value)) return value;
  throw invalid("a key or a value", value, "a string or a Uint8Array");
}

/** V8 makes an array of up to so many bytes in a tenth of the time that its encoder takes. */
const SHORT_TEXT_BYTES_MAX = 64;

/** The bytes of a text as most keys are; null for any other. */
function shortAscii(text: string): Uint8Array | null {
  if (text.length > SHORT_TEXT_BYTES_MAX) return null;
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return null;
    bytes[at] = code;
  }
  return bytes;
}

/**
 * Refuses what is no HOST:PORT.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkAddress(name: string, value: unknown): void {
  if (typeof value !== "string" || splitAddress(value) === null) {
    throw invalid(name, value, "HOST:PORT");
  }
}

/**
 * Takes bytes over from a program, which may use their memory again before they are sent.
 *
 * @returns A copy. That of a Buffer too, whose own `slice` shares its memory.
 * @throws {InvalidRequestError} If it is none.
 */
export function takeBytes(name: string, value: Uint8Array): Bytes {
  checkBytes(name, value);
  return new Uint8Array(value);
}

/**
 * Refuses what is no array, or an empty one.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkList(name: string, value: unknown): void {
  if (!Array.isArray(value) || value.length === 0) {
    const found = Array.isArray(value) ? "it is empty" : describeValue(value);
    throw new InvalidRequestError(`Cannot use ${name}: ${found}, expected a non-empty array`);
  }
}

/** The error for a value that cannot be used. */
export function invalid(name: string, value: unknown, wanted: string): InvalidRequestError {
  return new InvalidRequestError(`Cannot use ${name} ${describeValue(value)}: expected ${wanted}`);
}

function quote(word: string): string {
  return `"${word}"`;
}

/**
 * Refuses what says nothing of how fresh a read must be.
 *
 * @throws {InvalidRequestError} If a field cannot be meant.
 */
export function checkFreshness(
  freshness: { readonly consistency?: string; readonly maxAgeMs?: number },
): void {
  const { consistency, maxAgeMs } = freshness;
  if (consistency !== undefined) checkWord("consistency", consistency, CONSISTENCIES);
  if (maxAgeMs !== undefined) checkNumber("maxAgeMs", maxAgeMs, { min: 0 });
}

/**
 * Refuses changes of members that cannot be meant.
 *
 * @returns The changes, with all that was left out of them as empty.
 * @throws {InvalidRequestError} If there is one.
 */
export function checkMemberChanges(changes: readonly MemberChangeRequest[]): MemberChange[] {
  if (!Array.isArray(changes)) throw invalid("changes", changes, "an array");
  return changes.map((change: MemberChangeRequest) => {
    checkObject("a change", change, 'an object such as { action: "remove", id: 3 }');
    const { action, id, address = "", instanceId = "" } = change;
    checkWord("the action of a change", action, MEMBER_ACTIONS);
    const min = instanceId === "" ? 1 : ANY_ID;
    checkNumber("the id of a member", id, { min, isInteger: true });
    if (address !== "") checkAddress("the address of a member", address);
    if (instanceId !== "" && !/^[0-9a-f]{32}$/.test(instanceId)) {
      throw invalid("the instanceId of a member", instanceId, "32 hexadecimal digits");
    }
    return { action, id, address, instanceId };
  });
}

/**
 * Refuses a node to lead that cannot be meant; null is whoever is furthest.
 *
 * @throws {InvalidRequestError} If it is none.
 */
export function checkTarget(target: NodeId | null): void {
  if (target !== null) checkNumber("target", target, { min: 1, isInteger: true });
}
