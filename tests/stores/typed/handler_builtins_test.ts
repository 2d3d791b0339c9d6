/** node:crypto, `Intl` and the newer methods of Map and Set in a handler, in formats 14 and 15. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import nodeCrypto from "node:crypto";
import { describe, it } from "node:test";
import { z } from "zod";
import { defineStateMachine } from "../../../mod.ts";
import { decodeResponse } from "../../../src/stores/typed/messages.ts";
import type { TypedMachine } from "../../../src/stores/typed/typed_machine.ts";
import { testStateMachine } from "../../../src/tools/testing/test_state_machine.ts";
import { fc } from "../../kit/fast_check.ts";

const NOT_DETERMINISTIC = { handlerCode: "not_deterministic" };
const DATE_MS = 0x0123_4567_89ab;
const UUID_7 = /^01234567-89ab-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/;

/** Runs one command on a new state machine. */
function resultOf<State extends object>(
  handler: (state: State) => unknown,
  { format = 15, state = {} as State } = {},
): unknown {
  const definition = defineStateMachine<object>(state).command("run", handler as () => unknown);
  const machine = definition.create() as unknown as TypedMachine;
  machine.useFormat(format);
  const stamp = { wallMs: DATE_MS, logTimeMs: 1, isAgreed: true, seed: "seed", version: 1 };
  const entry = machine.stamping.stamp(definition.encode.run(), stamp) as Uint8Array;
  return decodeResponse(machine.apply(entry, { index: 1, term: 1, logTimeMs: 1 }));
}

describe("the random functions of node:crypto", () => {
  const saved = { ...nodeCrypto };
  // Deno has no `randomUUIDv7`.
  const names = (["randomUUID", "randomUUIDv7", "randomInt", "randomBytes"] as const)
    .filter((name) => name in nodeCrypto);
  const call = (owner: object, name: string) => () =>
    String(Reflect.get(owner, name)(name.includes("UUID") ? undefined : 100));

  for (const name of names) {
    it(`${name} uses the seed, also if the program has saved it`, () => {
      assert.equal(resultOf(call(nodeCrypto, name)), resultOf(call(saved, name)));
      const outside = Array.from({ length: 20 }, call(saved, name));
      assert.ok(new Set(outside).size > 1);
    });
  }

  it("use the seed for a fractional size, and under their deprecated names", () => {
    const expected = resultOf(() => String(nodeCrypto.randomBytes(7)));
    for (const name of ["randomBytes", "pseudoRandomBytes", "prng", "rng"]) {
      assert.equal(resultOf(() => String(Reflect.get(nodeCrypto, name)(7.5))), expected, name);
    }
  });

  it("return every integer of a range, and refuse an invalid range", () => {
    const drawn = resultOf(() => Array.from({ length: 200 }, () => nodeCrypto.randomInt(-2, 3)));
    assert.deepEqual(new Set(drawn as number[]), new Set([-2, -1, 0, 1, 2]));
    for (const max of [0, 1.5, 2 ** 48, NaN]) {
      assert.throws(() => resultOf(() => nodeCrypto.randomInt(max)), { name: "HandlerError" });
    }
  });

  it("put the cluster's date into an id of version 7", () => {
    const { Bun } = globalThis as { Bun?: { randomUUIDv7(...args: unknown[]): string } };
    for (const owner of [nodeCrypto, Bun ?? {}].filter((one) => "randomUUIDv7" in one)) {
      assert.match(resultOf(call(owner, "randomUUIDv7")) as string, UUID_7);
    }
    if (Bun === undefined) return assert.ok(names.includes("randomInt"));
    const hex = String(resultOf(() => Bun.randomUUIDv7())).replaceAll("-", "");
    const bytes = Buffer.from(hex, "hex");
    assert.equal(resultOf(() => Bun.randomUUIDv7("base64url")), bytes.toString("base64url"));
    assert.deepEqual(resultOf(() => [...Bun.randomUUIDv7("buffer")]), [...bytes]);
    assert.match(resultOf(() => Bun.randomUUIDv7("hex", new Date(7))) as string, /^0{8}-0007-7/);
  });

  it("do not shift the random values of an entry of format 14", () => {
    const expected = resultOf(() => Math.random(), { format: 14 });
    const afterOthers = resultOf(() => {
      nodeCrypto.randomInt(10);
      saved.randomInt(10);
      nodeCrypto.generateKeyPairSync("ed25519");
      return Math.random();
    }, { format: 14 });
    assert.equal(afterOthers, expected);
  });
});

