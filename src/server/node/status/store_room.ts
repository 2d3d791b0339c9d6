/**
 * The room that the key-value store has left below its quota. It is told in the log and
 * `raft events` when that changes, and in the status as long as it is so. Only the leader logs
 * it. Every server has the note, because a client may reach only one of them.
 *
 * @module
 */
import { quotaNote, quotaUse } from "../../../core/state_machine/state_machine_advice.ts";
import type { Fullness } from "../../../core/state_machine/key_value/key_value_settings.ts";
import type { KeyValueStore } from "../../../core/state_machine/key_value/key_value_store.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import type { ThisNode } from "../this_node.ts";

const STATES = ["", "The store is nearly full", "The store is full, and rejects writes"] as const;

export class StoreRoom {
  readonly #node: ThisNode;
  readonly #store: KeyValueStore;
  #told: Fullness = 0;

  /** Nothing was said yet. */
  constructor(node: ThisNode, store: KeyValueStore) {
    this.#node = node;
    this.#store = store;
    node.afterApplied.add(this.#look);
    store.quotaChanged = () => void node.afterApplied.add(this.#look);
  }

  /** What the status says. */
  get notes(): Note[] {
    const { fullness, usedBytes, quotaBytes } = this.#store.quota;
    if (fullness === 0) return [];
    const message = quotaNote(STATES[fullness], quotaUse(usedBytes, quotaBytes));
    return [{ code: fullness === 1 ? "store_nearly_full" : "store_full", message }];
  }

  /** Entries were applied; without a quota the next ones do not matter. */
  readonly #look = (): void => {
    const { fullness, usedBytes, quotaBytes } = this.#store.quota;
    if (quotaBytes === 0) this.#node.afterApplied.delete(this.#look);
    const before = this.#told;
    if (fullness === before) return;
    this.#told = fullness;
    if (!this.#node.running?.consensus.isLeader) return;
    const { logger } = this.#node;
    const fields = { event: "quota", reason: quotaUse(usedBytes, quotaBytes) };
    if (fullness > before) logger.warn(STATES[fullness], fields);
    else logger.info("Store usage has dropped relative to its quota", fields);
  };
}
