/**
 * The client side of a key watch. It delivers every change exactly once and in order.
 *
 * If the stream breaks, the watch resumes on another node after the last revision that it has
 * received. The same mechanism provides backpressure: if the buffer is full, the watch closes its
 * stream, and resumes after the application has drained the buffer.
 *
 * @module
 */
import { checkNumber, checkOptions } from "../../base/checks.ts";
import {
  AbortedError,
  InternalError,
  InvalidRequestError,
  ProtocolError,
  type RaftError,
  RevisionCompactedError,
} from "../../base/errors.ts";
import { WATCH_QUEUE_BYTES_MAX } from "../../base/limits.ts";
import type { Bytes, Index } from "../../base/types.ts";
import { decodeKvResult, encodeKvWatch } from "../../wire/key_value/kv_codec.ts";
import type {
  KvChange,
  KvChanges,
  KvEntry,
  KvKeys,
  KvRangeResult,
} from "../../wire/key_value/kv_messages.ts";
import { OPTIONS } from "../known_options.ts";
import type { QueryOptions } from "../proposer.ts";
import type { OpenWatch, WatchOpener, WatchReader } from "../watch_opener.ts";

/** The options of {@linkcode KeyValueClient.watch} and {@linkcode KeyValueClient.watchPrefix}. */
export interface WatchOptions extends QueryOptions {
  /**
   * The first revision to deliver, which may be in the past. Default: only future changes.
   *
   * To resume another watch, pass its {@linkcode KeyValueWatch.revision} + 1. Do not use the
   * revision of a received change, because several changes can share a revision, and the changes
   * from `initial` are sorted by key instead of by revision.
   */
  readonly from?: Index;
  /**
   * If true, the watch first delivers the existing keys as `put` changes, sorted by key. Later
   * changes follow without a gap.
   */
  readonly initial?: boolean;
  /** If true, each change includes the previous entry of its key. */
  readonly withPrevious?: boolean;
  /**
   * How long to wait for a node to start the watch, in milliseconds. Default: the client's timeout,
   * which is extended while the client is still starting earlier watches.
   *
   * After the watch has started, it never times out. It keeps reconnecting until you close it.
   */
  readonly timeoutMs?: number;
  /**
   * If false, the watch prefers the leader, which learns of a change up to 10 ms before the other
   * nodes. Default: true, which spreads the watches of a client over all nodes.
   */
  readonly spread?: boolean;
  /** If false, waiting for a change does not keep the process alive. Default: true. */
  readonly keepsProcess?: boolean;
}

export interface WatchSource {
  readonly open: WatchOpener;
  /** Reads one page of keys. Revision 0 reads the current state. */
  readonly read: (keys: KvKeys, revision: Index) => Promise<KvRangeResult>;
}

/** The estimated memory use of one buffered change, excluding its key and values. */
const CHANGE_BYTES = 128;

/**
 * A stream of changes to a key or a range of keys, created by {@linkcode KeyValueClient.watch}. If
 * its node fails, the watch resumes on another node. It runs until you leave the loop or close it.
 */
export class KeyValueWatch implements AsyncIterableIterator<KvChange> {
  readonly #source: WatchSource;
  readonly #keys: KvKeys;
  readonly #options: WatchOptions;
  readonly #changeIterator = this.#iterateChanges();
  readonly #reader: WatchReader = {
    request: () => this.#buildWatchRequest(),
    received: (bytes) => this.#onResponse(bytes),
    lost: () => void (this.#isDisconnected = true),
    failed: (error) => this.#onWatchFailed(error),
  };
  /** The application has already consumed the changes before index `#consumedChangeCount`. */
  #bufferedChanges: KvChange[] = [];
  #consumedChangeCount = 0;
  #queuedBytes = 0;
  /** All changes up to this revision have been received. Null until the start revision is known. */
  #receivedRevision: Index | null;
  /**
   * The number of changes received after `#receivedRevision`, from a possibly incomplete revision.
   */
  #changesInPartialRevision = 0;
  /** The number of changes to skip after a reconnect, because the new node sends them again. */
  #duplicatesToSkip = 0;
  #stopAtRevision = Infinity;
  #wasEstablished = false;
  #isDisconnected = false;
  #openWatch: OpenWatch | null = null;
  #failure: RaftError | null = null;
  #isClosed = false;
  #firstPage: Promise<KvRangeResult> | null = null;
  #updatePromise: Promise<void> | null = null;
  #resolveUpdate = (): void => {};

