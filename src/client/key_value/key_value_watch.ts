/**
 * A watch of keys, as a program reads it: every change once and in order, whichever nodes tell it.
 *
 * What counts is how far the watch has been told. Wherever it breaks off, the next node is asked
 * for what follows, from the history that every node keeps. So it also does without a node while
 * its program is busy: what waits here is bounded, the rest is fetched when there is room again.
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
import { decodeKvResult, encodeKvWatch } from "../../core/wire/messages/kv_codec.ts";
import type {
  KvChange,
  KvChanges,
  KvEntry,
  KvKeys,
  KvRangeResult,
} from "../../core/wire/messages/kv_messages.ts";
import { OPTIONS } from "../known_options.ts";
import type { QueryOptions } from "../proposer.ts";
import type { OpenWatch, WatchOpener, WatchReader } from "../watch_opener.ts";

/** The options of {@linkcode KeyValueClient.watch} and {@linkcode KeyValueClient.watchPrefix}. */
export interface WatchOptions extends Omit<QueryOptions, "spread"> {
  /**
   * Begins with the changes of this revision, which may be past; after now unless given. To go on
   * behind another watch take its {@linkcode KeyValueWatch.revision} + 1, never that of a change:
   * several changes share a revision, and those of `initial` come in the order of their keys.
   */
  readonly from?: Index;
  /**
   * Begins with what is there, as changes of the kind `put` in the order of their keys; what
   * changes afterwards follows without a gap.
   */
  readonly initial?: boolean;
  /** Whether changes say what the key held before. */
  readonly withPrevious?: boolean;
  /**
   * The time until a node serves the watch, in milliseconds; that of the client unless given,
   * which does not run while others of its watches begin ahead of this one. Once a node has served
   * it, the watch goes on until it is closed, however long none can be reached.
   */
  readonly timeoutMs?: number;
  /**
   * Whether the process goes on while the program waits for a change, as it does unless this is
   * false: for what is watched beside the work.
   */
  readonly keepsProcess?: boolean;
}

/** Where a watch gets what it tells. */
export interface WatchSource {
  /** Asks nodes to tell what changes. */
  readonly open: WatchOpener;
  /** Reads a page of keys as they were at a revision, 0 for now. */
  readonly read: (keys: KvKeys, revision: Index) => Promise<KvRangeResult>;
}

/** What a change is taken to need in memory, besides its key and its values. */
const CHANGE_BYTES = 128;

/**
 * The changes of some keys: {@linkcode KeyValueClient.watch} begins one. It goes on, on other nodes
 * if need be, until its program leaves the loop or closes it. While the program waits for a change
 * its process lives.
 */
export class KeyValueWatch implements AsyncIterableIterator<KvChange> {
  readonly #source: WatchSource;
  readonly #keys: KvKeys;
  readonly #options: WatchOptions;
  readonly #changes = this.#run();
  readonly #reader: WatchReader = {
    request: () => this.#request(),
    told: (bytes) => this.#told(bytes),
    lost: () => void (this.#isCutOff = true),
    failed: (error) => this.#failed(error),
  };
  /** What nodes have told and nobody has taken, from `#taken` on. */
  #queue: KvChange[] = [];
  #taken = 0;
  #queuedBytes = 0;
  /** Every change up to here has been told; null before the beginning is known. */
  #toldTo: Index | null;
  /** How many changes behind it were told, of a revision that may have more. */
  #aheadCount = 0;
  /** How many of those are still to be told again, by another node. */
  #repeatedCount = 0;
  /** Nothing behind this one is wanted. */
  #lastRevision = Infinity;
  #isServed = false;
  #isCutOff = false;
  #open: OpenWatch | null = null;
  #failure: RaftError | null = null;
  #isClosed = false;
  #firstPage: Promise<KvRangeResult> | null = null;
  #news: Promise<void> | null = null;
  #tellNews = (): void => {};

