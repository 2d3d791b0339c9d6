/**
 * Reads the fixtures in tests/testdata/releases. The script that writes them calls these functions
 * with the code of a release, and the tests call them with today's code.
 */
import type { Runtime } from "../../src/base/runtime/runtime.ts";
import type { openDataDirectory } from "../../src/core/storage/directory/data_directory.ts";

export const RELEASES = new URL("../testdata/releases/", import.meta.url);

/** The only release whose nodes and clients must work with this one. */
export const PREVIOUS_RELEASE = "0.12.0-7a2b02b82";

export const SEGMENT_BYTES = 64 * 1024;

/** The keys in `past`, in the order of their writes. Each has its own name as its value. */
export const PAST_KEYS = [
  "before the restore",
  "before the recovery",
  "after the recovery",
] as const;

export type MessageKind =
  | "identity"
  | "newcomer"
  | "hardState"
  | "configuration"
  | "stamp"
  | "snapshotHeader"
  | "handshake"
  | "status"
  | "command"
  | "result";

/** One line of messages.jsonl. */
export interface ReleasedMessage {
  readonly kind: MessageKind;
  readonly base64: string;
  /** The result of the release's own decoder, from `toJson`. */
  readonly value: unknown;
}

export function toJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value, (_, part) => {
    if (part instanceof Uint8Array) return part.join(" ");
    return typeof part === "bigint" ? String(part) : part;
  }));
}

/** Opens every file of `all_fields`, and returns the metadata as JSON data. */
export async function describeAllFields(
  runtime: Runtime,
  open: typeof openDataDirectory,
  path: string,
): Promise<unknown> {
  const directory = await open(runtime, { path, nodeId: 1, isRecovering: true });
  const hardState = await directory.openHardState();
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  const snapshots = await directory.openSnapshots();
  const described = toJson({
    identity: directory.identity,
    hardState: hardState.state,
    lastIndex: log.lastIndex,
    snapshot: snapshots.latest?.meta,
  });
  for (const part of [log, hardState, snapshots, directory]) await part.close();
  return described;
}
