/**
 * Runs the function of `.version`, which may return a new root that contains parts of the old state.
 *
 * @module
 */
import { isContainer } from "./state_snapshot.ts";
import { runTransaction, type TransactionOptions, type TransactionTarget } from "./transaction.ts";
import { labels } from "./value_hash.ts";
import { type Container, kindOf, UnsupportedValueError } from "./values.ts";

interface MigrationResult {
  readonly root: Container;
  /** False if the migration has only added data. */
  readonly isReshaped: boolean;
}

/** An arrow function such as `(state) => state.tags.add("a")` must not replace the whole state. */
function checkNewState(result: unknown, old: unknown): void {
  const isField = kindOf(old) === "object" && Object.values(old as object).includes(result);
  if (result === old || (isContainer(result) && !isField)) return;
  throw new Error(
    "A migration must return the whole new state, or nothing. If it only changes the state in " +
      "place, put braces around its body. To keep only one field, return a copy of that field",
  );
}

function preservesOldFields(old: Container, next: Container): boolean {
  if (old === next) return true;
  if (kindOf(old) !== "object" || kindOf(next) !== "object") return false;
  return Object.entries(old).every(([key, value]) => {
    const kept = (next as Record<string, unknown>)[key];
    return isContainer(value) ? kept === value : typeof kept === typeof value && !isContainer(kept);
  });
}

export function runMigration(
  store: TransactionTarget,
  options: TransactionOptions,
  migration: (state: unknown) => unknown,
): MigrationResult {
  const holder = { root: store.root };
  labels.set(holder, 0);
  let isReshaped = false;
  const target: TransactionTarget = {
    root: holder,
    beforeCommit(draft, written): void {
      const { keys, fromIndex } = draft.overwritten;
      isReshaped ||= draft.stored !== holder && (keys.length > 0 || fromIndex !== undefined);
      store.beforeCommit(draft, written);
    },
  };
  try {
    runTransaction(target, options, (view) => {
      const { root } = view as typeof holder;
      const result = migration(root);
      if (result === undefined) return;
      checkNewState(result, root);
      (view as typeof holder).root = result as Container;
    });
  } catch (error) {
    if (!(error instanceof UnsupportedValueError) || error.path[0] !== "state") throw error;
    throw new UnsupportedValueError(["state", ...error.path.slice(2)], error.problem);
  }
  return {
    root: holder.root,
    isReshaped: isReshaped || !preservesOldFields(store.root, holder.root),
  };
}
