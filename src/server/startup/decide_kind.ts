/**
 * The part of the startup decision that protects a data directory from a state machine of another
 * kind. Such a state machine would ignore the commands, and its next snapshot would replace them.
 *
 * A node records the kind when it bootstraps or joins a cluster. A directory from an older release
 * or from a restore has no record. It gets one only after its data has confirmed the kind, so a
 * wrong start never records the wrong kind.
 *
 * @module
 */
import { type Format, FORMAT_MIN, MachineKind, SQL_STORE_FORMAT } from "../../base/types.ts";

/** The kind that the snapshot or the log shows. An `empty` directory has no snapshot or command. */
export type DataKind = MachineKind | "empty" | "unclear";

export interface KindFacts {
  /** The kind of the state machine that the node was started with. */
  readonly ownKind: MachineKind;
  readonly recordedKind: MachineKind | undefined;
  /** True if the directory was emptied to receive the cluster's data again. */
  readonly isRejoining: boolean;
}

export type KindDecision =
  | { readonly action: "start"; readonly record: MachineKind | undefined }
  | { readonly action: "refuse"; readonly needed: MachineKind };

/**
 * Decides from the recorded kind of state machine whether the node may start. Returns null if the
 * decision depends on the data.
 */
export function decideKindByRecord(
  { ownKind, recordedKind, isRejoining }: KindFacts,
): KindDecision | null {
  if (recordedKind === ownKind) return { action: "start", record: ownKind };
  // The key-value store is the default, so the very first start may have used it by mistake.
  if (recordedKind === undefined || (recordedKind === MachineKind.keyValue && !isRejoining)) {
    return null;
  }
  return { action: "refuse", needed: recordedKind };
}

export function decideKindByData(
  { ownKind, recordedKind }: KindFacts,
  data: DataKind,
): KindDecision {
  // The log of the SQL store never contains stray commands.
  if (data === "unclear" && ownKind === MachineKind.sql) data = MachineKind.custom;
  const needed = data === "empty"
    ? undefined
    : recordedKind ?? (data === "unclear" ? undefined : data);
  return needed === undefined || needed === ownKind
    ? { action: "start", record: needed }
    : { action: "refuse", needed };
}

/**
 * Infers the kind of state machine from the kinds of the commands in a log. A log can contain stray
 * commands, because the key-value store and many custom state machines accept any bytes. The first
 * command and the majority must therefore agree.
 */
export function kindOfCommands(kinds: readonly MachineKind[]): DataKind {
  const [first] = kinds;
  if (first === undefined) return "empty";
  return 2 * kinds.filter((kind) => kind === first).length > kinds.length ? first : "unclear";
}

/** Returns the oldest data format that supports this kind of state machine. */
export function minFormatForKind(kind: MachineKind | undefined): Format {
  return kind === MachineKind.sql ? SQL_STORE_FORMAT : FORMAT_MIN;
}

/** True if both kinds are declared, and differ. A witness declares none, and matches every kind. */
export function isOtherKind(one: MachineKind | undefined, other: MachineKind | undefined): boolean {
  return one !== undefined && other !== undefined && one !== other;
}
