/**
 * Implements `Cipher` with the package age-encryption. The package is large, so import this file
 * lazily.
 *
 * @module
 */
import {
  Decrypter,
  Encrypter,
  generateX25519Identity,
  identityToRecipient,
  type ReadableStreamWithSize,
  Stanza,
} from "age-encryption";
import { type Cipher, type CipherOutput, labelArguments } from "./cipher.ts";
import type { FileContent } from "./file_content.ts";

export const ageCipher: Cipher = {
  // The package's error can quote the identity, so it is discarded.
  recipientOf: (identity) => identityToRecipient(identity).catch(() => null),

  async encrypt(plain, recipient, label) {
    const encrypter = new Encrypter();
    encrypter.addRecipient({ wrapFileKey: () => [new Stanza(labelArguments(label), label.body)] });
    encrypter.addRecipient(recipient);
    return outputOf(await encrypter.encrypt(streamOf(plain)), plain.totalBytes);
  },

  async decrypt(stored, identity) {
    const decrypter = new Decrypter();
    decrypter.addIdentity(identity);
    return outputOf(await decrypter.decrypt(streamOf(stored)), stored.totalBytes);
  },
};

export function generateIdentity(): Promise<string> {
  return generateX25519Identity();
}

function streamOf({ chunks }: FileContent): ReadableStream<Uint8Array> {
  const iterator = (async function* () {
    yield* chunks;
  })();
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await iterator.next();
      if (next.done) controller.close();
      // The stream queues the bytes, and their source may reuse its buffer meanwhile.
      else controller.enqueue(new Uint8Array(next.value));
    },
    cancel: async () => void await iterator.return(),
  }, { highWaterMark: 0 });
}

function outputOf(stream: ReadableStreamWithSize, inputBytes: number): CipherOutput {
  const reader = stream.getReader();
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }
  const cancel = (): Promise<void> => reader.cancel().catch(() => {});
  return { totalBytes: stream.size(inputBytes), chunks: chunks(), cancel };
}
