/**
 * A watch that lasts as long as somebody wants it, and tells revisions whole.
 *
 * A node tells changes in pieces as they fit, and ends its watches where it cannot be relied upon
 * to hear of changes. Clients of etcd's API go on behind the last revision that they have seen, so
 * here one is told at once or not at all; and they know of no such end, so another watch of the
 * node takes over behind what was told, and nothing is missed or doubled.
 *
 * @module
 */
import { WATCH_MISSED_REVISIONS_MAX, WATCHED_REVISION_BYTES_MAX } from "../../../../base/limits.ts";
import type { TimerHandle } from "../../../../base/runtime/runtime.ts";
import type { Index } from "../../../../base/types.ts";
import type { KvChange, KvChanges, KvWatch } from "../../../../core/wire/messages/kv_messages.ts";
import type { Carried, EtcdClient, OpenWatch, WatchListener } from "../cluster/etcd_client.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";

/** How soon another watch of the node takes over, in milliseconds. */
const RETRY_MS = 50;

/** What a change takes in memory besides keys and values, roughly, in bytes. */
const CHANGE_BYTES = 160;

/** Hears what becomes of a watch. No method throws, or asks the node for something. */
export interface LastingWatchListener {
  /** Whether it takes more now. */
  readonly takesMore: boolean;
  /** It has begun, and tells every change behind this revision; not called where it has ended. */
  begun?(revision: Index): void;
  /** So many bytes of what was missed are told at once, but for one revision; 0 unless given. */
  readonly gatheredBytesMax?: number;
  /**
   * Whether so many bytes more may wait for the rest of what was missed, to be told with it; never
   * unless given.
   */
  mayGather?(bytes: number): boolean;
  /** All changes of some revisions, in order; never empty. */
  changed(changes: readonly KvChange[]): void;
  /** It has ended, as the history has passed it: another one may begin at this revision. */
  passed(keptFrom: Index): void;
  /** It has ended, as it may not be, or cannot be meant. */
  refused(error: EtcdError): void;
}

export class LastingWatch implements WatchListener {
  readonly #client: EtcdClient;
  readonly #wanted: KvWatch;
  readonly #listener: LastingWatchListener;
  /** Everything up to this revision was told; null before it has begun. */
  #toldTo: Index | null = null;
  /** Everything up to this revision was heard, and is told or held. */
  #heardTo: Index = 0;
  /** What was missed and is about to be told, and the first changes of a revision that has more. */
  #held: KvChange[] = [];
  #heldBytes = 0;
  #heldRevisions = 0;
  #open: OpenWatch | null = null;
  #timer: TimerHandle | null = null;
  #isClosed = false;

  /** Creates the watch, which begins with {@linkcode begin}. */
  constructor(client: EtcdClient, wanted: KvWatch, listener: LastingWatchListener) {
    this.#client = client;
    this.#wanted = wanted;
    this.#listener = listener;
  }

  /** Whether it keeps the beginning of a revision that has more. */
  get isHolding(): boolean {
    const last = this.#held.at(-1);
    return last !== undefined && last.revision > this.#heardTo;
  }

  /** Up to which revision it has told everything, as of now. */
  progress(): Index {
    this.#open?.askProgress();
    return this.#toldTo ?? 0;
  }

  /** See {@linkcode WatchListener}. */
  get takesMore(): boolean {
    return this.#listener.takesMore;
  }

