/**
 * A deterministic substitute for age, whose WebCrypto calls take real time. Its files have the same
 * label, hide their content from a search, and fail to decrypt if they are damaged or if the key is
 * wrong. It is not secure.
 *
 * @module
 */
import { getUint32, joinBytes, putUint32 } from "../../../base/bytes.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { BackupKeys } from "../../../server/backup/encryption/backup_keys.ts";
import {
  type Cipher,
  type CipherOutput,
  labelArguments,
} from "../../../server/backup/encryption/cipher.ts";
import { readWhole } from "../../../server/backup/file_content.ts";

const IDENTITY_PREFIX = "SIMULATED-KEY-";
const HEADER_END = "--- simulated\n";
const CHECKSUM_BYTES = 4;

/** Returns the text of a key file that has the keys with these numbers. */
export function simulatedKeyFile(...numbers: readonly number[]): string {
  return numbers.map((number) => `${IDENTITY_PREFIX}${number}\n`).join("");
}

export function simulatedKeys(clock: Clock, read: () => string): BackupKeys {
  return new BackupKeys({ read, clock, loadCipher: () => Promise.resolve(simulatedCipher) });
}

const simulatedCipher: Cipher = {
  recipientOf: (identity) =>
    Promise.resolve(identity.startsWith(IDENTITY_PREFIX) ? identity : null),

  encrypt(plain, recipient, label) {
    const body = btoa(String.fromCharCode(...label.body)).replaceAll("=", "");
    const header = new TextEncoder().encode(
      `age-encryption.org/v1\n-> ${labelArguments(label).join(" ")}\n` +
        `${body.replace(/.{64}/g, "$&\n")}\n${HEADER_END}`,
    );
    const totalBytes = header.length + CHECKSUM_BYTES + plain.totalBytes;
    return Promise.resolve(outputOf(totalBytes, async () => {
      const bytes = await readWhole(plain);
      const checksum = new Uint8Array(CHECKSUM_BYTES);
      putUint32(checksum, 0, crc32(joinBytes([header, bytes])));
      return joinBytes([header, checksum, scramble(bytes, recipient)]);
    }));
  },

  async decrypt(stored, identity) {
    const file = await readWhole(stored);
    const headerBytes = new TextDecoder().decode(file).indexOf(HEADER_END) + HEADER_END.length;
    const plain = scramble(file.subarray(headerBytes + CHECKSUM_BYTES), identity);
    const checksum = crc32(joinBytes([file.subarray(0, headerBytes), plain]));
    if (checksum !== getUint32(file, headerBytes)) throw new Error("The checksum is wrong");
    return outputOf(plain.length, () => Promise.resolve(plain));
  },
};

/** A second call with the same key returns the original. */
function scramble(bytes: Uint8Array, key: string): Uint8Array {
  const mask = 0x80 | crc32(new TextEncoder().encode(key));
  return bytes.map((byte) => byte ^ mask);
}

function outputOf(totalBytes: number, produce: () => Promise<Uint8Array>): CipherOutput {
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    yield await produce();
  }
  return { totalBytes, chunks: chunks(), cancel: () => Promise.resolve() };
}
