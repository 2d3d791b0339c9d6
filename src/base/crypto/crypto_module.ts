/**
 * Lets the random functions of node:crypto, and `Bun.randomUUIDv7`, take their values from the
 * globals `crypto` and `Date`. Those are replaced while a handler of a typed state machine runs.
 *
 * The wrappers stay installed, because updating the named imports is too slow for each command.
 * Deno does not update named imports, but its `randomUUID` and `randomBytes` always use the global.
 * Replaying a log depends on the values, so the algorithms must not change.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import nodeCrypto from "node:crypto";
import nodeModule from "node:module";

/** The limit of `crypto.getRandomValues` in the Web Crypto standard. */
const FILL_BYTES_MAX = 65_536;

/** `randomInt` accepts a range below 2^48. */
const INTEGER_BYTES = 6;
const INTEGER_COUNT = 2 ** (8 * INTEGER_BYTES);

/** Returns the result of a call. It can leave the call, or an invalid argument, to `callReal`. */
type Replacement = (args: unknown[], callReal: () => unknown) => unknown;

function randomBytesFromGlobal(size: number): Buffer {
  const bytes = Buffer.alloc(size);
  for (let at = 0; at < size; at += FILL_BYTES_MAX) {
    crypto.getRandomValues(bytes.subarray(at, at + FILL_BYTES_MAX));
  }
  return bytes;
}

/** A callback runs after the handler, so it gets real random bytes. */
const randomBytes: Replacement = ([size, callback], callReal) => {
  const isSynchronous = callback === undefined && Number.isInteger(size);
  return isSynchronous ? randomBytesFromGlobal(size as number) : callReal();
};

/** The real function also accepts a fractional size, such as `length / 2`. */
const randomBytesOfAnySize: Replacement = ([size, callback], callReal) =>
  randomBytes([typeof size === "number" ? Math.trunc(size) : size, callback], callReal);

const randomInt: Replacement = (args, callReal) => {
  const [first, second, callback] = args as [number, number | undefined, unknown];
  const [min, max] = second === undefined ? [0, first] : [first, second];
  const isSynchronous = callback === undefined && [min, max].every(Number.isSafeInteger);
  if (!isSynchronous || max <= min || max - min >= INTEGER_COUNT) return callReal();
  // The numbers from this limit on would make small results more likely than large ones.
  const limit = INTEGER_COUNT - INTEGER_COUNT % (max - min);
  for (;;) {
    const number = randomBytesFromGlobal(INTEGER_BYTES).readUIntBE(0, INTEGER_BYTES);
    if (number < limit) return min + number % (max - min);
  }
};

/** Version 7 differs from version 4 in its version digit, and in the timestamp before that digit. */
function uuidOfVersion7(timeMs: number): string {
  const time = timeMs.toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${crypto.randomUUID().slice(15)}`;
}

/** Bun's function takes an optional encoding, and then an optional timestamp. */
const randomUuidOfBun: Replacement = (args, callValidating) => {
  callValidating();
  const [encoding = "hex", timestamp] = typeof args[0] === "string" ? args : ["hex", args.at(-1)];
  const uuid = uuidOfVersion7(Number(timestamp ?? Date.now()));
  if (encoding === "hex") return uuid;
  const bytes = Buffer.from(uuid.replaceAll("-", ""), "hex");
  return encoding === "buffer" ? bytes : bytes.toString(encoding as "base64");
};

/** Does nothing if the runtime lacks the function, or if `owner` is frozen. */
function redirect(
  owner: object,
  replacements: Readonly<Record<string, Replacement>>,
  isRedirected: () => boolean,
): void {
  for (const [name, replacement] of Object.entries(replacements)) {
    const real = Reflect.get(owner, name);
    if (real === undefined) continue;
    const apply = (_: unknown, self: unknown, args: unknown[]): unknown => {
      const callReal = (): unknown => Reflect.apply(real, self, args);
      return isRedirected() ? replacement(args, callReal) : callReal();
    };
    Reflect.set(owner, name, new Proxy(real, { apply }));
  }
}

/** These deprecated names are getters or read-only, so `redirect` cannot wrap them. */
const ALIASES_OF_RANDOM_BYTES = ["pseudoRandomBytes", "prng", "rng"];

const UUID_AND_BYTES = { randomUUID: () => crypto.randomUUID(), randomBytes };

const ALL_REPLACEMENTS = {
  ...UUID_AND_BYTES,
  randomBytes: randomBytesOfAnySize,
  randomInt,
  randomUUIDv7: () => uuidOfVersion7(Date.now()),
};

/** The functions of node:crypto that `redirectRandomFunctions` makes deterministic. */
export const REDIRECTED_FUNCTIONS: readonly string[] = [
  ...Object.keys(ALL_REPLACEMENTS),
  ...ALIASES_OF_RANDOM_BYTES,
];

/** Wraps only `randomUUID` and `randomBytes`. They call the originals unless `isRedirected`. */
export function redirectUuidAndBytes(isRedirected: () => boolean): void {
  redirect(nodeCrypto, UUID_AND_BYTES, isRedirected);
  nodeModule.syncBuiltinESMExports();
}

/** Wraps all supported functions. They call the originals unless `isRedirected`. */
export function redirectRandomFunctions(isRedirected: () => boolean): void {
  redirect(nodeCrypto, ALL_REPLACEMENTS, isRedirected);
  for (const name of ALIASES_OF_RANDOM_BYTES) {
    Reflect.defineProperty(nodeCrypto, name, { value: nodeCrypto.randomBytes, writable: true });
  }
  redirect(Reflect.get(globalThis, "Bun") ?? {}, { randomUUIDv7: randomUuidOfBun }, isRedirected);
  nodeModule.syncBuiltinESMExports();
}
