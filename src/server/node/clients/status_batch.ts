/**
 * Serves the status requests of many clients with one encoded status.
 *
 * Each busy client requests the status once per second, to refresh its member list. Collecting and
 * encoding a status costs as much as many puts. The requests therefore wait briefly and share one
 * status. That status is collected after the last request has arrived, so it is never stale.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Requests } from "../../../core/driver/requests/requests.ts";
import { ByteBuilder } from "../../../wire/format/byte_builder.ts";
import { writeClientMessage } from "../../../wire/messages/client_codec.ts";

/** With fewer connections, a batch would rarely have a second request. */
export const STATUS_BATCH_CONNECTIONS_MIN = 100;

const WAIT_MS = 20;

export class StatusBatch {
  readonly #clock: Clock;
  readonly #node: Pick<Requests, "status">;
  /** The function that responds to each waiting connection. */
  readonly #waitingConnections = new Map<object, (frame: Uint8Array) => void>();

  constructor(clock: Clock, node: Pick<Requests, "status">) {
    this.#clock = clock;
    this.#node = node;
  }

  /** Returns false if the connection is already waiting, so that the batch stays bounded. */
  add(connection: object, respond: (frame: Uint8Array) => void): boolean {
    if (this.#waitingConnections.has(connection)) return false;
    if (this.#waitingConnections.size === 0) this.#clock.setTimer(() => this.#respond(), WAIT_MS);
    this.#waitingConnections.set(connection, respond);
    return true;
  }

  remove(connection: object): void {
    this.#waitingConnections.delete(connection);
  }

  #respond(): void {
    const waiting = [...this.#waitingConnections.values()];
    if (waiting.length === 0) return;
    this.#waitingConnections.clear();
    const builder = new ByteBuilder();
    const status = { ...this.#node.status(), activity: null };
    writeClientMessage(builder, { ...status, type: "statusAnswer", correlationId: 0 });
    const frame = builder.take();
    for (const respond of waiting) respond(frame);
  }
}
