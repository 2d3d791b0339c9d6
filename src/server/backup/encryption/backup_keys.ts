/**
 * Encrypts and decrypts the files of a backup destination with the keys of a key file. The first
 * key encrypts, and all keys decrypt. The key file is read again for each file, so that a rotation
 * needs no restart.
 *
 * No error in this module quotes a line of the key file.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { errorMessage, RefusedError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import { sha256Of } from "../../../base/crypto/sha256.ts";
import { redactTokens } from "../../../base/text/without_tokens.ts";
import type { Cipher, CipherOutput, Label } from "./cipher.ts";
import { type FileContent, inSlices } from "../file_content.ts";
import { KEY_FILE_FIX, missingKeyFix, noKeyFileFix } from "./key_advice.ts";

/**
 * A key is missing, invalid or unreadable. The stored files may be intact, so this error must never
 * count as damage. It has no `cause`, because a missing key file must not look like a missing
 * backup.
 */
export class BackupKeyError extends RefusedError {
  constructor(message: string, fix: readonly Words[]) {
    super(message, [], { fix });
  }
}

/** The file cannot be decrypted, although its key is present. */
export class DecryptionError extends Error {
  override readonly name = "DecryptionError";
}

export interface KeySource {
  /** Returns the text of the key file. */
  readonly read: () => string | Promise<string>;
  readonly loadCipher: () => Promise<Cipher>;
  readonly clock: Pick<Clock, "defer">;
}

interface Key {
  readonly id: string;
  readonly identity: string;
  readonly recipient: string;
}

interface KeyFile {
  readonly keys: readonly Key[];
  /** The reason why the file has no key that encrypts, or null. */
  readonly writeProblem: string | null;
  /** Also describes an invalid line after the first key. Such a line stops no write. */
  readonly problem: string | null;
}

/** Returns the short id of a backup key, which is a hash of its public key. */
export function keyIdOf(recipient: string): string {
  return sha256Of(recipient).slice(0, 8);
}

function unusableFile(problem: string): KeyFile {
  return { keys: [], writeProblem: problem, problem };
}

async function parseKeyFile(text: string, cipher: Cipher): Promise<KeyFile> {
  const keys: Key[] = [];
  let problem: string | null = null;
  let writeProblem: string | null = null;
  for (const [at, line] of text.split(/\r\n|\r|\n/).entries()) {
    // `trim` also removes a byte order mark.
    const identity = line.trim();
    if (identity === "" || identity.startsWith("#")) continue;
    const recipient = await cipher.recipientOf(identity);
    if (recipient !== null) {
      keys.push({ id: keyIdOf(recipient), identity, recipient });
      continue;
    }
    problem ??= `line ${at + 1} of the key file is not a secret age key`;
    // A later key must not replace an invalid first key, because it may have been leaked.
    if (keys.length === 0) writeProblem = problem;
  }
  if (keys.length === 0) return unusableFile(problem ?? "the key file contains no key");
  return { keys, writeProblem, problem };
}

export class BackupKeys {
  readonly #source: KeySource | null;
  #lastParsed: { readonly text: string; readonly file: KeyFile } | null = null;

  constructor(source: KeySource | null) {
    this.#source = source;
  }

  /** True if the user has set a key, even an unusable one. Nothing may then be written plain. */
  get isConfigured(): boolean {
    return this.#source !== null;
  }

  inspect(): Promise<Omit<KeyFile, "keys">> {
    return this.#read();
  }

  /** @throws {BackupKeyError} If the key with this id is not available. */
  async requireKey(file: string, keyId: string): Promise<void> {
    await this.#find(file, keyId);
  }

  /** @throws {BackupKeyError} If the first key is not available. */
  async encrypt(plain: FileContent, body: Label["body"]): Promise<CipherOutput> {
    const { keys, writeProblem } = await this.#read();
    if (writeProblem !== null) {
      throw new BackupKeyError(`Cannot encrypt the backup: ${writeProblem}`, [KEY_FILE_FIX]);
    }
    const { loadCipher, clock } = this.#source!;
    const { id: keyId, recipient } = keys[0]!;
    const { totalBytes } = plain;
    const sliced = { totalBytes, chunks: inSlices(plain.chunks, clock) };
    const label = { keyId, plainBytes: totalBytes, body };
    return await (await loadCipher()).encrypt(sliced, recipient, label);
  }

  /**
   * An error of `stored` passes through unchanged.
   *
   * @throws {BackupKeyError} If the file's key is not available.
   * @throws {DecryptionError} Also while the result is read.
   */
  async decrypt(file: string, label: Label, stored: FileContent): Promise<CipherOutput> {
    const { identity } = await this.#find(file, label.keyId);
    const { loadCipher, clock } = this.#source!;
    const cipher = await loadCipher();
    let readFailure: { readonly error: unknown } | null = null;
    async function* input(): AsyncGenerator<Uint8Array, void> {
      try {
        yield* inSlices(stored.chunks, clock);
      } catch (error) {
        readFailure = { error };
        throw error;
      }
    }
    const fail = (): never => {
      if (readFailure !== null) throw readFailure.error;
      throw new DecryptionError(`decryption with its key ${label.keyId} failed`);
    };
    const plain = await cipher.decrypt({ totalBytes: stored.totalBytes, chunks: input() }, identity)
      .catch(fail);
    if (plain.totalBytes !== label.plainBytes) {
      await plain.cancel();
      throw new DecryptionError("its size differs from the size in its header");
    }
    async function* chunks(): AsyncGenerator<Uint8Array, void> {
      try {
        yield* plain.chunks;
      } catch {
        fail();
      }
    }
    return { ...plain, chunks: chunks() };
  }

  async #find(file: string, keyId: string): Promise<Key> {
    const { keys, problem } = await this.#read();
    const key = keys.find(({ id }) => id === keyId);
    if (key !== undefined) return key;
    const reason = problem ?? `the key file has only ${keys.map(({ id }) => id).join(", ")}`;
    throw new BackupKeyError(`Cannot decrypt ${file} without the key ${keyId}: ${reason}`, [
      keys.length === 0 ? noKeyFileFix(keyId) : missingKeyFix(keyId),
    ]);
  }

  async #read(): Promise<KeyFile> {
    if (this.#source === null) return unusableFile("no backup key is set");
    let text: unknown;
    try {
      text = await this.#source.read();
    } catch (error) {
      const reason = errorMessage(error);
      return unusableFile(`the key file cannot be read (${redactTokens(reason)})`);
    }
    if (typeof text !== "string") return unusableFile("the key function returned no string");
    if (text === this.#lastParsed?.text) return this.#lastParsed.file;
    const file = await parseKeyFile(text, await this.#source.loadCipher());
    this.#lastParsed = { text, file };
    return file;
  }
}

export const NO_KEYS: BackupKeys = new BackupKeys(null);
