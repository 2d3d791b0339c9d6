import { FRAME_BYTES_MAX } from "../../../src/base/limits.ts";
import type { ByteStream, Runtime } from "../../../src/base/runtime/runtime.ts";
import { singleKeyRange } from "../../../src/client/key_value/key_range.ts";
import { Dial, type DialedConnection, helloOfClient } from "../../../src/wire/connection/dial.ts";
import { ByteBuilder } from "../../../src/wire/format/byte_builder.ts";
import {
  decodeClientMessage,
  writeClientMessage,
} from "../../../src/wire/messages/client_codec.ts";
import { decodeKvResult, encodeKvWatch } from "../../../src/wire/key_value/kv_codec.ts";
import type { WatchConnection } from "../cluster.ts";

const TIMEOUT_MS = 10_000;

/** Watches keys through the raw wire protocol, without the overhead of `RaftClient`. */
export class RaftWatcher implements WatchConnection {
  readonly #stream: ByteStream;
  #correlationId = 0;
  #begunCount = 0;
  #begun: () => void = () => {};
  onEvents = (_count: number): void => {};

  private constructor({ stream, decoder, handOver }: DialedConnection) {
    this.#stream = stream;
    decoder.frameBytesMax = FRAME_BYTES_MAX;
    handOver({
      data: (chunk) => {
        decoder.push(chunk);
        for (let frame = decoder.next(); frame !== null; frame = decoder.next()) {
          this.#receive(frame);
        }
      },
      closed: () => {},
    });
  }

  static async connect(runtime: Runtime, address: string): Promise<RaftWatcher> {
    const greeting = new ByteBuilder();
    const hello = helloOfClient({ clusterId: "", clusterName: "" });
    writeClientMessage(greeting, { type: "hello", hello });
    const dial = new Dial(runtime, {
      address,
      timeoutMs: TIMEOUT_MS,
      replyTimeoutMs: TIMEOUT_MS,
      handshake: () => greeting.take(),
    });
    return new RaftWatcher(await dial.result);
  }

  watch(keys: readonly Uint8Array[]): Promise<void> {
    const builder = new ByteBuilder();
    for (const key of keys) {
      const what = { keys: singleKeyRange(key), from: 0, withPrevious: false };
      const watch = encodeKvWatch({ ...what, withoutPuts: false, withoutDeletes: false });
      this.#correlationId += 1;
      writeClientMessage(builder, {
        type: "watch",
        correlationId: this.#correlationId,
        watch,
        consistency: "linearizable",
        maxAgeMs: 0,
      });
    }
    this.#stream.write(builder.take());
    return new Promise((resolve) => this.#begun = resolve);
  }

  close(): void {
    this.#stream.close();
  }

  #receive(frame: Uint8Array): void {
    const answer = decodeClientMessage(frame);
    if (answer.type !== "watchAnswer") throw new Error(`A watch was told "${answer.type}"`);
    const result = decodeKvResult(answer.result);
    if (result.type !== "changes") throw new Error(`A watch ended: ${result.type}`);
    const watches = 1 + answer.others.length;
    if (result.changes.length > 0) return this.onEvents(watches * result.changes.length);
    this.#begunCount += watches;
    if (this.#begunCount === this.#correlationId) this.#begun();
  }
}
