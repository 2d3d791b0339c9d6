/** Unconditional put commands. Strings are encoded as UTF-8. */
import { encodeKvCommand } from "../../src/wire/key_value/kv_codec.ts";
import { type KvPut, NO_CONDITION } from "../../src/wire/key_value/kv_messages.ts";

function toBytes(data: string | Uint8Array): Uint8Array {
  return typeof data === "string" ? new TextEncoder().encode(data) : data;
}

export function plainPut(key: string | Uint8Array, value: string | Uint8Array): KvPut {
  const pair = { key: toBytes(key), value: toBytes(value) };
  return { type: "put", ...pair, condition: NO_CONDITION, returnPrevious: false };
}

export function encodePut(key: string | Uint8Array, value: string | Uint8Array): Uint8Array {
  return encodeKvCommand(plainPut(key, value));
}
