/**
 * A key in a line of JSON, as `raft export` prints it, and how `raft import` reads such lines.
 *
 * @module
 */
import { nearestMatch } from "../../../../core/config/nearest_match.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../../base/limits.ts";
import type { ExportedItem } from "../../../../core/state_machine/key_value/export_key_values.ts";
import { formatEtcdId, parseEtcdId } from "../../../../core/wire/messages/etcd_id.ts";
import { fromBase64, keyFields, toBytes, valueFields } from "../../bytes_text.ts";
import { sourceOfMember } from "../../json_source.ts";
import { isJsonObject, type Json, type JsonObject } from "../../format/json.ts";

/** What is imported of a line. */
export interface ImportedItem {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** How long the key lives, or null for ever. */
  readonly ttlMs: number | null;
  /** The lease that a client of etcd's API knows by an id of its choice; null for none. */
  readonly etcdLease: { readonly etcdId: bigint; readonly ttlMs: number } | null;
  /** Whether the key belonged to another lease or a session, which is not imported. */
  readonly hadLease: boolean;
  /** Whether it had flags of consul, for which there is no room here. */
  readonly hadFlags: boolean;
}

/** How much of a wrong value is shown. */
const SHOWN_MAX = 60;

/** Fields that a line may have. The last three say how things were, and are not imported. */
const FIELDS: ReadonlySet<string> = new Set([
  ...["key", "keyEncoding", "value", "encoding", "lease", "ttlMs"],
  ...["revision", "createRevision", "version"],
]);

/**
 * A key as the document that its line is. The id that a client of etcd's API has chosen for a lease
 * has no field of its own: the first versions refuse fields that they do not know, and take
 * anything for a lease.
 */
export function keyDocument(item: ExportedItem): JsonObject {
  const { key, value, revision, createRevision, version, remainingMs, etcdId } = item;
  const { leaseId: id, leaseTtlMs: ttlMs } = item;
  const lease = etcdId === null ? id : { id, etcdId: formatEtcdId(etcdId), ttlMs };
  return {
    ...keyFields(key),
    ...valueFields(value),
    revision,
    createRevision,
    version,
    ...(lease === null ? {} : { lease }),
    ...(remainingMs === null ? {} : { ttlMs: remainingMs }),
  };
}

/**
 * Reads a line.
 *
 * @throws {UsageError} That says what is wrong with it.
 */
export function parseKeyLine(line: string): ImportedItem {
  const document = parseObject(line);
  for (const field of Object.keys(document)) {
    if (FIELDS.has(field)) continue;
    const near = nearestMatch(field, FIELDS);
    const hint = near === undefined ? "" : `: did you mean "${near}"?`;
    throw new UsageError(`it has an unknown field "${field}"${hint}`);
  }
  const key = bytesOf(document, { field: "key", encoding: "keyEncoding", source: line });
  const value = bytesOf(document, { field: "value", encoding: "encoding", source: line });
  checkSizes({ key, value });
  const ttlMs = document["ttlMs"] ?? null;
  const lease = document["lease"] ?? null;
  const etcdLease = isJsonObject(lease) ? parseEtcdLease(lease, line) : null;
  const hadLease = lease !== null && etcdLease === null;
  if (ttlMs === null) {
    if (lease !== null) throw new UsageError('it has a "lease" field but no "ttlMs" field');
    return { key, value, ttlMs: null, etcdLease, hadLease, hadFlags: false };
  }
  checkTtl(ttlMs, { name: "its ttlMs", source: line, path: ["ttlMs"] });
  return { key, value, ttlMs, etcdLease, hadLease, hadFlags: false };
}

/** A member of a JSON text. */
interface Member {
  readonly source: string;
  readonly path: readonly string[];
}

/** A value as the file has it, for a message. The parsed value may be a rounded number. */
function showMember({ source, path }: Member): string {
  const text = sourceOfMember(source, path) ?? "missing";
  return text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text;
}

function checkTtl(
  ttlMs: Json | undefined,
  member: Member & { readonly name: string },
): asserts ttlMs is number {
  const isValid = typeof ttlMs === "number" && Number.isSafeInteger(ttlMs) && ttlMs >= 1;
  if (isValid && ttlMs <= TTL_MS_MAX) return;
  const wanted = isValid ? `at most ${TTL_MS_MAX}` : "a positive integer";
  throw new UsageError(`${member.name} is ${showMember(member)}, expected ${wanted}`);
}

function parseEtcdLease(
  { etcdId: text, ttlMs }: JsonObject,
  source: string,
): ImportedItem["etcdLease"] {
  const etcdId = typeof text === "string" ? parseEtcdId(text) : null;
  if (etcdId === null) {
    const found = showMember({ source, path: ["lease", "etcdId"] });
    throw new UsageError(`the etcdId of its lease is ${found}, expected 16 hexadecimal digits`);
  }
  checkTtl(ttlMs, { name: "the ttlMs of its lease", source, path: ["lease", "ttlMs"] });
  return { etcdId, ttlMs };
}

/**
 * Refuses what no node would take.
 *
 * @throws {UsageError} That says the size and the limit.
 */
export function checkSizes({ key, value }: Pick<ImportedItem, "key" | "value">): void {
  if (key.length < 1 || key.length > KEY_BYTES_MAX) {
    throw new UsageError(`its key has ${key.length} bytes, expected 1 to ${KEY_BYTES_MAX}`);
  }
  if (value.length > VALUE_BYTES_MAX) {
    throw new UsageError(
      `its value has ${value.length} bytes, expected at most ${VALUE_BYTES_MAX}`,
    );
  }
}

/**
 * Reads a JSON document that is an object.
 *
 * @throws {UsageError} If it is something else.
 */
export function parseObject(line: string): JsonObject {
  let document: Json;
  try {
    document = JSON.parse(line) as Json;
  } catch (error) {
    throw new UsageError(`it is not JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (isJsonObject(document)) return document;
  throw new UsageError("it is not a JSON object");
}

/** Which field {@linkcode bytesOf} reads. */
interface FieldOptions {
  readonly field: string;
  /** The name of the field that holds the encoding. */
  readonly encoding: string;
  /** The JSON text of the document, from which error messages quote numbers exactly. */
  readonly source?: string;
}

/**
 * The bytes of a field that is text, or base64 where the field `encoding` says so.
 *
 * @throws {UsageError} If it is neither.
 */
export function bytesOf(
  document: JsonObject,
  { field, encoding, source }: FieldOptions,
): Uint8Array {
  const text = document[field];
  if (text === undefined) {
    throw new UsageError(`its "${field}" field is missing, expected a string`);
  }
  if (typeof text !== "string") {
    const found = showMember({ source: source ?? JSON.stringify(document), path: [field] });
    const isScalar = typeof text === "number" || typeof text === "boolean";
    const quoted = isScalar && found.length <= SHOWN_MAX ? `: "${found}"` : "";
    throw new UsageError(`its "${field}" field is ${found}, expected a string${quoted}`);
  }
  const how = document[encoding] ?? "utf-8";
  // A lone surrogate would become another character.
  if (how === "utf-8" && text.isWellFormed()) return toBytes(text);
  if (how === "utf-8") {
    throw new UsageError(`its "${field}" field is not valid Unicode: encode it as base64`);
  }
  if (how !== "base64") {
    throw new UsageError(`its "${encoding}" field names an unknown encoding, expected "base64"`);
  }
  try {
    return fromBase64(text);
  } catch {
    throw new UsageError(`its "${field}" field is not valid base64`);
  }
}
