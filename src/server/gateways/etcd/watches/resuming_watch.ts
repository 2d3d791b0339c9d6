/**
 * A watch that resumes automatically and delivers only complete revisions, as etcd clients expect.
 *
 * - The node may split a revision into chunks. This class buffers them, because etcd clients resume
 *   after the last revision that they have seen.
 * - The node ends its watches if it may no longer be receiving changes. This class then opens a new
 *   watch after the last delivered revision, so no change is lost or duplicated.
 *
 * @module
 */
import { WATCH_MISSED_REVISIONS_MAX, WATCHED_REVISION_BYTES_MAX } from "../../../../base/limits.ts";
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import type { Index } from "../../../../base/types.ts";
import type { KvChange, KvChanges, KvWatch } from "../../../../wire/key_value/kv_messages.ts";
import type { EtcdClient, OpenWatch, ValidResult, WatchListener } from "../cluster/etcd_client.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";

const RETRY_MS = 50;

/** Approximate memory overhead of a change, excluding keys and values. */
const CHANGE_BYTES = 160;

/** The methods must not throw or make requests to the node. */
export interface ResumingWatchListener {
  /** A method, because a literal with a getter is slow to create. */
  canAcceptMore(): boolean;
  /** Called once when the watch has started. All changes after `revision` will be delivered. */
  begun?(revision: Index): void;
  /** Size limit for a batch of past changes. A single revision may exceed it. Default: 0. */
  readonly batchBytesMax?: number;
  /** Returns true if `bytes` more of past changes may be batched. Default: no batching. */
  mayBatch?(bytes: number): boolean;
  /** Receives all changes of one or more revisions, in order. The array is never empty. */
  changed(changes: readonly KvChange[]): void;
  /** Ends the watch because its changes were compacted. A new watch can start at `keptFrom`. */
  compacted(keptFrom: Index): void;
  /** Ends the watch with a permanent error. */
  refused(error: EtcdError): void;
}

export class ResumingWatch implements WatchListener {
  readonly #client: EtcdClient;
  readonly #watchRequest: KvWatch;
  readonly #listener: ResumingWatchListener;
  /** The last revision delivered to the listener. Null until the watch has started. */
  #deliveredRevision: Index | null = null;
  /** The last revision received completely from the node. */
  #receivedRevision: Index = 0;
  /** A batch of past changes, followed by the first changes of an incomplete revision. */
  #bufferedChanges: KvChange[] = [];
  #bufferedBytes = 0;
  #bufferedRevisionCount = 0;
  #openWatch: OpenWatch | null = null;
  #timer: TimerHandle | null = null;
  #isClosed = false;

  constructor(client: EtcdClient, wanted: KvWatch, listener: ResumingWatchListener) {
    this.#client = client;
    this.#watchRequest = wanted;
    this.#listener = listener;
  }

  /** True if the buffer holds an incomplete revision. */
  get hasPartialRevision(): boolean {
    const last = this.#bufferedChanges.at(-1);
    return last !== undefined && last.revision > this.#receivedRevision;
  }

  /** Requests a progress update from the node, and returns the last delivered revision. */
  pollProgress(): Index {
    this.#openWatch?.requestProgress();
    return this.#deliveredRevision ?? 0;
  }

  get canAcceptMore(): boolean {
    return this.#listener.canAcceptMore();
  }

