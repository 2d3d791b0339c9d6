/**
 * A checker for linearizability (Herlihy and Wing 1990), the guarantee that clients receive. §8 of
 * the Raft paper states it: "each operation appears to execute instantaneously, exactly once, at
 * some point between its invocation and its response".
 *
 * Keys are checked separately, because a history is linearizable if the operations on each key are
 * linearizable.
 *
 * If a prefix of a history is not linearizable, the whole history is not linearizable. Short
 * prefixes are therefore checked first. This finds a violation before the search becomes expensive,
 * and the report shows the shortest failing prefix.
 *
 * The search is limited by a number of steps instead of a timeout, so the result is the same on
 * every host.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { counted } from "../../../base/text/counted.ts";
import { Prng } from "../prng.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** This many steps take about a second. */
const STEPS_MAX_DEFAULT = 2_000_000;

const RETURNS_FIRST = 16;

/** Options for {@linkcode checkLinearizability}. */
export interface LinearizabilityOptions<State, Input, Output> {
  /** The specification of correct behavior for one key. */
  readonly model: SequentialModel<State, Input, Output>;
  /** The requests and responses to check, usually from `History.operations`. */
  readonly operations: readonly Operation<Input, Output>[];
  /**
   * The maximum number of steps in one search. A key that reaches the limit is reported as
   * undecided. Default: 2,000,000.
   */
  readonly stepsMax?: number;
}

/** Statistics of a linearizability check that found no violation. */
export interface LinearizabilityReport {
  /** The number of distinct keys in the history. */
  readonly keyCount: number;
  /** The number of operations in the history. */
  readonly operationCount: number;
  /**
   * The keys whose search reached the step limit. Their histories may or may not be linearizable.
   */
  readonly undecidedKeys: readonly string[];
  /** The total number of search steps for all keys. */
  readonly steps: number;
}

/**
 * Checks that a history of operations is linearizable. Throws a {@linkcode PropertyViolation} with
 * a counterexample if it is not.
 */
export function checkLinearizability<State, Input, Output>(
  options: LinearizabilityOptions<State, Input, Output>,
): LinearizabilityReport {
  const { model, operations, stepsMax = STEPS_MAX_DEFAULT } = options;
  assert(stepsMax > 0, () => `stepsMax ${stepsMax} is not positive`);
  const keys = new Map<string, Operation<Input, Output>[]>();
  for (const operation of operations) {
    const known = keys.get(operation.key) ?? [];
    known.push(operation);
    keys.set(operation.key, known);
  }
  const undecidedKeys: string[] = [];
  let steps = 0;
  for (const [key, ofKey] of keys) {
    const check = new KeyCheck({ model, operations: ofKey, stepsMax });
    const failure = check.findViolation();
    steps += check.steps;
    if (failure === "undecided") undecidedKeys.push(key);
    else if (failure !== null) throw new PropertyViolation("Linearizability", failure);
  }
  return { keyCount: keys.size, operationCount: operations.length, undecidedKeys, steps };
}

class KeyCheck<State, Input, Output> {
  readonly #options: Required<LinearizabilityOptions<State, Input, Output>>;
  /** The `returnOrder` of each completed operation, in ascending order. */
  readonly #returnOrders: readonly number[];
  steps = 0;

  constructor(options: Required<LinearizabilityOptions<State, Input, Output>>) {
    this.#options = options;
    this.#returnOrders = options.operations
      .filter((operation) => operation.output !== null)
      .map((operation) => operation.returnOrder)
      .sort((one, other) => one - other);
  }

