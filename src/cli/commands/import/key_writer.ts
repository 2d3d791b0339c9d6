/**
 * Writes the keys of an import. A key that the cluster has with another value stays as it is,
 * unless the user has passed `--overwrite`.
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import {
  ConditionFailedError,
  LeaseNotFoundError,
} from "../../../client/key_value/key_value_response.ts";
import type { KvLifetime } from "../../../wire/key_value/kv_messages.ts";
import { shellWord } from "../../bytes_text.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";
import type { CommandContext } from "../../command.ts";
import { PutWindow } from "./put_window.ts";

export interface ImportedKey {
  readonly recordNumber: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lifetime: KvLifetime | null;
}

export class KeyWriter {
  readonly window: PutWindow = new PutWindow();
  /** Number of keys that have the imported value, including those that had it before. */
  importedCount = 0;
  /** Number of keys that were skipped because the cluster has another value. */
  conflictCount = 0;
  /** Number of keys that were skipped because their lease expired before they were copied. */
  expiredCount = 0;
  readonly #context: CommandContext;
  readonly #keyValue: KeyValueAccess;
  readonly #overwrites: boolean;

  constructor(
    context: CommandContext,
    keyValue: KeyValueAccess,
    { overwrite }: { readonly overwrite: boolean },
  ) {
    this.#context = context;
    this.#keyValue = keyValue;
    this.#overwrites = overwrite;
  }

  /** Does not wait for the response. Returns false if an earlier put has failed. */
  add(item: ImportedKey): Promise<boolean> {
    const { recordNumber, key, value } = item;
    const bytes = key.length + value.length;
    return this.window.add({ recordNumber, key, bytes, send: () => this.#put(item) });
  }

  async #put({ key, value, lifetime }: ImportedKey): Promise<void> {
    try {
      await this.#keyValue.put(key, value, {
        timeoutMs: this.#context.globals.timeoutMs,
        ...lifetime !== null && { lifetime },
        ...!this.#overwrites && { condition: { type: "absent" } },
      });
      this.importedCount += 1;
    } catch (error) {
      if (error instanceof LeaseNotFoundError) this.expiredCount += 1;
      else if (!(error instanceof ConditionFailedError)) throw error;
      else if (isSameBytes(error.current!.value, value)) this.importedCount += 1;
      else {
        this.conflictCount += 1;
        this.#context.warn(`skipped ${shellWord(key)}: the cluster has another value`);
      }
    }
  }
}
