/**
 * Linearizability (Herlihy and Wing 1990): each operation appears to take effect at one moment
 * between its call and its return. It is what a client of this system is promised, §8 of the paper:
 * "each operation appears to execute instantaneously, exactly once, at some point between its
 * invocation and its response".
 *
 * A history is linearizable if its operations on each key are, so keys are checked one by one. A
 * history whose beginning is not linearizable is not either, so short beginnings are checked
 * before long ones: a violation is found before the search becomes long, and the beginning that is
 * shown is the shortest. The search is bounded in steps, not in time: the same answer everywhere.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { counted } from "../../../base/counted.ts";
import { Prng } from "../prng.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** A search for one key gives up after so many steps: about a second. */
const STEPS_MAX_DEFAULT = 2_000_000;

const RETURNS_FIRST = 16;

/** What {@linkcode checkLinearizability} is given. */
export interface LinearizabilityOptions<State, Input, Output> {
  /** What the system should do. */
  readonly model: SequentialModel<State, Input, Output>;
  /** What the clients asked and were answered. */
  readonly operations: readonly Operation<Input, Output>[];
  /** The search for one key gives up after so many steps. */
  readonly stepsMax?: number;
}

/** What a check that found no violation did. */
export interface LinearizabilityReport {
  /** How many keys there were. */
  readonly keyCount: number;
  /** How many operations there were. */
  readonly operationCount: number;
  /** Keys whose search gave up: nothing is known of them. */
  readonly undecidedKeys: readonly string[];
  /** How many steps the searches took together. */
  readonly steps: number;
}