  /** Opens the underlying watch, or resumes it after a failure. See `EtcdClient.watch`. */
  begin(options?: { readonly isCaughtUp: boolean }): void {
    this.#timer = null;
    this.#clearBuffer();
    this.#receivedRevision = this.#deliveredRevision ?? 0;
    const from = this.#deliveredRevision === null
      ? this.#watchRequest.from
      : this.#deliveredRevision + 1;
    const open = this.#client.watch({ ...this.#watchRequest, from }, this, options);
    // The watch may have ended synchronously during the call above.
    if (this.#isClosed) open.close();
    else this.#openWatch = open;
  }

  /** Closes the watch without notifying the listener. */
  close(): void {
    this.#isClosed = true;
    this.#openWatch?.close();
    if (this.#timer !== null) this.#client.node.clock.clearTimer(this.#timer);
    this.#clearBuffer();
  }

  notify(result: ValidResult): void {
    if (this.#isClosed) return;
    if (result.type === "changes") this.#onChanges(result);
    else if (result.type === "compacted") this.#endAsCompacted(result.keptFrom);
    else this.failed(new Error(`Unexpected watch response of type "${result.type}"`));
  }

  failed(error: Error): void {
    if (this.#isClosed) return;
    const status = error instanceof EtcdError ? error.status : GRPC_STATUS.unknown;
    const isTransient = status === GRPC_STATUS.unavailable ||
      (status === GRPC_STATUS.resourceExhausted && this.#deliveredRevision !== null);
    if (isTransient) {
      this.#timer = this.#client.node.clock.setTimer(() => this.begin(), RETRY_MS);
      return;
    }
    this.close();
    this.#listener.refused(
      error instanceof EtcdError ? error : new EtcdError(GRPC_STATUS.unknown, error.message),
    );
  }

  #onChanges({ revision, changes }: KvChanges): void {
    const { batchBytesMax = 0 } = this.#listener;
    const bytes = changes.reduce((sum, change) => sum + estimateChangeBytes(change), 0);
    if (this.#deliveredRevision === null) {
      this.#deliveredRevision = revision;
      this.#listener.begun?.(revision);
    } else if (this.#bufferedBytes + bytes > batchBytesMax) {
      this.#deliver(this.#receivedRevision, []);
    }
    // The listener may have closed the watch in its callback.
    if (this.#isClosed) return;
    this.#receivedRevision = revision;
    // A result without changes means that the watch has caught up.
    const isBehind = changes.length > 0 && revision < this.#client.node.lastRevision;
    if (isBehind && this.#mayBatch(bytes)) {
      // A progress update flushes the batch even if no further change matches.
      if (this.#bufferedChanges.length === 0) {
        this.#client.node.clock.defer(() => this.#openWatch?.requestProgress());
      }
      for (const change of changes) this.#bufferChange(change);
      return;
    }
    this.#deliver(revision, changes);
    // The revision is too large for any client. Report it as compacted, so that the client reads
    // the current state instead.
    const bytesMax = this.#client.node.budgets.bytesMax("watchBatches");
    if (this.#bufferedBytes > Math.min(WATCHED_REVISION_BYTES_MAX, bytesMax)) {
      this.#endAsCompacted(this.#bufferedChanges[0]!.revision + 1);
    }
  }

  #mayBatch(bytes: number): boolean {
    const { batchBytesMax = 0, mayBatch } = this.#listener;
    return this.#bufferedRevisionCount < WATCH_MISSED_REVISIONS_MAX &&
      this.#bufferedBytes + bytes <= batchBytesMax && (mayBatch?.(bytes) ?? false);
  }

  /** Delivers all changes up to and including `revision`. Later changes stay in the buffer. */
  #deliver(revision: Index, changes: readonly KvChange[]): void {
    this.#deliveredRevision = revision;
    if (changes.length === 0 && this.#bufferedChanges.length === 0) return;
    const isComplete = (change: KvChange): boolean => change.revision <= revision;
    const [first] = this.#bufferedChanges;
    // Otherwise the buffer holds only an incomplete revision, and nothing can be delivered.
    if (first === undefined || isComplete(first)) {
      const held = this.#bufferedChanges;
      this.#clearBuffer();
      const complete = [...held, ...changes].filter(isComplete);
      if (complete.length > 0) this.#listener.changed(complete);
      for (const change of held) if (!isComplete(change)) this.#bufferChange(change);
    }
    for (const change of changes) if (!isComplete(change)) this.#bufferChange(change);
  }

  #bufferChange(change: KvChange): void {
    if (this.#bufferedChanges.at(-1)?.revision !== change.revision) {
      this.#bufferedRevisionCount += 1;
    }
    this.#bufferedChanges.push(change);
    this.#bufferedBytes += estimateChangeBytes(change);
  }

  #clearBuffer(): void {
    if (this.#bufferedChanges.length === 0) return;
    this.#bufferedChanges = [];
    this.#bufferedBytes = 0;
    this.#bufferedRevisionCount = 0;
  }

  #endAsCompacted(keptFrom: Index): void {
    this.close();
    this.#listener.compacted(keptFrom);
  }
}

/** Estimates the memory size of a change. This is also an upper bound for its encoded size. */
function estimateChangeBytes({ key, value, previous }: KvChange): number {
  const previousBytes = previous === null ? 0 : key.length + previous.value.length;
  return CHANGE_BYTES + key.length + value.length + previousBytes;
}
