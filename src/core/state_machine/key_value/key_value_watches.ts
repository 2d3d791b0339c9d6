/**
 * The watches of one node on its key-value store: who is to hear of which changes, and who has.
 *
 * # The rule
 *
 * A watch hears of every change of its keys from a revision on, each once and in the order of the
 * history, which numbers changes for ever and is the same on every node. So all that is known of a
 * watch is how far it has heard: nothing is queued for it, and that is what a slow reader costs.
 *
 * - Those who are up to date have one place in common, the _front_. What an entry changes is told
 *   to them when it is applied, before the history can forget it.
 * - Whose reader takes no more falls behind and has a place of its own. So has a watch that begins
 *   in the past. A _lap_ goes through the history from the first of these places to the front, and
 *   tells all of them what they have yet to hear; who keeps up until its end is up to date.
 *   Thousands who are behind cost one way through the history.
 * - Where the history has passed a watch, the watch ends with the first revision that is kept.
 *   Where a snapshot replaces the state, places go on to mean the same: a watch goes on, or ends
 *   like that. A node that stops, or has lost its leader, ends its watches
 *   (driver/requests/watches.ts).
 * - A watch is told up to which revision it has heard everything. The changes of one revision may
 *   be spread over several messages, and it counts as told with the last one. So whoever breaks
 *   off goes on behind that revision, at any node, and leaves out as many changes as it has heard
 *   of the next one: none is missed, doubled or out of order.
 *
 * Watches of one reader that want the same are told together, and what several readers want is
 * encoded once.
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

/** What a watch costs besides its keys, roughly, in bytes. */
const WATCH_BYTES = 256;

/** What a change takes in a message besides keys and values, roughly, in bytes. */
const CHANGE_BYTES = 160;

/** How many changes of the history are looked at in one go, for those who are behind. */
const CATCH_UP_CHANGES = 256;

/** The same for those who are up to date: more than there are in most stretches of entries. */
const FOLLOW_CHANGES = 1024;

/** What a key held before is left out of a message that it does not fit into with what it holds. */
const PAIR_BYTES_MAX: number = FRAME_BYTES_MAX - 4 * KEY_BYTES_MAX;

const NO_BYTES: Bytes = new Uint8Array(0);

/** How far somebody has heard. */
interface Place {
  /** Everything before this revision, and maybe some of its changes. */
  readonly revision: Index;
  /** The number of the next change; infinite where the revision is yet to come. */
  readonly number: number;
}

const NO_PLACE: Place = { revision: 0, number: 0 };
const NO_CHANGES: number[] = [];

/** Something in a list without an order, which knows where. */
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

/** What some watches want to hear. There may be many: each has no more than it needs. */
class Topic {
  readonly name: string;
  readonly withPrevious: boolean;
  readonly #withoutPuts: boolean;
  readonly #withoutDeletes: boolean;
  /** Where it is found by the keys that it is about. */
  place: WatchedPlace | null = null;
  /** Who is up to date, each reader once. */
  readonly front: Party[] = [];
  /** Who is not. */
  readonly behind: Party[] = [];
  /** The numbers of changes that are about to be told. */
  changes: number[] = NO_CHANGES;

  constructor(name: string, { withPrevious, withoutPuts, withoutDeletes }: KvWatch) {
    this.name = name;
    this.withPrevious = withPrevious;
    this.#withoutPuts = withoutPuts;
    this.#withoutDeletes = withoutDeletes;
  }

  /** Whether a change of its keys is one that it wants to hear of. */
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

/** Watches of one reader that want the same and have heard the same. */
class Party implements Listed {
  readonly topic: Topic;
  readonly reader: WatchReader;
  readonly watches: Watch[] = [];
  at = 0;
  /** How far they have heard; null where they are up to date. */
  place: Place | null = null;
  /** The number of the last lap in which they took part. */
  lap = 0;