  /**
   * Creates the watch. No request is sent until the application waits for the watch.
   *
   * @ignore
   */
  constructor(source: WatchSource, keys: KvKeys, options: WatchOptions) {
    checkOptions(options, OPTIONS.watch);
    const { from, initial = false } = options;
    if (from !== undefined) checkNumber("from", from, { min: 1, isInteger: true });
    if (from !== undefined && initial) {
      throw new InvalidRequestError("Cannot use both from and initial: specify only one");
    }
    this.#source = source;
    this.#keys = keys;
    this.#options = options;
    this.#receivedRevision = from === undefined ? null : from - 1;
  }

  /**
   * The last revision whose changes you have all consumed. To resume, start a new watch from the
   * next revision. The new watch repeats a partly consumed revision in full.
   *
   * The value is 0 until the start revision is known and you have consumed all `initial` keys. If
   * it is 0, start the new watch with the same options as this watch.
   */
  get revision(): Index {
    this.#openWatch?.catchUp();
    const next = this.#bufferedChanges[this.#consumedChangeCount];
    return Math.min(this.#receivedRevision ?? 0, next === undefined ? Infinity : next.revision - 1);
  }

  /** True while the watch is looking for a new node. Changes are delayed, but not lost. */
  get isCutOff(): boolean {
    return this.#isDisconnected;
  }

  /** Resolves after the watch has started. Every later change is delivered. */
  async ready(): Promise<void> {
    if (this.#options.initial === true) return void await this.#readFirstPage();
    while (!this.#wasEstablished && !this.#isClosed && this.#failure === null) {
      await this.#awaitUpdate();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** Waits for the next change. The result has `done: true` if the watch was closed. */
  next(): Promise<IteratorResult<KvChange, void>> {
    return this.#changeIterator.next();
  }

  /**
   * For a watch with `initial`, returns the revision at which it starts if it has no initial keys.
   * Otherwise returns null.
   *
   * @ignore
   */
  async revisionIfEmpty(): Promise<Index | null> {
    const { entries, revision } = await this.#readFirstPage();
    return entries.length === 0 && !this.#isClosed ? revision : null;
  }

  /**
   * True if the change that was just delivered is the last of its revision, or the last `initial`
   * key. Waits if the rest of a large revision is still in transit.
   *
   * @ignore
   */
  async isLastOfRevision({ revision }: KvChange): Promise<boolean> {
    const isUndecided = (): boolean =>
      this.#bufferedChanges.length === 0 && (this.#receivedRevision ?? revision) < revision;
    while (isUndecided() && !this.#isClosed && this.#failure === null) await this.#awaitUpdate();
    return !this.#isClosed && this.revision >= revision;
  }

  /**
   * Makes the watch close after it has delivered the changes up to `revision`. That revision must
   * exist before the watch starts.
   *
   * @ignore
   */
  upTo(revision: Index): this {
    this.#stopAtRevision = revision;
    return this;
  }

  /** Closes the watch. Leaving a `for await` loop calls this method. */
  return(): Promise<IteratorResult<KvChange, void>> {
    this.close();
    return this.#changeIterator.return();
  }

  /** Closes the watch. Pending calls of `next` resolve with `done: true`. */
  close(): void {
    this.#openWatch?.catchUp();
    this.#isClosed = true;
    this.#closeStream();
    // Rewind `revision`, so that a watch that resumes from it delivers the unconsumed changes.
    if (this.#consumedChangeCount < this.#bufferedChanges.length) {
      this.#receivedRevision = this.revision;
    }
    this.#bufferedChanges = [];
    this.#resolveUpdate();
  }

  /** Returns the watch itself. If several loops iterate it, each change goes to only one loop. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Closes the watch at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async *#iterateChanges(): AsyncGenerator<KvChange, void> {
    try {
      if (this.#options.initial === true) yield* this.#readExistingKeys();
      while (!this.#isClosed && this.revision < this.#stopAtRevision) {
        const { signal } = this.#options;
        if (signal?.aborted === true) throw new AbortedError(signal, "no");
        if (this.#consumedChangeCount < this.#bufferedChanges.length) yield this.#takeNextChange();
        else if (this.#failure !== null) throw this.#failure;
        else await this.#awaitUpdate();
      }
    } finally {
      this.close();
    }
  }

  /** Yields the existing keys at one revision. The change stream starts after that revision. */
  async *#readExistingKeys(): AsyncGenerator<KvChange, void> {
    let page = await this.#readFirstPage();
    const { revision } = page;
    for (;;) {
      const last = page.entries.at(-1);
      for (const entry of page.entries) {
        if (this.#isClosed) return;
        if (entry === last && !page.more) this.#receivedRevision = revision;
        yield { op: "put", ...entry, previous: null };
      }
      if (!page.more || last === undefined) break;
      page = await this.#source.read(keysAfter(last, this.#keys), revision);
    }
    this.#receivedRevision = revision;
  }

  #readFirstPage(): Promise<KvRangeResult> {
    return this.#firstPage ??= this.#source.read(this.#keys, 0);
  }

  #takeNextChange(): KvChange {
    const change = this.#bufferedChanges[this.#consumedChangeCount]!;
    this.#consumedChangeCount += 1;
    if (this.#consumedChangeCount === this.#bufferedChanges.length) {
      this.#bufferedChanges = [];
      this.#consumedChangeCount = 0;
      this.#queuedBytes = 0;
    }
    return change;
  }

  /** Opens the stream if necessary, and waits until changes arrive or the watch starts or ends. */
  async #awaitUpdate(): Promise<void> {
    const update = this.#updatePromise ??= new Promise((resolve) => {
      this.#resolveUpdate = () => {
        this.#updatePromise = null;
        resolve();
      };
    });
    this.#ensureStreamOpen();
    const hold = this.#options.keepsProcess === false ? null : this.#openWatch?.processHold;
    hold?.enter();
    await update;
    hold?.leave();
  }

  #ensureStreamOpen(): void {
    if (this.#openWatch !== null || this.#failure !== null || this.#isClosed) return;
    const timeoutMs = this.#wasEstablished ? { timeoutMs: Infinity } : {};
    const open = this.#source.open(this.#reader, { ...this.#options, ...timeoutMs });
    // `open` may have reported a failure synchronously.
    if (this.#failure === null) this.#openWatch = open;
  }

  #closeStream(): void {
    this.#isDisconnected = false;
    this.#openWatch?.close();
    this.#openWatch = null;
  }

  #buildWatchRequest(): Uint8Array {
    this.#duplicatesToSkip = this.#changesInPartialRevision;
    return encodeKvWatch({
      keys: this.#keys,
      from: this.#receivedRevision === null ? 0 : this.#receivedRevision + 1,
      withPrevious: this.#options.withPrevious ?? false,
      withoutPuts: false,
      withoutDeletes: false,
    });
  }

  #onResponse(bytes: Bytes): void {
    try {
      const result = decodeKvResult(bytes);
      if (result.type === "changes") this.#enqueueChanges(result);
      else if (result.type === "compacted") {
        this.#closeWithError(new RevisionCompactedError(result.keptFrom));
      } else if (result.type === "invalid") {
        this.#closeWithError(new InvalidRequestError(result.message));
      } else {this.#closeWithError(
          new InternalError(`Unexpected watch response of type "${result.type}"`, "no"),
        );}
    } catch (cause) {
      if (!(cause instanceof ProtocolError)) throw cause;
      const message = "Cannot decode the watch response; the cluster may not run the key-value " +
        `store: ${cause.message}`;
      this.#closeWithError(new InternalError(message, "no", { cause }));
    }
  }

  #onWatchFailed(error: RaftError): void {
    this.#failure = error;
    this.#openWatch = null;
    this.#resolveUpdate();
  }

  #closeWithError(error: RaftError): void {
    this.#closeStream();
    this.#onWatchFailed(error);
  }

  #enqueueChanges({ changes, revision }: KvChanges): void {
    // A progress notification does not wake the application, because all watches receive it at
    // once.
    const isUpdate = changes.length > 0 || !this.#wasEstablished ||
      revision >= this.#stopAtRevision || this.#changesInPartialRevision > 0;
    this.#wasEstablished = true;
    this.#isDisconnected = false;
    for (const change of changes) {
      if (this.#duplicatesToSkip > 0) {
        this.#duplicatesToSkip -= 1;
        continue;
      }
      this.#changesInPartialRevision += 1;
      this.#bufferedChanges.push(change);
      const { key, value, previous } = change;
      const valueBytes = value.length + (previous?.value.length ?? 0);
      this.#queuedBytes += key.length + valueBytes + CHANGE_BYTES;
    }
    if (revision > (this.#receivedRevision ?? -1)) {
      this.#receivedRevision = revision;
      this.#changesInPartialRevision = changes.filter((change) =>
        change.revision > revision
      ).length;
    }
    if (this.#queuedBytes > WATCH_QUEUE_BYTES_MAX) this.#closeStream();
    if (isUpdate) this.#resolveUpdate();
  }
}

function keysAfter({ key }: KvEntry, { end }: KvKeys): KvKeys {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return { key: next, end };
}
