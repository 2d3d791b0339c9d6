/**
 * Runs one handler against the state, so that either all of its changes take effect or none.
 *
 * The handler works on views (views.ts), which collect its changes in drafts. The commit validates
 * and copies every new value before it modifies the state. The state therefore never contains an
 * unsupported value, or an object that code outside the state machine can still modify.
 *
 * @module
 */
import type { Draft, DraftOwner } from "./draft.ts";
import {
  ARRAY_GAP_MAX,
  ARRAY_GAP_PROBLEM,
  checkedKindOf,
  checkKey,
  type Container,
  type ContainerKind,
  createContainer,
  entriesOf,
  kindOf,
  type Path,
  putEntry,
  UnsupportedValueError,
} from "./values.ts";
import { DateView, viewOf } from "./views.ts";

/**
 * Validates a value and returns a deep copy. `copies` maps each container to its copy, so that two
 * references to one object stay references to one object.
 */
export function copyValue(value: unknown, path: Path, copies: Map<unknown, Container>): unknown {
  const known = copies.get(value);
  if (known !== undefined) return known;
  const kind = checkedKindOf(value, path);
  if (kind === "primitive") return value;
  if (kind === "date") return new Date((value as Date).getTime());
  const copy = createContainer(kind);
  copies.set(value, copy);
  let missingCount = 0;
  for (const [key, item] of entriesOf(value as Container, kind)) {
    checkKey(key, path);
    const isMissing = item === undefined && kind === "array" && !(key as number in (value as []));
    if (isMissing && ++missingCount > ARRAY_GAP_MAX) {
      throw new UnsupportedValueError(path, ARRAY_GAP_PROBLEM);
    }
    putEntry(copy, kind, [key, copyValue(item, [...path, key], copies)]);
  }
  return copy;
}

/** Searches the state for a container. Only error messages need this. */
function pathOf(root: Container, wanted: Container): Path {
  const parents = new Map<unknown, readonly [unknown, unknown] | null>([[root, null]]);
  for (const container of parents.keys()) {
    if (container === wanted) break;
    const kind = kindOf(container) as ContainerKind;
    for (const [key, value] of entriesOf(container as Container, kind)) {
      const isContainer = typeof value === "object" && value !== null && kindOf(value) !== "date";
      if (isContainer && !parents.has(value)) parents.set(value, [container, key]);
    }
  }
  const keys = [];
  for (let step = parents.get(wanted); step; step = parents.get(step[0])) keys.push(step[1]);
  return ["state", ...keys.reverse()];
}

class Transaction implements DraftOwner {
  isOpen = true;
  readonly #isReadOnly: boolean;
  /** The view of each stored container that the handler has read. */
  readonly #views = new Map<Container, object>();
  readonly #changed = new Set<Draft>();

  constructor(isReadOnly: boolean) {
    this.#isReadOnly = isReadOnly;
  }

  reveal(stored: unknown): unknown {
    const kind = kindOf(stored)!;
    if (kind === "primitive") return stored;
    if (kind === "date") return new DateView((stored as Date).getTime());
    const container = stored as Container;
    const view = this.#views.get(container) ?? viewOf(container, kind, this);
    this.#views.set(container, view);
    return view;
  }

  checkOpen(): void {
    if (!this.isOpen) throw new Error("Cannot use the state after its handler has returned");
  }

  beforeChange(draft: Draft): void {
    this.checkOpen();
    if (this.#isReadOnly) throw new Error("Cannot change the state in a query: use a command");
    this.#changed.add(draft);
  }

  commit(root: Container): void {
    if (this.#changed.size === 0) return;
    // A view inside a new value stands for a container that is already in the state.
    const copies = new Map<unknown, Container>();
    for (const [stored, view] of this.#views) copies.set(view, stored);
    const validated = Array.from(this.#changed, (draft) => {
      try {
        const written = draft.written.map(([key, value]) => {
          checkKey(key, [""]);
          return [key, copyValue(value, ["", key], copies)] as const;
        });
        return { draft, written };
      } catch (error) {
        if (!(error instanceof UnsupportedValueError)) throw error;
        const path = [...pathOf(root, draft.stored), ...error.path.slice(1)];
        throw new UnsupportedValueError(path, error.problem);
      }
    });
    for (const { draft, written } of validated) draft.commit(written);
  }
}

/** Calls `handler` with a view of the state. Commits its changes unless it throws. */
export function runTransaction<Result>(
  root: Container,
  { isReadOnly }: { readonly isReadOnly: boolean },
  handler: (state: unknown) => Result,
): Result {
  const transaction = new Transaction(isReadOnly);
  try {
    const result = handler(transaction.reveal(root));
    transaction.commit(root);
    return result;
  } finally {
    transaction.isOpen = false;
  }
}
