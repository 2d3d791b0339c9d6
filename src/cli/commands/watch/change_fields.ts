/**
 * Formats a key change for `raft watch`: as JSON, as a text line, or as the input of a command that
 * runs for each change.
 *
 * @module
 */
import { toText } from "../../../base/text/escaped_text.ts";
import type { Index } from "../../../base/types.ts";
import type { KvChange } from "../../../wire/key_value/kv_messages.ts";
import { keyFields, printable, valueFields } from "../../bytes_text.ts";
import { formatJson, type JsonObject } from "../../format/json.ts";

export const OP_NAMES = { put: "put", delete: "del", expire: "expire" } as const;

/** Linux limits each environment variable to 128 KiB, including its name. */
const VARIABLE_BYTES_MAX = 127 * 1024;

export function changeDocument(change: KvChange, withPrevious: boolean): JsonObject {
  const { op, key, value, revision, createRevision, version, leaseId, previous } = change;
  const before = previous && { ...valueFields(previous.value), revision: previous.revision };
  return {
    op: OP_NAMES[op],
    ...keyFields(key),
    ...(op === "put" ? valueFields(value) : {}),
    revision,
    ...(op === "put" ? { createRevision, version } : {}),
    ...(leaseId === 0 ? {} : { leaseId }),
    ...(withPrevious ? { previous: before } : {}),
  };
}

export function changeLine({ op, key, value, revision, previous }: KvChange): string {
  const now = op === "put" ? `  ${printable(value)}` : "";
  const was = previous === null ? "" : `  (was ${printable(previous.value)})`;
  return `${revision}  ${OP_NAMES[op].padEnd(6)}  ${printable(key)}${now}${was}`;
}

/** The variables and the standard input of one run of the command. */
export interface ChildInput {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly input: Uint8Array;
}

/** Returns the input of the initial run for a range that has no keys at `revision`. */
export function childInputForEmptyRange(revision: Index): ChildInput {
  return {
    environment: {
      RAFT_WATCH_KEY: "",
      RAFT_WATCH_VALUE: "",
      RAFT_WATCH_OP: "empty",
      RAFT_WATCH_REVISION: String(revision),
    },
    input: new TextEncoder().encode(formatJson({ op: "empty", revision }, false)),
  };
}

export function childInputForChange(change: KvChange, withPrevious: boolean): ChildInput {
  const { op, key, value, revision } = change;
  return {
    environment: {
      RAFT_WATCH_KEY: toEnvironmentValue(key),
      RAFT_WATCH_VALUE: toEnvironmentValue(value),
      RAFT_WATCH_OP: OP_NAMES[op],
      RAFT_WATCH_REVISION: String(revision),
    },
    input: new TextEncoder().encode(formatJson(changeDocument(change, withPrevious), false)),
  };
}

/**
 * Leaves the variable unset if it cannot hold the bytes, so the command never sees an altered
 * value.
 */
function toEnvironmentValue(bytes: Uint8Array): string | undefined {
  if (bytes.length > VARIABLE_BYTES_MAX || bytes.includes(0)) return undefined;
  return toText(bytes) ?? undefined;
}
