/**
 * Downloads a snapshot over one dedicated connection, so all bytes belong to the same snapshot.
 * Only a few chunks are requested ahead of the consumer, which limits memory use on both sides.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { InternalError, InvalidRequestError } from "../../base/errors.ts";
import { BACKUP_READS_AHEAD, SNAPSHOT_SEND_BYTES_MAX } from "../../base/limits.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import type { Clock, DialingRuntime } from "../../base/runtime/runtime.ts";
import type {
  Address,
  Bytes,
  ClusterId,
  Index,
  NodeId,
  SnapshotId,
  Term,
} from "../../base/types.ts";
import type {
  ClientResponse,
  Consistency,
  ReadSnapshotResponse,
  StatusResponse,
} from "../../wire/messages/client_messages.ts";
import { CONNECT_TIMEOUT_MS } from "../connections/client_connection.ts";
import { Link, type LinkOptions } from "../connections/link.ts";
import { incompleteStateError } from "./snapshot_advice.ts";

const CHUNK_TIMEOUT_MS = 30_000;

/** The time that a node gets to apply more of its log before the next snapshot is requested. */
const REPLAY_PAUSE_MS = 1_000;

/** A node reads its clock separately for each duration in its status. */
const STATUS_SKEW_MS = 10;

export interface SnapshotDownloadOptions extends LinkOptions {
  /** Default: CONNECT_TIMEOUT_MS. */
  readonly connectTimeoutMs?: number;
  readonly consistency: Consistency;
}

/** Describes the snapshot that a node has opened for download. */
export interface SnapshotSource {
  /** The id of the node that provides the snapshot. */
  readonly nodeId: NodeId;
  /** The address at which the client connected to that node. */
  readonly address: Address;
  /** The id of the node's cluster. */
  readonly clusterId: ClusterId;
  /** The id of the snapshot file. It is unique even among files with the same entries. */
  readonly snapshotId: SnapshotId;
  /** The index of the last log entry that the snapshot covers. */
  readonly index: Index;
  /** The term of that entry. */
  readonly term: Term;
  /** The size of the snapshot file in bytes. */
  readonly totalBytes: number;
  /**
   * The number of entries after `index` in the node's log, if the node does not know whether they
   * are committed. A leader that has since failed may have acknowledged them. Set only for a stale
   * snapshot, and only if there are such entries.
   */
  readonly uncommittedEntries?: number;
}

type OpenedSnapshotSource = Omit<SnapshotSource, "address">;

/** A download of one snapshot, which is read chunk by chunk. */
export class SnapshotDownload {
  /** The snapshot that is being downloaded. */
  readonly source: SnapshotSource;
  readonly #link: Link;

  private constructor(link: Link, source: SnapshotSource) {
    this.#link = link;
    this.source = source;
  }

  /**
   * Connects to the node and makes it create and open a snapshot. Waits without a timeout as long
   * as the node is responsive.
   *
   * @throws {RaftError} If the node is unreachable or cannot open a snapshot.
   */
  static async open(
    runtime: DialingRuntime,
    options: SnapshotDownloadOptions,
  ): Promise<SnapshotDownload> {
    const link = new Link(runtime, options);
    try {
      const { consistency, connectTimeoutMs = CONNECT_TIMEOUT_MS } = options;
      const opened = consistency === "stale"
        ? await openStaleSnapshot(link, { clock: runtime.clock, connectTimeoutMs })
        : await requestSnapshot(link, { consistency, connectTimeoutMs });
      return new SnapshotDownload(link, { ...opened, address: options.address });
    } catch (error) {
      link.close();
      throw error;
    }
  }

