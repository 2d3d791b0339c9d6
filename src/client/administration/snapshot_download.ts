/**
 * A snapshot of a node on its way here, over a connection of its own: so it is one snapshot from
 * its first byte to its last, or an error. A few pieces are asked for ahead, and no more before
 * they were taken: a slow taker slows the node's sending, and neither side holds much.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { InternalError } from "../../base/errors.ts";
import { BACKUP_READS_AHEAD, SNAPSHOT_SEND_BYTES_MAX } from "../../base/limits.ts";
import type { DialingRuntime } from "../../base/runtime/runtime.ts";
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
  ClientAnswer,
  Consistency,
  SnapshotDataAnswer,
} from "../../core/wire/messages/client_messages.ts";
import { CONNECT_TIMEOUT_MS } from "../connections/client_connection.ts";
import { Link } from "../connections/link.ts";

/** How long a node that lives may take to answer with a piece, in milliseconds. */
const PIECE_TIMEOUT_MS = 30_000;

/** Where a snapshot is taken from. */
export interface SnapshotDownloadOptions {
  readonly address: Address;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  /** Whether a cluster with another name is refused; taken unless given. */
  readonly isNameRequired?: boolean;
  /** How long to wait for a connection, in milliseconds; CONNECT_TIMEOUT_MS unless given. */
  readonly connectTimeoutMs?: number;
  /** Whether it must hold what was acknowledged before; else, stale, what the node has applied. */
  readonly consistency: Consistency;
  /** Ends the download where it is aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** The snapshot that a node has opened. */
export interface SnapshotSource {
  /** The node that it is of. */
  readonly nodeId: NodeId;
  /** Where that node was reached. */
  readonly address: Address;
  /** The cluster of that node. */
  readonly clusterId: ClusterId;
  /** Names the file: another one of the same entries has another id. */
  readonly snapshotId: SnapshotId;
  /** The last entry that it covers. */
  readonly index: Index;
  /** The term of that entry. */
  readonly term: Term;
  /** The length of its file. */
  readonly totalBytes: number;
}

/** The bytes of one snapshot, piece by piece. */
export class SnapshotDownload {
  /** What is on its way. */
  readonly source: SnapshotSource;
  readonly #link: Link;

  private constructor(link: Link, source: SnapshotSource) {
    this.#link = link;
    this.source = source;
  }

  /**
   * Connects, and has the node take and open a snapshot; waits for that as long as the node lives.
   *
   * @throws {RaftError} If it cannot.
   */
  static async open(
    runtime: DialingRuntime,
    options: SnapshotDownloadOptions,
  ): Promise<SnapshotDownload> {
    const link = new Link(runtime, options);
    try {
      const { consistency } = options;
      const message = { type: "openSnapshot" as const, requestId: 0, consistency };
      const answer = await link.ask(message, {
        timeoutMs: Infinity,
        connectTimeoutMs: options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS,
      });
      if (answer.type !== "snapshotOpened") throw unexpected(answer);
      const { type: _type, requestId: _id, ...opened } = answer;
      return new SnapshotDownload(link, { ...opened, address: options.address });
    } catch (error) {
      link.close();
      throw error;
    }
  }

  /**
   * The bytes of the file, in order; to be drawn once. Ends with an error where the connection ends
   * before. What they are worth, who takes them verifies.
   */
  async *chunks(): AsyncGenerator<Bytes, void> {
    const { totalBytes } = this.source;
    const asked: Promise<SnapshotDataAnswer>[] = [];
    let askedBytes = 0;
    for (let at = 0; at < totalBytes;) {
      while (asked.length < BACKUP_READS_AHEAD && askedBytes < totalBytes) {
        const piece = this.#ask(askedBytes);
        // It is awaited later, perhaps never: then the first failure says it all.
        piece.catch(() => {});
        asked.push(piece);
        askedBytes += SNAPSHOT_SEND_BYTES_MAX;
      }
      const { offset, data } = await asked.shift()!;
      this.#link.checkWanted();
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
    assert(asked.length === 0, () => `${asked.length} pieces were asked for in vain`);
  }

  /** Ends the connection; the node closes the snapshot. */
  close(): void {
    this.#link.close();
  }

  /** Closes it at the end of the block that it was declared in by `using`. */
  [Symbol.dispose](): void {
    this.close();
  }

  async #ask(offset: number): Promise<SnapshotDataAnswer> {
    const message = { type: "readSnapshot" as const, requestId: 0, offset };
    const answer = await this.#link.ask(message, { timeoutMs: PIECE_TIMEOUT_MS });
    if (answer.type !== "snapshotData") throw unexpected(answer);
    return answer;
  }
}

function unexpected(answer: ClientAnswer): InternalError {
  return new InternalError(`Unexpected response of type "${answer.type}"`, "no");
}