  /** Has the node tell what it has yet to tell. */
  begin(): void {
    this.#timer = null;
    this.#letGo();
    this.#heardTo = this.#toldTo ?? 0;
    const from = this.#toldTo === null ? this.#wanted.from : this.#toldTo + 1;
    const open = this.#client.watch({ ...this.#wanted, from }, this);
    // It may have ended at once.
    if (this.#isClosed) open.close();
    else this.#open = open;
  }

  /** Ends it without a word. */
  close(): void {
    this.#isClosed = true;
    this.#open?.close();
    if (this.#timer !== null) this.#client.node.clock.clearTimer(this.#timer);
    this.#letGo();
  }

  /** The node tells something. */
  told(result: Carried): void {
    if (this.#isClosed) return;
    if (result.type === "changes") this.#toldChanges(result);
    else if (result.type === "compacted") this.#end(result.keptFrom);
    else this.failed(new Error(`Unexpected watch response of type "${result.type}"`));
  }

  /** The watch of the node has ended. */
  failed(error: Error): void {
    if (this.#isClosed) return;
    const status = error instanceof EtcdError ? error.status : GRPC_STATUS.unknown;
    // Once it has begun it is only for a while that there is no room for it.
    const isPassing = status === GRPC_STATUS.unavailable ||
      (status === GRPC_STATUS.resourceExhausted && this.#toldTo !== null);
    if (isPassing) {
      this.#timer = this.#client.node.clock.setTimer(() => this.begin(), RETRY_MS);
      return;
    }
    this.close();
    this.#listener.refused(
      error instanceof EtcdError ? error : new EtcdError(GRPC_STATUS.unknown, error.message),
    );
  }

  #toldChanges({ revision, changes }: KvChanges): void {
    const { gatheredBytesMax = 0 } = this.#listener;
    const bytes = changes.reduce((sum, change) => sum + bytesOf(change), 0);
    if (this.#toldTo === null) {
      this.#toldTo = revision;
      this.#listener.begun?.(revision);
    } else if (this.#heldBytes + bytes > gatheredBytesMax) this.#tell(this.#heardTo, []);
    // Who has heard this may have ended the watch.
    if (this.#isClosed) return;
    this.#heardTo = revision;
    // News without changes say that there are no more of them.
    const isMissing = changes.length > 0 && revision < this.#client.node.lastChange;
    if (isMissing && this.#mayGather(bytes)) {
      // Where it missed nothing else, the node says so only if it is asked.
      if (this.#held.length === 0) this.#client.node.clock.defer(() => this.#open?.askProgress());
      for (const change of changes) this.#hold(change);
      return;
    }
    this.#tell(revision, changes);
    // Nobody can take so much at once: the client has to read what is there now.
    if (this.#heldBytes > WATCHED_REVISION_BYTES_MAX) this.#end(this.#held[0]!.revision + 1);
  }

  #mayGather(bytes: number): boolean {
    const { gatheredBytesMax = 0, mayGather } = this.#listener;
    return this.#heldRevisions < WATCH_MISSED_REVISIONS_MAX &&
      this.#heldBytes + bytes <= gatheredBytesMax && (mayGather?.(bytes) ?? false);
  }

  /** Tells all up to a revision, with what was heard now; keeps the beginning of the next one. */
  #tell(revision: Index, changes: readonly KvChange[]): void {
    this.#toldTo = revision;
    const isWhole = (change: KvChange): boolean => change.revision <= revision;
    const [first] = this.#held;
    // Else all that is held is of one revision, whose last change has yet to come.
    if (first === undefined || isWhole(first)) {
      const held = this.#held;
      this.#letGo();
      const whole = [...held, ...changes].filter(isWhole);
      if (whole.length > 0) this.#listener.changed(whole);
      for (const change of held) if (!isWhole(change)) this.#hold(change);
    }
    for (const change of changes) if (!isWhole(change)) this.#hold(change);
  }

  #hold(change: KvChange): void {
    if (this.#held.at(-1)?.revision !== change.revision) this.#heldRevisions += 1;
    this.#held.push(change);
    this.#heldBytes += bytesOf(change);
  }

  #letGo(): void {
    this.#held = [];
    this.#heldBytes = 0;
    this.#heldRevisions = 0;
  }

  #end(keptFrom: Index): void {
    this.close();
    this.#listener.passed(keptFrom);
  }
}

/** What a change takes in memory, and at most in a message. */
function bytesOf({ key, value, previous }: KvChange): number {
  const previousBytes = previous === null ? 0 : key.length + previous.value.length;
  return CHANGE_BYTES + key.length + value.length + previousBytes;
}