  /**
   * Yields the bytes of the snapshot file in order. Call this method only once. Throws if the
   * connection ends early. The caller must verify the integrity of the data.
   */
  async *chunks(): AsyncGenerator<Bytes, void> {
    const { totalBytes } = this.source;
    const pending: Promise<ReadSnapshotResponse>[] = [];
    let nextOffset = 0;
    for (let at = 0; at < totalBytes;) {
      while (pending.length < BACKUP_READS_AHEAD && nextOffset < totalBytes) {
        const chunk = this.#readChunk(nextOffset);
        // Avoid an unhandled rejection. This promise is never awaited if an earlier chunk fails.
        chunk.catch(() => {});
        pending.push(chunk);
        nextOffset += SNAPSHOT_SEND_BYTES_MAX;
      }
      const { offset, data } = await pending.shift()!;
      this.#link.throwIfAborted();
      const wanted = Math.min(SNAPSHOT_SEND_BYTES_MAX, totalBytes - at);
      if (offset !== at || data.length !== wanted) {
        const what = `${data.length} bytes at offset ${offset}`;
        throw new InternalError(
          `Received a snapshot chunk of ${what}: expected ${wanted} bytes at offset ${at}`,
          "no",
        );
      }
      at += data.length;
      yield data as Bytes;
    }
    assert(
      pending.length === 0,
      () => `${pending.length} chunk requests are pending after the download`,
    );
  }

  /** Closes the connection, which makes the node close the snapshot. */
  close(): void {
    this.#link.close();
  }

  /** Closes the download at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close();
  }

  async #readChunk(offset: number): Promise<ReadSnapshotResponse> {
    const message = { type: "readSnapshot" as const, correlationId: 0, offset };
    const answer = await this.#link.request(message, { timeoutMs: CHUNK_TIMEOUT_MS });
    if (answer.type !== "snapshotData") throw unexpectedResponseError(answer);
    return answer;
  }
}

async function requestSnapshot(
  link: Link,
  { consistency, connectTimeoutMs }: { consistency: Consistency; connectTimeoutMs: number },
): Promise<OpenedSnapshotSource> {
  const message = { type: "openSnapshot" as const, correlationId: 0, consistency };
  const answer = await link.request(message, { timeoutMs: Infinity, connectTimeoutMs });
  if (answer.type !== "snapshotOpened") throw unexpectedResponseError(answer);
  const { type: _type, correlationId: _id, ...opened } = answer;
  return opened;
}

/**
 * Opens a stale snapshot, and compares it with the node's log. The comparison counts the
 * entries that the snapshot lacks, and waits while the node is still replaying them.
 */
async function openStaleSnapshot(
  link: Link,
  { clock, connectTimeoutMs }: { clock: Clock; connectTimeoutMs: number },
): Promise<OpenedSnapshotSource> {
  const status = async (): Promise<StatusResponse> => {
    const limits = { timeoutMs: Infinity, connectTimeoutMs };
    const answer = await link.request({ type: "status", correlationId: 0 }, limits);
    if (answer.type !== "statusAnswer") throw unexpectedResponseError(answer);
    return answer;
  };
  const before = await status();
  for (let previousIndex = -1;;) {
    const opened = await requestSnapshot(link, { consistency: "stale", connectTimeoutMs })
      .catch((error) => {
        const hasAppliedNothing = error instanceof InvalidRequestError && before.appliedIndex === 0;
        throw hasAppliedNothing && before.lastIndex > 0 ? incompleteStateError(before) : error;
      });
    const after = await status();
    const lastIndex = Math.min(before.lastIndex, after.lastIndex);
    if (opened.index >= lastIndex) return opened;
    if (opened.index >= after.commitIndex) {
      const hasHadLeader = after.leaderContactAgeMs < after.uptimeMs - STATUS_SKEW_MS;
      if (!hasHadLeader) throw incompleteStateError(after);
      return { ...opened, uncommittedEntries: lastIndex - opened.index };
    }
    if (opened.index === previousIndex) throw incompleteStateError(after);
    previousIndex = opened.index;
    await sleep(clock, REPLAY_PAUSE_MS);
  }
}

function unexpectedResponseError(answer: ClientResponse): InternalError {
  return new InternalError(`Unexpected response of type "${answer.type}"`, "no");
}
