/**
 * Converts an application's object to a `Store`. The engine looks up no hook by itself.
 *
 * Released hooks are found by name, also on a built-in store, because a subclass or a wrapper may
 * override them. A property is read at each use, because it may be a getter.
 *
 * @module
 */
import { FORMAT_MIN } from "../../base/types.ts";
import { digestOfBytes } from "./command_digest.ts";
import type { HookedStateMachine } from "./hooked_state_machine.ts";
import { type ServedMachine, START_SERVICE } from "./leader_service.ts";
import { completeAccess } from "./machine_access.ts";
import type { MachineAgenda } from "./machine_agenda.ts";
import type { MachineStamping } from "./machine_stamping.ts";
import { isPersistent } from "./persistent_state_machine.ts";
import { BUILT_IN, type BuiltInParts, type Store } from "./store.ts";

export function toStore(machine: HookedStateMachine): Store {
  const kind = storeKindOf(machine);
  return {
    prefetch: null,
    handlers: null,
    ...builtInParts(machine),
    kind,
    machine,
    slices: {
      appliesInParts: machine.appliesInParts === true,
      applyPart: (bytes, start, end, context) => machine.applyPart!(bytes, start, end, context),
      get answersInParts() {
        return machine.answersInParts === true;
      },
      beginQuery: (query, context) => machine.beginQuery?.(query, context) ?? null,
    },
    get inPlace() {
      return machine.applyAt === undefined ? null : machine as Store["inPlace"];
    },
    digests: {
      digestOf: (command, kind) =>
        machine.digestOf?.(command, kind) ?? digestOfBytes(command, kind),
      get lastDigest() {
        return machine.lastDigest;
      },
    },
    formats: {
      useFormat: (format) => machine.useFormat?.(format),
      formatOf: (command) => machine.formatOf?.(command) ?? FORMAT_MIN,
      formatOfQuery: (query) => machine.formatOfQuery?.(query) ?? FORMAT_MIN,
      renumber: (index) => machine.renumber?.(index),
    },
    snapshots: {
      takeSnapshotInParts: (memory) => machine.takeSnapshotInParts?.(memory) ?? null,
      get dropsState() {
        return machine.dropsState === true;
      },
      dropState: () => machine.dropState!(),
      get snapshotBytes() {
        return machine.snapshotBytes;
      },
    },
    capacity: {
      shortage: (command) => machine.shortage?.(command) ?? null,
      grantsLease: (command) => Boolean(machine.grantsLease?.(command)),
      hasLease: (id) => machine.hasLease?.(id) ?? false,
    },
    files: isPersistent(machine) ? machine : null,
    calls: kind === "sql" ? machine as HookedStateMachine & ServedMachine : null,
    agenda: agendaOf(machine),
    get stamping() {
      return stampingOf(machine);
    },
    get writeHistory() {
      return stampingOf(machine) && (machine.writeHistory ?? null);
    },
    get watches() {
      return machine.watches ?? null;
    },
    get access() {
      return machine.access ? completeAccess(machine.access) : null;
    },
  };
}

/** The default state machine is the key-value store. The SQL store has a symbol of its own. */
export function storeKindOf(machine: object | undefined): Store["kind"] {
  if (machine === undefined) return "keyValue";
  return START_SERVICE in machine ? "sql" : builtInParts(machine)?.kind ?? "custom";
}

/** Bypasses the `get` trap of a proxy, because an application's trap may accept only strings. */
export function builtInParts(machine: object): BuiltInParts | undefined {
  return Object.getOwnPropertyDescriptor(machine, BUILT_IN)?.value ??
    Reflect.get(Object.getPrototypeOf(machine) ?? {}, BUILT_IN, machine);
}

export function stampingOf(machine: object): MachineStamping | null {
  const { stamping } = machine as { readonly stamping?: MachineStamping };
  // A custom state machine may have an unrelated field of this name.
  return typeof stamping?.useUpgradeStamp === "function" ? stamping : null;
}

export function agendaOf(machine: object): MachineAgenda | null {
  return stampingOf(machine) && ((machine as { readonly agenda?: MachineAgenda }).agenda ?? null);
}