/** Throws a {@linkcode PropertyViolation} with a counterexample where there is one. */
export function checkLinearizability<State, Input, Output>(
  options: LinearizabilityOptions<State, Input, Output>,
): LinearizabilityReport {
  const { model, operations, stepsMax = STEPS_MAX_DEFAULT } = options;
  assert(stepsMax > 0, () => `stepsMax ${stepsMax} is positive`);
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

/** The check of one key. */
class KeyCheck<State, Input, Output> {
  readonly #model: SequentialModel<State, Input, Output>;
  readonly #operations: readonly Operation<Input, Output>[];
  readonly #stepsMax: number;
  /** The places of the returns in the order of the history. */
  readonly #returns: readonly number[];
  steps = 0;

  constructor(options: Required<LinearizabilityOptions<State, Input, Output>>) {
    this.#model = options.model;
    this.#operations = options.operations;
    this.#stepsMax = options.stepsMax;
    this.#returns = options.operations
      .filter((operation) => operation.output !== null)
      .map((operation) => operation.returnOrder)
      .sort((one, other) => one - other);
  }

  /** The text of a counterexample, or null where there is none. */
  findViolation(): string | "undecided" | null {
    let good = 0;
    for (let count = RETURNS_FIRST;; count *= 2) {
      const tried = Math.min(count, this.#returns.length);
      const { linearizable } = this.#search(this.#beginning(tried));
      if (linearizable === null) return "undecided";
      if (!linearizable) return this.#describe(good, tried);
      if (tried === this.#returns.length) return null;
      good = tried;
    }
  }

  #search(operations: readonly Operation<Input, Output>[]): SearchResult<State> {
    const model = this.#model;
    const result = new Search({ model, operations, stepsMax: this.#stepsMax }).run();
    this.steps += result.steps;
    return result;
  }

  /** What had happened by the return of that number: later returns are not known then. */
  #beginning(returnCount: number): Operation<Input, Output>[] {
    const end = returnCount === 0 ? -1 : this.#returns[returnCount - 1] as number;
    const operations: Operation<Input, Output>[] = [];
    for (const operation of this.#operations) {
      if (operation.callOrder > end) continue;
      const returned = operation.output !== null && operation.returnOrder <= end;
      const seen = returned
        ? operation
        : { ...operation, output: null, returnOrder: Infinity, returnMs: Infinity };
      // A read without an answer says nothing.
      if (returned || !this.#model.isReadOnly(seen)) operations.push(seen);
    }
    return operations;
  }

  /** The shortest beginning that is not linearizable, without the reads that it does not need. */
  #describe(good: number, bad: number): string {
    let low = good;
    let high = bad;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.#search(this.#beginning(middle)).linearizable === false) high = middle;
      else low = middle;
    }
    let operations = this.#beginning(high);
    // Leaving out is for the reader: it may cost as much again as the search, and no more.
    const enough = this.steps + this.#stepsMax;
    for (const candidate of [...operations]) {
      if (!this.#model.isReadOnly(candidate) || this.steps > enough) continue;
      const fewer = operations.filter((operation) => operation !== candidate);
      if (this.#search(fewer).linearizable === false) operations = fewer;
    }
    operations.sort((one, other) => one.callOrder - other.callOrder);
    const result = this.#search(operations);
    assert(result.linearizable === false, "what is left of a violation is one");
    return describeCounterexample(
      { model: this.#model, operations },
      result,
      this.#operations.length,
    );
  }
}

/** What one key does when its operations come one after the other. */
export interface SequentialModel<State, Input, Output> {
  /** The state before the first operation. */
  readonly initial: State;
  /**
   * The state after an operation, or null where its output cannot be. An output of null stands for
   * an unknown one: the operation took effect here, and null then says that it has none here.
   */
  step(state: State, operation: { input: Input; output: Output | null }): State | null;
  /** Equal for states that nothing can tell apart. */
  fingerprint(state: State): string;
  /** Whether an operation with this output changes nothing, whatever the state before it is. */
  isReadOnly(operation: { input: Input; output: Output | null }): boolean;
  /** One line for people. */
  describe(operation: { input: Input; output: Output | null }): string;
  /** A state for people. */
  describeState(state: State): string;
}

/** One operation of one client on one key. */
export interface Operation<Input, Output> {
  /** Names the client in messages. */
  readonly client: string;
  /** What it was about: each key is checked by itself. */
  readonly key: string;
  /** What was asked. */
  readonly input: Input;
  /** The answer, or null where the outcome is unknown. */
  readonly output: Output | null;
  /** The place of the call among all calls and returns. */
  readonly callOrder: number;
  /** The place of the return; Infinity where the outcome is unknown. */
  readonly returnOrder: number;
  /** For messages. */
  readonly callMs: number;
  /** For messages. */
  readonly returnMs: number;
}

/** An operation that was called and has not returned. */
export interface PendingOperation<Output> {
  /** It returned with this answer. */
  returned(output: Output): void;
  /** It certainly had no effect. */
  notApplied(): void;
}

/**
 * Records operations as they happen. An operation that is never settled has an unknown outcome.
 *
 * What clients asked and what they were told, in the order in which it happened.
 *
 * Model: an operation takes effect at one moment between its call and its return. A client that
 * was told "not applied" changed nothing: the operation is left out. One that got no answer does
 * not know: the operation took effect at any moment after its call, or never will.
 */
export class History<Input, Output> {
  readonly #nowMs: () => number;
  readonly #operations = new Map<number, Operation<Input, Output>>();
  #order = 0;

  /** Creates an empty history; `nowMs` is asked at every call and return. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** All operations so far, by their calls. */
  get operations(): readonly Operation<Input, Output>[] {
    return [...this.#operations.values()];
  }

  /** A client calls. */
  call(call: { client: string; key: string; input: Input }): PendingOperation<Output> {
    const callOrder = this.#order++;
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
      assert(!settled, () => `an operation of "${call.client}" is settled once`);
      settled = true;
    };
    return {
      returned: (output) => {
        settle();
        assert(output !== null, "an answer is not null");
        const returnOrder = this.#order++;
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

/** What a search found. */
export interface SearchResult<State> {
  /** Null where the search gave up. */
  readonly linearizable: boolean | null;
  readonly steps: number;
  /** The longest order that was found, as places in `operations`. */
  readonly longest: readonly number[];
  /** The state at the end of it. */
  readonly longestState: State;
}

const HEAD = 0;
const NONE = -1;

/** The calls and returns that are left, in the order of time, as a list with links both ways. */
class EventList {
  readonly #next: Int32Array;
  readonly #previous: Int32Array;

  /** `events` holds `callOf` and `returnOf` numbers in the order of time. */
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

  /** Undoes the removal of `event`, which must be the last that is not undone. */
  restore(event: number): void {
    const previous = this.#previous[event] as number;
    const next = this.#next[event] as number;
    this.#next[previous] = event;
    if (next !== NONE) this.#previous[next] = event;
  }
}

const callOf = (operation: number): number => 2 * operation + 1;
const returnOf = (operation: number): number => 2 * operation + 2;
const operationOf = (event: number): number => (event - 1) >> 1;
const isReturn = (event: number): boolean => event === NONE || event % 2 === 0;

/** Remembers sets of operations with the states that they lead to. */
class TriedSets {
  readonly #codes: Uint32Array;
  readonly #bits: Uint32Array;
  /** The bits of the operations with a known outcome. */
  readonly #known: Uint32Array;
  readonly #tried = new Map<string, Uint32Array[]>();
  /** Over the known operations in the set. */
  #hash = 0;

  constructor(isKnown: readonly boolean[]) {
    const prng = new Prng("linearizability");
    this.#codes = new Uint32Array(isKnown.length).map((_, at) => isKnown[at] ? prng.uint32() : 0);
    this.#bits = new Uint32Array((isKnown.length + 31) >> 5);
    this.#known = this.#bits.slice();
    isKnown.forEach((known, at) => {
      if (known) this.#known[at >> 5] = (this.#known[at >> 5] as number) | (1 << (at & 31));
    });
  }

  /** Adds an operation to the present set; false, and nothing is done, if that was tried. */
  add(operation: number, fingerprint: string): boolean {
    this.#toggle(operation);
    const key = `${this.#hash} ${fingerprint}`;
    const tried = this.#tried.get(key) ?? [];
    if (tried.some((bits) => this.#isAsGood(bits))) {
      this.#toggle(operation);
      return false;
    }
    tried.push(this.#bits.slice());
    this.#tried.set(key, tried);
    return true;
  }

  /** Takes an operation out of the present set. */
  takeBack(operation: number): void {
    this.#toggle(operation);
  }

  #toggle(operation: number): void {
    const word = operation >> 5;
    this.#bits[word] = (this.#bits[word] as number) ^ (1 << (operation & 31));
    this.#hash = (this.#hash ^ (this.#codes[operation] as number)) >>> 0;
  }

  /** Whether `bits` has the same known operations as the present set and no other unknown ones. */
  #isAsGood(bits: Uint32Array): boolean {
    for (let word = 0; word < bits.length; word++) {
      const different = (bits[word] as number) ^ (this.#bits[word] as number);
      if (different === 0) continue;
      if ((different & (this.#known[word] as number)) !== 0) return false;
      if ((different & (bits[word] as number)) !== 0) return false;
    }
    return true;
  }
}

/** The calls of known operations in the order of time, with their returns between. */
function sortedEvents<Input, Output>(operations: readonly Operation<Input, Output>[]): number[] {
  const events: { order: number; event: number }[] = [];
  operations.forEach((operation, place) => {
    if (operation.output === null) return;
    assert(operation.returnOrder > operation.callOrder, "an operation returns after its call");
    events.push({ order: operation.callOrder, event: callOf(place) });
    events.push({ order: operation.returnOrder, event: returnOf(place) });
  });
  // At the same moment a call comes first: the two operations then overlap.
  events.sort((one, other) =>
    one.order - other.order || Number(isReturn(one.event)) - Number(isReturn(other.event))
  );
  return events.map(({ event }) => event);
}

/** One operation that was taken, and how to take it back. */
interface Frame<State> {
  readonly operation: number;
  /** The state before it. */
  readonly state: State;
  /** Where the search for unknown operations stood, and how far it may go. */
  readonly unknownAt: number;
  readonly orderMax: number;
  /** Whether nothing else need be tried in its place. */
  readonly isForced: boolean;
}

class Search<State, Input, Output> {
  readonly #model: SequentialModel<State, Input, Output>;
  readonly #operations: readonly Operation<Input, Output>[];
  readonly #stepsMax: number;
  readonly #isKnown: readonly boolean[];
  readonly #list: EventList;
  readonly #tried: TriedSets;
  /** The operations with an unknown outcome, by their calls. */
  readonly #unknown: readonly number[];
  readonly #isTaken: boolean[];
  readonly #stack: Frame<State>[] = [];
  #state: State;
  /** How many known operations are left. */
  #left: number;
  /** The last call in the list that was tried at this point; known ones are tried first. */
  #at = HEAD;
  /** The next unknown operation to try; -1 while known ones are tried. */
  #unknownAt = -1;
  /** Only calls up to here may be taken: the first return that is left. */
  #orderMax = 0;
  #longest: number[] = [];
  /** How many operations at its start the longest order shares with the present one. */
  #common = 0;
  #longestState: State;

  constructor(options: Required<LinearizabilityOptions<State, Input, Output>>) {
    const { model, operations, stepsMax } = options;
    this.#model = model;
    this.#operations = operations;
    this.#stepsMax = stepsMax;
    this.#isKnown = operations.map((operation) => operation.output !== null);
    this.#list = new EventList(sortedEvents(operations), operations.length);
    this.#tried = new TriedSets(this.#isKnown);
    const callOrder = (place: number) => this.#call(place).callOrder;
    this.#unknown = operations
      .flatMap((operation, place) => operation.output === null ? [place] : [])
      .sort((one, other) => callOrder(one) - callOrder(other));
    this.#isTaken = operations.map(() => false);
    this.#left = operations.length - this.#unknown.length;
    this.#state = model.initial;
    this.#longestState = model.initial;
  }

  run(): SearchResult<State> {
    const result = (linearizable: boolean | null, steps: number) => ({
      linearizable,
      steps,
      longest: this.#longest,
      longestState: this.#longestState,
    });
    for (let steps = 0;; steps++) {
      if (this.#left === 0) return result(true, steps);
      if (steps >= this.#stepsMax) return result(null, steps);
      const operation = this.#nextCandidate();
      if (operation === null) {
        if (!this.#takeBack()) return result(false, steps);
        continue;
      }
      const next = this.#model.step(this.#state, this.#call(operation));
      if (next === null || this.#isUnnoticed(operation, next)) continue;
      const fingerprint = this.#model.fingerprint(next);
      const isForced = this.#model.isReadOnly(this.#call(operation)) &&
        fingerprint === this.#model.fingerprint(this.#state);
      if (this.#tried.add(operation, fingerprint)) this.#take({ operation, next, isForced });
      else if (isForced && !this.#takeBack()) return result(false, steps);
    }
  }

  #call(operation: number): Operation<Input, Output> {
    return this.#operations[operation] as Operation<Input, Output>;
  }

  /** The next operation that may come now and was not tried here, or null. */
  #nextCandidate(): number | null {
    if (this.#unknownAt < 0) {
      const event = this.#list.next(this.#at);
      if (!isReturn(event)) {
        this.#at = event;
        return operationOf(event);
      }
      assert(event !== NONE, "an operation that is left has a return");
      this.#unknownAt = 0;
      this.#orderMax = this.#call(operationOf(event)).returnOrder;
    }
    while (this.#unknownAt < this.#unknown.length) {
      const operation = this.#unknown[this.#unknownAt] as number;
      if (this.#call(operation).callOrder > this.#orderMax) return null;
      this.#unknownAt++;
      if (this.#isTaken[operation] === false) return operation;
    }
    return null;
  }

  /** Whether the operation before is unknown and makes no difference to this one. */
  #isUnnoticed(operation: number, next: State): boolean {
    const last = this.#stack[this.#stack.length - 1];
    if (last === undefined || this.#isKnown[last.operation] === true) return false;
    const without = this.#model.step(last.state, this.#call(operation));
    if (without === null) return false;
    return this.#model.fingerprint(without) === this.#model.fingerprint(next);
  }

  #take(taken: { operation: number; next: State; isForced: boolean }): void {
    const { operation, next, isForced } = taken;
    assert(this.#isTaken[operation] === false, () => `operation ${operation} is taken once`);
    this.#stack.push({
      operation,
      state: this.#state,
      unknownAt: this.#unknownAt,
      orderMax: this.#orderMax,
      isForced,
    });
    this.#isTaken[operation] = true;
    if (this.#isKnown[operation] === true) {
      this.#list.remove(callOf(operation));
      this.#list.remove(returnOf(operation));
      this.#left--;
    }
    this.#state = next;
    this.#at = HEAD;
    this.#unknownAt = -1;
    if (this.#stack.length <= this.#longest.length) return;
    // Only what differs is replaced: a copy for each operation would make the search quadratic.
    this.#longest.length = this.#common;
    for (let at = this.#common; at < this.#stack.length; at++) {
      this.#longest.push((this.#stack[at] as Frame<State>).operation);
    }
    this.#common = this.#stack.length;
    this.#longestState = next;
  }

  /** Takes the last operation back that could be another, and those after; false if none could. */
  #takeBack(): boolean {
    for (;;) {
      const frame = this.#stack.pop();
      if (frame === undefined) return false;
      this.#undo(frame);
      if (!frame.isForced) return true;
    }
  }

  #undo(frame: Frame<State>): void {
    const { operation } = frame;
    this.#common = Math.min(this.#common, this.#stack.length);
    assert(this.#isTaken[operation] === true, () => `operation ${operation} was taken`);
    this.#isTaken[operation] = false;
    this.#tried.takeBack(operation);
    this.#state = frame.state;
    this.#unknownAt = frame.unknownAt;
    this.#orderMax = frame.orderMax;
    if (this.#isKnown[operation] !== true) return;
    this.#list.restore(returnOf(operation));
    this.#list.restore(callOf(operation));
    this.#at = callOf(operation);
    this.#left++;
  }
}

/** More operations than this are not printed, but for those at the end. */
const LINES_MAX = 24;

/** The operations of a violation, the best order that was found, and what does not fit it. */
function describeCounterexample<State, Input, Output>(
  { model, operations }: LinearizabilityOptions<State, Input, Output>,
  result: SearchResult<State>,
  total: number,
): string {
  const key = operations[0]?.key;
  assert(key !== undefined, "a violation has operations");
  const lines = [
    `no order explains ${operations.length} of the ${counted(total, "operation")} on key "${key}"`,
  ];
  const skipped = Math.max(0, operations.length - LINES_MAX);
  if (skipped > 0) lines.push(`  … ${skipped} earlier operations`);
  operations.forEach((operation, place) => {
    if (place >= skipped) {
      lines.push(`${describeCall(operation, place)}  ${model.describe(operation)}`);
    }
  });
  const order = result.longest.map((place) => `#${place + 1}`);
  const shown = order.length > LINES_MAX ? ["…", ...order.slice(-LINES_MAX)] : order;
  const done = new Set(result.longest);
  const stuck = operations.flatMap((operation, place) =>
    done.has(place) || operation.output === null ? [] : [`#${place + 1}`]
  );
  lines.push(`  The longest valid order: ${shown.join(" ") || "none"}`);
  lines.push(`  which leads to: ${model.describeState(result.longestState)}`);
  lines.push(`  Operations that do not fit: ${stuck.join(" ")}`);
  return lines.join("\n");
}

function describeCall(operation: Operation<unknown, unknown>, place: number): string {
  const called = operation.callMs.toFixed(3).padStart(12);
  const returned = operation.output === null ? "?" : operation.returnMs.toFixed(3);
  const client = operation.client.padEnd(8);
  const number = `#${place + 1}`.padStart(5);
  return `${number} ${client} ${called} – ${returned.padStart(12)} ms`;
}
