/**
 * The storage quota of the key-value store. A full store rejects writes, but allows deletes.
 *
 * The size counts the current keys and values plus fixed overheads, so it is the same on every
 * node. The history has its own limits and is not counted.
 *
 * The quota is checked before a command is appended. A command in the log is always applied.
 *
 * @module
 */
import { unreachable } from "../../base/assert.ts";
import { counted } from "../../base/text/counted.ts";
import { RefusedError } from "../../base/errors.ts";
import { describeQuotaUsage, quotaFix } from "../../base/advice/state_machine_advice.ts";
import { decodeKvCommand } from "../../wire/key_value/kv_request_decoder.ts";
import { type Addition, traitsOf } from "./command_traits.ts";
import type { KeyValueData } from "./key_value_data.ts";
import type { Fullness } from "./key_value_settings.ts";
import { NO_ENTRY } from "./key_value_table.ts";
import { tryDecode } from "../../wire/key_value/kv_codec.ts";

const NORMAL = 0;
const NEARLY_FULL = 1;
const FULL = 2;

/** Fractions of the quota. A state starts at `from` and ends below `until`, so it does not flap. */
const FULL_SHARE = { from: 1, until: 0.95 };
const NEAR_SHARE = { from: 0.9, until: 0.85 };

/** The estimated overhead per key, and (`EXPIRY_BYTES`) per lease and per expiring key. */
const KEY_BYTES = 64;
export const EXPIRY_BYTES = 256;

/**
 * Until the store is full, a write may exceed the quota by this much, so small commands need no
 * decoding.
 */
const SLACK_BYTES = 64 * 1024;

export interface QuotaState {
  readonly usedBytes: number;
  /** 0 if the size is unlimited. */
  readonly quotaBytes: number;
  readonly fullness: Fullness;
}

/** Returns the size of the store for its quota, with a fixed overhead for each key and expiry. */
export function storeBytes(data: KeyValueData): number {
  return data.table.contentBytes + KEY_BYTES * data.table.count + expiryBytes(data);
}

export function expiryBytes({ leases }: KeyValueData): number {
  return EXPIRY_BYTES * (leases.count + leases.attachmentCount);
}

export function quotaState(data: KeyValueData): QuotaState {
  const { quotaBytes, fullness: before } = data.settings;
  const usedBytes = storeBytes(data);
  if (quotaBytes === 0) return { usedBytes, quotaBytes, fullness: NORMAL };
  const share = usedBytes / quotaBytes;
  const isFull = share >= (before === FULL ? FULL_SHARE.until : FULL_SHARE.from);
  const isNear = share >= (before === NORMAL ? NEAR_SHARE.from : NEAR_SHARE.until);
  const fullness = isFull ? FULL : isNear ? NEARLY_FULL : NORMAL;
  return { usedBytes, quotaBytes, fullness };
}

/** Returns an error if the command would exceed the quota. The store must have a quota. */
export function quotaRefusal(data: KeyValueData, bytes: Uint8Array): RefusedError | null {
  const state = quotaState(data);
  const { usedBytes, quotaBytes, fullness } = state;
  const isFull = fullness === FULL;
  const freeBytes = Math.max(0, quotaBytes - usedBytes) + SLACK_BYTES;
  if (!isFull && bytes.length <= freeBytes) return null;
  const growth = commandGrowth(data, bytes);
  if (growth === null || (!isFull && growth <= freeBytes)) return null;
  const why = isFull
    ? "the store is full"
    : `another ${counted(growth, "byte")} would exceed the storage quota`;
  return new RefusedError(
    `The write was not applied because ${why}`,
    [describeQuotaUsage(usedBytes, quotaBytes)],
    { fix: quotaFix(bytesToFree(state)), lacks: "room" },
  );
}

/** True if a full store would reject the command. */
export function addsData(data: KeyValueData, bytes: Uint8Array): boolean {
  return commandGrowth(data, bytes) !== null;
}

function bytesToFree({ usedBytes, quotaBytes, fullness }: QuotaState): number {
  return fullness === FULL ? Math.ceil(usedBytes - FULL_SHARE.until * quotaBytes) + 1 : 0;
}

/** Returns how many bytes a command can add, or null if the quota does not apply to it. */
function commandGrowth(data: KeyValueData, bytes: Uint8Array): number | null {
  const command = tryDecode(() => decodeKvCommand(bytes));
  // The state machine will reject the command when it is applied.
  if (command === null) return null;
  return bytesOfAll(data, traitsOf(command).growth(command));
}

/** Returns the sum of the additions, or null if the quota applies to none of them. */
function bytesOfAll(data: KeyValueData, additions: readonly Addition[]): number | null {
  const sizes = additions.map((one) => bytesOf(data, one)).filter((size) => size !== null);
  return sizes.length === 0 ? null : sizes.reduce((sum, size) => sum + size);
}

function bytesOf(data: KeyValueData, addition: Addition): number | null {
  switch (addition.kind) {
    case "value": {
      const found = data.table.find(addition.key);
      const before = found === NO_ENTRY ? 0 : data.table.contentBytesOf(found);
      return Math.max(0, addition.key.length + addition.valueBytes - before);
    }
    case "counter":
    case "lease":
      // These fit in `SLACK_BYTES`, so only a full store rejects them.
      return 0;
    case "either": {
      const sizes = addition.branches.map((branch) => bytesOfAll(data, branch))
        .filter((size) => size !== null);
      return sizes.length === 0 ? null : Math.max(...sizes);
    }
    default:
      return unreachable(addition);
  }
}
