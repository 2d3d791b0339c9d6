/**
 * Converts an application's object to a `Store`. The engine looks up no hook by itself.
 *
 * A built-in store supplies its own parts. On any other object, including a subclass or a wrapper
 * of a built-in store, the released hooks are found by name. The application may use such a name
 * for its own purpose, so a member or a result of the wrong type or shape is ignored.
 *
 * @module
 */
import { isBytes } from "../../base/checks.ts";
import type { HookedStateMachine } from "./hooked_state_machine.ts";
import { START_SERVICE } from "./leader_service.ts";
import { completeAccess } from "./machine_access.ts";
import type { MachineAgenda } from "./machine_agenda.ts";
import type { MachineStamping } from "./machine_stamping.ts";
import { isPersistent } from "./persistent_state_machine.ts";
import { BUILT_IN, type BuiltInParts, DEFAULT_PARTS, type Store } from "./store.ts";

const METHOD_HOOKS = [
  ...["applyAt", "applyPart", "beginQuery", "digestOf", "useFormat", "formatOf", "formatOfQuery"],
  ...["renumber", "takeSnapshotInParts", "dropState", "shortage", "grantsLease", "hasLease"],
  "openFiles",
];
const HOOKS = [...METHOD_HOOKS, "lastDigest", "snapshotBytes", "access", "watches"];

/** Wraps a state machine as a `Store`, with its kind and its optional hooks. */
export function toStore(machine: HookedStateMachine): Store {
  const { original: _, ...declared } = builtInParts(machine) ?? { kind: "custom" };
  const store: Store = { ...DEFAULT_PARTS, ...declared, machine };
  const parts = originalParts(machine) ?? partsByName(machine, store);
  return Object.defineProperties(store, Object.getOwnPropertyDescriptors(parts));
}

/** Returns the names of the hooks that a custom state machine provides. */
export function hookNamesOf({ kind, machine, access, watches }: Store): string[] {
  if (kind !== "custom") return [];
  const methods = METHOD_HOOKS.filter((name) => asMethod(Reflect.get(machine, name)));
  return [...methods, ...access ? ["access"] : [], ...watches ? ["watches"] : []];
}

/**
 * Returns `member` if it is a function. Returns undefined if an optional method is absent, or if
 * its name holds another value.
 */
export function asMethod<Method>(member: Method): Method | undefined {
  return typeof member === "function" ? member : undefined;
}

function asNumber(value: unknown): number | undefined {
  return typeof value === "number" ? value : undefined;
}

/** Returns null unless `machine` is a built-in store on which the application has set no hook. */
function originalParts(machine: object): Partial<Store> | null {
  const parts = builtInParts(machine)?.original;
  if (!parts || parts.machine !== machine) return null;
  const isReplaced = (name: string): boolean =>
    Object.hasOwn(machine, name) && Reflect.get(machine, name) !== Reflect.get(parts, name);
  return HOOKS.some(isReplaced) ? null : parts;
}

