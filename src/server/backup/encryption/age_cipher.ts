/**
 * Implements `Cipher`. The package age-encryption handles the keys, the header and its MAC. Its
 * cipher is slow, so age_payload.ts handles the rest. The package is large, so import this file
 * lazily.
 *
 * @module
 */
import {
  Decrypter,
  Encrypter,
  generateX25519Identity,
  identityToRecipient,
  Stanza,
} from "age-encryption";
import { createChaCha, passesSelfTest } from "../../../base/crypto/chacha.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { openPayload, payloadSize, plainSize, sealPayload } from "./age_payload.ts";
import { type Cipher, type Label, LABEL_HEAD_BYTES, labelArguments } from "./cipher.ts";
import type { FileContent } from "../file_content.ts";

/** The last line of the header. */
const MAC_LINE = /\n--- .*\n/;

/**
 * Returns the cipher for the age format. It tests the runtime's ChaCha first, so that a fault of
 * the runtime never looks like a damaged file.
 */
export async function loadAgeCipher(): Promise<Cipher> {
  if (!await passesSelfTest(createChaCha)) {
    throw new Error("ChaCha20-Poly1305 fails its self-test on this runtime");
  }
  return {
    // The package's error can quote the identity, so it is discarded.
    recipientOf: (identity) => identityToRecipient(identity).catch(() => null),

    async encrypt(plain, recipient, label) {
      const { header, fileKey } = await createHeader(recipient, label);
      const { input, cancel } = openInput(plain);
      const inputBytes = plain.totalBytes;
      async function* chunks(): AsyncGenerator<Uint8Array, void> {
        yield header;
        yield* sealPayload({ input, inputBytes, fileKey });
      }
      return { totalBytes: header.length + payloadSize(inputBytes), chunks: chunks(), cancel };
    },

    async decrypt(stored, identity) {
      const decrypter = new Decrypter();
      decrypter.addIdentity(identity);
      const { input, cancel } = openInput(stored);
      try {
        const header = await input.read(headerSize(await input.peek(LABEL_HEAD_BYTES)));
        const fileKey = await decrypter.decryptHeader(header);
        const inputBytes = stored.totalBytes - header.length;
        const totalBytes = plainSize(inputBytes);
        return { totalBytes, chunks: openPayload({ input, inputBytes, fileKey }), cancel };
      } catch (error) {
        await cancel();
        throw error;
      }
    },
  };
}

export function generateIdentity(): Promise<string> {
  return generateX25519Identity();
}

/**
 * The package creates only whole files, so this encrypts an empty file with a new file key. Its
 * payload is discarded with its salt, because reusing that salt would use a nonce twice.
 */
async function createHeader(
  recipient: string,
  label: Label,
): Promise<{ header: Uint8Array; fileKey: Uint8Array }> {
  let fileKey!: Uint8Array;
  const encrypter = new Encrypter();
  encrypter.addRecipient({
    wrapFileKey(key) {
      fileKey = key.slice();
      return [new Stanza(labelArguments(label), label.body)];
    },
  });
  encrypter.addRecipient(recipient);
  const emptyFile = await encrypter.encrypt(new Uint8Array());
  return { header: emptyFile.slice(0, headerSize(emptyFile)), fileKey };
}

/** A valid header is ASCII, so each character is one byte. The package rejects any other header. */
function headerSize(head: Uint8Array): number {
  const match = MAC_LINE.exec(new TextDecoder().decode(head));
  if (match === null) throw new Error("the header has no MAC");
  return match.index + match[0].length;
}

/** A generator finishes a read in progress before it closes, so `cancel` waits for that read. */
function openInput({ chunks }: FileContent): { input: ByteSource; cancel(): Promise<void> } {
  const input = new ByteSource((async function* () {
    yield* chunks;
  })());
  return { input, cancel: () => input.close().catch(() => {}) };
}
