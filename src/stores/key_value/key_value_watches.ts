/**
 * Delivers the changes of the key-value store to the watches on one node, exactly once and in
 * order.
 *
 * The history numbers each change, and is the same on every node. The only state of a watch is
 * therefore a cursor into the history, so a slow reader costs no extra memory.
 *
 * - Up-to-date watches are _synced_ and share one cursor. They receive changes before the history
 *   can discard them.
 * - A watch is _unsynced_ and has its own cursor if its reader applies backpressure, or if it
 *   starts at a past revision. One _catch-up pass_ serves all of these watches by scanning from the
 *   oldest cursor. A watch that keeps up until the end of the pass is synced again.
 * - If the history has discarded changes that a watch needs, the watch ends as "compacted". Cursors
 *   stay valid after a snapshot replaces the state. A node that stops or loses its leader ends its
 *   watches (driver/requests/watches.ts).
 * - Each message carries the last fully delivered revision. One revision may span several messages.
 *   A disconnected client resumes after the reported revision on any node, and skips the changes
 *   that it has already received.
 *
 * Identical watches of one reader are notified together. A message for several readers is encoded
 * only once.
 *
 * @module
 */
import { InvalidRequestError, OverloadedError, ProtocolError } from "../../base/errors.ts";
import {
  FRAME_BYTES_MAX,
  KEY_BYTES_MAX,
  WATCH_RESPONSE_BYTES,
  WATCHES_BYTES_MAX,
  WATCHES_MAX,
} from "../../base/limits.ts";
import type { Bytes, Index } from "../../base/types.ts";
import { SMALL_MESSAGE_BYTES } from "../../base/runtime/memory_budgets.ts";
import { decodeKvWatch, encodeKvResult } from "../../wire/key_value/kv_codec.ts";
import type { KvChange, KvItem, KvWatch } from "../../wire/key_value/kv_messages.ts";
import { comesBefore, toByteString } from "../../base/text/byte_string.ts";
import type {
  MachineWatches,
  WatchHandle,
  WatchReader,
} from "../../core/state_machine/machine_watches.ts";
import { isOneKey, isUnbounded } from "../../client/key_value/key_range.ts";
import type { Change, KeyValueHistory } from "./key_value_history.ts";
import { revisionAfterRollback } from "./undone_revisions.ts";
import { WatchedKeys, type WatchedSlot } from "./watched_keys.ts";

/** Approximate memory use of a watch, excluding its keys. */
const WATCH_BYTES = 256;

/** Approximate size of a change in a message, excluding keys and values. */
const CHANGE_BYTES = 160;

const CATCH_UP_CHANGES = 256;

/** The maximum number of changes that one `follow` call scans. */
const FOLLOW_CHANGES = 1024;

/**
 * If a key's new and previous value exceed this size, the previous value is omitted so that the
 * change fits into one message.
 */
const PAIR_BYTES_MAX: number = FRAME_BYTES_MAX - 4 * KEY_BYTES_MAX;

const NO_BYTES: Bytes = new Uint8Array(0);

interface HistoryCursor {
  /** This revision may be partly delivered. All earlier revisions are complete. */
  readonly revision: Index;
  /** The next change to deliver. Infinity for a future revision. */
  readonly changeNumber: number;
}

const NO_CURSOR: HistoryCursor = { revision: 0, changeNumber: 0 };
const NO_CHANGES: number[] = [];

/** A list item that stores its own index, so that removal takes constant time. */
interface IndexedItem {
  at: number;
}

function addToIndexedList<Item extends IndexedItem>(list: Item[], item: Item): void {
  item.at = list.length;
  list.push(item);
}

function removeFromIndexedList<Item extends IndexedItem>(list: Item[], item: Item): void {
  const last = list.pop()!;
  if (last === item) return;
  list[item.at] = last;
  last.at = item.at;
}

/** The key range and options that identical watches share. */
class WatchTopic {
  readonly name: string;
  readonly withPrevious: boolean;
  readonly #withoutPuts: boolean;
  readonly #withoutDeletes: boolean;
  /** The position of this topic in the `WatchedKeys` index. */
  position: WatchedSlot | null = null;
  readonly syncedGroups: WatchGroup[] = [];
  readonly unsyncedGroups: WatchGroup[] = [];
  /** The numbers of the changes that are about to be delivered. */
  changes: number[] = NO_CHANGES;