describe("the other functions of node:crypto", () => {
  const data = Buffer.from("data");
  const secret = Buffer.alloc(32, 1);
  const ed25519 = nodeCrypto.generateKeyPairSync("ed25519");
  const ecdsa = nodeCrypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
  const rsa = nodeCrypto.generateKeyPairSync("rsa", { modulusLength: 1024 });
  const pem = rsa.privateKey.export({ type: "pkcs8", format: "pem" });
  const pss = { key: pem, padding: nodeCrypto.constants.RSA_PKCS1_PSS_PADDING };
  const signature = nodeCrypto.sign("sha256", data, ecdsa.privateKey);
  const signer = () => nodeCrypto.createSign("sha256").update(data);

  const deterministic: Record<string, () => Buffer | boolean> = {
    "a hash": () => nodeCrypto.createHash("sha256").update(data).digest(),
    "an HMAC": () => nodeCrypto.createHmac("sha256", secret).update(data).digest(),
    "a cipher": () =>
      nodeCrypto.createCipheriv("aes-256-ctr", secret, Buffer.alloc(16)).update(data),
    "key derivation": () => nodeCrypto.pbkdf2Sync("password", "salt", 1, 8, "sha256"),
    "verification": () => nodeCrypto.verify("sha256", data, ecdsa.publicKey, signature),
    "an Ed25519 signature": () => nodeCrypto.sign(null, data, ed25519.privateKey),
    "an RSA signature with a PEM key": () => nodeCrypto.sign("sha256", data, pem),
    "a plain key": () => ecdsa.privateKey.export({ type: "pkcs8", format: "der" }),
    "an RSA signature of a stream": () => signer().sign({ key: rsa.privateKey }),
  };
  for (const [name, run] of Object.entries(deterministic)) {
    it(`compute ${name} as they do outside a handler`, () => {
      assert.equal(resultOf(() => run().toString("hex")), run().toString("hex"));
    });
  }

  const random: Record<string, () => unknown> = {
    "randomFillSync": () => nodeCrypto.randomFillSync(Buffer.alloc(8)),
    "generateKeyPairSync": () => nodeCrypto.generateKeyPairSync("ed25519"),
    "an encrypted key": () =>
      ecdsa.privateKey.export({
        type: "pkcs8",
        format: "pem",
        cipher: "aes-256-cbc",
        passphrase: "a",
      }),
    "publicEncrypt": () => nodeCrypto.publicEncrypt(rsa.publicKey, data),
    "ECDH keys": () => nodeCrypto.createECDH("prime256v1").generateKeys(),
    "an ECDSA signature": () => nodeCrypto.sign("sha256", data, ecdsa.privateKey),
    "an ECDSA signature of a stream": () => signer().sign(ecdsa.privateKey),
    "an RSA-PSS signature": () => nodeCrypto.sign("sha256", data, pss),
  };
  for (const [name, run] of Object.entries(random)) {
    it(`fail a command that needs ${name}, but no query or schema`, async () => {
      const succeeds = () => run() !== undefined;
      const { client } = testStateMachine(
        defineStateMachine({})
          .command("inHandler", succeeds)
          .command("inSchema", z.null().transform(succeeds), (_, input) => input)
          .query("inQuery", succeeds),
      );
      await assert.rejects(client.inHandler(), NOT_DETERMINISTIC);
      assert.deepEqual([await client.inSchema(null), await client.inQuery()], [true, true]);
      assert.equal(resultOf(succeeds, { format: 14 }), true);
    });
  }
});

describe("Intl.DateTimeFormat", () => {
  const year = new Intl.DateTimeFormat("en", { timeZone: "UTC", year: "numeric" });
  const { format } = year;
  const years = () => [year.format(), format(), year.formatToParts()[0]!.value, format(0)];

  it("formats the cluster's date in a handler", () => {
    assert.deepEqual(resultOf(years), ["2009", "2009", "2009", "1970"]);
  });

  it("formats the real date elsewhere, and in an entry of format 14", () => {
    assert.notEqual(format(), "2009");
    assert.notEqual(resultOf(() => format(), { format: 14 }), "2009");
    assert.equal(year.format, format);
  });
});

describe("the newer methods of a stored Map and Set", () => {
  it("give the results of plain JavaScript, in the same order", async () => {
    const names = [
      ...["union", "intersection", "difference", "symmetricDifference"] as const,
      ...["isSubsetOf", "isSupersetOf", "isDisjointFrom"] as const,
    ];
    const sets = fc.array(fc.nat(5), { maxLength: 6 }).map((items) => new Set(items));
    const results = ({ mine, yours }: Record<string, Set<number>>) =>
      JSON.stringify(names.map((name) => {
        const result = mine![name](yours!);
        return result instanceof Set ? [...result] : result;
      }));
    await fc.assert(fc.property(sets, sets, (mine, yours) => {
      assert.equal(resultOf(results, { state: { mine, yours } }), results({ mine, yours }));
    }));
  });

  it("store an inserted value together with its later changes", async () => {
    const test = testStateMachine(
      defineStateMachine({ lists: new Map([["a", [1]]]) })
        .command("push", z.string(), ({ lists }, key) => lists.getOrInsert(key, []).push(2))
        .command("compute", ({ lists }) => lists.getOrInsertComputed("c", () => [3]).push(4)),
    );
    await Promise.all([test.client.push("a"), test.client.push("b"), test.client.compute()]);
    assert.deepEqual([...test.state.lists], [["a", [1, 2]], ["b", [2]], ["c", [3, 4]]]);
  });

  it("are missing in an entry of format 14", () => {
    const state = { map: new Map(), set: new Set() };
    const types = ({ map, set }: typeof state) => [typeof map.getOrInsert, typeof set.union];
    assert.deepEqual(resultOf(types, { state, format: 14 }), ["undefined", "undefined"]);
  });
});