  constructor(topic: Topic, reader: WatchReader) {
    this.topic = topic;
    this.reader = reader;
  }
}

class Watch implements WatchHandle, Listed {
  readonly requestId: number;
  /** Null once it has ended. */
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

/** The history as watches read it. */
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

/** The watches of one store. */
export class KeyValueWatches implements MachineWatches {
  readonly #historyOf: () => WatchedHistory;
  readonly #lastCommandOf: () => Index;
  readonly #assertWhole: () => void;
  readonly #changesAtOnce: number;
  readonly #topics = new Map<string, Topic>();
  readonly #keys = new WatchedKeys<Topic>();
  #count = 0;
  /** How many each reader has. */
  readonly #countOf = new Map<WatchReader, number>();
  #bytes = 0;
  #toldCount = 0;
  /** How far those who are up to date have heard. */
  #front = NO_PLACE;
  /** Who is behind. */
  readonly #behind = new Map<WatchReader, Set<Party>>();
  /** Those of them who wait for a revision that is yet to come. */
  readonly #future = new Set<Party>();
  /** Where the lap is that is under way; null where none is. */
  #lap: Place | null = null;
  /** How many laps were begun. */
  #laps = 0;
  /** How far they are known to have heard to all who are up to date. */
  #progress = NO_PLACE;
  /** How far a watch was told to be, alone: the next ones are often told the same. */
  #toldAlone: { readonly revision: Index; readonly result: Uint8Array } = {
    revision: -1,
    result: NO_BYTES,
  };
  /** An entry is being applied: what it does so far is not told. */
  readonly #beforeForget = (end: number): void => {
    if (end === this.#front.number) return;
    this.#tellFront({ revision: this.#historyOf().revisionOf(end - 1) + 1, number: end });
  };

  /**
   * Creates the watches of a store.
   *
   * @param historyOf What has changed there; a snapshot may replace it.
   * @param options Which command was applied last, what throws where the changes may not be read,
   * and how many changes a lap goes on at once.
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

  /** Whether there are changes to tell of. */
  get isOn(): boolean {
    return this.#historyOf().isOn;
  }

  /** How many are open. */
  get count(): number {
    return this.#count;
  }

  /** How often a watch was told of a change. */
  get toldCount(): number {
    return this.#toldCount;
  }

  /** Whether some have yet to hear what others know. */
  get isBehind(): boolean {
    return this.#behind.size > 0;
  }

  /** Begins a watch; see {@linkcode MachineWatches.open}. */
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
    // Where there is much to tell, others are still told while this one waits for what comes.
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

  /** Ends a watch. */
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

  /** Tells those who are up to date what was applied; see {@linkcode MachineWatches.follow}. */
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
    // Whoever has heard of nothing for long could soon not go on from there at another node.
    if (start > 0 && this.#progress.number < (start + end) / 2) this.tellProgress();
    return false;
  }

