/** Tests our framing of age's payload with each cipher source that this runtime has. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { inflateSync } from "node:zlib";
import { Decrypter } from "age-encryption";
import * as vectorFiles from "cctv-age";
import { createChaCha, passesSelfTest } from "../../../../src/base/crypto/chacha.ts";
import {
  generateIdentity,
  loadAgeCipher,
} from "../../../../src/server/backup/encryption/age_cipher.ts";
import type { Cipher } from "../../../../src/server/backup/encryption/cipher.ts";
import {
  contentOf,
  type FileContent,
  readWhole,
} from "../../../../src/server/backup/file_content.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { needsTool } from "../../../kit/tools.ts";

const SEGMENT = 65_536;
const PLAIN = new Uint8Array(randomBytes(3 * SEGMENT));
const cipher = await loadAgeCipher();
const identity = await generateIdentity();
const recipient = (await cipher.recipientOf(identity))!;

function encrypt(plain: FileContent): ReturnType<Cipher["encrypt"]> {
  const label = { keyId: "00000000", plainBytes: plain.totalBytes, body: new Uint8Array() };
  return cipher.encrypt(plain, recipient, label);
}

/** Backups use neither armor nor passphrases. */
function* vectors(): Generator<{ name: string; fields: Record<string, string>; file: Uint8Array }> {
  for (const [name, content] of Object.entries(vectorFiles)) {
    const bytes = Buffer.from(content as Uint8Array);
    const end = bytes.indexOf("\n\n");
    const lines = bytes.toString("utf8", 0, end).split("\n");
    const fields = Object.fromEntries(lines.map((line) => line.split(": ")));
    if (fields.armored || fields.passphrase) continue;
    const file = bytes.subarray(end + 2);
    yield { name, fields, file: new Uint8Array(fields.compressed ? inflateSync(file) : file) };
  }
}

describe("the age format", () => {
  it("passes age's public vectors", { timeout: 120_000 }, async () => {
    let count = 0;
    for (const { name, fields, file } of vectors()) {
      const plain = cipher.decrypt(contentOf(file), fields.identity ?? identity).then(readWhole);
      if (fields.expect === "success") {
        assert.equal(
          createHash("sha256").update(await plain).digest("hex"),
          fields.payload,
          name,
        );
      } else await assert.rejects(plain, Error, name);
      count += 1;
    }
    assert.equal(count, 85);
  });

  it("writes files that the age program reads", { skip: needsTool("age") }, async () => {
    using folder = temporaryFolder();
    const keyFile = join(folder.path, "key");
    writeFileSync(keyFile, identity);
    for (const size of [0, 1, SEGMENT - 1, SEGMENT, SEGMENT + 1]) {
      const plain = PLAIN.subarray(0, size);
      const stored = await encrypt(contentOf(plain));
      const input = await readWhole(stored);
      assert.equal(input.length, stored.totalBytes);
      assert.ok(execFileSync("age", ["-d", "-i", keyFile], { input }).equals(plain), `${size}`);
    }
  });

  it("accepts an input that reuses its buffer, and returns no Buffer", async () => {
    function* chunks(): Generator<Uint8Array> {
      const buffer = new Uint8Array(1.5 * SEGMENT);
      for (let at = 0; at < PLAIN.length; at += buffer.length) {
        buffer.set(PLAIN.subarray(at, at + buffer.length));
        yield buffer;
        buffer.fill(0);
      }
    }
    const stored = await encrypt({ totalBytes: PLAIN.length, chunks: chunks() });
    const parts: Uint8Array[] = [];
    for await (const part of (await cipher.decrypt(stored, identity)).chunks) parts.push(part);
    assert.ok(Buffer.concat(parts).equals(PLAIN));
    assert.ok(!parts.some((part) => Buffer.isBuffer(part)));
  });
});

describe("encryption with age", () => {
  it("withholds the last segment if the input is short, long or fails at its end", async () => {
    function* failing(): Generator<Uint8Array> {
      yield PLAIN.subarray(0, 2 * SEGMENT);
      throw new Error("The final check has failed");
    }
    for (const chunks of [[PLAIN.subarray(0, SEGMENT + 1)], [PLAIN], failing()]) {
      const stored = await encrypt({ totalBytes: 2 * SEGMENT, chunks });
      let missingBytes = stored.totalBytes;
      await assert.rejects(async () => {
        for await (const { length } of stored.chunks) missingBytes -= length;
      });
      assert.equal(missingBytes, SEGMENT + 16);
    }
  });

  it("completes a cancellation only after the read in progress", async () => {
    let cancelled: Promise<boolean> | undefined;
    let isReading = true;
    async function* chunks(): AsyncGenerator<Uint8Array> {
      await nextTurn();
      cancelled = stored.cancel().then(() => isReading);
      await nextTurn();
      isReading = false;
      yield PLAIN.subarray(0, SEGMENT);
      yield PLAIN.subarray(SEGMENT);
    }
    const stored = await encrypt({ totalBytes: PLAIN.length, chunks: chunks() });
    await assert.rejects(readWhole(stored));
    assert.equal(await cancelled, false);
  });

  it("draws a new file key and salt for each file", async () => {
    const decrypter = new Decrypter();
    decrypter.addIdentity(identity);
    const empty = contentOf(new Uint8Array());
    const [a, b] = [await readWhole(await encrypt(empty)), await readWhole(await encrypt(empty))];
    assert.notDeepEqual(await decrypter.decryptHeader(a), await decrypter.decryptHeader(b));
    assert.notDeepEqual(a.subarray(-32, -16), b.subarray(-32, -16));
  });

  it("has a self-test that finds a cipher which ignores the key or the tag", async () => {
    const ignoresKey: typeof createChaCha = () => createChaCha(new Uint8Array(32));
    const ignoresTag: typeof createChaCha = async (key) => {
      const { seal } = await createChaCha(key);
      // A stream cipher is its own inverse.
      return { seal, open: async (nonce, sealed) => (await seal(nonce, sealed)).slice(0, -32) };
    };
    const results = await Promise.all([ignoresKey, ignoresTag, createChaCha].map(passesSelfTest));
    assert.deepEqual(results, [false, false, true]);
  });
});
