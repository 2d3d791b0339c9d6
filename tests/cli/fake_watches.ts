import { KeyValueWatch, type WatchOptions } from "../../src/client/key_value/key_value_watch.ts";
import type { ProcessHold } from "../../src/client/pending/process_hold.ts";
import type { WatchReader } from "../../src/client/watch_opener.ts";
import { RefusedError } from "../../src/base/errors.ts";
import { isInRange } from "../../src/client/key_value/key_range.ts";
import { encodeKvResult } from "../../src/wire/key_value/kv_codec.ts";
import type { KvChange, KvItem, KvKeys } from "../../src/wire/key_value/kv_messages.ts";

const toBytes = (text: string) => new TextEncoder().encode(text);

/** Parses a change such as `1042 put key value` or `1043 delete key`. */
export function changeOf(line: string): KvChange {
  const [revision, op, key = "", value = ""] = line.split(" ");
  const entry = { key: toBytes(key), value: toBytes(value), createRevision: 1, version: 1 };
  return { ...entry, op: op as "put", revision: Number(revision), leaseId: 0, previous: null };
}

/** Watches whose changes are delivered by the test. */
export class FakeWatches {
  /** The reader and the options of each opened watch. */
  readonly asked: { readonly reader: WatchReader; readonly options: WatchOptions }[] = [];
  /** Runs for each new watch. By default, the watch is refused. */
  onWatch: (reader: WatchReader) => void = (reader) => {
    reader.failed(new RefusedError("Cannot watch until every node is upgraded", []));
  };
  readonly #items: () => Iterable<KvItem>;

  constructor(items: () => Iterable<KvItem>) {
    this.#items = items;
  }

  open(keys: KvKeys, options: WatchOptions = {}): KeyValueWatch {
    const processHold = { enter: () => {}, leave: () => {} } as ProcessHold;
    return new KeyValueWatch(
      {
        open: (reader) => {
          this.asked.push({ reader, options });
          this.onWatch(reader);
          return { processHold, catchUp: () => {}, close: () => {} };
        },
        read: () => {
          const entries = [...this.#items()].filter(({ key }) => isInRange(key, keys))
            .map((item) => ({ ...item, leaseId: 0 }));
          const page = { type: "range", revision: 100, entries, count: 0, more: false } as const;
          return Promise.resolve(page);
        },
      },
      keys,
      options,
    );
  }

  /** Delivers these changes to a watch and marks it as current up to `revision`. */
  static send(reader: WatchReader, revision: number, ...lines: readonly string[]): void {
    const changes = lines.map(changeOf);
    reader.received(
      encodeKvResult({ type: "changes", revision, changes }) as Uint8Array<ArrayBuffer>,
    );
  }
}
