/**
 * Digests of key-value commands (see command_digest.ts). A digest covers every field of the decoded
 * command, so it does not depend on the encoding. command_traits.ts lists the fields.
 *
 * @module
 */
import type { KvAccessRule, KvCommand, KvPut } from "../../wire/key_value/kv_messages.ts";
import { type DigestKind, hashValueTail } from "../../core/state_machine/command_digest.ts";
import {
  finishHash,
  HASH_SEED,
  hashBytes,
  hashByteString,
  hashInteger,
  hashKey,
  toDigest,
} from "../../core/state_machine/content_hash.ts";
import { addRules, type DigestFields, traitsOf } from "./command_traits.ts";
import { hasLegacyDigest, legacyDigestOfCommand } from "./legacy_digest.ts";

/** A quick digest uses the fast hash for fields of at least this size. */
const FAST_HASH_BYTES_MIN = 64;

const TWO_POW_32 = 4294967296;

export function digestOfCommand(command: KvCommand, kind: DigestKind): number {
  if (kind === "legacy" && hasLegacyDigest(command)) return legacyDigestOfCommand(command);
  if (kind === "quick" && isPlainPutWithValue(command)) {
    const { key, value } = command;
    return quickDigestOfPut(hashValueTail(hashBytes(hashKey(HASH_SEED, key), value), value));
  }
  const fields = new FieldHash(kind);
  fields.add(command.type);
  traitsOf(command).digest(command, fields);
  return toDigest(fields.hash);
}

/**
 * Returns the quick digest of a plain put. `hash` is `hashValueTail` of the key table's hash of a
 * plain put, whose value must not be empty.
 */
export function quickDigestOfPut(hash: number): number {
  // The kinds must differ, or the legacy digest of another command could equal the quick one.
  return toDigest(finishHash(hash));
}

export function hashRules(rules: readonly KvAccessRule[]): number {
  const fields = new FieldHash("thorough");
  addRules(fields, rules);
  return fields.hash;
}

function isPlainPutWithValue(command: KvCommand): command is KvPut {
  return command.type === "put" && command.value.length > 0 && !command.returnPrevious &&
    command.condition.type === "none" && command.lifetime === undefined;
}

class FieldHash implements DigestFields {
  hash: number = HASH_SEED;
  readonly #kind: DigestKind;

  constructor(kind: DigestKind) {
    this.#kind = kind;
  }

  add(...fields: readonly (boolean | number | string | Uint8Array)[]): void {
    for (const field of fields) {
      if (typeof field === "boolean") this.hash = hashInteger(this.hash, field ? 1 : 0);
      else if (typeof field === "number") {
        // `hashInteger` alone gives -1 and 2^32 - 1 the same hash.
        this.hash = hashInteger(hashInteger(this.hash, field | 0), Math.floor(field / TWO_POW_32));
      } else {
        const hash = hashInteger(this.hash, field.length);
        const isFast = this.#kind === "quick" && field.length >= FAST_HASH_BYTES_MIN;
        if (typeof field === "string") this.hash = hashByteString(hash, field);
        else if (isFast) this.hash = hashValueTail(hashBytes(hash, field), field);
        else this.hash = hashKey(hash, field);
      }
    }
  }
}
