/**
 * Combines the two kinds of subscriptions in a SQL cluster, key watches and live queries, behind
 * the one interface that a node uses.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";
import type {
  MachineWatches,
  WatchHandle,
  WatchHost,
  WatchReader,
} from "../../core/state_machine/machine_watches.ts";
import { decodeLiveMessage } from "../../wire/messages/live_query_messages.ts";
import type { LiveSql } from "../../stores/sql/live/live_sql.ts";

export class SqlWatches implements MachineWatches {
  readonly liveSql: LiveSql;
  readonly #keys: MachineWatches;

  constructor(keys: MachineWatches, liveSql: LiveSql) {
    this.#keys = keys;
    this.liveSql = liveSql;
  }

  /** False until the cluster's format supports key watches. */
  get isOn(): boolean {
    return this.#keys.isOn;
  }

  get count(): number {
    return this.#keys.count + this.liveSql.fanOut.count;
  }

  /** The number of changes and results that were delivered. */
  get toldCount(): number {
    return this.#keys.toldCount + this.liveSql.fanOut.sentCount;
  }

  get isBehind(): boolean {
    return this.#keys.isBehind || this.liveSql.fanOut.isBehind;
  }

  serveQueries(host: WatchHost): void {
    this.liveSql.useHost(host);
  }

  open(
    request: Uint8Array,
    reader: WatchReader,
    requestId: number,
    lastIndex?: Index,
  ): WatchHandle | null {
    const subscription = decodeLiveMessage(request);
    // A request that is not a live query is a key watch.
    if (subscription === null) return this.#keys.open(request, reader, requestId, lastIndex);
    return this.liveSql.open(subscription.body, reader, requestId);
  }

  /** Called after entries were applied. Returns true if changes of keys remain to be delivered. */
  follow(): boolean {
    this.liveSql.applied();
    return this.#keys.follow();
  }

  /** Sends some waiting results and changes. Returns true if another call may send more. */
  catchUp(): boolean {
    const hasSent = this.liveSql.sendNext();
    const keysHaveMore = this.#keys.isBehind && this.#keys.catchUp();
    return hasSent || keysHaveMore;
  }

  /** Only key watches have progress notifications. */
  tellProgress(): void {
    this.#keys.tellProgress();
  }
}
