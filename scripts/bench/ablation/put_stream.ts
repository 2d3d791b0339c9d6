import { SystemRandom } from "../../../src/adapters/system_clock.ts";
import type { LogTimeMs } from "../../../src/base/types.ts";
import { COMMAND_ID_BYTES, RequestIds } from "../../../src/wire/messages/command_id.ts";
import { KeyPicker } from "../../../src/cli/commands/bench/bench_keys.ts";
import { keyedPuts } from "../../../src/cli/commands/bench/bench_target.ts";

export const BATCH_PUTS = 1_000;

// These values are the defaults of scripts/bench/bench.ts.
const KEYS = 10_000;
const VALUE_BYTES = 128;
const CLIENTS = 8;

/** The log time advances as it does at 200,000 puts per second. */
const PUTS_PER_MS = 200;
const KEY_SEED = 1;

const logTimeOf = (put: number): LogTimeMs => 1 + Math.floor(put / PUTS_PER_MS);

/** Produces the log payloads of `raft bench put` in batches: a request id, followed by a put. */
export class PutStream {
  readonly payloadBytes: number;
  /** The payloads of the current batch, without gaps. */
  readonly bytes: Uint8Array;
  /** The log time of the current batch. */
  logTimeMs: LogTimeMs = 0;
  readonly #puts = keyedPuts(new Uint8Array(VALUE_BYTES).fill("v".charCodeAt(0)));
  readonly #picker = new KeyPicker(KEYS, KEY_SEED);
  /** Generated in advance, so that their garbage is not collected during the measurement. */
  readonly #ids: Uint8Array;
  #count = 0;

  constructor(batches: number) {
    this.payloadBytes = COMMAND_ID_BYTES + this.#puts.forSlot(0, 0).length;
    this.bytes = new Uint8Array(BATCH_PUTS * this.payloadBytes);
    this.#ids = new Uint8Array(batches * BATCH_PUTS * COMMAND_ID_BYTES);
    const clients = Array.from({ length: CLIENTS }, () => new RequestIds(new SystemRandom()));
    for (let put = 0; put < batches * BATCH_PUTS; put += 1) {
      // Each client contributes one range of a batch, because a client sends its requests together.
      const client = clients[Math.floor(put * CLIENTS / BATCH_PUTS) % CLIENTS]!;
      this.#ids.set(client.next(logTimeOf(put)), put * COMMAND_ID_BYTES);
    }
  }

  /** Overwrites `bytes` with the next batch. */
  advance(): void {
    const { bytes, payloadBytes } = this;
    for (let start = 0; start < bytes.length; start += payloadBytes) {
      const id = this.#count * COMMAND_ID_BYTES;
      for (let at = 0; at < COMMAND_ID_BYTES; at += 1) bytes[start + at] = this.#ids[id + at]!;
      bytes.set(this.#puts.forSlot(0, this.#picker.next()), start + COMMAND_ID_BYTES);
      this.#count += 1;
    }
    this.logTimeMs = logTimeOf(this.#count);
  }
}
