/**
 * Messages of the etcd API, encoded by Google's Python implementation of Protocol Buffers.
 * `tests/testdata/etcd/messages.json` has the type, bytes and JSON of each.
 */
import { readFileSync } from "node:fs";
import * as cluster from "../../../src/wire/etcd/cluster_messages.ts";
import * as keyValue from "../../../src/wire/etcd/key_value_messages.ts";
import * as lease from "../../../src/wire/etcd/lease_messages.ts";
import * as watch from "../../../src/wire/etcd/watch_messages.ts";
import type { MessageType } from "../../../src/wire/protobuf/message_type.ts";

interface EtcdSample {
  readonly type: MessageType;
  readonly hex: string;
  readonly json: unknown;
}

const types: Record<string, unknown> = { ...cluster, ...keyValue, ...lease, ...watch };
const file = new URL("../../testdata/etcd/messages.json", import.meta.url);
const stored = JSON.parse(readFileSync(file, "utf8")) as {
  type: string;
  hex: string;
  json: unknown;
}[];

export const etcdSamples: readonly EtcdSample[] = stored.map((sample) => ({
  ...sample,
  type: types[sample.type] as MessageType,
}));

export function bytesOfHex(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