  constructor(name: string, { withPrevious, withoutPuts, withoutDeletes }: KvWatch) {
    this.name = name;
    this.withPrevious = withPrevious;
    this.#withoutPuts = withoutPuts;
    this.#withoutDeletes = withoutDeletes;
  }

  acceptsChange(history: WatchedHistory, number: number): boolean {
    if (!this.#withoutPuts && !this.#withoutDeletes) return true;
    return history.change(number).op === "put" ? !this.#withoutPuts : !this.#withoutDeletes;
  }

  takeChanges(): number[] {
    const { changes } = this;
    this.changes = NO_CHANGES;
    return changes;
  }
}

/** Watches that have the same reader, the same topic and the same cursor. */
class WatchGroup implements IndexedItem {
  readonly topic: WatchTopic;
  readonly reader: WatchReader;
  readonly watches: Watch[] = [];
  at = 0;
  /** Null if the group is synced. */
  position: HistoryCursor | null = null;
  /** The last catch-up pass that included this group. */
  lastCatchUpPass = 0;

  constructor(topic: WatchTopic, reader: WatchReader) {
    this.topic = topic;
    this.reader = reader;
  }
}

class Watch implements WatchHandle, IndexedItem {
  readonly requestId: number;
  /** Null after the watch has ended. */
  group: WatchGroup | null = null;
  at = 0;
  readonly #owner: KeyValueWatches;

  constructor(hub: KeyValueWatches, requestId: number) {
    this.#owner = hub;
    this.requestId = requestId;
  }

  join(group: WatchGroup): void {
    this.group = group;
    addToIndexedList(group.watches, this);
  }

  end(): void {
    this.#owner.remove(this);
  }

