/**
 * A change of a key in all its forms: a document, a line for people, and what a program gets that
 * reacts to it.
 *
 * @module
 */
import { toText } from "../../../../base/runtime/escaped_text.ts";
import type { KvChange } from "../../../../core/wire/messages/kv_messages.ts";
import { keyFields, printable, valueFields } from "../../bytes_text.ts";
import { formatJson, type JsonObject } from "../../format/json.ts";

const WORDS = { put: "put", delete: "del", expire: "expire" } as const;

/** Linux refuses a variable of 128 KiB, its name included. */
const VARIABLE_BYTES_MAX = 127 * 1024;

/** The document of a change; `previous` is there where it was asked for. */
export function changeDocument(change: KvChange, withPrevious: boolean): JsonObject {
  const { op, key, value, revision, createRevision, version, leaseId, previous } = change;
  const before = previous && { ...valueFields(previous.value), revision: previous.revision };
  return {
    op: WORDS[op],
    ...keyFields(key),
    ...(op === "put" ? valueFields(value) : {}),
    revision,
    ...(op === "put" ? { createRevision, version } : {}),
    ...(leaseId === 0 ? {} : { leaseId }),
    ...(withPrevious ? { previous: before } : {}),
  };
}

/** A change for people. */
export function changeLine({ op, key, value, revision, previous }: KvChange): string {
  const now = op === "put" ? `  ${printable(value)}` : "";
  const was = previous === null ? "" : `  (was ${printable(previous.value)})`;
  return `${revision}  ${WORDS[op].padEnd(6)}  ${printable(key)}${now}${was}`;
}

/** What a program finds in its environment, and reads as one line of JSON. */
export function changeInput(change: KvChange, withPrevious: boolean): {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly input: Uint8Array;
} {
  const { op, key, value, revision } = change;
  return {
    environment: {
      RAFT_WATCH_KEY: variableOf(key),
      RAFT_WATCH_VALUE: variableOf(value),
      RAFT_WATCH_OP: WORDS[op],
      RAFT_WATCH_REVISION: String(revision),
    },
    input: new TextEncoder().encode(formatJson(changeDocument(change, withPrevious), false)),
  };
}

/** Bytes as a variable; undefined where they cannot be one: a program that uses it then fails. */
function variableOf(bytes: Uint8Array): string | undefined {
  if (bytes.length > VARIABLE_BYTES_MAX || bytes.includes(0)) return undefined;
  return toText(bytes) ?? undefined;
}
