/**
 * Refuses a state machine that the node would run differently from what its author expects.
 *
 * @module
 */
import {
  ignoredHookError,
  otherLibraryCopyError,
  otherLibraryReleaseError,
  wrappedStoreError,
} from "../../base/advice/state_machine_advice.ts";
import { BUILT_IN, type BuiltInParts, LIBRARY_COPY, PARTS_VERSION } from "./store.ts";

/** The objects through which a built-in store offers a feature, each with one of its methods. */
const OBJECT_HOOKS = { access: "judgeOf", watches: "follow", stamping: "useUpgradeStamp" } as const;

/** The methods of the built-in stores that decide the result of a command, a query or a hash. */
const METHOD_HOOKS = [
  "applyAt",
  "applyPart",
  "beginQuery",
  "digestOf",
  "formatOfQuery",
  "grantsLease",
  "takeSnapshotInParts",
  "useFormat",
];

/**
 * @param parts The parts that `machine` declares as a built-in store.
 * @throws {InvalidRequestError} If `machine` wraps a built-in store, or comes from another release.
 */
export function checkStore(machine: object, parts: BuiltInParts | undefined): void {
  // A proxy can forward the parts, although it neither has nor inherits them.
  if (parts === undefined && BUILT_IN in machine) throw wrappedStoreError();
  if (parts !== undefined) {
    if (parts.version !== PARTS_VERSION) throw otherLibraryReleaseError();
    // The SQL store recognizes the errors of the node and of its files with `instanceof`.
    if (parts.kind === "sql" && parts.libraryCopy !== LIBRARY_COPY) throw otherLibraryCopyError();
    // The parts would bypass a proxy or a copy of the store.
    if (parts.original?.machine !== machine) throw wrappedStoreError();
  }
  const hook = ignoredHookOf(machine, parts);
  if (hook !== undefined) throw ignoredHookError(hook);
}

/**
 * Returns the name of a hook that `machine` has, but that the node would not use. A node that
 * ignored `access`, for example, would let every client read and write every key.
 */
function ignoredHookOf(machine: object, parts: BuiltInParts | undefined): string | undefined {
  for (const [name, method] of Object.entries(OBJECT_HOOKS)) {
    const hook = Reflect.get(machine, name);
    const isUsed = parts !== undefined && Reflect.get(parts.original!, name) === hook;
    if (typeof hook?.[method] === "function" && !isUsed) return name;
  }
  if (parts !== undefined) return undefined;
  return METHOD_HOOKS.find((name) => typeof Reflect.get(machine, name) === "function");
}
