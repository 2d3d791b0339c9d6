/**
 * Runs one handler against the state, so that either all of its changes take effect or none.
 *
 * The handler works on views (views.ts), which collect its changes in drafts. The commit validates
 * and copies every new value before it modifies the state. The state therefore never contains an
 * unsupported value, or an object that code outside the state machine can still modify.
 *
 * Code that a handler can call has no assertions, because the handler could catch a failed one.
 * Getters also run during validation, so assertions start with the first `beforeCommit`.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { finishHash, hashInteger } from "../../../core/state_machine/content_hash.ts";
import type { Draft, DraftOwner, Entry, PartListener } from "./draft.ts";
import { labels, ValueHasher } from "./value_hash.ts";
import { containerFilled } from "./key_log.ts";
import { GUARD_STORAGE } from "./strict_collection.ts";
import {
  ARRAY_GAP_MAX,
  ARRAY_GAP_PROBLEM,
  checkedKindOf,
  checkKey,
  type Container,
  type ContainerKind,
  createContainer,
  entriesOf,
  findLostProperty,
  kindOf,
  type LostProperty,
  putEntry,
  UnsupportedValueError,
  type ValuePath,
} from "./values.ts";
import { dateViewOf, handlers, QueryObjects, viewOf } from "./views.ts";

export interface TransactionOptions {
  readonly isReadOnly: boolean;
  /** True if a view of a Date, Map or Set has that constructor. False for entries before format 10. */
  readonly hasNativeViews: boolean;
  /** True if a change that the state would lose is an error. False for entries before format 11. */
  readonly isStrict: boolean;
  /** True if a view has methods such as `union`. False for entries before format 15. */
  readonly hasNewerMethods?: boolean;
  /**
   * If set, a property that a copy loses is reported, and is no error. This starts with format 12.
   * `locate` searches the whole state, and works only during the call.
   */
  readonly onLostProperty?: ((locate: () => LostProperty) => void) | undefined;
  /** The hash of all earlier writes. A commit adds its changes to it. */
  readonly writes: { hash: number } | null;
  /** Receives the handler's result and the next `writes.hash`. It can throw to prevent the commit. */
  readonly review?: ((result: unknown, writeHash: number | undefined) => void) | undefined;
  /** Receives each part of the state that the handler reads. */
  readonly onRead?: PartListener | undefined;
}

export interface TransactionTarget {
  readonly root: Container;
  /** Called before a draft modifies its container. */
  beforeCommit(draft: Draft, written: readonly Entry[]): void;
}

/** The global is a slower Proxy while a handler runs. */
const RealDate = Date;

const LATE_CHANGE = "A change of the state was discarded, because its handler had already " +
  "returned. Send another command to change the state from a promise or a timer";

interface CopyContext {
  /** The copy of each container, so that two references to one object still share an object. */
  readonly copies: Map<unknown, Container>;
  readonly isStrict: boolean;
  /** If set, it receives the first property that the copy loses, and the copy continues. */
  readonly lost?: LostProperty[] | undefined;
}

/**
 * Validates a value and returns a deep copy. Each place gets its own Date, because a snapshot does
 * not record which places share one.
 */
export function copyValue(value: unknown, path: ValuePath, context: CopyContext): unknown {
  const { copies, isStrict } = context;
  const known = copies.get(value);
  if (known !== undefined) return known;
  const kind = checkedKindOf(value, path);
  if (kind === "primitive") return value;
  if (kind === "date") return new Date((value as Date).getTime());
  const lost = isStrict && findLostProperty(value as Container, kind, path);
  if (lost && context.lost) context.lost[0] ??= lost;
  else if (lost) {
    throw new UnsupportedValueError(lost.path, `${lost.problem}, which cannot be stored`);
  }
  const copy = createContainer(kind);
  copies.set(value, copy);
  let missingCount = 0;
  let size = 0;
  for (const [key, item] of entriesOf(value as Container, kind)) {
    checkKey(key, path);
    const isMissing = item === undefined && kind === "array" && !(key as number in (value as []));
    if (isMissing && ++missingCount > ARRAY_GAP_MAX) {
      throw new UnsupportedValueError(path, ARRAY_GAP_PROBLEM);
    }
    path.push(key);
    putEntry(copy, kind, [key, copyValue(item, path, context)]);
    path.pop();
    size += 1;
  }
  containerFilled(copy, size);
  return copy;
}

