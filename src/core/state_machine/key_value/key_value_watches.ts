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
import { InvalidRequestError, OverloadedError, ProtocolError } from "../../../base/errors.ts";
import {
  FRAME_BYTES_MAX,
  KEY_BYTES_MAX,
  WATCH_ANSWER_BYTES,
  WATCHES_BYTES_MAX,
  WATCHES_MAX,
} from "../../../base/limits.ts";
import type { Bytes, Index } from "../../../base/types.ts";
import { decodeKvWatch, encodeKvResult } from "../../wire/messages/kv_codec.ts";
import type { KvChange, KvItem, KvWatch } from "../../wire/messages/kv_messages.ts";
import { comesBefore, toByteString } from "../byte_string.ts";
import type { MachineWatches, WatchHandle, WatchReader } from "../machine_watches.ts";
import { isOneKey, isWithoutEnd } from "./key_range.ts";
import type { Change, KeyValueHistory } from "./key_value_history.ts";
import { revisionBehindUndone } from "./undone_revisions.ts";
import { WatchedKeys, type WatchedPlace } from "./watched_keys.ts";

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

interface Place {
  /** This revision may be partly delivered. All earlier revisions are complete. */
  readonly revision: Index;
  /** The next change to deliver. Infinity for a future revision. */
  readonly number: number;
}

const NO_PLACE: Place = { revision: 0, number: 0 };
const NO_CHANGES: number[] = [];

/** A list item that stores its own index, so that removal takes constant time. */
interface Listed {
  at: number;
}

function addTo<Item extends Listed>(list: Item[], item: Item): void {
  item.at = list.length;
  list.push(item);
}

function removeFrom<Item extends Listed>(list: Item[], item: Item): void {
  const last = list.pop()!;
  if (last === item) return;
  list[item.at] = last;
  last.at = item.at;
}

/** The key range and options that identical watches share. */
class Topic {
  readonly name: string;
  readonly withPrevious: boolean;
  readonly #withoutPuts: boolean;
  readonly #withoutDeletes: boolean;
  /** The position of this topic in the `WatchedKeys` index. */
  place: WatchedPlace | null = null;
  readonly front: Party[] = [];
  readonly behind: Party[] = [];
  /** The numbers of the changes that are about to be delivered. */
  changes: number[] = NO_CHANGES;

  constructor(name: string, { withPrevious, withoutPuts, withoutDeletes }: KvWatch) {
    this.name = name;
    this.withPrevious = withPrevious;
    this.#withoutPuts = withoutPuts;
    this.#withoutDeletes = withoutDeletes;
  }

