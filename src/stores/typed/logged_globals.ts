/**
 * Makes `Date`, `Temporal.Now`, `Math.random` and `crypto` return values from the log in a handler.
 *
 * The globals are replaced only during the synchronous call, so other code never sees the
 * replacements. If a handler keeps a replaced function, that function returns real values after the
 * handler has returned.
 *
 * node:crypto and `Intl` have wrappers that stay installed. Outside a handler, these only call the
 * original functions.
 *
 * @module
 */
import { guardCryptoModule } from "../../base/crypto/crypto_guard.ts";
import { redirectRandomFunctions, redirectUuidAndBytes } from "../../base/crypto/crypto_module.ts";
import { type Format, HANDLER_BUILTINS_FORMAT } from "../../base/types.ts";
import { redirectDateTimeFormat } from "./logged_intl.ts";
import { replaceTemporalNow, restoreTemporalNow } from "./logged_temporal.ts";
import { SeededRandom } from "./seeded_random.ts";
import { copyContainers } from "./state/values.ts";

/** The first format in which node:crypto uses the seed, and a development server checks handlers. */
export const DETERMINISM_FORMAT: Format = 14;

/** The clock and the random functions of a handler. The globals of the same names are equivalent. */
export interface HandlerContext {
  /** Returns the cluster's date in milliseconds since 1970. It is constant during a handler. */
  readonly now: () => number;
  /** Like `Math.random()`. */
  readonly random: () => number;
  /** Like `crypto.randomUUID()`. */
  readonly randomUUID: () => string;
  /** Like `crypto.getRandomValues()`. */
  readonly getRandomValues: <Target extends ArrayBufferView>(target: Target) => Target;
}

export interface LoggedValues {
  readonly timeMs: number;
  /** Null in a query, which runs on one node and can use real random numbers. */
  readonly seed: string | null;
  /** True if `structuredClone` accepts views of the state. */
  readonly clonesViews: boolean;
  /** Selects the functions that use these values. An older entry must replay as it first ran. */
  readonly format: Format;
  /** True for a handler that runs on every node. A function that is not deterministic then throws. */
  readonly isReplicated?: true;
}

let current: LoggedValues | null = null;
let generator: SeededRandom | null = null;

function currentSeededRandom(): SeededRandom | null {
  if (current === null || current.seed === null) return null;
  return generator ??= new SeededRandom(current.seed);
}

/** An array that is longer than a key or a token is probably the pool of a library. */
const POOL_BYTES_MIN = 128;

/** The pools that the last call of `withLoggedGlobals` filled. */
let pools: ArrayBufferView[] | null = null;

function fillWithSeededBytes<Target extends ArrayBufferView>(target: Target): Target | undefined {
  const filled = currentSeededRandom()?.fill(target);
  if (filled !== undefined && filled.byteLength >= POOL_BYTES_MIN) (pools ??= []).push(filled);
  return filled;
}

/**
 * Overwrites the large buffers that a handler filled with seeded bytes, using real random bytes.
 * Call this after a handler. A library such as nanoid keeps unused random bytes for later calls.
 * Code outside the handler would otherwise receive the same bytes on every node.
 */
export function refillRandomPools(): void {
  const filled = pools;
  filled?.forEach((pool) => pool.byteLength > 0 && crypto.getRandomValues(pool as never));
  pools = null;
}

/** Returns the object that has the methods of `crypto`. A test may have mocked them. */
function cryptoMethodOwner(): Crypto {
  const { crypto } = globalThis;
  const isOwn = Object.hasOwn(crypto, "randomUUID") || Object.hasOwn(crypto, "getRandomValues");
  return isOwn ? crypto : Object.getPrototypeOf(crypto);
}

interface Globals {
  readonly Date: DateConstructor;
  readonly now: () => number;
  readonly random: () => number;
  readonly randomUUID: Crypto["randomUUID"];
  readonly getRandomValues: Crypto["getRandomValues"];
  readonly structuredClone: typeof structuredClone;
}

function createDeterministicGlobals(real: Globals): Globals {
  const now = (): number => current?.timeMs ?? real.now();
  const LoggedDate: DateConstructor = new Proxy(real.Date, {
    construct: (Real, args, target) =>
      Reflect.construct(
        Real,
        args.length > 0 ? args : [now()],
        target === LoggedDate ? Real : target,
      ),
    apply: (Real) => new Real(now()).toString(),
  });
  const clone = real.structuredClone;
  return {
    Date: LoggedDate,
    now,
    random: () => currentSeededRandom()?.fraction() ?? real.random(),
    randomUUID: () => currentSeededRandom()?.uuid() ?? real.randomUUID.call(crypto),
    getRandomValues:
      ((target: Uint8Array<ArrayBuffer>) =>
        fillWithSeededBytes(target) ?? real.getRandomValues.call(crypto, target)) as never,
    structuredClone: (value, options) =>
      clone(current?.clonesViews ? copyContainers(value) as typeof value : value, options as never),
  };
}

/** The replacements are rebuilt if other code, such as a fake timer library, changes a global. */
let known: { readonly real: Globals; readonly logged: Globals } | null = null;