  tellProgress(): void {
    this.#owner.sendProgressOf(this);
  }
}

export type WatchedHistory = Pick<
  KeyValueHistory,
  | "isOn"
  | "lastRevision"
  | "keptFrom"
  | "start"
  | "end"
  | "firstOf"
  | "revisionOf"
  | "keyOf"
  | "change"
  | "watchedFrom"
  | "beforeForget"
>;

export class KeyValueWatches implements MachineWatches {
  readonly #getHistory: () => WatchedHistory;
  readonly #getLastCommandRevision: () => Index;
  readonly #assertLoaded: () => void;
  readonly #changesPerPass: number;
  readonly #topics = new Map<string, WatchTopic>();
  readonly #topicsByKeyRange = new WatchedKeys<WatchTopic>();
  #watchCount = 0;
  readonly #watchCountByReader = new Map<WatchReader, number>();
  #watchMemoryBytes = 0;
  #sentCount = 0;
  /** The cursor that all synced watches share. */
  #syncedCursor = NO_CURSOR;
  readonly #unsyncedGroups = new Map<WatchReader, Set<WatchGroup>>();
  readonly #futureGroups = new Set<WatchGroup>();
  /** The position of the running catch-up pass, if any. */
  #catchUpCursor: HistoryCursor | null = null;
  /** The number of the current catch-up pass. */
  #catchUpPassNumber = 0;
  /** The position of the last progress notification to all synced watches. */
  #progressCursor = NO_CURSOR;
  /** Cached because consecutive watches often get the same revision. */
  #cachedProgressMessage: { readonly revision: Index; readonly result: Uint8Array } = {
    revision: -1,
    result: NO_BYTES,
  };
  /** Delivers the changes before `end`, which the history is about to discard. */
  readonly #beforeCompact = (end: number): void => {
    if (end === this.#syncedCursor.changeNumber) return;
    this.#advanceSynced({
      revision: this.#getHistory().revisionOf(end - 1) + 1,
      changeNumber: end,
    });
  };

  /**
   * `historyOf` is a function because a restore replaces the history. `lastCommandOf` returns the
   * revision of the last applied command. `assertLoaded` throws if the history must not be read.
   */
  constructor(
    historyOf: () => WatchedHistory,
    { lastCommandOf, assertLoaded = () => {}, changesPerPass = CATCH_UP_CHANGES }: {
      readonly lastCommandOf: () => Index;
      readonly assertLoaded?: () => void;
      readonly changesPerPass?: number;
    },
  ) {
    this.#getHistory = historyOf;
    this.#getLastCommandRevision = lastCommandOf;
    this.#assertLoaded = assertLoaded;
    this.#changesPerPass = changesPerPass;
  }

  get isOn(): boolean {
    return this.#getHistory().isOn;
  }

  get count(): number {
    return this.#watchCount;
  }

  get toldCount(): number {
    return this.#sentCount;
  }

  get isBehind(): boolean {
    return this.#unsyncedGroups.size > 0;
  }

  open(
    request: Uint8Array,
    reader: WatchReader,
    requestId: number,
    lastIndex: Index = 0,
  ): WatchHandle | null {
    this.#assertLoaded();
    const wanted = parseWatchRequest(request);
    const name = topicName(wanted);
    const bytes = estimateWatchBytes(name);
    if (this.#watchCount >= WATCHES_MAX || this.#watchMemoryBytes + bytes > WATCHES_BYTES_MAX) {
      throw new OverloadedError(
        `Cannot accept another watch: ${this.#watchCount} watches are open on this node`,
        { fix: ["the node has reached its limit for watches: close some, or use another node"] },
      );
    }
    const history = this.#getHistory();
    const { lastRevision, end } = history;
    // If `follow` leaves a backlog, the new watch waits until the synced cursor reaches it.
    if (this.#watchCount > 0) this.follow();
    else {
      this.#setSyncedCursor({ revision: lastRevision + 1, changeNumber: end });
      this.#progressCursor = this.#syncedCursor;
      this.#catchUpCursor = null;
    }
    const from = wanted.from === 0 ? lastRevision + 1 : wanted.from;
    const watch = new Watch(this, requestId);
    const last = { index: lastIndex, command: this.#getLastCommandRevision() };
    const keptFrom = revisionAfterRollback(history, from, last) ?? history.keptFrom;
    if (from < keptFrom) {
      reader.ended(
        [watch],
        encodeKvResult({ type: "compacted", revision: lastRevision, keptFrom }),
      );
      return null;
    }
    watch.join(this.#groupForStartRevision(from, this.#getOrCreateTopic(name, wanted), reader));
    this.#watchCount += 1;
    this.#watchCountByReader.set(reader, (this.#watchCountByReader.get(reader) ?? 0) + 1);
    this.#watchMemoryBytes += bytes;
    this.#sendProgress(watch, reader, from - 1);
    return watch;
  }

  #sendProgress(watch: Watch, reader: WatchReader, revision: Index): void {
    if (this.#cachedProgressMessage.revision !== revision) {
      this.#cachedProgressMessage = { revision, result: encodeProgress(revision) };
    }
    reader.told([watch], this.#cachedProgressMessage.result);
  }

  /** Removes a watch without notifying its reader. */
  remove(watch: Watch): void {
    const { group } = watch;
    if (group === null) return;
    watch.group = null;
    removeFromIndexedList(group.watches, watch);
    this.#watchCount -= 1;
    const leftCount = this.#watchCountByReader.get(group.reader)! - 1;
    if (leftCount > 0) this.#watchCountByReader.set(group.reader, leftCount);
    else this.#watchCountByReader.delete(group.reader);
    this.#watchMemoryBytes -= estimateWatchBytes(group.topic.name);
    if (group.watches.length === 0) this.#removeGroup(group);
    if (this.#watchCount === 0) this.#getHistory().watchedFrom = Infinity;
  }

  follow(): boolean {
    if (this.#watchCount === 0) return false;
    this.#assertLoaded();
    const history = this.#getHistory();
    const { lastRevision, start, end } = history;
    const { changeNumber } = this.#syncedCursor;
    const next = changeNumber + FOLLOW_CHANGES;
    if (changeNumber >= start && next < end) {
      this.#advanceSynced({ revision: history.revisionOf(next), changeNumber: next });
      return true;
    }
    this.#advanceSynced({ revision: lastRevision + 1, changeNumber: end });
    // Report progress before the last reported position is compacted, so that an idle watch can
    // resume on another node.
    if (start > 0 && this.#progressCursor.changeNumber < (start + end) / 2) this.tellProgress();
    return false;
  }

  catchUp(): boolean {
    this.#assertLoaded();
    const history = this.#getHistory();
    // Restart the pass if its position was compacted. This ends the watches that lost changes.
    const isCompacted = this.#catchUpCursor !== null &&
      this.#catchUpCursor.changeNumber < history.start;
    const pass = isCompacted
      ? this.#beginCatchUpPass(history)
      : this.#catchUpCursor ?? this.#beginCatchUpPass(history);
    if (pass === null) return false;
    const end = Math.min(pass.changeNumber + this.#changesPerPass, this.#syncedCursor.changeNumber);
    const topics = this.#matchChangesToTopics(
      pass.changeNumber,
      end,
      ({ unsyncedGroups }) => unsyncedGroups.length > 0,
    );
    const next = end === this.#syncedCursor.changeNumber
      ? this.#syncedCursor
      : { revision: history.revisionOf(end), changeNumber: end };
    this.#catchUpCursor = next;
    for (const topic of topics) this.#sendUnsynced(topic, next.revision);
    if (next === this.#syncedCursor) this.#endCatchUpPass();
    return true;
  }

  sendProgressOf(watch: Watch): void {
    const { group } = watch;
    if (group?.position === null) {
      this.#sendProgress(watch, group.reader, this.#syncedCursor.revision - 1);
    }
  }

  tellProgress(): void {
    if (this.#watchCount === 0 || this.#progressCursor.revision === this.#syncedCursor.revision) {
      return;
    }
    this.#progressCursor = this.#syncedCursor;
    const revision = this.#syncedCursor.revision - 1;
    const result = encodeProgress(revision);
    const named = new Set([
      ...this.#unsyncedGroups.keys(),
      ...[...this.#futureGroups].map((one) => one.reader),
    ]);
    // If all watches of a reader are synced, the notification need not list them.
    for (const reader of [...this.#watchCountByReader.keys()]) {
      if (!named.has(reader) && reader.toldAll?.(result) !== true) named.add(reader);
    }
    if (named.size === 0) return;
    const groups = [...this.#topics.values()].flatMap(({ syncedGroups }) => syncedGroups);
    sendProgressTo(groups.filter(({ reader }) => named.has(reader)), revision);
  }

  /** Advances the synced cursor to `next`, and updates the synced and the future groups. */
  #advanceSynced(next: HistoryCursor): void {
    const synced = this.#syncedCursor;
    // The history can start after the synced cursor if a snapshot has replaced the state.
    const lostCursor = synced.changeNumber < this.#getHistory().start ? synced : null;
    if (lostCursor === null) this.#sendSynced(next);
    else {
      this.#setSyncedCursor(next);
      // A catch-up pass ends these groups as compacted, when their readers accept messages.
      for (const topic of this.#topics.values()) {
        for (const group of [...topic.syncedGroups]) this.#markUnsynced(group, lostCursor);
      }
    }
    for (const group of this.#futureGroups) this.#startIfReached(group, next, lostCursor);
  }

  /** Delivers the changes from the synced cursor to `next`. The history must have all of them. */
  #sendSynced(next: HistoryCursor): void {
    const start = this.#syncedCursor.changeNumber;
    const isWatched = ({ syncedGroups }: WatchTopic): boolean => syncedGroups.length > 0;
    const topics = this.#matchChangesToTopics(start, next.changeNumber, isWatched);
    this.#setSyncedCursor(next);
    for (const topic of topics) {
      this.#sendChanges([...topic.syncedGroups], topic.takeChanges(), next.revision);
    }
  }

  /** Starts a group that waits for a future revision, if `next` has reached that revision. */
  #startIfReached(group: WatchGroup, next: HistoryCursor, lostCursor: HistoryCursor | null): void {
    const history = this.#getHistory();
    const { revision } = group.position!;
    if (revision === next.revision && revision > history.lastRevision) this.#markSynced(group);
    if (revision >= next.revision) return;
    if (revision >= history.keptFrom) {
      this.#markUnsynced(group, { revision, changeNumber: history.firstOf(revision) });
    } else if (lostCursor !== null) {
      // The group ends together with those that were synced.
      this.#markUnsynced(group, { revision, changeNumber: lostCursor.changeNumber });
    } else {
      // The awaited revision was compacted, or the store's revision was raised above it.
      this.#endAsCompacted(group, history);
    }
  }

  #setSyncedCursor(position: HistoryCursor): void {
    this.#syncedCursor = position;
    const history = this.#getHistory();
    history.watchedFrom = position.changeNumber;
    history.beforeForget = this.#beforeCompact;
  }

  /** Includes the groups whose readers can accept messages. Returns null if there are none. */
  #beginCatchUpPass(history: WatchedHistory): HistoryCursor | null {
    this.#catchUpPassNumber += 1;
    let first: HistoryCursor | null = null;
    for (const [reader, groups] of this.#unsyncedGroups) {
      if (!reader.takesMore) continue;
      for (const group of groups) {
        const position = group.position!;
        if (position.changeNumber < history.start) this.#endAsCompacted(group, history);
        else {
          group.lastCatchUpPass = this.#catchUpPassNumber;
          if (first === null || position.changeNumber < first.changeNumber) first = position;
        }
      }
    }
    return this.#catchUpCursor = first;
  }

  /** The groups that stayed in the pass until its end become synced. */
  #endCatchUpPass(): void {
    this.#catchUpCursor = null;
    const caughtUp = [...this.#unsyncedGroups.values()].flatMap((groups) =>
      [...groups].filter(({ lastCatchUpPass }) => lastCatchUpPass === this.#catchUpPassNumber)
    );
    sendProgressTo(
      caughtUp.map((group) => this.#markSynced(group)),
      this.#syncedCursor.revision - 1,
    );
  }

  /** Returns the topics that match changes in the range, and stores the matches in each topic. */
  #matchChangesToTopics(
    start: number,
    end: number,
    isWatched: (topic: WatchTopic) => boolean,
  ): WatchTopic[] {
    const history = this.#getHistory();
    const topics: WatchTopic[] = [];
    for (let number = start; number < end; number += 1) {
      this.#topicsByKeyRange.visit(history.keyOf(number), (topic) => {
        if (!isWatched(topic) || !topic.acceptsChange(history, number)) return;
        if (topic.changes !== NO_CHANGES) return void topic.changes.push(number);
        topic.changes = [number];
        topics.push(topic);
      });
    }
    return topics;
  }

  /** Delivers the topic's changes to each group in the current pass, from the group's cursor on. */
  #sendUnsynced(topic: WatchTopic, revision: Index): void {
    const changes = topic.takeChanges();
    const first = changes[0]!;
    const groups = topic.unsyncedGroups.filter(({ lastCatchUpPass }) =>
      lastCatchUpPass === this.#catchUpPassNumber
    );
    // Select the late groups first, because backpressure during delivery also advances cursors.
    const late = groups.filter(({ position }) => position!.changeNumber > first);
    this.#sendChanges(
      groups.filter(({ position }) => position!.changeNumber <= first),
      changes,
      revision,
    );
    for (const group of late) {
      const { changeNumber } = group.position!;
      this.#sendChanges([group], changes.filter((one) => one >= changeNumber), revision);
    }
  }

  /**
   * Delivers everything before `revision` to groups of one topic. A group whose reader applies
   * backpressure becomes unsynced.
   */
  #sendChanges(groups: readonly WatchGroup[], numbers: readonly number[], revision: Index): void {
    const history = this.#getHistory();
    let active = groups;
    for (let at = 0; at < numbers.length;) {
      const changeNumber = numbers[at]!;
      const mayDeliver = (group: WatchGroup): boolean => {
        const { takesMore } = group.reader;
        if (!takesMore) {
          this.#markUnsynced(group, { changeNumber, revision: history.revisionOf(changeNumber) });
        }
        return takesMore;
      };
      active = active.filter(mayDeliver);
      if (active.length === 0) return;
      const changes = this.#changesForMessage(numbers, at, active[0]!.topic.withPrevious);
      at += changes.length;
      // A revision is reported as complete only with its last change.
      const before = at === numbers.length ? revision : history.revisionOf(numbers[at]!);
      const result = encodeKvResult({ type: "changes", revision: before - 1, changes });
      // Each reader makes its own copy, so a large message can use up the memory that they share.
      const isLarge = result.length > SMALL_MESSAGE_BYTES;
      active = active.filter((group) => {
        if (isLarge && !mayDeliver(group)) return false;
        this.#sentCount += changes.length * group.watches.length;
        group.reader.told(group.watches, result);
        return true;
      });
    }
  }

  /** Returns as many changes as fit into one message, but at least one. */
  #changesForMessage(numbers: readonly number[], start: number, withPrevious: boolean): KvChange[] {
    const history = this.#getHistory();
    const changes: KvChange[] = [];
    let bytes = 0;
    for (let at = start; at < numbers.length; at += 1) {
      const change = toKvChange(history.change(numbers[at]!), withPrevious);
      bytes += CHANGE_BYTES + contentBytes(change) +
        (change.previous === null ? 0 : contentBytes(change.previous));
      if (bytes > WATCH_RESPONSE_BYTES && at > start) break;
      changes.push(change);
    }
    return changes;
  }

  #getOrCreateTopic(name: string, watch: KvWatch): WatchTopic {
    let topic = this.#topics.get(name);
    if (topic !== undefined) return topic;
    topic = new WatchTopic(name, watch);
    topic.position = this.#topicsByKeyRange.add(watch.keys, topic);
    this.#topics.set(name, topic);
    return topic;
  }

  #groupForStartRevision(revision: Index, topic: WatchTopic, reader: WatchReader): WatchGroup {
    const synced = this.#syncedCursor;
    const changeNumber = revision > synced.revision
      ? Infinity
      : this.#getHistory().firstOf(revision);
    if (changeNumber === synced.changeNumber) {
      const found = topic.syncedGroups.find((group) => group.reader === reader);
      if (found !== undefined) return found;
      const group = new WatchGroup(topic, reader);
      addToIndexedList(topic.syncedGroups, group);
      return group;
    }
    // A reconnecting client often resumes many watches at one revision, so try the last group.
    const last = topic.unsyncedGroups.at(-1);
    const isEqual = last !== undefined && last.reader === reader &&
      last.position!.revision === revision && last.position!.changeNumber === changeNumber;
    const isInTime = this.#catchUpCursor !== null &&
      this.#catchUpCursor.changeNumber <= changeNumber;
    if (isEqual && (last.lastCatchUpPass !== this.#catchUpPassNumber || isInTime)) return last;
    const group = new WatchGroup(topic, reader);
    this.#addUnsynced(group, { revision, changeNumber });
    if (isInTime) group.lastCatchUpPass = this.#catchUpPassNumber;
    return group;
  }

  #markUnsynced(group: WatchGroup, position: HistoryCursor): void {
    if (group.position === null) removeFromIndexedList(group.topic.syncedGroups, group);
    else this.#removeUnsynced(group);
    this.#addUnsynced(group, position);
  }

  /** The group must not be in the synced or the unsynced list. */
  #addUnsynced(group: WatchGroup, position: HistoryCursor): void {
    const { topic, reader } = group;
    group.position = position;
    group.lastCatchUpPass = 0;
    addToIndexedList(topic.unsyncedGroups, group);
    const groups = this.#unsyncedGroups.get(reader);
    if (position.changeNumber === Infinity) this.#futureGroups.add(group);
    else if (groups === undefined) this.#unsyncedGroups.set(reader, new Set([group]));
    else groups.add(group);
  }

  #removeUnsynced(group: WatchGroup): void {
    const { topic, reader } = group;
    removeFromIndexedList(topic.unsyncedGroups, group);
    if (this.#futureGroups.delete(group)) return;
    const groups = this.#unsyncedGroups.get(reader)!;
    groups.delete(group);
    if (groups.size === 0) this.#unsyncedGroups.delete(reader);
  }

  /**
   * Merges the group into its reader's synced group, if there is one. Returns the resulting group.
   */
  #markSynced(group: WatchGroup): WatchGroup {
    const { topic, reader } = group;
    this.#removeUnsynced(group);
    const others = topic.syncedGroups.find((other) => other.reader === reader);
    if (others !== undefined) {
      for (const watch of group.watches) watch.join(others);
      return others;
    }
    group.position = null;
    addToIndexedList(topic.syncedGroups, group);
    return group;
  }

  #endAsCompacted(group: WatchGroup, { lastRevision, keptFrom }: WatchedHistory): void {
    const watches = [...group.watches];
    for (const watch of watches) this.remove(watch);
    const result = encodeKvResult({ type: "compacted", revision: lastRevision, keptFrom });
    group.reader.ended(watches, result);
  }

  #removeGroup(group: WatchGroup): void {
    const { topic } = group;
    if (group.position === null) removeFromIndexedList(topic.syncedGroups, group);
    else this.#removeUnsynced(group);
    if (topic.syncedGroups.length > 0 || topic.unsyncedGroups.length > 0) return;
    this.#topicsByKeyRange.remove(topic.position!, topic);
    this.#topics.delete(topic.name);
  }
}

