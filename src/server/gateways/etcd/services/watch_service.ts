/**
 * etcd's Watch service. One stream carries many watches, each with a numeric id.
 *
 * - A client matches watch ids to its create requests by order. Requests are therefore queued while
 *   a watch is starting.
 * - A watch without a start revision begins after a quorum has confirmed that the node is up to
 *   date. One confirmation also covers all requests that were queued when it was requested.
 * - A watch has received all events up to the revision in a response header, and a client resumes
 *   after that revision. The exception is the "created" response, which may carry the revision of
 *   the store's last change.
 * - A progress response covers all watches of the stream. Its revision is never lower than one that
 *   was sent earlier.
 * - A watch receives no progress response below its start revision. Otherwise a client that came
 *   from a node further ahead would resume too early and receive duplicate events.
 *
 * @module
 */
import {
  WATCH_MISSED_BYTES_MAX,
  WATCH_PART_BYTES,
  WATCH_REQUESTS_BYTES_MAX,
} from "../../../../base/limits.ts";
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import { comesBefore } from "../../../../base/text/byte_string.ts";
import { isOneKey, isUnbounded, prefixRange } from "../../../../client/key_value/key_range.ts";
import type { Index } from "../../../../base/types.ts";
import {
  type WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../../../wire/etcd/watch_messages.ts";
import type { KvChange, KvKeys, KvWatch } from "../../../../wire/key_value/kv_messages.ts";
import type { Sendable } from "../../../../wire/protobuf/message_type.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { type EtcdCalls, type RequestStream, type ResponseStream, stream } from "../etcd_calls.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { ResumingWatch } from "../watches/resuming_watch.ts";
import { CatchUpBudget } from "../watches/catch_up_budget.ts";
import { WatchEvents } from "../watches/watch_events.ts";

/** The watch id of a response that belongs to no watch, or to all watches of the stream. */
const NO_WATCH = -1n;

const PROGRESS_RETRY_MS = 10;

/** How many queued requests are handled before other events are processed. */
const REQUESTS_PER_TURN = 512;

/** Approximate overhead of a request or an event, excluding keys and values. */
const MESSAGE_BYTES = 64;

const NO_KEY = new Uint8Array(0);
const FIRST_KEY = new Uint8Array(1);

/** The gRPC status names that clients expect in the `cancelReason` of a watch. */
const STATUS_NAMES: Readonly<Partial<Record<number, string>>> = {
  [GRPC_STATUS.invalidArgument]: "InvalidArgument",
  [GRPC_STATUS.permissionDenied]: "PermissionDenied",
  [GRPC_STATUS.resourceExhausted]: "ResourceExhausted",
};

export const WATCH_CALLS: EtcdCalls = {
  streams: {
    "etcdserverpb.Watch/Watch": stream({
      request: WatchRequest,
      response: WatchResponse,
      json: ["watch"],
      open: (client, responses) => new WatchStream(client, responses),
    }),
  },
};

interface NumberedWatch {
  readonly id: bigint;
  readonly request: WatchCreateRequest;
  readonly watch: ResumingWatch;
  readonly catchUpBudget: CatchUpBudget;
}

/** For each client, the watch that may buffer an incomplete revision. */
const holders = new WeakMap<EtcdClient, ResumingWatch>();

/**
 * Per client, only one watch at a time may continue an incomplete revision, which bounds the total
 * buffer size. The other watches wait after their first chunk.
 */
function claimPartialRevisionSlot(client: EtcdClient, watch: ResumingWatch): boolean {
  if (!watch.hasPartialRevision) return true;
  if (holders.get(client)?.hasPartialRevision !== true) holders.set(client, watch);
  return holders.get(client) === watch;
}

class WatchStream implements RequestStream<WatchRequest> {
  readonly #client: EtcdClient;
  readonly #responses: ResponseStream<WatchResponse>;
  readonly #watches = new Map<bigint, NumberedWatch>();
  #nextId = 0n;
  /** The watch that has not sent its "created" response yet. */
  #startingWatch: NumberedWatch | null = null;
  #queuedRequests: WatchRequest[] = [];
  #queuedRequestBytes = 0;
  #isQueueScheduled = false;
  /** Requests are numbered from 1, in the order of their arrival. */
  #receivedCount = 0;
  #handledCount = 0;
  /** The node has caught up with the leader since the requests up to this number arrived. */
  #confirmedCount = 0;
  #sentRevision: Index = 0;
  /** The last log index that the client knew to be applied when it requested progress. */
  #clientKnownIndex: Index = 0;
  /**
   * The minimum revision for the pending progress response. Null until this node has applied
   * `#clientKnownIndex`.
   */
  #minProgressRevision: Index | null = null;
  #progressTimer: TimerHandle | null = null;
  /** Watches that have sent no events since the last periodic progress notification. */
  readonly #idleWatches = new Set<NumberedWatch>();
  #notificationTimer: TimerHandle | null = null;
  /** Memory reserved for sent batches of past events that the client has not read yet. */
  readonly #unreadBudget: CatchUpBudget;

  constructor(client: EtcdClient, responses: ResponseStream<WatchResponse>) {
    this.#client = client;
    this.#unreadBudget = new CatchUpBudget(client.node);
    this.#responses = responses;
  }

  message(request: WatchRequest): void {
    this.#receivedCount += 1;
    if (this.#startingWatch === null && this.#queuedRequests.length === 0) {
      return this.#handle(request);
    }
    this.#queuedRequestBytes += requestBytes(request);
    this.#queuedRequests.push(request);
    if (this.#queuedRequestBytes > WATCH_REQUESTS_BYTES_MAX) {
      this.#end(etcdError("tooManyRequests"));
    }
  }

  /** The watches continue after the client closes its side of the stream. */
  ended(): void {}

  cancelled(): void {
    for (const numbered of this.#watches.values()) {
      numbered.watch.close();
      numbered.catchUpBudget.free();
    }
    this.#watches.clear();
    this.#unreadBudget.free();
    this.#queuedRequests = [];
    const { clock } = this.#client.node;
    if (this.#progressTimer !== null) clock.clearTimer(this.#progressTimer);
    if (this.#notificationTimer !== null) clock.clearTimer(this.#notificationTimer);
  }

  /** Only releases memory. The node polls `canAcceptMore` to resume the watches. */
  drained(): void {
    this.#unreadBudget.free();
  }

  #end(error: EtcdError): void {
    this.cancelled();
    this.#responses.finish(error);
  }

  #handle({ createRequest, cancelRequest, progressRequest }: WatchRequest): void {
    this.#handledCount += 1;
    if (createRequest !== undefined) this.#create(createRequest);
    else if (cancelRequest !== undefined) this.#cancel(cancelRequest.watchId);
    else if (progressRequest !== undefined) {
      this.#clientKnownIndex = this.#client.lastWriteIndex;
      this.#minProgressRevision = null;
      if (this.#progressTimer === null) this.#checkProgress();
    }
  }

  #create(request: WatchCreateRequest): void {
    if (request.startRevision < 0) return this.#rejectCreate(etcdError("compacted").message);
    const keys = watchKeyRange(request);
    const isEmpty = !isOneKey(keys) && !isUnbounded(keys) && !comesBefore(keys.key, keys.end);
    if (isEmpty) return this.#rejectCreate("mvcc: watcher range is empty");
    const { watchId, filters } = request;
    if (watchId !== 0n && this.#watches.has(watchId)) {
      return this.#rejectCreate("mvcc: duplicate watch ID provided on the WatchStream");
    }
    const id = watchId === 0n ? this.#allocateWatchId() : watchId;
    const wanted: KvWatch = {
      keys,
      from: request.startRevision,
      withPrevious: request.prevKv,
      withoutPuts: filters.includes("NOPUT"),
      withoutDeletes: filters.includes("NODELETE"),
    };
    const client = this.#client;
    const responses = this.#responses;
    const catchUpBudget = new CatchUpBudget(client.node);
    const isCaughtUp = this.#handledCount <= this.#confirmedCount;
    const needsConfirmation = wanted.from === 0 && !isCaughtUp;
    const confirmedCount = needsConfirmation ? this.#receivedCount : this.#confirmedCount;
    const watch: ResumingWatch = new ResumingWatch(client, wanted, {
      canAcceptMore: () => responses.canAcceptMore && claimPartialRevisionSlot(client, watch),
      // With fragmentation, each message is small enough for any client.
      batchBytesMax: request.fragment
        ? WATCH_MISSED_BYTES_MAX
        : Math.min(WATCH_MISSED_BYTES_MAX, responses.messageBytesMax),
      mayBatch: (bytes) => catchUpBudget.reserve(bytes),
      begun: (revision) => {
        this.#confirmedCount = confirmedCount;
        this.#onWatchStarted(numbered, revision);
      },
      changed: (changes) => this.#sendChanges(numbered, changes),
      compacted: (keptFrom) => this.#onWatchCompacted(numbered, keptFrom),
      refused: (error) => this.#onWatchRejected(numbered, error),
    });
    const numbered = { id, request, watch, catchUpBudget };
    this.#watches.set(id, numbered);
    this.#startingWatch = numbered;
    if (request.progressNotify) {
      this.#idleWatches.add(numbered);
      this.#armNotifications();
    }
    watch.begin({ isCaughtUp });
  }

  #allocateWatchId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId += 1n;
    this.#nextId += 1n;
    return this.#nextId - 1n;
  }

  #rejectCreate(cancelReason: string): void {
    this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  #cancel(watchId: bigint): void {
    const numbered = this.#watches.get(watchId);
    if (numbered === undefined) return;
    numbered.watch.close();
    this.#removeWatch(numbered);
    this.#send({ watchId, canceled: true });
  }

  #removeWatch(watch: NumberedWatch): void {
    watch.catchUpBudget.free();
    this.#watches.delete(watch.id);
    this.#idleWatches.delete(watch);
  }

  #onWatchStarted(watch: NumberedWatch, revision: Index): void {
    // Without a start revision, the client starts from the header's revision.
    const hasStart = watch.request.startRevision > 0;
    this.#send({ watchId: watch.id, created: true }, hasStart ? undefined : revision);
    this.#resumeQueuedRequests();
  }

  #sendChanges(watch: NumberedWatch, changes: readonly KvChange[]): void {
    this.#idleWatches.delete(watch);
    const { id: watchId, request } = watch;
    const { revision } = changes.at(-1)!;
    const parts = request.fragment ? fragmentsOf(changes) : [changes];
    for (const [index, part] of parts.entries()) {
      const events = new WatchEvents(part, this.#client.node.leaseIds);
      this.#send({ watchId, fragment: index < parts.length - 1 }, revision, events);
    }
    watch.catchUpBudget.free(this.#responses.canAcceptMore ? undefined : this.#unreadBudget);
  }

  #onWatchCompacted(watch: NumberedWatch, compactRevision: Index): void {
    if (watch === this.#startingWatch) this.#onWatchStarted(watch, watch.request.startRevision - 1);
    this.#removeWatch(watch);
    this.#send({ watchId: watch.id, canceled: true, compactRevision });
  }

  #onWatchRejected(watch: NumberedWatch, { status, message }: EtcdError): void {
    const name = STATUS_NAMES[status];
    if (name === undefined) {
      // This node cannot serve any watch. UNAVAILABLE makes the client switch to another node.
      return this.#end(new EtcdError(GRPC_STATUS.unavailable, message));
    }
    this.#removeWatch(watch);
    const cancelReason = `rpc error: code = ${name} desc = ${message}`;
    if (watch !== this.#startingWatch) {
      return this.#send({ watchId: watch.id, canceled: true, cancelReason });
    }
    this.#rejectCreate(cancelReason);
    this.#resumeQueuedRequests();
  }

  /** Queued requests are deferred until the response for the started watch has been sent. */
  #resumeQueuedRequests(): void {
    this.#startingWatch = null;
    this.#scheduleQueuedRequests();
  }

  #scheduleQueuedRequests(): void {
    const canProceed = this.#startingWatch === null && this.#queuedRequests.length > 0;
    if (!canProceed || this.#isQueueScheduled) return;
    this.#isQueueScheduled = true;
    this.#client.node.clock.defer(() => this.#handleQueuedRequests());
  }

  #handleQueuedRequests(): void {
    for (let left = REQUESTS_PER_TURN; left > 0 && this.#startingWatch === null; left -= 1) {
      const request = this.#queuedRequests.shift();
      if (request === undefined) break;
      this.#queuedRequestBytes -= requestBytes(request);
      this.#handle(request);
    }
    this.#isQueueScheduled = false;
    this.#scheduleQueuedRequests();
  }

  #checkProgress(): void {
    this.#progressTimer = null;
    const { appliedIndex, lastRevision, clock } = this.#client.node;
    if (appliedIndex >= this.#clientKnownIndex) {
      this.#minProgressRevision ??= lastRevision;
      let revision = lastRevision;
      for (const { watch } of this.#watches.values()) {
        revision = Math.min(revision, watch.pollProgress());
      }
      // Another watch may have sent newer events while the request waited for a slower one.
      const isEnough = revision >= Math.max(this.#minProgressRevision, this.#sentRevision);
      if (this.#responses.canAcceptMore && isEnough) return this.#sendProgress(revision);
    }
    this.#progressTimer = clock.setTimer(() => this.#checkProgress(), PROGRESS_RETRY_MS);
  }

  /** If some watches start after `revision`, each of the other watches gets its own response. */
  #sendProgress(revision: Index): void {
    const reached = [...this.#watches.values()].filter((watch) =>
      isStartRevisionReached(watch, revision)
    );
    const ids = reached.length === this.#watches.size ? [NO_WATCH] : reached.map(({ id }) => id);
    for (const watchId of ids) this.#send({ watchId }, revision);
  }

  #armNotifications(): void {
    const { clock, watchProgressMs } = this.#client.node;
    this.#notificationTimer ??= clock.setTimer(() => {
      this.#notificationTimer = null;
      for (const numbered of [...this.#watches.values()]) {
        const { id: watchId, request, watch } = numbered;
        if (!request.progressNotify) continue;
        this.#armNotifications();
        const isQuiet = this.#idleWatches.has(numbered);
        this.#idleWatches.add(numbered);
        // The client does not know the id of a starting watch yet.
        if (!isQuiet || numbered === this.#startingWatch || !this.#responses.canAcceptMore) {
          continue;
        }
        const revision = Math.min(watch.pollProgress(), this.#client.node.lastRevision);
        if (revision < this.#sentRevision || !isStartRevisionReached(numbered, revision)) continue;
        this.#send({ watchId }, revision);
      }
    }, watchProgressMs);
  }

  #send(response: Sendable<WatchResponse>, revision?: Index, events?: WatchEvents): void {
    const header = this.#client.responseHeader(revision);
    this.#sentRevision = Math.max(this.#sentRevision, revision ?? this.#client.node.lastRevision);
    this.#responses.send({ header, ...response }, events);
  }
}

