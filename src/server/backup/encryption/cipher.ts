/**
 * The interface of the cipher, and the _label_ of an encrypted file. An encrypted file has the
 * format age v1 (https://age-encryption.org/v1). The label is an extra stanza in its header, which
 * can be read without a key, and which other age programs ignore:
 *
 * ```
 * age-encryption.org/v1
 * -> raft KEY_ID PLAIN_BYTES
 * BODY, in lines of base64
 * -> X25519 …
 * ```
 *
 * @module
 */
import type { FileContent } from "../file_content.ts";

export interface Label {
  /** The first eight hex digits of the SHA-256 of the recipient. */
  readonly keyId: string;
  readonly plainBytes: number;
  /** The header of a snapshot. Empty for a chunk of the archive. */
  readonly body: Uint8Array;
}

export interface CipherOutput extends FileContent {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Resolves after the input has stopped, so the caller may then close it. Never rejects. */
  cancel(): Promise<void>;
}

/** In the terms of age, an _identity_ is a secret key, and its _recipient_ is the public key. */
export interface Cipher {
  /** Returns null if the identity is invalid. */
  recipientOf(identity: string): Promise<string | null>;
  encrypt(plain: FileContent, recipient: string, label: Label): Promise<CipherOutput>;
  decrypt(stored: FileContent, identity: string): Promise<CipherOutput>;
}

/** The start of a file that is long enough for `parseKeyId`, with any type of age key. */
export const KEY_ID_HEAD_BYTES = 4_096;

/** Enough for the largest snapshot header in base64. */
export const LABEL_HEAD_BYTES = 131_072;

const BEFORE_LABEL = "^age-encryption\\.org/v1\\n(?:[ -~]*\\n)*?";
const LABEL_LINE = "-> raft ([0-9a-f]{8}) (\\d{1,15})\\n";
/** A line that is shorter than 64 characters ends the body of a stanza. */
const LABEL_BODY = "((?:[A-Za-z0-9+/]{64}\\n)*[A-Za-z0-9+/]{0,63})\\n";
const KEY_ID = new RegExp(BEFORE_LABEL + LABEL_LINE);
const LABEL = new RegExp(BEFORE_LABEL + LABEL_LINE + LABEL_BODY);

/** Returns the arguments with which a label is stored in the header of an age file. */
export function labelArguments({ keyId, plainBytes }: Label): string[] {
  return ["raft", keyId, String(plainBytes)];
}

function textOf(head: Uint8Array, bytesMax: number): string {
  return new TextDecoder().decode(head.subarray(0, bytesMax));
}

/**
 * Returns the key id in an encrypted file's label. Returns null if the file is plain, or if its
 * label is damaged.
 */
export function parseKeyId(head: Uint8Array): string | null {
  return KEY_ID.exec(textOf(head, KEY_ID_HEAD_BYTES))?.[1] ?? null;
}

/**
 * Parses the label at the start of an encrypted file. Returns null if the file is plain, or if its
 * label is damaged.
 */
export function parseLabel(head: Uint8Array): Label | null {
  if (parseKeyId(head) === null) return null;
  const [, keyId, plainBytes, lines = ""] = LABEL.exec(textOf(head, LABEL_HEAD_BYTES)) ?? [];
  const base64 = lines.replaceAll("\n", "");
  const isBase64Length = base64.length % 4 !== 1;
  if (keyId === undefined || !isBase64Length) return null;
  const body = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  return { keyId, plainBytes: Number(plainBytes), body };
}