/** Searches the state for a container. Only error messages need this. */
function findContainerPath(root: Container, wanted: Container): ValuePath {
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

function hashAfterWrites(
  before: number,
  changes: readonly { readonly draft: Draft; readonly written: readonly Entry[] }[],
  labelled: object[] | undefined,
): number {
  let sum = 0;
  for (const { draft, written } of changes) {
    const place = hashInteger(before, labels.get(draft.stored)!);
    const hash = draft.hash(written, new ValueHasher(place, labelled));
    if (hash !== 0) sum = sum + finishHash(hashInteger(place, hash)) | 0;
  }
  return sum === 0 ? before : hashInteger(before, sum);
}

class Transaction implements DraftOwner {
  isOpen = true;
  isQuerying: boolean;
  onRead: PartListener | undefined;
  readonly hasNativeViews: boolean;
  readonly isStrict: boolean;
  readonly hasNewerMethods: boolean;
  readonly #options: TransactionOptions;
  /** The view of each stored container that the handler has read. */
  readonly #views = new Map<Container, object>();
  #queryObjects: QueryObjects | undefined;
  readonly #changedDrafts = new Set<Draft>();
  /** The copy of each stored Date that the handler has read. */
  #dateViews: Map<Date, Date> | undefined;
  #collectionViews: Record<symbol, () => void>[] | undefined;
  #hasLateChange = false;
  #isCommitting = false;

  constructor(options: TransactionOptions) {
    this.hasNativeViews = options.hasNativeViews;
    this.isStrict = options.isStrict;
    this.hasNewerMethods = options.hasNewerMethods ?? false;
    this.isQuerying = options.isReadOnly;
    const { onRead } = options;
    this.onRead = onRead && ((container, aspect, key) => {
      if (onRead(container, aspect, key) === false) this.onRead = undefined;
    });
    this.#options = options;
  }

  toView(stored: unknown): unknown {
    if (typeof stored !== "object" || stored === null) return stored;
    const container = stored as Container;
    let view = this.#views.get(container);
    if (view !== undefined) return view;
    if (this.isQuerying && !this.onRead && Object.getPrototypeOf(stored) === Object.prototype) {
      return (this.#queryObjects ??= new QueryObjects(this)).viewOf(stored);
    }
    const kind = kindOf(stored) as ContainerKind | "date";
    if (kind === "date") return this.#toDateView(stored as Date);
    this.#views.set(container, view = viewOf(container, kind, this));
    if (kind === "map" || kind === "set") (this.#collectionViews ??= []).push(view as never);
    return view;
  }

  /**
   * Does not throw in a promise or a timer. That error would end the process on every node, and
   * again at every replay.
   */
  checkOpen(): void {
    if (this.isOpen || handlers.runningCount === 0) return;
    throw new Error("Cannot use the state after its handler has returned");
  }

  beforeChange(draft: Draft): void {
    this.checkOpen();
    if (!this.isOpen) {
      if (!this.#hasLateChange) console.error(new Error(LATE_CHANGE));
      this.#hasLateChange = true;
    } else if (this.#options.isReadOnly) {
      throw new Error("Cannot change the state in a query: use a command");
    } else if (this.#isCommitting && this.isStrict) {
      throw new Error("Cannot change the state from a getter or Proxy in a value that is stored");
    } else this.#changedDrafts.add(draft);
  }

  commit(target: TransactionTarget, result: unknown): void {
    this.#isCommitting = true;
    if (this.isStrict) this.#checkViews();
    const { writes, review } = this.#options;
    if (this.#changedDrafts.size === 0) return review?.(result, writes?.hash);
    let context: CopyContext | undefined;
    const validated = [...this.#changedDrafts].map((draft) => {
      const fromRoot = (path: ValuePath): ValuePath =>
        findContainerPath(target.root, draft.stored).concat(path.slice(1));
      try {
        const written = draft.writtenEntries.map(([key, value]) => {
          checkKey(key, [""]);
          if (typeof value !== "object" && kindOf(value) !== null) return [key, value] as const;
          return [key, copyValue(value, ["", key], context ??= this.#createCopyContext())] as const;
        });
        const lost = context?.lost?.pop();
        if (lost) this.#options.onLostProperty!(() => ({ ...lost, path: fromRoot(lost.path) }));
        return { draft, written };
      } catch (error) {
        if (!(error instanceof UnsupportedValueError)) throw error;
        throw new UnsupportedValueError(fromRoot(error.path), error.problem);
      }
    });
    const labelled: object[] | undefined = review && [];
    const writeHash = writes ? hashAfterWrites(writes.hash, validated, labelled) : undefined;
    try {
      review?.(result, writeHash);
    } catch (error) {
      // A stored container may have been labelled too: a field that a development server filled.
      for (const container of labelled!) labels.set(container, undefined);
      throw error;
    }
    if (writes !== null) writes.hash = writeHash!;
    for (const { draft, written } of validated) {
      target.beforeCommit(draft, written);
      assert(!this.#options.isReadOnly, "a query commits a change");
      draft.commit(written);
    }
  }

  /** A view inside a new value stands for a container that is already in the state. */
  #createCopyContext(): CopyContext {
    const copies = new Map<unknown, Container>();
    this.#views.forEach((view, stored) => copies.set(view, stored));
    return { copies, isStrict: this.isStrict, lost: this.#options.onLostProperty && [] };
  }

  /** A strict view is an ordinary Date, because comparisons check the prototype. */
  #toDateView(stored: Date): Date {
    if (!this.isStrict) return dateViewOf(stored, this);
    const views = this.#dateViews ??= new Map();
    let view = views.get(stored);
    if (view === undefined) {
      views.set(stored, view = Object.preventExtensions(new RealDate(stored.getTime())));
    }
    return view;
  }

  /** Throws if the handler has changed a view in a way that no draft has recorded. */
  #checkViews(): void {
    this.#dateViews?.forEach((view, stored) => {
      if (Object.is(view.getTime(), stored.getTime())) return;
      throw new Error("Cannot call a setter on a Date in the state: assign a new Date");
    });
    this.#collectionViews?.forEach((view) => view[GUARD_STORAGE]!());
  }
}

/** The transactions whose handlers are running. A handler may run another state machine. */
const openTransactions: Transaction[] = [];

/** Closes all but the first `keptCount` transactions. An interruption leaves them open. */
export function closeTransactions(keptCount = 0): void {
  while (openTransactions.length > keptCount) {
    const transaction = openTransactions.at(-1)!;
    transaction.isOpen = transaction.isQuerying = false;
    transaction.onRead = undefined;
    openTransactions.pop();
  }
  handlers.runningCount = keptCount;
}

/** Calls `handler` with a view of the state. Commits its changes unless it throws. */
export function runTransaction<Result>(
  target: TransactionTarget,
  options: TransactionOptions,
  handler: (state: unknown) => Result,
): Result {
  const transaction = new Transaction(options);
  const depth = handlers.runningCount = openTransactions.push(transaction);
  try {
    const result = handler(transaction.toView(target.root));
    transaction.commit(target, result);
    return result;
  } finally {
    closeTransactions(depth - 1);
  }
}