  /**
   * Creates the watch, which asks for nothing before somebody waits for it.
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
    this.#toldTo = from === undefined ? null : from - 1;
  }

  /**
   * Every change up to this revision has been taken from here, so that another watch may go on with
   * the next one; 0 before the first one is known, and until all that was there has been taken.
   * With 0 begin as this one did. A revision that was taken in part is told again as a whole.
   */
  get revision(): Index {
    this.#open?.catchUp();
    const next = this.#queue[this.#taken];
    return Math.min(this.#toldTo ?? 0, next === undefined ? Infinity : next.revision - 1);
  }

  /** Whether it has lost its node and found no other yet: changes will come later. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Resolves once it has begun: it tells every change that is made from then on. */
  async ready(): Promise<void> {
    if (this.#options.initial === true) return void await this.#readFirst();
    while (!this.#isServed && !this.#isClosed && this.#failure === null) await this.#awaitNews();
    if (this.#failure !== null) throw this.#failure;
  }

  /** The next change; done where the watch was closed. */
  next(): Promise<IteratorResult<KvChange, void>> {
    return this.#changes.next();
  }

  /**
   * Tells the changes up to a revision that was there before it began, and then closes.
   *
   * @ignore
   */
  upTo(revision: Index): this {
    this.#lastRevision = revision;
    return this;
  }

  /** Closes the watch, as leaving a `for await` does. */
  return(): Promise<IteratorResult<KvChange, void>> {
    this.close();
    return this.#changes.return();
  }

  /** Ends it: who waits for a change gets none. */
  close(): void {
    this.#open?.catchUp();
    this.#isClosed = true;
    this.#pause();
    // What nobody has taken is told by the watch that goes on from here.
    if (this.#taken < this.#queue.length) this.#toldTo = this.revision;
    this.#queue = [];
    this.#tellNews();
  }

  /** The watch itself: all that iterate it share the changes. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Closes it at the end of the block that it was declared in by `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async *#run(): AsyncGenerator<KvChange, void> {
    try {
      if (this.#options.initial === true) yield* this.#readPresent();
      while (!this.#isClosed && this.revision < this.#lastRevision) {
        const { signal } = this.#options;
        if (signal?.aborted === true) throw new AbortedError(signal, "no");
        if (this.#taken < this.#queue.length) yield this.#take();
        else if (this.#failure !== null) throw this.#failure;
        else await this.#awaitNews();
      }
    } finally {
      this.close();
    }
  }

  /** What is there, as of one revision, after which the changes begin. */
  async *#readPresent(): AsyncGenerator<KvChange, void> {
    let page = await this.#readFirst();
    const { revision } = page;
    for (;;) {
      const last = page.entries.at(-1);
      for (const entry of page.entries) {
        if (this.#isClosed) return;
        if (entry === last && !page.more) this.#toldTo = revision;
        yield { op: "put", ...entry, previous: null };
      }
      if (!page.more || last === undefined) break;
      page = await this.#source.read(keysBehind(last, this.#keys), revision);
    }
    this.#toldTo = revision;
  }

  #readFirst(): Promise<KvRangeResult> {
    return this.#firstPage ??= this.#source.read(this.#keys, 0);
  }

  #take(): KvChange {
    const change = this.#queue[this.#taken]!;
    this.#taken += 1;
    if (this.#taken === this.#queue.length) {
      this.#queue = [];
      this.#taken = 0;
      this.#queuedBytes = 0;
    }
    return change;
  }

  /** Waits until something was told, or the watch has ended; has a node tell it if none does. */
  async #awaitNews(): Promise<void> {
    const news = this.#news ??= new Promise((resolve) => {
      this.#tellNews = () => {
        this.#news = null;
        resolve();
      };
    });
    this.#resume();
    const hold = this.#options.keepsProcess === false ? null : this.#open?.processHold;
    hold?.enter();
    await news;
    hold?.leave();
  }

  #resume(): void {
    if (this.#open !== null || this.#failure !== null || this.#isClosed) return;
    const timeoutMs = this.#isServed ? { timeoutMs: Infinity } : {};
    const open = this.#source.open(this.#reader, { ...this.#options, ...timeoutMs });
    // It may have failed at once.
    if (this.#failure === null) this.#open = open;
  }

  #pause(): void {
    this.#isCutOff = false;
    this.#open?.close();
    this.#open = null;
  }

  /** What the next node is to tell. */
  #request(): Uint8Array {
    this.#repeatedCount = this.#aheadCount;
    return encodeKvWatch({
      keys: this.#keys,
      from: this.#toldTo === null ? 0 : this.#toldTo + 1,
      withPrevious: this.#options.withPrevious ?? false,
      withoutPuts: false,
      withoutDeletes: false,
    });
  }

  /** A node told something. */
  #told(bytes: Bytes): void {
    try {
      const result = decodeKvResult(bytes);
      if (result.type === "changes") this.#add(result);
      else if (result.type === "compacted") {
        this.#end(new RevisionCompactedError(result.keptFrom));
      } else if (result.type === "invalid") this.#end(new InvalidRequestError(result.message));
      else this.#end(new InternalError(`Unexpected watch response of type "${result.type}"`, "no"));
    } catch (cause) {
      if (!(cause instanceof ProtocolError)) throw cause;
      const message = "Cannot decode the watch response; the cluster may not run the key-value " +
        `store: ${cause.message}`;
      this.#end(new InternalError(message, "no", { cause }));
    }
  }

  /** No node will tell anything more. */
  #failed(error: RaftError): void {
    this.#failure = error;
    this.#open = null;
    this.#tellNews();
  }

  #end(error: RaftError): void {
    this.#pause();
    this.#failed(error);
  }

  #add({ changes, revision }: KvChanges): void {
    // How far it is wakes nobody who waits for a change: all watches are told that at once.
    const isNews = changes.length > 0 || !this.#isServed || revision >= this.#lastRevision;
    this.#isServed = true;
    this.#isCutOff = false;
    for (const change of changes) {
      if (this.#repeatedCount > 0) {
        this.#repeatedCount -= 1;
        continue;
      }
      this.#aheadCount += 1;
      this.#queue.push(change);
      const { key, value, previous } = change;
      const valueBytes = value.length + (previous?.value.length ?? 0);
      this.#queuedBytes += key.length + valueBytes + CHANGE_BYTES;
    }
    if (revision > (this.#toldTo ?? -1)) {
      this.#toldTo = revision;
      this.#aheadCount = changes.filter((change) => change.revision > revision).length;
    }
    if (this.#queuedBytes > WATCH_QUEUE_BYTES_MAX) this.#pause();
    if (isNews) this.#tellNews();
  }
}

/** The keys behind an entry among those that were read. */
function keysBehind({ key }: KvEntry, { end }: KvKeys): KvKeys {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return { key: next, end };
}