/** A property is read at each use, because it may be a getter. */
function partsByName(
  machine: HookedStateMachine,
  { digests, formats, capacity, watches, access }: Store,
): Partial<Store> {
  return {
    slices: {
      appliesInParts: machine.appliesInParts === true && typeof machine.applyPart === "function",
      applyPart: (bytes, start, end, context) => machine.applyPart!(bytes, start, end, context),
      get answersInParts() {
        return machine.answersInParts === true;
      },
      beginQuery: (query, context) => {
        const work = asMethod(machine.beginQuery)?.call(machine, query, context) ?? null;
        return isBytes(work) || asMethod(work?.next) ? work : null;
      },
    },
    get inPlace() {
      return asMethod(machine.applyAt) ? machine as Store["inPlace"] : null;
    },
    digests: {
      digestOf: (command, kind) =>
        asMethod(machine.digestOf)?.call(machine, command, kind) ?? digests.digestOf(command, kind),
      get lastDigest() {
        return asNumber(machine.lastDigest);
      },
    },
    formats: {
      useFormat: (format) => {
        formats.useFormat(format);
        asMethod(machine.useFormat)?.call(machine, format);
      },
      formatOf: (command) =>
        asNumber(askHook(machine, machine.formatOf, command)) ?? formats.formatOf(command),
      formatOfQuery: (query) =>
        asNumber(askHook(machine, machine.formatOfQuery, query)) ?? formats.formatOfQuery(query),
      renumber: (index) => {
        formats.renumber(index);
        asMethod(machine.renumber)?.call(machine, index);
      },
    },
    snapshots: {
      takeSnapshotInParts: (memory) => {
        const parts = asMethod(machine.takeSnapshotInParts)?.call(machine, memory) ?? null;
        return asMethod(parts?.main?.next) ? parts : null;
      },
      get dropsState() {
        return machine.dropsState === true && typeof machine.dropState === "function";
      },
      dropState: () => machine.dropState!(),
      get snapshotBytes() {
        return asNumber(machine.snapshotBytes);
      },
    },
    capacity: {
      shortage: (command) => {
        const error = askHook(machine, machine.shortage, command);
        return error && Array.isArray(error.why) ? error : capacity.shortage(command);
      },
      grantsLease: (command) =>
        Boolean(askHook(machine, machine.grantsLease, command) ?? capacity.grantsLease(command)),
      hasLease: (id) => askHook(machine, machine.hasLease, id) ?? capacity.hasLease(id),
    },
    files: isPersistent(machine) ? machine : null,
    agenda: agendaOf(machine),
    get stamping() {
      return stampingOf(machine);
    },
    get writeHistory() {
      return stampingOf(machine) && (machine.writeHistory ?? null);
    },
    get watches() {
      const own = machine.watches;
      return own && asMethod(own.open) && asMethod(own.follow) ? own : watches;
    },
    get access() {
      // One method is proof enough, because ignoring a real hook would open access.
      const own = machine.access;
      return own && asMethod(own.judgeOf) ? completeAccess(own) : access;
    },
  };
}

/** Calls a hook that changes no state. An unrelated method of its name may throw on the argument. */
function askHook<Argument, Result>(
  machine: object,
  hook: ((argument: Argument) => Result) | undefined,
  argument: Argument,
): Result | undefined {
  try {
    const result = asMethod(hook)?.call(machine, argument);
    return result instanceof Promise ? void result.catch(() => {}) : result;
  } catch {
    return undefined;
  }
}

/**
 * Returns which built-in store `machine` is, or `custom`. The default state machine is the
 * key-value store.
 */
export function storeKindOf(machine: object | undefined): Store["kind"] {
  return machine === undefined ? "keyValue" : builtInParts(machine)?.kind ?? "custom";
}

/**
 * Returns the parts that a built-in store declares, or undefined for a custom state machine.
 * Bypasses the `get` trap of a proxy, because an application's trap may accept only strings.
 */
export function builtInParts(machine: object): BuiltInParts | undefined {
  // A wrapper of the SQL store must already forward symbols.
  if (START_SERVICE in machine) return Reflect.get(machine, BUILT_IN);
  return Object.getOwnPropertyDescriptor(machine, BUILT_IN)?.value ??
    Reflect.get(Object.getPrototypeOf(machine) ?? {}, BUILT_IN, machine);
}

/** True if `machine` is a built-in store with a SQL database. */
export function hasDatabase(machine: object | undefined): boolean {
  return Boolean(machine && builtInParts(machine)?.database);
}

/** Returns the state machine's hooks for stamps, or null if it has none. */
export function stampingOf(machine: object): MachineStamping | null {
  const { stamping } = machine as { readonly stamping?: MachineStamping };
  // A custom state machine may have an unrelated field of this name.
  return typeof stamping?.useUpgradeStamp === "function" ? stamping : null;
}

/** Returns the state machine's agenda of timers and effects, or null if it has none. */
export function agendaOf(machine: object): MachineAgenda | null {
  return stampingOf(machine) && ((machine as { readonly agenda?: MachineAgenda }).agenda ?? null);
}
