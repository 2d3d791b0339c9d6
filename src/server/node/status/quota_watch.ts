/**
 * Reports when the key-value store is close to its quota or has reached it.
 *
 * Only the leader writes a change of this state to its log messages and to `raft events`. Every
 * server shows a note in its status while the condition lasts, because a client may be able to
 * reach only one server.
 *
 * @module
 */
import { describeQuotaUsage, quotaNote } from "../../../base/advice/state_machine_advice.ts";
import type { Fullness } from "../../../stores/key_value/key_value_settings.ts";
import type { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { Dependencies } from "../dependencies.ts";

const STATES = ["", "is nearly full", "is full, and rejects writes"] as const;

type Deps = Dependencies<"logger" | "afterApplied" | "driver">;

export class QuotaWatch {
  readonly #deps: Deps;
  readonly #store: KeyValueStore;
  #reportedFullness: Fullness = 0;

  constructor(deps: Deps, store: KeyValueStore) {
    this.#deps = deps;
    this.#store = store;
    deps.afterApplied.add(this.#check);
    store.quotaChanged = () => void deps.afterApplied.add(this.#check);
  }

  get notes(): Note[] {
    const { fullness, usedBytes, quotaBytes } = this.#store.quota;
    if (fullness === 0) return [];
    const message = quotaNote(this.#describe(fullness), describeQuotaUsage(usedBytes, quotaBytes));
    if (fullness === 1) return [{ code: "store_nearly_full", message }];
    return [{ code: this.#hasDatabase ? "keys_full" : "store_full", message }];
  }

  get #hasDatabase(): boolean {
    return Boolean(this.#deps.driver()?.gate.store.database);
  }

  #describe(fullness: Fullness): string {
    return `The ${this.#hasDatabase ? "key-value store" : "store"} ${STATES[fullness]}`;
  }

  readonly #check = (): void => {
    const { fullness, usedBytes, quotaBytes } = this.#store.quota;
    if (quotaBytes === 0) this.#deps.afterApplied.delete(this.#check);
    const before = this.#reportedFullness;
    if (fullness === before) return;
    this.#reportedFullness = fullness;
    if (!this.#deps.driver()?.consensus.isLeader) return;
    const { logger } = this.#deps;
    const fields = { event: "quota", reason: describeQuotaUsage(usedBytes, quotaBytes) };
    if (fullness > before) logger.warn(this.#describe(fullness), fields);
    else logger.info("Store usage has dropped relative to its quota", fields);
  };
}
