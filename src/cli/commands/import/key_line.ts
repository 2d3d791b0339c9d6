/**
 * The line format of `raft export` and `raft import`: one JSON object per key.
 *
 * @module
 */
import { nearestMatch } from "../../../base/text/nearest_match.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../base/limits.ts";
import type { ExportedItem } from "../../../stores/key_value/export_key_values.ts";
import { formatEtcdId, parseEtcdId } from "../../../wire/key_value/etcd_id.ts";
import { fromBase64, keyFields, toBytes, valueFields } from "../../bytes_text.ts";
import { jsonSourceAt } from "../../../base/text/json_source.ts";
import { isJsonObject, type Json, type JsonObject } from "../../format/json.ts";

export interface ImportedItem {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Remaining time to live, or null if the key never expires. */
  readonly ttlMs: number | null;
  /** Set only if an etcd client chose the lease id. */
  readonly etcdLease: { readonly etcdId: bigint; readonly ttlMs: number } | null;
  /** True if the key had a lease or a Consul session that the import cannot recreate. */
  readonly hadLease: boolean;
  /** True if the key must expire, but the export lacks its time to live. */
  readonly hasUnknownTtl?: boolean;
  /** True if the key had Consul flags, which the key-value store does not support. */
  readonly hadFlags: boolean;
}

const SHOWN_MAX = 60;

/** `revision`, `createRevision` and `version` are accepted but not imported. */
const FIELDS: ReadonlySet<string> = new Set([
  ...["key", "keyEncoding", "value", "encoding", "lease", "ttlMs"],
  ...["revision", "createRevision", "version"],
]);

/**
 * Returns the JSON object for one key of an export. An etcd lease id is nested inside `lease`,
 * because older releases reject unknown fields but accept any value for `lease`.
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

/** Throws a `UsageError` if the line is invalid. */
export function parseKeyLine(line: string): ImportedItem {
  const document = parseObject(line);
  for (const field of Object.keys(document)) {
    if (FIELDS.has(field)) continue;
    const near = nearestMatch(field, FIELDS);
    const hint = near === undefined ? "" : `: did you mean "${near}"?`;
    throw new UsageError(`it has an unknown field "${field}"${hint}`);
  }
  const key = decodeBytesField(document, { field: "key", encoding: "keyEncoding", source: line });
  const value = decodeBytesField(document, { field: "value", encoding: "encoding", source: line });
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

interface JsonMember {
  readonly source: string;
  readonly path: readonly string[];
}

/** Quotes the original text of a value, because parsing can round a number. */
function jsonMemberText({ source, path }: JsonMember): string {
  const text = jsonSourceAt(source, path) ?? "missing";
  return text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text;
}

function checkTtl(
  ttlMs: Json | undefined,
  member: JsonMember & { readonly name: string },
): asserts ttlMs is number {
  const isValid = typeof ttlMs === "number" && Number.isSafeInteger(ttlMs) && ttlMs >= 1;
  if (isValid && ttlMs <= TTL_MS_MAX) return;
  const wanted = isValid ? `at most ${TTL_MS_MAX}` : "a positive integer";
  throw new UsageError(`${member.name} is ${jsonMemberText(member)}, expected ${wanted}`);
}

function parseEtcdLease(
  { etcdId: text, ttlMs }: JsonObject,
  source: string,
): ImportedItem["etcdLease"] {
  const etcdId = typeof text === "string" ? parseEtcdId(text) : null;
  if (etcdId === null) {
    const found = jsonMemberText({ source, path: ["lease", "etcdId"] });
    throw new UsageError(`the etcdId of its lease is ${found}, expected 16 hexadecimal digits`);
  }
  checkTtl(ttlMs, { name: "the ttlMs of its lease", source, path: ["lease", "ttlMs"] });
  return { etcdId, ttlMs };
}

/** Throws a `UsageError` if the key is empty, or the key or the value is too large. */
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

/** Throws a `UsageError` if the text is not a JSON object. */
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

interface FieldOptions {
  readonly field: string;
  /** The name of the field that holds the encoding. */
  readonly encoding: string;
  /** The JSON text of the document, from which error messages quote numbers exactly. */
  readonly source?: string;
}

/** Decodes a string field as UTF-8 or base64. Throws a `UsageError` if it is missing or invalid. */
export function decodeBytesField(
  document: JsonObject,
  { field, encoding, source }: FieldOptions,
): Uint8Array {
  const text = document[field];
  if (text === undefined) {
    throw new UsageError(`its "${field}" field is missing, expected a string`);
  }
  if (typeof text !== "string") {
    const found = jsonMemberText({ source: source ?? JSON.stringify(document), path: [field] });
    const isScalar = typeof text === "number" || typeof text === "boolean";
    const quoted = isScalar && found.length <= SHOWN_MAX ? `: "${found}"` : "";
    throw new UsageError(`its "${field}" field is ${found}, expected a string${quoted}`);
  }
  const how = document[encoding] ?? "utf-8";
  // Reject lone surrogates, because encoding them as UTF-8 would silently replace them.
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
