/**
 * The framing of an age file's payload (https://age-encryption.org/v1): a salt, and then the
 * plaintext in sealed _segments_ of 64 KiB. Only the last segment may be shorter, and it is empty
 * only if the plaintext is.
 *
 * @module
 */
import {
  type ChaCha,
  createChaCha,
  KEY_BYTES,
  NONCE_BYTES,
  TAG_BYTES,
} from "../../../base/crypto/chacha.ts";
import { nodeCrypto } from "../../../base/runtime/lazy_builtins.ts";
import type { Bytes } from "../../../base/types.ts";
import type { ByteSource } from "../../../core/state_machine/byte_source.ts";

const SALT_BYTES = 16;
const PLAIN_SEGMENT_BYTES = 65_536;
const SEALED_SEGMENT_BYTES = PLAIN_SEGMENT_BYTES + TAG_BYTES;

interface PayloadOptions {
  readonly input: ByteSource;
  /** An input of any other size is an error. */
  readonly inputBytes: number;
  readonly fileKey: Uint8Array;
}

/** Returns the size of the encrypted payload for `plainBytes` bytes of input. */
export function payloadSize(plainBytes: number): number {
  const segmentCount = Math.max(1, Math.ceil(plainBytes / PLAIN_SEGMENT_BYTES));
  return SALT_BYTES + plainBytes + segmentCount * TAG_BYTES;
}

/** Returns the size of a payload after decryption. Throws if no valid payload has this size. */
export function plainSize(payloadBytes: number): number {
  const sealedBytes = payloadBytes - SALT_BYTES;
  const plainBytes = sealedBytes - Math.ceil(sealedBytes / SEALED_SEGMENT_BYTES) * TAG_BYTES;
  if (plainBytes >= 0 && payloadSize(plainBytes) === payloadBytes) return plainBytes;
  throw new Error("the size of the payload is invalid");
}

/** Encrypts the input, and yields the payload of an age file: a salt, and then each segment. */
export async function* sealPayload(options: PayloadOptions): AsyncGenerator<Uint8Array, void> {
  const { input, inputBytes: totalBytes } = options;
  const salt = crypto.getRandomValues(new Uint8Array(SALT_BYTES));
  const { seal } = await payloadCipher(options, salt);
  yield salt;
  yield* convertSegments(input, { totalBytes, segmentBytes: PLAIN_SEGMENT_BYTES }, seal);
}

/**
 * Decrypts the payload of an age file, and yields the plain bytes. The caller must check the size
 * with `plainSize` first.
 */
export async function* openPayload(options: PayloadOptions): AsyncGenerator<Uint8Array, void> {
  const { input, inputBytes } = options;
  const { open } = await payloadCipher(options, await input.read(SALT_BYTES));
  const totalBytes = inputBytes - SALT_BYTES;
  yield* convertSegments(input, { totalBytes, segmentBytes: SEALED_SEGMENT_BYTES }, open);
}

function payloadCipher({ fileKey }: PayloadOptions, salt: Uint8Array): Promise<ChaCha> {
  return createChaCha(
    new Uint8Array(nodeCrypto.hkdfSync("sha256", fileKey, salt, "payload", KEY_BYTES)),
  );
}

/**
 * The declared size determines the last segment. If the end of the input did, a cancelled input
 * would become a valid, shorter file.
 *
 * Each segment is converted before the next read, which may reuse its memory. This also occupies
 * only one of the threads that Bun shares between WebCrypto and the syncs of the log.
 */
async function* convertSegments(
  input: ByteSource,
  { totalBytes, segmentBytes }: { readonly totalBytes: number; readonly segmentBytes: number },
  convert: ChaCha["seal" | "open"],
): AsyncGenerator<Uint8Array, void> {
  const count = Math.max(1, Math.ceil(totalBytes / segmentBytes));
  for (let number = 0; number < count; number += 1) {
    const isLast = number === count - 1;
    const length = isLast ? totalBytes - number * segmentBytes : segmentBytes;
    const segment = await input.read(length) as Bytes;
    if (segment.length < length) throw new Error("the input is shorter than its declared size");
    const converted = await convert(nonceOf(number, isLast), segment);
    // Reaching the end also runs the input's own final checks.
    if (isLast && !await input.isAtEnd()) {
      throw new Error("the input is longer than its declared size");
    }
    yield converted;
  }
}

/** The nonce is the segment's number in 11 big-endian bytes, and a flag for the last segment. */
function nonceOf(number: number, isLast: boolean): Bytes {
  const nonce = new Uint8Array(NONCE_BYTES);
  new DataView(nonce.buffer).setBigUint64(3, BigInt(number));
  nonce[11] = isLast ? 1 : 0;
  return nonce;
}
