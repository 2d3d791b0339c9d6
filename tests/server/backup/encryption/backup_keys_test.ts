/** Tests the key file and the real cipher. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { cliText } from "../../../../src/base/advice.ts";
import { errorText } from "../../../../src/base/errors.ts";
import {
  generateIdentity,
  loadAgeCipher,
} from "../../../../src/server/backup/encryption/age_cipher.ts";
import {
  BackupKeyError,
  BackupKeys,
  DecryptionError,
  keyIdOf,
  NO_KEYS,
} from "../../../../src/server/backup/encryption/backup_keys.ts";
import { parseLabel } from "../../../../src/server/backup/encryption/cipher.ts";
import { contentOf, readWhole } from "../../../../src/server/backup/file_content.ts";

const ageCipher = await loadAgeCipher();
const [first, second] = [await generateIdentity(), await generateIdentity()];
const firstId = keyIdOf((await ageCipher.recipientOf(first))!);
const PLAIN = new Uint8Array(randomBytes(200_000));

function keysOf(read: () => string): BackupKeys {
  const clock = { defer: (callback: () => void) => void setTimeout(callback, 0) };
  return new BackupKeys({ read, clock, loadCipher: () => Promise.resolve(ageCipher) });
}

async function encrypt(text: string, plain = PLAIN, body = new Uint8Array()): Promise<Uint8Array> {
  const encrypted = await keysOf(() => text).encrypt(contentOf(plain), body);
  const stored = await readWhole(encrypted);
  assert.equal(stored.length, encrypted.totalBytes);
  return stored;
}

async function decrypt(text: string, stored: Uint8Array): Promise<Uint8Array> {
  const label = parseLabel(stored)!;
  return await readWhole(await keysOf(() => text).decrypt("file", label, contentOf(stored)));
}

describe("BackupKeys", () => {
  it("encrypts with the first key, and decrypts with any key", async () => {
    for (const [plainBytes, bodyBytes] of [[1, 0], [65_536, 48], [65_537, 65_536]] as const) {
      const [plain, body] = [PLAIN.slice(0, plainBytes), PLAIN.slice(0, bodyBytes)];
      const stored = await encrypt(`\ufeff# comment\r\n\r\n${first}\r\n${second}`, plain, body);
      assert.deepEqual(parseLabel(stored), { keyId: firstId, plainBytes, body });
      assert.deepEqual(await decrypt(`${second}\ninvalid\n${first}\n`, stored), plain);
    }
  });

  it("encrypts nothing without a valid first key, and quotes no line", async () => {
    const mistyped = first.slice(0, -1);
    const unreadable = (): never => assert.fail(`cannot parse ${first}`);
    for (const read of [() => "", () => "# none", () => `${mistyped}\n${second}`, unreadable]) {
      await assert.rejects(
        keysOf(read).encrypt(contentOf(PLAIN), new Uint8Array()),
        (error: Error) => error instanceof BackupKeyError && !error.message.includes(mistyped),
      );
    }
  });

  it("distinguishes a missing key, damage and a failing destination", async () => {
    const stored = await encrypt(first);
    await assert.rejects(
      decrypt(second, stored),
      (error: Error) => error instanceof BackupKeyError && error.message.includes(firstId),
    );
    const flipped = stored.map((byte, at) => at === 100_000 ? byte ^ 1 : byte);
    for (const damaged of [flipped, stored.subarray(0, -1), stored.subarray(0, 100)]) {
      await assert.rejects(decrypt(first, damaged), DecryptionError);
    }
    const failure = new Error("The destination has failed");
    for (const readBytes of [10, 150_000]) {
      const chunks = (function* () {
        yield stored.subarray(0, readBytes);
        throw failure;
      })();
      const content = { totalBytes: stored.length, chunks };
      await assert.rejects(
        keysOf(() => first).decrypt("file", parseLabel(stored)!, content).then(readWhole),
        (error) => error === failure,
      );
    }
  });

  it("advises adding a missing key only to a key file that was read", async () => {
    const fixOf = (keys: BackupKeys): Promise<string | void> =>
      keys.requireKey("file", firstId).catch((error) => cliText(errorText(error).fix[0]!));
    const addKey = await fixOf(keysOf(() => second));
    assert.notEqual(await fixOf(NO_KEYS), addKey);
    assert.notEqual(await fixOf(keysOf(() => assert.fail("no such file"))), addKey);
  });

  it("reads only a little ahead of a slow consumer", async () => {
    let readBytes = 0;
    function* endless(): Generator<Uint8Array> {
      for (;; readBytes += 65_536) yield PLAIN.subarray(0, 65_536);
    }
    const keys = keysOf(() => first);
    const totalBytes = 2 ** 40;
    const stored = await keys.encrypt({ totalBytes, chunks: endless() }, new Uint8Array());
    const label = { keyId: firstId, plainBytes: totalBytes, body: new Uint8Array() };
    const plain = await keys.decrypt("file", label, stored);
    await plain.chunks[Symbol.asyncIterator]().next();
    // Without backpressure, the cipher would read one more slice in each of these turns.
    for (let turn = 0; turn < 100; turn += 1) await new Promise((done) => setTimeout(done, 0));
    await plain.cancel();
    assert.ok(readBytes < 20 * 65_536, `${readBytes} bytes were read`);
  });
});
