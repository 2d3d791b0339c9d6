import type { WatchConnection } from "../cluster.ts";
import { encodeRange } from "./etcd_client.ts";
import { GrpcConnection } from "./grpc_connection.ts";

const WATCH_PATH = "/etcdserverpb.Watch/Watch";
/** Tag of WatchRequest.create_request (field 1). The key is field 1 of that message. */
const CREATE_REQUEST = 0x0a;
/** Tags of WatchResponse.created and WatchResponse.events. */
const CREATED = 0x18;
const EVENTS = 0x5a;
/** A protobuf wire type. All other fields here are length-delimited. */
const VARINT = 0;

/** Multiplexes all watches over one stream, as etcd's official client does. */
export class EtcdWatcher implements WatchConnection {
  readonly #connection: GrpcConnection;
  readonly #send: (message: Uint8Array) => void;
  #begunCount = 0;
  #wantedCount = 0;
  #begun: () => void = () => {};
  onEvents = (_count: number): void => {};

  private constructor(connection: GrpcConnection) {
    this.#connection = connection;
    this.#send = connection.open(WATCH_PATH, (message) => this.#receive(message));
  }

  static async connect(address: string): Promise<EtcdWatcher> {
    const connection = new GrpcConnection(address);
    await connection.connected();
    return new EtcdWatcher(connection);
  }

  watch(keys: readonly Uint8Array[]): Promise<void> {
    this.#wantedCount += keys.length;
    const begun = new Promise<void>((resolve) => this.#begun = resolve);
    for (const key of keys) {
      const create = encodeRange(key);
      this.#send(Uint8Array.of(CREATE_REQUEST, create.length, ...create));
    }
    return begun;
  }

  close(): void {
    this.#connection.close();
  }

  /** Counts events without decoding them. */
  #receive(message: Uint8Array): void {
    let at = 0;
    let events = 0;
    const next = (): number => {
      let value = 0;
      for (let factor = 1;; factor *= 128) {
        const byte = message[at++]!;
        value += (byte & 0x7f) * factor;
        if (byte < 128) return value;
      }
    };
    while (at < message.length) {
      const field = next();
      const value = next();
      if (field === EVENTS) events += 1;
      if (field === CREATED) this.#begunCount += 1;
      if ((field & 7) !== VARINT) at += value;
    }
    if (events > 0) this.onEvents(events);
    else if (this.#begunCount === this.#wantedCount) this.#begun();
  }
}
