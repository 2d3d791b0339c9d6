/**
 * Lets `randomUUID` and `randomBytes` of node:crypto take their values from the global `crypto`,
 * which is replaced while a handler of a typed state machine runs. On Deno they always do that.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import nodeCrypto from "node:crypto";
import nodeModule from "node:module";

/** The limit of `crypto.getRandomValues` in the Web Crypto standard. */
const FILL_BYTES_MAX = 65_536;

function randomBytesFromGlobal(size: number): Buffer {
  const bytes = Buffer.alloc(size);
  for (let at = 0; at < size; at += FILL_BYTES_MAX) {
    crypto.getRandomValues(bytes.subarray(at, at + FILL_BYTES_MAX));
  }
  return bytes;
}

/**
 * Wraps both functions, for default and named imports. The wrappers stay installed, because updating
 * the named imports is too slow for each command. They call the originals unless `isRedirected`.
 */
export function redirectCryptoModule(isRedirected: () => boolean): void {
  const randomUUID = new Proxy(nodeCrypto.randomUUID, {
    apply: (real, self, args) =>
      isRedirected() ? crypto.randomUUID() : Reflect.apply(real, self, args),
  });
  const randomBytes = new Proxy(nodeCrypto.randomBytes, {
    apply(real, self, args): unknown {
      const [size, callback] = args;
      // A callback runs after the handler, so it gets real random bytes.
      const isSynchronous = callback === undefined && Number.isInteger(size);
      if (isSynchronous && isRedirected()) return randomBytesFromGlobal(size);
      return Reflect.apply(real, self, args);
    },
  });
  // `Reflect.set` ignores a frozen module.
  Reflect.set(nodeCrypto, "randomUUID", randomUUID);
  Reflect.set(nodeCrypto, "randomBytes", randomBytes);
  nodeModule.syncBuiltinESMExports();
}
