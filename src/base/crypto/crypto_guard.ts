/**
 * Makes each function of node:crypto throw in a handler of a typed state machine, unless all nodes
 * get the same result from it. A function that a later runtime adds therefore throws too.
 *
 * The wrappers stay installed, like those of crypto_module.ts. On Deno, a named import of a function
 * is not wrapped.
 *
 * @module
 */
import nodeCrypto from "node:crypto";
import nodeModule from "node:module";
import { REDIRECTED_FUNCTIONS } from "./crypto_module.ts";

/** The results of these functions and classes depend only on their arguments, or on the globals. */
const DETERMINISTIC: ReadonlySet<string> = new Set([
  ...REDIRECTED_FUNCTIONS,
  "getRandomValues",
  // Hashes and message authentication
  ...["Hash", "Hmac", "createHash", "createHmac", "createMac", "hash", "timingSafeEqual"],
  // Ciphers
  ...["Cipheriv", "Decipheriv", "createCipheriv", "createDecipheriv"],
  ...["privateDecrypt", "privateEncrypt", "publicDecrypt"],
  // Key derivation
  ...["argon2", "hkdf", "pbkdf2", "scrypt"].flatMap((name) => [name, `${name}Sync`]),
  ...["ECDH", "createECDH", "decapsulate", "diffieHellman"],
  // Parsing of keys and certificates
  ...["Certificate", "KeyObject", "X509Certificate", "parsePKCS12"],
  ...["createPrivateKey", "createPublicKey", "createSecretKey"],
  // Verification, and the creation of a signer
  ...["Sign", "Verify", "checkPrimeSync", "createSign", "createVerify", "verify"],
  // Information that libraries read before they choose an algorithm
  ...["getCipherInfo", "getCiphers", "getCurves", "getFips", "getHashes", "getMacs"],
]);

type CallTest = (args: unknown[]) => boolean;

/** ECDSA and RSA-PSS add random bytes to a signature. EdDSA and RSA PKCS#1 v1.5 add none. */
function signsDeterministically(signingKey: unknown): boolean {
  const { key = signingKey, padding } = Object(signingKey);
  const keyObject = key instanceof CryptoKey ? nodeCrypto.KeyObject.from(key as never) : key;
  const type = keyObject?.asymmetricKeyType ??
    nodeCrypto.createPrivateKey(signingKey as never).asymmetricKeyType;
  if (type === "rsa") return padding !== nodeCrypto.constants.RSA_PKCS1_PSS_PADDING;
  return type === "ed25519" || type === "ed448";
}

/** The module does not export the class of a private key. */
function privateKeyPrototype(): object {
  const { privateKey } = nodeCrypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
  return Object.getPrototypeOf(privateKey);
}

/** The result of the command has this message, so it must be the same on every runtime. */
function notDeterministicError(name: string): Error {
  const message = `Cannot call ${name} of node:crypto in a handler, because each node could get ` +
    "another result: call it in the client or in the schema, and pass the result in the input";
  return Object.assign(new Error(message), { code: "not_deterministic" });
}

/** Installs the wrappers. They call the originals unless `isGuarded`. */
export function guardCryptoModule(isGuarded: () => boolean): void {
  const guard = (owner: object, name: string, isDeterministic?: CallTest): void => {
    const check = (args: unknown[]): unknown[] => {
      if (isGuarded() && !isDeterministic?.(args)) throw notDeterministicError(name);
      return args;
    };
    const wrapper = new Proxy(Reflect.get(owner, name), {
      apply: (real, self, args) => Reflect.apply(real, self, check(args)),
      construct: (real, args, target) => Reflect.construct(real, check(args), target),
    });
    // `Reflect.set` ignores a frozen module.
    Reflect.set(owner, name, wrapper);
  };
  // Reading a property could run a getter that prints a deprecation warning.
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(nodeCrypto))) {
    if (typeof value !== "function" || DETERMINISTIC.has(name)) continue;
    if (name === "sign") guard(nodeCrypto, name, ([, , key]) => signsDeterministically(key));
    else guard(nodeCrypto, name);
  }
  guard(nodeCrypto.Sign.prototype, "sign", ([key]) => signsDeterministically(key));
  guard(nodeCrypto.ECDH.prototype, "generateKeys");
  // The encryption of a private key uses a random salt.
  guard(privateKeyPrototype(), "export", ([options]) => !Object(options).cipher);
  nodeModule.syncBuiltinESMExports();
}
