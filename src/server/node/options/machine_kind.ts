/**
 * Recognizes the kind of a state machine, of a snapshot and of a command.
 *
 * @module
 */
import { isSameBytes, joinBytes } from "../../../base/bytes.ts";
import { MachineKind } from "../../../base/types.ts";
import { decodeKvCommand } from "../../../core/wire/messages/kv_request_decoder.ts";
import { KEY_VALUE_FORMAT } from "../../../stores/key_value/key_value_snapshot.ts";
import { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import { initialStateOf } from "../../../core/state_machine/machine_reuse.ts";
import { startsWithFrame } from "../../../core/state_machine/snapshot_frames.ts";
import { hasSqlMagic } from "../../../core/state_machine/sql_magic.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import { encodeKvQuery } from "../../../core/wire/messages/kv_codec.ts";
import { storeKindOf } from "../../../core/state_machine/store_adapter.ts";

const kinds = new WeakMap<StateMachine, MachineKind>();

/**
 * Returns whether a state machine is the key-value store, the SQL store or a custom one. A wrapper
 * of the key-value store is recognized by the snapshot of its initial state.
 */
export function kindOfMachine(machine: StateMachine | undefined): MachineKind {
  const declared = storeKindOf(machine);
  if (declared === "keyValue" || declared === "sql") return MachineKind[declared];
  // The kind is needed before `openState`, and no snapshot may be taken that early.
  if (machine === undefined || typeof machine.openState === "function") return MachineKind.custom;
  const kind = kinds.get(machine) ?? kindOfSnapshot(joinBytes(initialStateOf(machine) ?? []));
  kinds.set(machine, kind);
  return kind;
}

/**
 * Returns the kind of state machine that wrote a snapshot. `head` is the start of the state
 * machine's own bytes, and includes the first frame if any.
 */
export function kindOfSnapshot(head: Uint8Array): MachineKind {
  if (hasSqlMagic(head)) return MachineKind.sql;
  return startsWithFrame(head, KEY_VALUE_FORMAT) ? MachineKind.keyValue : MachineKind.custom;
}

export function kindOfCommand(bytes: Uint8Array): MachineKind {
  if (hasSqlMagic(bytes)) return MachineKind.sql;
  return isKeyValueCommand(bytes) ? MachineKind.keyValue : MachineKind.custom;
}

export function isKeyValueCommand(bytes: Uint8Array): boolean {
  try {
    const command = decodeKvCommand(bytes);
    // An empty message decodes as a put with an empty key, but it may be a valid custom command.
    return command.type !== "put" || command.key.length > 0;
  } catch {
    return false;
  }
}

/**
 * True if the state machine extends or wraps the key-value store in a way that allows commands or
 * snapshots of its own. Its data can then look like either kind.
 *
 * This may send a key-value query to a custom state machine, so call it only before a refusal.
 */
export function extendsStore(machine: StateMachine | undefined): boolean {
  if (machine === undefined || storeKindOf(machine) === "sql") return false;
  if (machine instanceof KeyValueStore) {
    return !machine.appliesInParts ||
      machine.restoreSnapshot !== KeyValueStore.prototype.restoreSnapshot;
  }
  const query = encodeKvQuery({ type: "get", key: Uint8Array.of(0) });
  const context = { logTimeMs: 0 };
  try {
    return isSameBytes(machine.query(query, context), new KeyValueStore().query(query, context));
  } catch {
    return false;
  }
}