function areGlobalsInstalled(globals: Globals, methods: Crypto): boolean {
  return globals.Date === Date && globals.now === Date.now && globals.random === Math.random &&
    globals.randomUUID === methods.randomUUID &&
    globals.getRandomValues === methods.getRandomValues &&
    globals.structuredClone === globalThis.structuredClone;
}

function installGlobals(globals: Globals, { Date: RealDate }: Globals, methods: Crypto): void {
  try {
    methods.randomUUID = globals.randomUUID;
    methods.getRandomValues = globals.getRandomValues;
    globalThis.structuredClone = globals.structuredClone;
    RealDate.now = globals.now;
    Math.random = globals.random;
    globalThis.Date = globals.Date;
  } catch {
    // The built-in objects are frozen. The functions of the context still use the log.
  }
}

function hasFormat(format: Format): boolean {
  return current !== null && current.format >= format;
}

// These wrappers are installed as soon as the library loads, because a later module can save a
// function when it loads. On Bun, every named import from "bun" does so.
redirectRandomFunctions(() => hasFormat(HANDLER_BUILTINS_FORMAT) && current!.seed !== null);
guardCryptoModule(() => hasFormat(HANDLER_BUILTINS_FORMAT) && current!.isReplicated === true);
redirectDateTimeFormat(() => hasFormat(HANDLER_BUILTINS_FORMAT) ? current!.timeMs : undefined);

let hasWrappersOfFormat14 = false;

/**
 * In format 14, a function that the application has saved does not use the seed. Its calls would
 * shift the random values of an entry, so these wrappers are installed only for the first handler.
 */
function installWrappersOfFormat14(): void {
  if (hasWrappersOfFormat14) return;
  hasWrappersOfFormat14 = true;
  redirectUuidAndBytes(() => current?.format === DETERMINISM_FORMAT);
}

/** Undoes the replacement of the globals. Null while the real globals are installed. */
let restoreGlobals: (() => void) | null = null;

/** Ends a call of `withLoggedGlobals`. It also completes a call that was interrupted at any point. */
export function leaveLoggedGlobals(): void {
  current = generator = null;
  restoreGlobals?.();
  restoreGlobals = null;
}

/** Calls `work` with the globals replaced. If `values` is null, the globals stay as they are. */
export function withLoggedGlobals<Result>(values: LoggedValues | null, work: () => Result): Result {
  if (values === null || current !== null) return work();
  if (values.format === DETERMINISM_FORMAT) installWrappersOfFormat14();
  const methods = cryptoMethodOwner();
  if (known === null || !areGlobalsInstalled(known.real, methods)) {
    const { randomUUID, getRandomValues } = methods;
    const { structuredClone } = globalThis;
    const { now } = Date;
    const real = { Date, now, random: Math.random, randomUUID, getRandomValues, structuredClone };
    known = { real, logged: createDeterministicGlobals(real) };
  }
  const { real, logged } = known;
  // Libraries compare `value.constructor` with `Date`, and call it to get the current date.
  const { prototype } = real.Date;
  const { constructor } = prototype;
  restoreGlobals = () => {
    if (prototype.constructor !== constructor) prototype.constructor = constructor;
    installGlobals(real, real, methods);
    restoreTemporalNow();
  };
  installGlobals(logged, real, methods);
  replaceTemporalNow();
  if (Date === logged.Date) prototype.constructor = logged.Date;
  current = values;
  pools = null;
  try {
    return work();
  } finally {
    leaveLoggedGlobals();
  }
}

/**
 * Returns a prototype for contexts. Such a context still counts as a plain object without
 * functions, so a handler can store it or return it.
 */
export function contextPrototype(
  functions: object,
  base: object = Object.prototype,
): HandlerContext {
  const prototype = Object.create(null, Object.getOwnPropertyDescriptors(base));
  for (const [name, value] of Object.entries(functions)) {
    Object.defineProperty(prototype, name, { value, writable: true });
  }
  return prototype;
}

export const CONTEXT_PROTOTYPE: HandlerContext = contextPrototype({
  now: () => current?.timeMs ?? Date.now(),
  random: () => currentSeededRandom()?.fraction() ?? Math.random(),
  randomUUID: () => currentSeededRandom()?.uuid() ?? crypto.randomUUID(),
  getRandomValues: (target: ArrayBufferView) =>
    fillWithSeededBytes(target) ?? crypto.getRandomValues(target as never),
});

/** Throws the error that timers, effects, the clock and randomness need data format 10. */
export function refuseUnstamped(): never {
  const message = "Cannot use timers, effects, or the context's clock and randomness before the " +
    "cluster has data format 10: upgrade every node, and let no node hold the format";
  throw Object.assign(new Error(message), { code: "format_too_old" });
}

/** For the entries of a format that has no stamps. Real values would make the replicas differ. */
export const UNSTAMPED_CONTEXT_PROTOTYPE: HandlerContext = contextPrototype({
  now: refuseUnstamped,
  random: refuseUnstamped,
  randomUUID: refuseUnstamped,
  getRandomValues: refuseUnstamped,
});
