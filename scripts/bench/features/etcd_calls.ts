/**
 * The calls of etcd's API that the cells send, both to etcd and to raft's etcd port.
 *
 * @module
 */
import { randomBytes } from "node:crypto";
import {
  RangeRequest,
  RangeResponse,
  TxnRequest,
} from "../../../src/wire/etcd/key_value_messages.ts";
import { decodeMessage, encodeMessage } from "../../../src/wire/protobuf/binary.ts";
import type { MessageType, Sendable } from "../../../src/wire/protobuf/message_type.ts";
import { GrpcConnection } from "../against/grpc_connection.ts";
import { numberedKey, runMany, type Side } from "./cell.ts";
import type { Target, Testbed } from "./testbed.ts";

const FILL_BATCH_KEYS = 100;

const encoder = new TextEncoder();

/** Returns the name of a side, and what it has in common with every other side of `target`. */
export function sideOf({ name, cluster }: Target): Omit<Side, "run"> {
  return { name, cluster, isPeer: name === "etcd" };
}

/** Returns a value of printable characters, which both command lines print unchanged. */
export function randomValue(bytes: number): Uint8Array {
  return encoder.encode(randomBytes(bytes).toString("base64").slice(0, bytes));
}

export class EtcdCalls {
  readonly #connection: GrpcConnection;

  constructor(testbed: Testbed, { address }: Target) {
    const connection = this.#connection = new GrpcConnection(address);
    testbed.defer(() => connection.close());
  }

  /** Returns the encoded response. */
  call<Request>(
    path: string,
    type: MessageType<Request>,
    request: Sendable<Request>,
  ): Promise<Uint8Array> {
    const message = encodeMessage(type, request);
    return new Promise((answered, failed) => {
      this.#connection.call({ path, message }, { answered, failed });
    });
  }

  /** Writes all keys in one transaction. */
  async putAll(keys: readonly string[], value: Uint8Array): Promise<void> {
    const success = keys.map((key) => ({ requestPut: { key: encoder.encode(key), value } }));
    await this.call("/etcdserverpb.KV/Txn", TxnRequest, { success });
  }

  /** Writes `count` keys that `numberedKey` names. */
  fill(prefix: string, count: number, valueBytes: number): Promise<void> {
    const value = randomValue(valueBytes);
    return runMany({ count: Math.ceil(count / FILL_BATCH_KEYS), inFlight: 8 }, (batch) => {
      const first = batch * FILL_BATCH_KEYS;
      const length = Math.min(FILL_BATCH_KEYS, count - first);
      return this.putAll(Array.from({ length }, (_, at) => numberedKey(prefix, first + at)), value);
    });
  }

  /** Reads the keys of a prefix that ends with a slash. `options` may override the first key. */
  async range(prefix: string, options: Sendable<RangeRequest>): Promise<RangeResponse> {
    // "0" is the character after the slash.
    const keys = {
      key: encoder.encode(prefix),
      rangeEnd: encoder.encode(`${prefix.slice(0, -1)}0`),
    };
    const response = await this.call("/etcdserverpb.KV/Range", RangeRequest, {
      ...keys,
      ...options,
    });
    return decodeMessage(RangeResponse, response);
  }
}