/** @throws {InvalidRequestError} If the request is malformed or its key range is invalid. */
function parseWatchRequest(request: Uint8Array): KvWatch {
  let watch: KvWatch;
  try {
    watch = decodeKvWatch(request);
  } catch (cause) {
    if (!(cause instanceof ProtocolError)) throw cause;
    throw new InvalidRequestError("Cannot decode the watch request", { cause });
  }
  const { key, end } = watch.keys;
  const length = Math.max(key.length, end.length);
  if (length > KEY_BYTES_MAX) {
    const message = `Cannot watch a key of ${length} bytes: expected at most ${KEY_BYTES_MAX}`;
    throw new InvalidRequestError(message);
  }
  if (!isOneKey(watch.keys) && !isUnbounded(watch.keys) && !comesBefore(key, end)) {
    throw new InvalidRequestError("Cannot watch a range that ends before its first key");
  }
  return watch;
}

function topicName({ keys, withPrevious, withoutPuts, withoutDeletes }: KvWatch): string {
  const flags = Number(withPrevious) + 2 * Number(withoutPuts) + 4 * Number(withoutDeletes);
  return `${flags} ${keys.key.length} ${toByteString(keys.key)}${toByteString(keys.end)}`;
}

function estimateWatchBytes(name: string): number {
  return WATCH_BYTES + 2 * name.length;
}

