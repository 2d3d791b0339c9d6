/**
 * The size of the store and its quota, beyond which it takes nothing that writes. Keys go as
 * before, and so do leases that end.
 *
 * The size is that of all keys and values as they are now, with what surrounds them: the same on
 * every node, whatever came before. The history has bounds of its own. The store is *nearly full*
 * from nine tenths of its quota on, and *full* from the whole of it on, each until there is some
 * more room than that: so neither comes and goes with every key. Both are replicated, and no
 * command is judged by them when it is applied: what is in the log by then is written.
 *
 * @module
 */
import { unreachable } from "../../../base/assert.ts";
import { counted } from "../../../base/counted.ts";
import { ProtocolError, RefusedError } from "../../../base/errors.ts";
import { quotaFix, quotaUse } from "../state_machine_advice.ts";
import type { KvCommand, KvOperation } from "../../wire/messages/kv_messages.ts";
import { decodeKvCommand } from "../../wire/messages/kv_request_decoder.ts";
import type { KeyValueData } from "./key_value_data.ts";
import type { Fullness } from "./key_value_settings.ts";
import { NO_ENTRY } from "./key_value_table.ts";

const ROOMY = 0;
const NEARLY_FULL = 1;
const FULL = 2;

/** From which share of the quota on it is so, and below which it is so no more. */
const FULL_SHARE = { from: 1, until: 0.95 };
const NEAR_SHARE = { from: 0.9, until: 0.85 };

/** What a key takes in memory besides its bytes, and what a lease takes, or the end of a key. */
const KEY_BYTES = 64;
const EXPIRY_BYTES = 256;

/** A command that is no longer than this is not weighed before the store is full. */
const LIGHT_BYTES = 64 * 1024;

/** How large the store is, and may get. */
export interface QuotaState {
  readonly usedBytes: number;
  /** 0 for no bound. */
  readonly quotaBytes: number;
  readonly fullness: Fullness;
}

/** How large the store is. */
export function storeBytes({ table, leases }: KeyValueData): number {
  return table.contentBytes + KEY_BYTES * table.count +
    EXPIRY_BYTES * (leases.count + leases.attachmentCount);
}

/** How the store stands now, after what was applied. */
export function quotaState(data: KeyValueData): QuotaState {
  const { quotaBytes, fullness: before } = data.settings;
  const usedBytes = storeBytes(data);
  if (quotaBytes === 0) return { usedBytes, quotaBytes, fullness: ROOMY };
  const share = usedBytes / quotaBytes;
  const isFull = share >= (before === FULL ? FULL_SHARE.until : FULL_SHARE.from);
  const isNear = share >= (before === ROOMY ? NEAR_SHARE.from : NEAR_SHARE.until);
  const fullness = isFull ? FULL : isNear ? NEARLY_FULL : ROOMY;
  return { usedBytes, quotaBytes, fullness };
}

/** Says why a command must not enter the log of a store that has a quota; null where it may. */
export function quotaRefusal(data: KeyValueData, bytes: Uint8Array): RefusedError | null {
  const state = quotaState(data);
  const { usedBytes, quotaBytes, fullness } = state;
  const isFull = fullness === FULL;
  const roomBytes = Math.max(0, quotaBytes - usedBytes) + LIGHT_BYTES;
  if (!isFull && bytes.length <= roomBytes) return null;
  const growth = growthBy(data, bytes);
  if (growth === null || (!isFull && growth <= roomBytes)) return null;
  const why = isFull
    ? "the store is full"
    : `another ${counted(growth, "byte")} would exceed the storage quota`;
  return new RefusedError(
    `The write was not applied because ${why}`,
    [quotaUse(usedBytes, quotaBytes)],
    { fix: quotaFix(bytesToFree(state)), lacks: "room" },
  );
}

/** How many bytes have to go before something is written again. */
function bytesToFree({ usedBytes, quotaBytes, fullness }: QuotaState): number {
  return fullness === FULL ? Math.ceil(usedBytes - FULL_SHARE.until * quotaBytes) + 1 : 0;
}

/** How many bytes a command may add; null for one that writes nothing. */
function growthBy(data: KeyValueData, bytes: Uint8Array): number | null {
  let command: KvCommand;
  try {
    command = decodeKvCommand(bytes);
  } catch (error) {
    // The state machine answers that it is invalid.
    if (error instanceof ProtocolError) return null;
    throw error;
  }
  switch (command.type) {
    case "put":
      return growthByPut(data, command);
    case "increment":
    case "leaseGrant":
    case "leaseGrantAs":
      return 0;
    case "transaction":
      return growthBySteps(data, [command]);
    case "delete":
    case "deletePrefix":
    case "leaseKeepAlive":
    case "leaseRevoke":
    case "compact":
    case "keepHistory":
    case "setAccess":
    case "setQuota":
    case "raiseRevision":
      return null;
    default:
      return unreachable(command);
  }
}

function growthBySteps(data: KeyValueData, steps: readonly KvOperation[]): number | null {
  let sum: number | null = null;
  for (const step of steps) {
    let growth: number | null = null;
    if (step.type === "put") growth = growthByPut(data, step);
    else if (step.type === "transaction") {
      const ways = [step.then, step.else].map((way) => growthBySteps(data, way));
      const growths = ways.filter((way) => way !== null);
      if (growths.length > 0) growth = Math.max(...growths);
    }
    if (growth !== null) sum = (sum ?? 0) + growth;
  }
  return sum;
}

function growthByPut(
  { table }: KeyValueData,
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array | null },
): number {
  const found = table.find(key);
  const before = found === NO_ENTRY ? 0 : table.contentBytesOf(found);
  return Math.max(0, key.length + (value?.length ?? 0) - before);
}