  /**
   * Returns a counterexample, null if the history is linearizable, or "undecided" at the step
   * limit.
   */
  findViolation(): string | "undecided" | null {
    let good = 0;
    for (let count = RETURNS_FIRST;; count *= 2) {
      const tried = Math.min(count, this.#returnOrders.length);
      const { linearizable } = this.#search(this.#historyPrefix(tried));
      if (linearizable === null) return "undecided";
      if (!linearizable) return this.#describeFailingPrefix(good, tried);
      if (tried === this.#returnOrders.length) return null;
      good = tried;
    }
  }

  #search(operations: readonly Operation<Input, Output>[]): SearchResult<State> {
    const result = new LinearizationSearch({ ...this.#options, operations }).run();
    this.steps += result.steps;
    return result;
  }

  /**
   * Returns the prefix of the history that ends with return number `returnCount`. Operations that
   * return later have an unknown outcome in the prefix.
   */
  #historyPrefix(returnCount: number): Operation<Input, Output>[] {
    const end = returnCount === 0 ? -1 : this.#returnOrders[returnCount - 1] as number;
    const operations: Operation<Input, Output>[] = [];
    for (const operation of this.#options.operations) {
      if (operation.callOrder > end) continue;
      const returned = operation.output !== null && operation.returnOrder <= end;
      const seen = returned
        ? operation
        : { ...operation, output: null, returnOrder: Infinity, returnMs: Infinity };
      // Omit reads without a response, because they do not constrain the order.
      if (returned || !this.#options.model.isReadOnly(seen)) operations.push(seen);
    }
    return operations;
  }

  /**
   * Describes the shortest failing prefix, omitting unnecessary reads. The prefix with `good`
   * returns is linearizable, and the one with `bad` returns is not.
   */
  #describeFailingPrefix(good: number, bad: number): string {
    let low = good;
    let high = bad;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.#search(this.#historyPrefix(middle)).linearizable === false) high = middle;
      else low = middle;
    }
    let operations = this.#historyPrefix(high);
    // Removing reads only makes the report easier to read, so stop after another `stepsMax` steps.
    const enough = this.steps + this.#options.stepsMax;
    for (const candidate of [...operations]) {
      if (!this.#options.model.isReadOnly(candidate) || this.steps > enough) continue;
      const fewer = operations.filter((operation) => operation !== candidate);
      if (this.#search(fewer).linearizable === false) operations = fewer;
    }
    operations.sort((one, other) => one.callOrder - other.callOrder);
    const result = this.#search(operations);
    assert(result.linearizable === false, "the minimized history is no longer a violation");
    const { model, operations: all } = this.#options;
    return describeCounterexample({ model, operations }, result, all.length);
  }
}

/** Specifies how one key behaves when its operations run one at a time. */
export interface SequentialModel<State, Input, Output> {
  /** The state before the first operation. */
  readonly initial: State;
  /**
   * Returns the state after the operation, or null if the operation cannot produce this output in
   * this state.
   *
   * An `output` of null means that the outcome is unknown. In that case, return the state after the
   * operation takes effect, or null if it would have no effect in this state.
   */
  step(state: State, operation: { input: Input; output: Output | null }): State | null;
  /**
   * Returns a string that identifies the state. States that no operation can distinguish should
   * have the same fingerprint.
   */
  fingerprint(state: State): string;
  /** Returns true if an operation with this input and output never changes the state. */
  isReadOnly(operation: { input: Input; output: Output | null }): boolean;
  /**
   * Returns a number that shows when an operation took effect, such as a revision, or null if its
   * output has none. `step` must reject every order in which these numbers decrease. The search
   * then skips those orders, whose number can be exponential.
   */
  rankOf?(output: Output): number | null;
  /** Formats an operation as one line, for violation messages. */
  describe(operation: { input: Input; output: Output | null }): string;
  /** Formats a state for violation messages. */
  describeState(state: State): string;
}

/** One operation by one client on one key. */
export interface Operation<Input, Output> {
  /** The name of the client, for violation messages. */
  readonly client: string;
  /** The key that the operation accesses. Each key is checked separately. */
  readonly key: string;
  /** The request. */
  readonly input: Input;
  /** The response, or null if the outcome is unknown. */
  readonly output: Output | null;
  /** The position of the call in the sequence of all calls and returns. */
  readonly callOrder: number;
  /**
   * The position of the return in the sequence of all calls and returns. Infinity if the outcome is
   * unknown.
   */
  readonly returnOrder: number;
  /** The time of the call, in milliseconds. Used only in violation messages. */
  readonly callMs: number;
  /** The time of the return, in milliseconds. Used only in violation messages. */
  readonly returnMs: number;
}

/** An operation that was called and has not returned yet. */
export interface PendingOperation<Output> {
  /** Records that the operation returned with this response. */
  returned(output: Output): void;
  /** Records that the operation definitely had no effect. This removes it from the history. */
  notApplied(): void;
}

/**
 * Records the requests and responses of clients in the order in which they happen, for a
 * linearizability check. Each operation has one of three outcomes:
 *
 * - It returned a response. It took effect at one moment between its call and its return.
 * - It was reported as not applied. It changed nothing, and is removed from the history.
 * - Neither was recorded, so the outcome is unknown. It may take effect at any time after its call,
 *   or never.
 */
export class History<Input, Output> {
  readonly #nowMs: () => number;
  readonly #operations = new Map<number, Operation<Input, Output>>();
  #eventOrder = 0;

  /** Creates an empty history. `nowMs` supplies the timestamp of each call and return. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** All operations recorded so far, in call order. */
  get operations(): readonly Operation<Input, Output>[] {
    return [...this.#operations.values()];
  }

  /** Records the start of an operation. Use the returned object to record its outcome. */
  call(call: { client: string; key: string; input: Input }): PendingOperation<Output> {
    const callOrder = this.#eventOrder++;
    const callMs = this.#nowMs();
    const pending: Operation<Input, Output> = {
      ...call,
      output: null,
      callOrder,
      returnOrder: Infinity,
      callMs,
      returnMs: Infinity,
    };
    this.#operations.set(callOrder, pending);
    let settled = false;
    const settle = () => {
      assert(!settled, () => `an operation of "${call.client}" was settled twice`);
      settled = true;
    };
    return {
      returned: (output) => {
        settle();
        assert(output !== null, "the output of an operation is null");
        const returnOrder = this.#eventOrder++;
        const returnMs = this.#nowMs();
        this.#operations.set(callOrder, { ...pending, output, returnOrder, returnMs });
      },
      notApplied: () => {
        settle();
        this.#operations.delete(callOrder);
      },
    };
  }
}

export interface SearchResult<State> {
  /** Null if the search reached its step limit. */
  readonly linearizable: boolean | null;
  readonly steps: number;
  /** The longest valid order that was found, as indexes into `operations`. */
  readonly longestOrder: readonly number[];
  readonly longestState: State;
}

const HEAD = 0;
const NONE = -1;

/** A doubly linked, chronological list of the calls and returns that are not ordered yet. */
class EventList {
  readonly #next: Int32Array;
  readonly #previous: Int32Array;

  /** `events` contains values from `callEventId` and `returnEventId`, in chronological order. */
  constructor(events: readonly number[], operationCount: number) {
    this.#next = new Int32Array(2 * operationCount + 1).fill(NONE);
    this.#previous = new Int32Array(2 * operationCount + 1).fill(NONE);
    let last = HEAD;
    for (const event of events) {
      this.#next[last] = event;
      this.#previous[event] = last;
      last = event;
    }
  }

  next(event: number): number {
    return this.#next[event] as number;
  }

  remove(event: number): void {
    const previous = this.#previous[event] as number;
    const next = this.#next[event] as number;
    this.#next[previous] = next;
    if (next !== NONE) this.#previous[next] = previous;
  }

  /** Removals must be undone in reverse order. */
  restore(event: number): void {
    const previous = this.#previous[event] as number;
    const next = this.#next[event] as number;
    this.#next[previous] = event;
    if (next !== NONE) this.#previous[next] = event;
  }
}

const callEventId = (operation: number): number => 2 * operation + 1;
const returnEventId = (operation: number): number => 2 * operation + 2;
const operationOfEvent = (event: number): number => (event - 1) >> 1;
const isReturn = (event: number): boolean => event === NONE || event % 2 === 0;

/** Caches the visited combinations of operation set and state, so that the search skips them. */
class VisitedStateCache {
  readonly #operationHashes: Uint32Array;
  readonly #currentSetBits: Uint32Array;
  /** A bit mask of the operations with a known outcome. */
  readonly #knownOutcomeMask: Uint32Array;
  readonly #triedSets = new Map<string, Uint32Array[]>();
  /** The hash of the operations in the current set that have a known outcome. */
  #hash = 0;

  constructor(isKnown: readonly boolean[]) {
    const prng = new Prng("linearizability");
    this.#operationHashes = new Uint32Array(isKnown.length).map((_, at) =>
      isKnown[at] ? prng.uint32() : 0
    );
    this.#currentSetBits = new Uint32Array((isKnown.length + 31) >> 5);
    this.#knownOutcomeMask = this.#currentSetBits.slice();
    isKnown.forEach((known, at) => {
      if (known) {
        this.#knownOutcomeMask[at >> 5] = (this.#knownOutcomeMask[at >> 5] as number) |
          (1 << (at & 31));
      }
    });
  }

  /**
   * Returns false and leaves the set unchanged if an equivalent set with this fingerprint was
   * already visited.
   */
  add(operation: number, fingerprint: string): boolean {
    this.toggle(operation);
    const key = `${this.#hash} ${fingerprint}`;
    const tried = this.#triedSets.get(key) ?? [];
    if (tried.some((bits) => this.#isCoveredBy(bits))) {
      this.toggle(operation);
      return false;
    }
    tried.push(this.#currentSetBits.slice());
    this.#triedSets.set(key, tried);
    return true;
  }

  toggle(operation: number): void {
    const word = operation >> 5;
    this.#currentSetBits[word] = (this.#currentSetBits[word] as number) ^ (1 << (operation & 31));
    this.#hash = (this.#hash ^ (this.#operationHashes[operation] as number)) >>> 0;
  }

  /**
   * The visited set `bits` makes the current set redundant if it is a subset and has the same
   * operations with a known outcome.
   */
  #isCoveredBy(bits: Uint32Array): boolean {
    for (let word = 0; word < bits.length; word++) {
      const different = (bits[word] as number) ^ (this.#currentSetBits[word] as number);
      if (different === 0) continue;
      if ((different & (this.#knownOutcomeMask[word] as number)) !== 0) return false;
      if ((different & (bits[word] as number)) !== 0) return false;
    }
    return true;
  }
}

/** Returns the calls and returns of the operations with a known outcome, in chronological order. */
function sortedEvents<Input, Output>(operations: readonly Operation<Input, Output>[]): number[] {
  const events: { order: number; event: number }[] = [];
  operations.forEach((operation, index) => {
    if (operation.output === null) return;
    assert(operation.returnOrder > operation.callOrder, "an operation returned before its call");
    events.push({ order: operation.callOrder, event: callEventId(index) });
    events.push({ order: operation.returnOrder, event: returnEventId(index) });
  });
  // On a tie, sort a call before a return, so that the two operations count as concurrent.
  events.sort((one, other) =>
    one.order - other.order || Number(isReturn(one.event)) - Number(isReturn(other.event))
  );
  return events.map(({ event }) => event);
}

/** For each operation, counts the operations with a lower rank. Gives null if it has no rank. */
function countLowerRanks(ranks: readonly (number | null)[]): (number | null)[] {
  const sorted = ranks.filter((rank) => rank !== null).sort((one, other) => one - other);
  const counts = new Map<number | null, number>();
  sorted.forEach((rank, count) => {
    if (!counts.has(rank)) counts.set(rank, count);
  });
  return ranks.map((rank) => counts.get(rank) ?? null);
}

interface SearchFrame<State> {
  readonly operation: number;
  /** The model's state before the operation. */
  readonly state: State;
  /** Backtracking restores `#nextUnknownIndex` and `#earliestReturnOrder` from these fields. */
  readonly nextUnknownIndex: number;
  readonly earliestReturnOrder: number;
  /** True if this operation does not change the state, so no alternative needs to be tried. */
  readonly isForced: boolean;
}

class LinearizationSearch<State, Input, Output> {
  readonly #model: SequentialModel<State, Input, Output>;
  readonly #operations: readonly Operation<Input, Output>[];
  readonly #stepsMax: number;
  readonly #hasKnownOutcome: readonly boolean[];
  readonly #remainingEvents: EventList;
  readonly #triedSets: VisitedStateCache;
  /** The operations with an unknown outcome, in call order. */
  readonly #unknownOutcomeOperations: readonly number[];
  readonly #isLinearized: boolean[];
  /** See `countLowerRanks`. */
  readonly #lowerRankCounts: readonly (number | null)[];
  /** The number of operations in the order that have a rank. */
  #rankedCount = 0;
  readonly #stack: SearchFrame<State>[] = [];
  #state: State;
  /** The number of operations with a known outcome that are not in the order yet. */
  #remainingKnownCount: number;
  /**
   * The last call in `#remainingEvents` that was tried at the current position. Operations with a known
   * outcome are tried first.
   */
  #lastTriedCall = HEAD;
  /**
   * Reads are tried before writes. Otherwise a write could be placed too early, and the search would
   * try every subset of the unknown outcomes to explain the read.
   */
  #isTryingReads = true;
  /** The next index in `#unknownOutcomeOperations` to try, or -1 while operations with a known outcome are tried. */
  #nextUnknownIndex = -1;
  /**
   * The `returnOrder` of the earliest remaining return. An operation that was called after that
   * return cannot be next.
   */
  #earliestReturnOrder = 0;
  #longestOrder: number[] = [];
  /** The length of the common prefix of `#longestOrder` and the current order. */
  #commonPrefixLength = 0;
  #longestState: State;

  constructor(options: Required<LinearizabilityOptions<State, Input, Output>>) {
    const { model, operations, stepsMax } = options;
    this.#model = model;
    this.#operations = operations;
    this.#stepsMax = stepsMax;
    this.#hasKnownOutcome = operations.map((operation) => operation.output !== null);
    this.#remainingEvents = new EventList(sortedEvents(operations), operations.length);
    this.#triedSets = new VisitedStateCache(this.#hasKnownOutcome);
    const callOrder = (index: number) => this.#operationAt(index).callOrder;
    this.#unknownOutcomeOperations = operations
      .flatMap((operation, index) => operation.output === null ? [index] : [])
      .sort((one, other) => callOrder(one) - callOrder(other));
    this.#isLinearized = operations.map(() => false);
    this.#lowerRankCounts = countLowerRanks(
      operations.map(({ output }) => output === null ? null : model.rankOf?.(output) ?? null),
    );
    this.#remainingKnownCount = operations.length - this.#unknownOutcomeOperations.length;
    this.#state = model.initial;
    this.#longestState = model.initial;
  }

  run(): SearchResult<State> {
    const result = (linearizable: boolean | null, steps: number) => ({
      linearizable,
      steps,
      longestOrder: this.#longestOrder,
      longestState: this.#longestState,
    });
    for (let steps = 0;; steps++) {
      if (this.#remainingKnownCount === 0) return result(true, steps);
      if (steps >= this.#stepsMax) return result(null, steps);
      const operation = this.#nextCandidate();
      if (operation === null) {
        if (!this.#backtrack()) return result(false, steps);
        continue;
      }
      const skipsLowerRank = (this.#lowerRankCounts[operation] ?? 0) > this.#rankedCount;
      if (skipsLowerRank) continue;
      const next = this.#model.step(this.#state, this.#operationAt(operation));
      if (next === null || this.#isRedundant(operation, next)) continue;
      const fingerprint = this.#model.fingerprint(next);
      const isForced = this.#isRead(operation) &&
        fingerprint === this.#model.fingerprint(this.#state);
      if (this.#triedSets.add(operation, fingerprint)) {
        this.#linearizeOperation(operation, next, isForced);
      } else if (isForced && !this.#backtrack()) return result(false, steps);
    }
  }

  #operationAt(operation: number): Operation<Input, Output> {
    return this.#operations[operation] as Operation<Input, Output>;
  }

  #isRead(operation: number): boolean {
    return this.#model.isReadOnly(this.#operationAt(operation));
  }

  #nextCandidate(): number | null {
    while (this.#nextUnknownIndex < 0) {
      const event = this.#remainingEvents.next(this.#lastTriedCall);
      assert(event !== NONE, "a remaining operation has no return event");
      const operation = operationOfEvent(event);
      if (!isReturn(event)) {
        this.#lastTriedCall = event;
        if (this.#isRead(operation) === this.#isTryingReads) return operation;
      } else if (this.#isTryingReads) {
        this.#isTryingReads = false;
        this.#lastTriedCall = HEAD;
      } else {
        this.#nextUnknownIndex = 0;
        this.#earliestReturnOrder = this.#operationAt(operation).returnOrder;
      }
    }
    while (this.#nextUnknownIndex < this.#unknownOutcomeOperations.length) {
      const operation = this.#unknownOutcomeOperations[this.#nextUnknownIndex] as number;
      if (this.#operationAt(operation).callOrder > this.#earliestReturnOrder) return null;
      this.#nextUnknownIndex++;
      if (this.#isLinearized[operation] === false) return operation;
    }
    return null;
  }

  /**
   * Returns true if the previous operation has an unknown outcome and omitting it leads to the same
   * state after this operation. The search can skip such an order.
   */
  #isRedundant(operation: number, next: State): boolean {
    const last = this.#stack[this.#stack.length - 1];
    if (last === undefined || this.#hasKnownOutcome[last.operation] === true) return false;
    const without = this.#model.step(last.state, this.#operationAt(operation));
    if (without === null) return false;
    return this.#model.fingerprint(without) === this.#model.fingerprint(next);
  }

  #linearizeOperation(operation: number, next: State, isForced: boolean): void {
    assert(this.#isLinearized[operation] === false, () => `operation ${operation} was taken twice`);
    this.#stack.push({
      operation,
      state: this.#state,
      nextUnknownIndex: this.#nextUnknownIndex,
      earliestReturnOrder: this.#earliestReturnOrder,
      isForced,
    });
    this.#isLinearized[operation] = true;
    if (this.#lowerRankCounts[operation] !== null) this.#rankedCount++;
    if (this.#hasKnownOutcome[operation] === true) {
      this.#remainingEvents.remove(callEventId(operation));
      this.#remainingEvents.remove(returnEventId(operation));
      this.#remainingKnownCount--;
    }
    this.#state = next;
    this.#lastTriedCall = HEAD;
    this.#isTryingReads = true;
    this.#nextUnknownIndex = -1;
    if (this.#stack.length <= this.#longestOrder.length) return;
    // Replace only the suffix that differs. Copying the whole order for each operation would make
    // the search quadratic.
    this.#longestOrder.length = this.#commonPrefixLength;
    for (let at = this.#commonPrefixLength; at < this.#stack.length; at++) {
      this.#longestOrder.push((this.#stack[at] as SearchFrame<State>).operation);
    }
    this.#commonPrefixLength = this.#stack.length;
    this.#longestState = next;
  }

  /**
   * Undoes operations up to and including the last one with alternatives. Returns false if there is
   * none.
   */
  #backtrack(): boolean {
    for (;;) {
      const frame = this.#stack.pop();
      if (frame === undefined) return false;
      this.#undo(frame);
      if (!frame.isForced) return true;
    }
  }

  #undo(frame: SearchFrame<State>): void {
    const { operation } = frame;
    this.#commonPrefixLength = Math.min(this.#commonPrefixLength, this.#stack.length);
    assert(this.#isLinearized[operation] === true, () => `operation ${operation} was not taken`);
    this.#isLinearized[operation] = false;
    if (this.#lowerRankCounts[operation] !== null) this.#rankedCount--;
    this.#triedSets.toggle(operation);
    this.#state = frame.state;
    this.#nextUnknownIndex = frame.nextUnknownIndex;
    this.#earliestReturnOrder = frame.earliestReturnOrder;
    if (this.#hasKnownOutcome[operation] !== true) return;
    this.#remainingEvents.restore(returnEventId(operation));
    this.#remainingEvents.restore(callEventId(operation));
    this.#lastTriedCall = callEventId(operation);
    this.#isTryingReads = this.#isRead(operation);
    this.#remainingKnownCount++;
  }
}

const LINES_MAX = 24;

function describeCounterexample<State, Input, Output>(
  { model, operations }: LinearizabilityOptions<State, Input, Output>,
  result: SearchResult<State>,
  total: number,
): string {
  const key = operations[0]?.key;
  assert(key !== undefined, "the violation has no operations");
  const lines = [
    `no order explains ${operations.length} of the ${counted(total, "operation")} on key "${key}"`,
  ];
  const skipped = Math.max(0, operations.length - LINES_MAX);
  if (skipped > 0) lines.push(`  … ${skipped} earlier operations`);
  operations.forEach((operation, index) => {
    if (index >= skipped) {
      lines.push(`${describeCall(operation, index)}  ${model.describe(operation)}`);
    }
  });
  const order = result.longestOrder.map((index) => `#${index + 1}`);
  const shown = order.length > LINES_MAX ? ["…", ...order.slice(-LINES_MAX)] : order;
  const done = new Set(result.longestOrder);
  const stuck = operations.flatMap((operation, index) =>
    done.has(index) || operation.output === null ? [] : [`#${index + 1}`]
  );
  lines.push(`  The longest valid order: ${shown.join(" ") || "none"}`);
  lines.push(`  which leads to: ${model.describeState(result.longestState)}`);
  lines.push(`  Operations that do not fit: ${stuck.join(" ")}`);
  return lines.join("\n");
}

function describeCall(operation: Operation<unknown, unknown>, index: number): string {
  const called = operation.callMs.toFixed(3).padStart(12);
  const returned = operation.output === null ? "?" : operation.returnMs.toFixed(3);
  const client = operation.client.padEnd(8);
  const number = `#${index + 1}`.padStart(5);
  return `${number} ${client} ${called} – ${returned.padStart(12)} ms`;
}