function toKvChange(
  { op, key, revision, entry, previous }: Change,
  withPrevious: boolean,
): KvChange {
  const before = withPrevious ? previous : null;
  const isTooLarge = entry !== null && before !== null &&
    entry.value.length + before.value.length > PAIR_BYTES_MAX;
  return {
    op,
    key,
    value: entry?.value ?? NO_BYTES,
    revision,
    createRevision: entry?.createRevision ?? 0,
    version: entry?.version ?? 0,
    leaseId: entry?.leaseId ?? 0,
    previous: isTooLarge ? null : before,
    deadlineMs: entry?.attachment?.deadlineMs ?? 0,
  };
}

function contentBytes({ key, value }: KvItem): number {
  return key.length + value.length;
}

/** Reports that all changes through `revision` were delivered, in one message per reader. */
function sendProgressTo(groups: Iterable<WatchGroup>, revision: Index): void {
  const watchesOf = new Map<WatchReader, Watch[]>();
  for (const { reader, watches } of new Set(groups)) {
    const all = watchesOf.get(reader);
    if (all === undefined) watchesOf.set(reader, [...watches]);
    else for (const watch of watches) all.push(watch);
  }
  const result = encodeProgress(revision);
  for (const [reader, watches] of watchesOf) reader.told(watches, result);
}

function encodeProgress(revision: Index): Uint8Array {
  return encodeKvResult({ type: "changes", revision, changes: [] });
}
