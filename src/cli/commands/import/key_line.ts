/**
 * A key in a line of JSON, as `raft export` prints it, and how `raft import` reads such lines.
 *
 * @module
 */
import { nearestMatch } from "../../../config/nearest_match.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../limits.ts";
import type { ExportedItem } from "../../../state_machine/key_value/export_key_values.ts";
import { formatEtcdId, parseEtcdId } from "../../../wire/messages/etcd_id.ts";
import { fromBase64, keyFields, toBytes, valueFields } from "../../bytes_text.ts";
import { isJsonObject, type Json, type JsonObject } from "../../output/json.ts";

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
    throw new UsageError(`it has a field "${field}", which is unknown${hint}`);
  }
  const key = bytesOf(document, { field: "key", encoding: "keyEncoding" });
  const value = bytesOf(document, { field: "value", encoding: "encoding" });
  checkSizes({ key, value });
  const ttlMs = document["ttlMs"] ?? null;
  const lease = document["lease"] ?? null;
  const etcdLease = isJsonObject(lease) ? parseEtcdLease(lease) : null;
  const hadLease = lease !== null && etcdLease === null;
  if (ttlMs === null) {
    if (lease !== null) throw new UsageError('it has a "lease" and no "ttlMs"');
    return { key, value, ttlMs: null, etcdLease, hadLease, hadFlags: false };
  }
  checkTtl("its ttlMs", ttlMs);
  return { key, value, ttlMs, etcdLease, hadLease, hadFlags: false };
}

function checkTtl(name: string, ttlMs: Json | undefined): asserts ttlMs is number {
  if (typeof ttlMs !== "number" || !Number.isSafeInteger(ttlMs) || ttlMs < 1) {
    throw new UsageError(`${name} is ${JSON.stringify(ttlMs)}, want an integer from 1`);
  }
  if (ttlMs > TTL_MS_MAX) throw new UsageError(`${name} is ${ttlMs}, want at most ${TTL_MS_MAX}`);
}

function parseEtcdLease({ etcdId: text, ttlMs }: JsonObject): ImportedItem["etcdLease"] {
  const etcdId = typeof text === "string" ? parseEtcdId(text) : null;
  if (etcdId === null) {
    const found = JSON.stringify(text)?.slice(0, SHOWN_MAX);
    throw new UsageError(`the etcdId of its lease is ${found}, want 16 hexadecimal digits`);
  }
  checkTtl("the ttlMs of its lease", ttlMs);
  return { etcdId, ttlMs };
}

/**
 * Refuses what no node would take.
 *
 * @throws {UsageError} That says the size and the limit.
 */
export function checkSizes({ key, value }: Pick<ImportedItem, "key" | "value">): void {
  if (key.length < 1 || key.length > KEY_BYTES_MAX) {
    throw new UsageError(`its key has ${key.length} bytes, want 1 to ${KEY_BYTES_MAX}`);
  }
  if (value.length > VALUE_BYTES_MAX) {
    throw new UsageError(`its value has ${value.length} bytes, want at most ${VALUE_BYTES_MAX}`);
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

/**
 * The bytes of a field that is text, or base64 where the field `encoding` says so.
 *
 * @throws {UsageError} If it is neither.
 */
export function bytesOf(
  document: JsonObject,
  { field, encoding }: { readonly field: string; readonly encoding: string },
): Uint8Array {
  const text = document[field];
  if (text === undefined) throw new UsageError(`its "${field}" is missing, want a text`);
  if (typeof text !== "string") {
    const found = JSON.stringify(text);
    const quoted = typeof text === "number" || typeof text === "boolean" ? `: "${found}"` : "";
    throw new UsageError(`its "${field}" is ${found.slice(0, SHOWN_MAX)}, want a text${quoted}`);
  }
  const how = document[encoding] ?? "utf-8";
  // A lone surrogate would become another character.
  if (how === "utf-8" && text.isWellFormed()) return toBytes(text);
  if (how === "utf-8") throw new UsageError(`its "${field}" is not valid text: want base64`);
  if (how !== "base64") throw new UsageError(`its "${encoding}" is no encoding: want "base64"`);
  try {
    return fromBase64(text);
  } catch {
    throw new UsageError(`its "${field}" is not base64`);
  }
}