  wants(history: WatchedHistory, number: number): boolean {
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
class Party implements Listed {
  readonly topic: Topic;
  readonly reader: WatchReader;
  readonly watches: Watch[] = [];
  at = 0;
  /** Null if the group is synced. */
  place: Place | null = null;
  /** The last catch-up pass that included this group. */
  lap = 0;

  constructor(topic: Topic, reader: WatchReader) {
    this.topic = topic;
    this.reader = reader;
  }
}

class Watch implements WatchHandle, Listed {
  readonly requestId: number;
  /** Null after the watch has ended. */
  party: Party | null = null;
  at = 0;
  readonly #hub: KeyValueWatches;

  constructor(hub: KeyValueWatches, requestId: number) {
    this.#hub = hub;
    this.requestId = requestId;
  }

  join(party: Party): void {
    this.party = party;
    addTo(party.watches, this);
  }

  end(): void {
    this.#hub.forget(this);
  }

  tellProgress(): void {
    this.#hub.tellProgressOf(this);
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
  readonly #historyOf: () => WatchedHistory;
  readonly #lastCommandOf: () => Index;
  readonly #assertWhole: () => void;
  readonly #changesAtOnce: number;
  readonly #topics = new Map<string, Topic>();
  readonly #keys = new WatchedKeys<Topic>();
  #count = 0;
  readonly #countOf = new Map<WatchReader, number>();
  #bytes = 0;
  #toldCount = 0;
  /** The cursor that all synced watches share. */
  #front = NO_PLACE;
  readonly #behind = new Map<WatchReader, Set<Party>>();
  readonly #future = new Set<Party>();
  /** The position of the running catch-up pass, if any. */
  #lap: Place | null = null;
  /** The number of the current catch-up pass. */
  #laps = 0;
  /** The position of the last progress notification to all synced watches. */
  #progress = NO_PLACE;
  /** Cached because consecutive watches often get the same revision. */
  #toldAlone: { readonly revision: Index; readonly result: Uint8Array } = {
    revision: -1,
    result: NO_BYTES,
  };
  /** Delivers the changes before `end`, which the history is about to discard. */
  readonly #beforeForget = (end: number): void => {
    if (end === this.#front.number) return;
    this.#tellFront({ revision: this.#historyOf().revisionOf(end - 1) + 1, number: end });
  };

  /**
   * `historyOf` is a function because a restore replaces the history. `lastCommandOf` returns the
   * revision of the last applied command. `assertWhole` throws if the history must not be read.
   */
  constructor(
    historyOf: () => WatchedHistory,
    { lastCommandOf, assertWhole = () => {}, changesAtOnce = CATCH_UP_CHANGES }: {
      readonly lastCommandOf: () => Index;
      readonly assertWhole?: () => void;
      readonly changesAtOnce?: number;
    },
  ) {
    this.#historyOf = historyOf;
    this.#lastCommandOf = lastCommandOf;
    this.#assertWhole = assertWhole;
    this.#changesAtOnce = changesAtOnce;
  }

  get isOn(): boolean {
    return this.#historyOf().isOn;
  }

  get count(): number {
    return this.#count;
  }

  get toldCount(): number {
    return this.#toldCount;
  }

  get isBehind(): boolean {
    return this.#behind.size > 0;
  }

  open(
    request: Uint8Array,
    reader: WatchReader,
    requestId: number,
    lastIndex: Index = 0,
  ): WatchHandle | null {
    this.#assertWhole();
    const wanted = readWatch(request);
    const name = nameOf(wanted);
    const bytes = bytesOf(name);
    if (this.#count >= WATCHES_MAX || this.#bytes + bytes > WATCHES_BYTES_MAX) {
      throw new OverloadedError(
        `Cannot accept another watch: ${this.#count} watches are open on this node`,
        { fix: ["the node has reached its limit for watches: close some, or use another node"] },
      );
    }
    const history = this.#historyOf();
    const { lastRevision, end } = history;
    // If `follow` leaves a backlog, the new watch waits until the synced cursor reaches it.
    if (this.#count > 0) this.follow();
    else {
      this.#frontIsAt({ revision: lastRevision + 1, number: end });
      this.#progress = this.#front;
      this.#lap = null;
    }
    const from = wanted.from === 0 ? lastRevision + 1 : wanted.from;
    const watch = new Watch(this, requestId);
    const last = { index: lastIndex, command: this.#lastCommandOf() };
    const keptFrom = revisionBehindUndone(history, from, last) ?? history.keptFrom;
    if (from < keptFrom) {
      reader.ended(
        [watch],
        encodeKvResult({ type: "compacted", revision: lastRevision, keptFrom }),
      );
      return null;
    }
    watch.join(this.#partyFrom(from, this.#topicOf(name, wanted), reader));
    this.#count += 1;
    this.#countOf.set(reader, (this.#countOf.get(reader) ?? 0) + 1);
    this.#bytes += bytes;
    this.#tellAlone(watch, reader, from - 1);
    return watch;
  }

  #tellAlone(watch: Watch, reader: WatchReader, revision: Index): void {
    if (this.#toldAlone.revision !== revision) {
      this.#toldAlone = { revision, result: encodeProgress(revision) };
    }
    reader.told([watch], this.#toldAlone.result);
  }

  /** Removes a watch without notifying its reader. */
  forget(watch: Watch): void {
    const { party } = watch;
    if (party === null) return;
    watch.party = null;
    removeFrom(party.watches, watch);
    this.#count -= 1;
    const leftCount = this.#countOf.get(party.reader)! - 1;
    if (leftCount > 0) this.#countOf.set(party.reader, leftCount);
    else this.#countOf.delete(party.reader);
    this.#bytes -= bytesOf(party.topic.name);
    if (party.watches.length === 0) this.#dissolve(party);
    if (this.#count === 0) this.#historyOf().watchedFrom = Infinity;
  }

  follow(): boolean {
    if (this.#count === 0) return false;
    this.#assertWhole();
    const history = this.#historyOf();
    const { lastRevision, start, end } = history;
    const { number } = this.#front;
    const next = number + FOLLOW_CHANGES;
    if (number >= start && next < end) {
      this.#tellFront({ revision: history.revisionOf(next), number: next });
      return true;
    }
    this.#tellFront({ revision: lastRevision + 1, number: end });
    // Report progress before the last reported position is compacted, so that an idle watch can
    // resume on another node.
    if (start > 0 && this.#progress.number < (start + end) / 2) this.tellProgress();
    return false;
  }

  catchUp(): boolean {
    this.#assertWhole();
    const history = this.#historyOf();
    // Restart the pass if its position was compacted. This ends the watches that lost changes.
    const isPassed = this.#lap !== null && this.#lap.number < history.start;
    const lap = isPassed ? this.#beginLap(history) : this.#lap ?? this.#beginLap(history);
    if (lap === null) return false;
    const end = Math.min(lap.number + this.#changesAtOnce, this.#front.number);
    const topics = this.#collect(lap.number, end, ({ behind }) => behind.length > 0);
    const next = end === this.#front.number
      ? this.#front
      : { revision: history.revisionOf(end), number: end };
    this.#lap = next;
    for (const topic of topics) this.#tellBehind(topic, next.revision);
    if (next === this.#front) this.#endLap();
    return true;
  }

  tellProgressOf(watch: Watch): void {
    const { party } = watch;
    if (party?.place === null) this.#tellAlone(watch, party.reader, this.#front.revision - 1);
  }

  tellProgress(): void {
    if (this.#count === 0 || this.#progress.revision === this.#front.revision) return;
    this.#progress = this.#front;
    const revision = this.#front.revision - 1;
    const result = encodeProgress(revision);
    const named = new Set([...this.#behind.keys(), ...[...this.#future].map((one) => one.reader)]);
    // If all watches of a reader are synced, the notification need not list them.
    for (const reader of [...this.#countOf.keys()]) {
      if (!named.has(reader) && reader.toldAll?.(result) !== true) named.add(reader);
    }
    if (named.size === 0) return;
    const parties = [...this.#topics.values()].flatMap(({ front }) => front);
    tellProgressTo(parties.filter(({ reader }) => named.has(reader)), revision);
  }

  /** Advances the synced cursor to `next`, and delivers the changes in between. */
  #tellFront(next: Place): void {
    const history = this.#historyOf();
    const front = this.#front;
    // The history can start after the synced cursor if a snapshot has replaced the state.
    const isPassed = front.number < history.start;
    const topics = isPassed
      ? []
      : this.#collect(front.number, next.number, ({ front }) => front.length > 0);
    this.#frontIsAt(next);
    for (const topic of topics) {
      this.#tell([...topic.front], topic.takeChanges(), next.revision);
    }
    if (isPassed) {
      for (const topic of this.#topics.values()) {
        for (const party of [...topic.front]) this.#fallBehind(party, front);
      }
    }
    for (const party of this.#future) {
      const { revision } = party.place!;
      const isNext = revision === next.revision && revision > history.lastRevision;
      if (isNext) this.#join(party);
      if (revision >= next.revision) continue;
      const isLost = revision < history.keptFrom;
      if (isLost && !isPassed) {
        // The awaited revision was compacted, or the store's revision was raised above it.
        this.#endAsCompacted(party, history);
        continue;
      }
      this.#takeFromBehind(party);
      this.#putBehind(party, {
        revision,
        number: isLost ? front.number : history.firstOf(revision),
      });
    }
  }

  #frontIsAt(place: Place): void {
    this.#front = place;
    const history = this.#historyOf();
    history.watchedFrom = place.number;
    history.beforeForget = this.#beforeForget;
  }

  /** Includes the groups whose readers can accept messages. Returns null if there are none. */
  #beginLap(history: WatchedHistory): Place | null {
    this.#laps += 1;
    let first: Place | null = null;
    for (const [reader, parties] of this.#behind) {
      if (!reader.takesMore) continue;
      for (const party of parties) {
        const place = party.place!;
        if (place.number < history.start) this.#endAsCompacted(party, history);
        else {
          party.lap = this.#laps;
          if (first === null || place.number < first.number) first = place;
        }
      }
    }
    return this.#lap = first;
  }

  /** The groups that stayed in the pass until its end become synced. */
  #endLap(): void {
    this.#lap = null;
    const caughtUp = [...this.#behind.values()].flatMap((parties) =>
      [...parties].filter(({ lap }) => lap === this.#laps)
    );
    tellProgressTo(caughtUp.map((party) => this.#join(party)), this.#front.revision - 1);
  }

  /** Returns the topics that match changes in the range, and stores the matches in each topic. */
  #collect(start: number, end: number, isHeard: (topic: Topic) => boolean): Topic[] {
    const history = this.#historyOf();
    const topics: Topic[] = [];
    for (let number = start; number < end; number += 1) {
      this.#keys.visit(history.keyOf(number), (topic) => {
        if (!isHeard(topic) || !topic.wants(history, number)) return;
        if (topic.changes !== NO_CHANGES) return void topic.changes.push(number);
        topic.changes = [number];
        topics.push(topic);
      });
    }
    return topics;
  }

  /** Delivers the topic's changes to each group in the current pass, from the group's cursor on. */
  #tellBehind(topic: Topic, revision: Index): void {
    const changes = topic.takeChanges();
    const first = changes[0]!;
    const parties = topic.behind.filter(({ lap }) => lap === this.#laps);
    // Select the late groups first, because backpressure during delivery also advances cursors.
    const late = parties.filter(({ place }) => place!.number > first);
    this.#tell(parties.filter(({ place }) => place!.number <= first), changes, revision);
    for (const party of late) {
      const { number } = party.place!;
      this.#tell([party], changes.filter((one) => one >= number), revision);
    }
  }

  /**
   * Delivers everything before `revision` to groups of one topic. A group whose reader applies
   * backpressure becomes unsynced.
   */
  #tell(parties: readonly Party[], numbers: readonly number[], revision: Index): void {
    const history = this.#historyOf();
    let told = parties;
    for (let at = 0; at < numbers.length;) {
      const number = numbers[at]!;
      told = told.filter((party) => {
        const { takesMore } = party.reader;
        if (!takesMore) this.#fallBehind(party, { number, revision: history.revisionOf(number) });
        return takesMore;
      });
      if (told.length === 0) return;
      const changes = this.#changesFrom(numbers, at, told[0]!.topic.withPrevious);
      at += changes.length;
      // A revision is reported as complete only with its last change.
      const before = at === numbers.length ? revision : history.revisionOf(numbers[at]!);
      const result = encodeKvResult({ type: "changes", revision: before - 1, changes });
      for (const { reader, watches } of told) {
        this.#toldCount += changes.length * watches.length;
        reader.told(watches, result);
      }
    }
  }

  /** Returns as many changes as fit into one message, but at least one. */
  #changesFrom(numbers: readonly number[], start: number, withPrevious: boolean): KvChange[] {
    const history = this.#historyOf();
    const changes: KvChange[] = [];
    let bytes = 0;
    for (let at = start; at < numbers.length; at += 1) {
      const change = toldChange(history.change(numbers[at]!), withPrevious);
      bytes += CHANGE_BYTES + contentBytes(change) +
        (change.previous === null ? 0 : contentBytes(change.previous));
      if (bytes > WATCH_ANSWER_BYTES && at > start) break;
      changes.push(change);
    }
    return changes;
  }

  #topicOf(name: string, watch: KvWatch): Topic {
    let topic = this.#topics.get(name);
    if (topic !== undefined) return topic;
    topic = new Topic(name, watch);
    topic.place = this.#keys.add(watch.keys, topic);
    this.#topics.set(name, topic);
    return topic;
  }

  #partyFrom(revision: Index, topic: Topic, reader: WatchReader): Party {
    const front = this.#front;
    const number = revision > front.revision ? Infinity : this.#historyOf().firstOf(revision);
    if (number === front.number) {
      const found = topic.front.find((party) => party.reader === reader);
      if (found !== undefined) return found;
      const party = new Party(topic, reader);
      addTo(topic.front, party);
      return party;
    }
    // A reconnecting client often resumes many watches at one revision, so try the last group.
    const last = topic.behind.at(-1);
    const isEqual = last !== undefined && last.reader === reader &&
      last.place!.revision === revision && last.place!.number === number;
    const isInTime = this.#lap !== null && this.#lap.number <= number;
    if (isEqual && (last.lap !== this.#laps || isInTime)) return last;
    const party = new Party(topic, reader);
    this.#putBehind(party, { revision, number });
    if (isInTime) party.lap = this.#laps;
    return party;
  }

  #fallBehind(party: Party, place: Place): void {
    if (party.place === null) removeFrom(party.topic.front, party);
    else this.#takeFromBehind(party);
    this.#putBehind(party, place);
  }

  /** The group must not be in the synced or the unsynced list. */
  #putBehind(party: Party, place: Place): void {
    const { topic, reader } = party;
    party.place = place;
    party.lap = 0;
    addTo(topic.behind, party);
    const parties = this.#behind.get(reader);
    if (place.number === Infinity) this.#future.add(party);
    else if (parties === undefined) this.#behind.set(reader, new Set([party]));
    else parties.add(party);
  }

  #takeFromBehind(party: Party): void {
    const { topic, reader } = party;
    removeFrom(topic.behind, party);
    if (this.#future.delete(party)) return;
    const parties = this.#behind.get(reader)!;
    parties.delete(party);
    if (parties.size === 0) this.#behind.delete(reader);
  }

  /**
   * Merges the group into its reader's synced group, if there is one. Returns the resulting group.
   */
  #join(party: Party): Party {
    const { topic, reader } = party;
    this.#takeFromBehind(party);
    const others = topic.front.find((other) => other.reader === reader);
    if (others !== undefined) {
      for (const watch of party.watches) watch.join(others);
      return others;
    }
    party.place = null;
    addTo(topic.front, party);
    return party;
  }

  #endAsCompacted(party: Party, { lastRevision, keptFrom }: WatchedHistory): void {
    const watches = [...party.watches];
    for (const watch of watches) this.forget(watch);
    const result = encodeKvResult({ type: "compacted", revision: lastRevision, keptFrom });
    party.reader.ended(watches, result);
  }

  #dissolve(party: Party): void {
    const { topic } = party;
    if (party.place === null) removeFrom(topic.front, party);
    else this.#takeFromBehind(party);
    if (topic.front.length > 0 || topic.behind.length > 0) return;
    this.#keys.remove(topic.place!, topic);
    this.#topics.delete(topic.name);
  }
}

/** @throws {InvalidRequestError} If the request is malformed or its key range is invalid. */
function readWatch(request: Uint8Array): KvWatch {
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
  if (!isOneKey(watch.keys) && !isWithoutEnd(watch.keys) && !comesBefore(key, end)) {
    throw new InvalidRequestError("Cannot watch a range that ends before its first key");
  }
  return watch;
}

function nameOf({ keys, withPrevious, withoutPuts, withoutDeletes }: KvWatch): string {
  const flags = Number(withPrevious) + 2 * Number(withoutPuts) + 4 * Number(withoutDeletes);
  return `${flags} ${keys.key.length} ${toByteString(keys.key)}${toByteString(keys.end)}`;
}

function bytesOf(name: string): number {
  return WATCH_BYTES + 2 * name.length;
}

function toldChange(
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
function tellProgressTo(parties: Iterable<Party>, revision: Index): void {
  const watchesOf = new Map<WatchReader, Watch[]>();
  for (const { reader, watches } of new Set(parties)) {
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
