/**
 * The service Watch of etcd's API. One stream carries many watches, which its client knows by
 * numbers.
 *
 * - A client learns the number of a watch from the order of the answers. So whatever it asks for
 *   while a watch begins waits until that has begun.
 * - The revision in a header says up to where a watch was told everything: a client that loses the
 *   stream goes on behind it. Only that a watch was created is told with the last change.
 * - Progress is told for all watches of a stream at once: each was told everything up to one
 *   revision, which is never less than one that was sent before.
 * - A watch hears of no progress before its start. Its client may come from a node that is further
 *   than this one: it would go on from there, and be told again what it knows.
 *
 * @module
 */
import {
  WATCH_MISSED_BYTES_MAX,
  WATCH_PART_BYTES,
  WATCH_REQUESTS_BYTES_MAX,
} from "../../../../base/limits.ts";
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import { comesBefore } from "../../../../core/state_machine/byte_string.ts";
import {
  isOneKey,
  isWithoutEnd,
  prefixRange,
} from "../../../../core/state_machine/key_value/key_range.ts";
import type { Index } from "../../../../base/types.ts";
import {
  type WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../../../core/wire/etcd/watch_messages.ts";
import type { KvChange, KvKeys, KvWatch } from "../../../../core/wire/messages/kv_messages.ts";
import type { Sendable } from "../../../../core/wire/protobuf/message_type.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { type EtcdCalls, type RequestStream, type ResponseStream, stream } from "../etcd_calls.ts";
import { EtcdError, etcdError, GRPC_STATUS } from "../etcd_error.ts";
import { LastingWatch } from "../watches/lasting_watch.ts";
import { MissedRoom } from "../watches/missed_room.ts";
import { WatchEvents } from "../watches/watch_events.ts";

/** Stands for no watch, or for all of a stream. */
const NO_WATCH = -1n;

/** How soon the watches of a stream are asked again how far they are, in milliseconds. */
const PROGRESS_RETRY_MS = 10;

/** What a request or an event takes besides keys and values, roughly, in bytes. */
const MESSAGE_BYTES = 64;

const NO_KEY = new Uint8Array(0);
const FIRST_KEY = new Uint8Array(1);

/** How clients read statuses in the reason why a watch has ended. */
const STATUS_NAMES: Readonly<Partial<Record<number, string>>> = {
  [GRPC_STATUS.invalidArgument]: "InvalidArgument",
  [GRPC_STATUS.permissionDenied]: "PermissionDenied",
  [GRPC_STATUS.resourceExhausted]: "ResourceExhausted",
};

/** The calls of the service. */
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

/** One watch of a client. */
interface NumberedWatch {
  readonly id: bigint;
  readonly request: WatchCreateRequest;
  readonly watch: LastingWatch;
  /** For what it missed and was not told yet. */
  readonly missed: MissedRoom;
}

/** The watch of each client that puts a revision together which comes in parts. */
const holders = new WeakMap<EtcdClient, LastingWatch>();

/** One at a time takes the second part, which bounds what all of them keep; others go on later. */
function mayHold(client: EtcdClient, watch: LastingWatch): boolean {
  if (!watch.isHolding) return true;
  if (holders.get(client)?.isHolding !== true) holders.set(client, watch);
  return holders.get(client) === watch;
}

class WatchStream implements RequestStream<WatchRequest> {
  readonly #client: EtcdClient;
  readonly #responses: ResponseStream<WatchResponse>;
  readonly #watches = new Map<bigint, NumberedWatch>();
  #nextId = 0n;
  /** The watch that is about to begin. */
  #beginning: NumberedWatch | null = null;
  /** What was asked for since. */
  #waiting: WatchRequest[] = [];
  #waitingBytes = 0;
  /** The largest revision that was sent. */
  #sentRevision: Index = 0;
  /** What the client knew to be applied when it asked for progress. */
  #knownIndex: Index = 0;
  /** Up to where it wants to have been told everything; null before this node has applied that. */
  #wantedProgress: Index | null = null;
  #progressTimer: TimerHandle | null = null;
  /** The watches that have told nothing since they began, or notices were due the last time. */
  readonly #quiet = new Set<NumberedWatch>();
  #noticeTimer: TimerHandle | null = null;
  /** For what watches have missed, and the client has yet to read. */
  readonly #unread: MissedRoom;

  constructor(client: EtcdClient, responses: ResponseStream<WatchResponse>) {
    this.#client = client;
    this.#unread = new MissedRoom(client.node);
    this.#responses = responses;
  }

  message(request: WatchRequest): void {
    if (this.#beginning === null && this.#waiting.length === 0) return this.#take(request);
    const { key = NO_KEY, rangeEnd = NO_KEY } = request.createRequest ?? {};
    this.#waitingBytes += MESSAGE_BYTES + key.length + rangeEnd.length;
    this.#waiting.push(request);
    if (this.#waitingBytes > WATCH_REQUESTS_BYTES_MAX) this.#end(etcdError("tooManyRequests"));
  }

  /** What is watched goes on. */
  ended(): void {}

  cancelled(): void {
    for (const numbered of this.#watches.values()) {
      numbered.watch.close();
      numbered.missed.free();
    }
    this.#watches.clear();
    this.#unread.free();
    this.#waiting = [];
    const { clock } = this.#client.node;
    if (this.#progressTimer !== null) clock.clearTimer(this.#progressTimer);
    if (this.#noticeTimer !== null) clock.clearTimer(this.#noticeTimer);
  }

  /** The node looks by itself who takes more. */
  drained(): void {
    this.#unread.free();
  }

  #end(error: EtcdError): void {
    this.cancelled();
    this.#responses.finish(error);
  }

  #take({ createRequest, cancelRequest, progressRequest }: WatchRequest): void {
    if (createRequest !== undefined) this.#create(createRequest);
    else if (cancelRequest !== undefined) this.#cancel(cancelRequest.watchId);
    else if (progressRequest !== undefined) {
      this.#knownIndex = this.#client.knownIndex;
      this.#wantedProgress = null;
      if (this.#progressTimer === null) this.#tellProgress();
    }
  }

  #create(request: WatchCreateRequest): void {
    if (request.startRevision < 0) return this.#refuse(etcdError("compacted").message);
    const keys = keysOf(request);
    const isEmpty = !isOneKey(keys) && !isWithoutEnd(keys) && !comesBefore(keys.key, keys.end);
    if (isEmpty) return this.#refuse("mvcc: watcher range is empty");
    const { watchId, filters } = request;
    if (watchId !== 0n && this.#watches.has(watchId)) {
      return this.#refuse("mvcc: duplicate watch ID provided on the WatchStream");
    }
    const id = watchId === 0n ? this.#freeId() : watchId;
    const wanted: KvWatch = {
      keys,
      from: request.startRevision,
      withPrevious: request.prevKv,
      withoutPuts: filters.includes("NOPUT"),
      withoutDeletes: filters.includes("NODELETE"),
    };
    const client = this.#client;
    const responses = this.#responses;
    const missed = new MissedRoom(client.node);
    const watch: LastingWatch = new LastingWatch(client, wanted, {
      get takesMore() {
        return responses.takesMore && mayHold(client, watch);
      },
      // Parts are small enough for every client.
      gatheredBytesMax: request.fragment
        ? WATCH_MISSED_BYTES_MAX
        : Math.min(WATCH_MISSED_BYTES_MAX, responses.messageBytesMax),
      mayGather: (bytes) => missed.take(bytes),
      begun: (revision) => this.#begun(numbered, revision),
      changed: (changes) => this.#changed(numbered, changes),
      passed: (keptFrom) => this.#passed(numbered, keptFrom),
      refused: (error) => this.#refused(numbered, error),
    });
    const numbered = { id, request, watch, missed };
    this.#watches.set(id, numbered);
    this.#beginning = numbered;
    if (request.progressNotify) {
      this.#quiet.add(numbered);
      this.#armNotices();
    }
    watch.begin();
  }

  #freeId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId += 1n;
    this.#nextId += 1n;
    return this.#nextId - 1n;
  }

  #refuse(cancelReason: string): void {
    this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  #cancel(watchId: bigint): void {
    const numbered = this.#watches.get(watchId);
    if (numbered === undefined) return;
    numbered.watch.close();
    this.#forget(numbered);
    this.#send({ watchId, canceled: true });
  }

  #forget(watch: NumberedWatch): void {
    watch.missed.free();
    this.#watches.delete(watch.id);
    this.#quiet.delete(watch);
  }

  #begun(watch: NumberedWatch, revision: Index): void {
    // A client that has named no start takes the header for it.
    const isNamed = watch.request.startRevision > 0;
    this.#send({ watchId: watch.id, created: true }, isNamed ? undefined : revision);
    this.#goOn();
  }

  #changed(watch: NumberedWatch, changes: readonly KvChange[]): void {
    this.#quiet.delete(watch);
    const { id: watchId, request } = watch;
    const { revision } = changes.at(-1)!;
    const parts = request.fragment ? partsOf(changes) : [changes];
    for (const [index, part] of parts.entries()) {
      const events = new WatchEvents(part, this.#client.node.leaseIds);
      this.#send({ watchId, fragment: index < parts.length - 1 }, revision, events);
    }
    watch.missed.free(this.#responses.takesMore ? undefined : this.#unread);
  }

  #passed(watch: NumberedWatch, compactRevision: Index): void {
    if (watch === this.#beginning) this.#begun(watch, watch.request.startRevision - 1);
    this.#forget(watch);
    this.#send({ watchId: watch.id, canceled: true, compactRevision });
  }

  #refused(watch: NumberedWatch, { status, message }: EtcdError): void {
    const name = STATUS_NAMES[status];
    if (name === undefined) {
      // This node will serve nobody: clients look for another one where the stream ends like this.
      return this.#end(new EtcdError(GRPC_STATUS.unavailable, message));
    }
    this.#forget(watch);
    const cancelReason = `rpc error: code = ${name} desc = ${message}`;
    if (watch !== this.#beginning) {
      return this.#send({ watchId: watch.id, canceled: true, cancelReason });
    }
    this.#refuse(cancelReason);
    this.#goOn();
  }

  /** No watch is beginning any more. What was asked for since has its turn when that is told. */
  #goOn(): void {
    this.#beginning = null;
    if (this.#waiting.length > 0) this.#client.node.clock.defer(() => this.#takeWaiting());
  }

  #takeWaiting(): void {
    while (this.#beginning === null) {
      const request = this.#waiting.shift();
      if (request === undefined) return void (this.#waitingBytes = 0);
      this.#take(request);
    }
  }

  #tellProgress(): void {
    this.#progressTimer = null;
    const { appliedIndex, lastChange, clock } = this.#client.node;
    if (appliedIndex >= this.#knownIndex) {
      this.#wantedProgress ??= lastChange;
      let revision = lastChange;
      for (const { watch } of this.#watches.values()) {
        revision = Math.min(revision, watch.progress());
      }
      // Another watch may have sent newer events while the request waited for a slower one.
      const isEnough = revision >= Math.max(this.#wantedProgress, this.#sentRevision);
      if (this.#responses.takesMore && isEnough) return this.#sendProgress(revision);
    }
    this.#progressTimer = clock.setTimer(() => this.#tellProgress(), PROGRESS_RETRY_MS);
  }

  /** To all watches in one message; or one by one, where the start of some is yet to come. */
  #sendProgress(revision: Index): void {
    const reached = [...this.#watches.values()].filter((watch) => isReached(watch, revision));
    const ids = reached.length === this.#watches.size ? [NO_WATCH] : reached.map(({ id }) => id);
    for (const watchId of ids) this.#send({ watchId }, revision);
  }

  /** From time to time tells those who want it, and hear of nothing else, how far they are. */
  #armNotices(): void {
    const { clock, watchProgressMs } = this.#client.node;
    this.#noticeTimer ??= clock.setTimer(() => {
      this.#noticeTimer = null;
      for (const numbered of [...this.#watches.values()]) {
        const { id: watchId, request, watch } = numbered;
        if (!request.progressNotify) continue;
        this.#armNotices();
        const isQuiet = this.#quiet.has(numbered);
        this.#quiet.add(numbered);
        // Nobody knows the number of one that has not begun.
        if (!isQuiet || numbered === this.#beginning || !this.#responses.takesMore) continue;
        const revision = Math.min(watch.progress(), this.#client.node.lastChange);
        if (revision < this.#sentRevision || !isReached(numbered, revision)) continue;
        this.#send({ watchId }, revision);
      }
    }, watchProgressMs);
  }

  /** The header has the revision, or else that of the last change. */
  #send(response: Sendable<WatchResponse>, revision?: Index, events?: WatchEvents): void {
    const header = this.#client.header(revision);
    this.#sentRevision = Math.max(this.#sentRevision, revision ?? this.#client.node.lastChange);
    this.#responses.send({ header, ...response }, events);
  }
}

/** Whether a watch starts at `revision` or before. An empty store says that it is at 1. */
function isReached({ request }: NumberedWatch, revision: Index): boolean {
  return request.startRevision <= Math.max(1, revision);
}

/** The keys that a client means, whose first key is a zero byte. */
function keysOf({ key, rangeEnd: end }: WatchCreateRequest): KvKeys {
  const isFirst = key.length === 0 || (key.length === 1 && key[0] === 0);
  if (!isFirst) return { key, end };
  // The node knows by the empty key that everything is meant.
  return isWithoutEnd({ key, end }) ? prefixRange(NO_KEY) : { key: FIRST_KEY, end };
}

/** Changes in parts that a client can join, each of which has at least one. */
function partsOf(changes: readonly KvChange[]): KvChange[][] {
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