/** Estimates the memory of a queued request. */
function requestBytes({ createRequest }: WatchRequest): number {
  const { key = NO_KEY, rangeEnd = NO_KEY } = createRequest ?? {};
  return MESSAGE_BYTES + key.length + rangeEnd.length;
}

/** An empty store counts as revision 1. */
function isStartRevisionReached({ request }: NumberedWatch, revision: Index): boolean {
  return request.startRevision <= Math.max(1, revision);
}

/** Converts a watch's range. As in etcd, an empty key or a zero byte means the lowest key. */
function watchKeyRange({ key, rangeEnd: end }: WatchCreateRequest): KvKeys {
  const isFirst = key.length === 0 || (key.length === 1 && key[0] === 0);
  if (!isFirst) return { key, end };
  // The node recognizes a watch of all keys by an empty start key.
  return isUnbounded({ key, end }) ? prefixRange(NO_KEY) : { key: FIRST_KEY, end };
}

/** Splits changes into non-empty fragments of about `WATCH_PART_BYTES`. */
function fragmentsOf(changes: readonly KvChange[]): KvChange[][] {
  const parts: KvChange[][] = [];
  let bytes = Infinity;
  for (const change of changes) {
    const { key, value, previous } = change;
    const changeBytes = MESSAGE_BYTES + key.length + value.length +
      (previous === null ? 0 : key.length + previous.value.length);
    bytes += changeBytes;
    if (bytes <= WATCH_PART_BYTES) parts.at(-1)!.push(change);
    else {
      parts.push([change]);
      bytes = changeBytes;
    }
  }
  return parts;
}