  /** Tells some who are behind what they missed; see {@linkcode MachineWatches.catchUp}. */
  catchUp(): boolean {
    this.#assertWhole();
    const history = this.#historyOf();
    // Who takes part in one that the history has passed finds that with the next.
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

  /** Tells a watch that is up to date how far that is; see {@linkcode WatchHandle.tellProgress}. */
  tellProgressOf(watch: Watch): void {
    const { party } = watch;
    if (party?.place === null) this.#tellAlone(watch, party.reader, this.#front.revision - 1);
  }

  /** Tells all who are up to date how far that is; see {@linkcode MachineWatches.tellProgress}. */
  tellProgress(): void {
    if (this.#count === 0 || this.#progress.revision === this.#front.revision) return;
    this.#progress = this.#front;
    const revision = this.#front.revision - 1;
    const result = encodeProgress(revision);
    const named = new Set([...this.#behind.keys(), ...[...this.#future].map((one) => one.reader)]);
    // Where all watches of a reader are up to date, it does not matter how many they are.
    for (const reader of [...this.#countOf.keys()]) {
      if (!named.has(reader) && reader.toldAll?.(result) !== true) named.add(reader);
    }
    if (named.size === 0) return;
    const parties = [...this.#topics.values()].flatMap(({ front }) => front);
    tellProgressTo(parties.filter(({ reader }) => named.has(reader)), revision);
  }

  /** Tells all who are up to date of the changes in front of `next`. */
  #tellFront(next: Place): void {
    const history = this.#historyOf();
    const front = this.#front;
    // A snapshot has replaced the state.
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
        // Revisions were raised beyond it, or compacted.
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

  /** Begins a lap with all who are behind and take something; null where nobody does. */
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

  /** Who took part until the end is up to date. */
  #endLap(): void {
    this.#lap = null;
    const caughtUp = [...this.#behind.values()].flatMap((parties) =>
      [...parties].filter(({ lap }) => lap === this.#laps)
    );
    tellProgressTo(caughtUp.map((party) => this.#join(party)), this.#front.revision - 1);
  }

  /** Finds the topics that want one of these changes, and notes in each which. */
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

  /** Tells those who take part in the lap; some began behind the first of these changes. */
  #tellBehind(topic: Topic, revision: Index): void {
    const changes = topic.takeChanges();
    const first = changes[0]!;
    const parties = topic.behind.filter(({ lap }) => lap === this.#laps);
    // Chosen before anybody is told: whoever falls behind then has a later place as well.
    const late = parties.filter(({ place }) => place!.number > first);
    this.#tell(parties.filter(({ place }) => place!.number <= first), changes, revision);
    for (const party of late) {
      const { number } = party.place!;
      this.#tell([party], changes.filter((one) => one >= number), revision);
    }
  }

  /**
   * Tells some who want the same of these changes, in messages of bounded size; then they have
   * heard everything before `revision`. Those whose reader takes no more fall behind.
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
      // The next one may be of the same revision, which is not told before that is.
      const before = at === numbers.length ? revision : history.revisionOf(numbers[at]!);
      const result = encodeKvResult({ type: "changes", revision: before - 1, changes });
      for (const { reader, watches } of told) {
        this.#toldCount += changes.length * watches.length;
        reader.told(watches, result);
      }
    }
  }

  /** As many changes as fit into a message, at least one. */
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

  /** The party of those who have heard everything before `revision`. */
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
    // Whoever comes back after a while often has many watches that are equally far.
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

  /** The reader of a party takes no more: they go on from here when it does. */
  #fallBehind(party: Party, place: Place): void {
    if (party.place === null) removeFrom(party.topic.front, party);
    else this.#takeFromBehind(party);
    this.#putBehind(party, place);
  }

  /** Gives a party that is nowhere a place of its own. */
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

  /** A party is up to date: it becomes one with those of its reader that are. */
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

  /** The last watch of a party has ended. */
  #dissolve(party: Party): void {
    const { topic } = party;
    if (party.place === null) removeFrom(topic.front, party);
    else this.#takeFromBehind(party);
    if (topic.front.length > 0 || topic.behind.length > 0) return;
    this.#keys.remove(topic.place!, topic);
    this.#topics.delete(topic.name);
  }
}

/**
 * Reads what a client wants to watch.
 *
 * @throws {InvalidRequestError} If it cannot be meant.
 */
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

/** A text that is the same for watches that want the same. */
function nameOf({ keys, withPrevious, withoutPuts, withoutDeletes }: KvWatch): string {
  const flags = Number(withPrevious) + 2 * Number(withoutPuts) + 4 * Number(withoutDeletes);
  return `${flags} ${keys.key.length} ${toByteString(keys.key)}${toByteString(keys.end)}`;
}

function bytesOf(name: string): number {
  return WATCH_BYTES + 2 * name.length;
}

/** A change as watches hear of it. */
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

/** Tells these, each reader once, that they have heard everything up to and with a revision. */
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
