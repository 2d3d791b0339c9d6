/**
 * The state machine as the application sees it: what committed commands change, what queries read,
 * what expires, and what snapshots carry. What the built-in store has besides is in
 * hooked_state_machine.ts.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import type { Index, LogTimeMs, MachineVersion, Term } from "../../base/types.ts";

/** Where in the log a command stands. */
export interface ApplyContext {
  /** The index of the entry: grows with every command, a revision for free. */
  readonly index: Index;
  /** The term of the entry. */
  readonly term: Term;
  /**
   * The log time of the entry, in milliseconds: the only clock that a state machine may use. It
   * counts from the birth of the cluster, never goes back, and is the same on every replica.
   */
  readonly logTimeMs: LogTimeMs;
}

/** When a query is asked. */
export interface QueryContext {
  /** The log time as the node that answers knows it: never behind the last entry applied. */
  readonly logTimeMs: LogTimeMs;
}

/** Which rules hold: told to a machine that says its versions, a `VersionedStateMachine`. */
export interface VersionContext {
  /** The version in force: at an entry the same on every node, and at every restart. */
  readonly version: MachineVersion;
}

/** A hash of a state, both numbers from 0 to 2^32 − 1. */
export interface StateHash {
  /**
   * How the hash is made. Hashes of different versions are not compared, so that nodes of two
   * programs do not seem to differ while a cluster is upgraded.
   */
  readonly version: number;
  /** The hash itself. */
  readonly value: number;
}

/**
 * Commands that are applied next, in this order. One object may serve every call.
 *
 * @deprecated A hook of the built-in store, which machines of your own need not have.
 * @ignore
 */
export interface CommandsAhead {
  readonly bytes: Uint8Array;
  /** How many there are, and where each lies in `bytes`. */
  readonly count: number;
  readonly starts: Int32Array;
  readonly ends: Int32Array;
}

/**
 * What a cluster replicates: your state, which commands change and queries read. Every node has
 * one, and gives it the same commands in the same order; so it must be deterministic: no clock but
 * that of the {@linkcode ApplyContext}, no randomness, no input but the parameters.
 *
 * Four functions are enough, and nothing runs beside them: each call ends before the next begins.
 * Commands and answers are bytes, in whatever form you like. `raft/testing/state_machine_contract`
 * has the tests that a machine must pass, and `simulateStateMachine` of `raft/testing` tries it in
 * clusters whose nodes crash. Before you change what it does, make it a `VersionedStateMachine`;
 * only such a one is given `more`.
 */
export interface StateMachine {
  /**
   * Applies one committed command and returns its answer, at once: not a promise. What is wrong
   * with a command is an answer too, or a {@linkcode StateMachine.refusal}. Where this throws the
   * node is stuck: it votes and stores, but serves nobody until it is started with a machine that
   * can apply the command. The only member of a cluster stops.
   *
   * Each command comes once, ascending by `context.index`, however often a client sent it; after a
   * restart those come again that the last snapshot does not cover. A machine in which things
   * expire removes first what is due by `context.logTimeMs`.
   *
   * @param command To be read; `slice()` what you keep of it.
   */
  apply(command: Uint8Array, context: ApplyContext): Uint8Array;

  /**
   * Answers a read-only query from the state as it is now; never changes it. Where it throws, its
   * caller alone gets an InvalidRequestError.
   */
  query(query: Uint8Array, context: QueryContext): Uint8Array;

  /**
   * The state as it is now, as bytes in one or several chunks of any size.
   *
   * A generator that makes one chunk is enough for a state of some megabytes:
   * `*takeSnapshot() { yield encode(this.#state); }`. The first chunk is drawn and copied at once.
   * Commands are applied before the next one is drawn, and must not show in it: a machine with
   * several chunks makes them of a copy, or copies what a command is about to change.
   */
  takeSnapshot(...more: never[]): Iterator<Uint8Array, void>;

  /**
   * Replaces the whole state by the one that a snapshot carries: the bytes of
   * {@linkcode StateMachine.takeSnapshot}, verified, but cut at other places.
   * {@linkcode joinChunks} puts them together. Throws where they are no snapshot of such a machine.
   */
  restoreSnapshot(chunks: AsyncIterable<Uint8Array>, ...more: never[]): Promise<void>;

  /**
   * Says why a command must not enter the log, or null where it may; its caller gets an
   * InvalidRequestError that says so. Asked by a leader before it appends, so it may be stricter in
   * a newer version of your program, while `apply` must go on taking what is in the log. A machine
   * without this function takes every command.
   */
  refusal?(command: Uint8Array, ...more: never[]): string | null;

  /**
   * The log time at which the next thing expires, or null where nothing will. A leader appends a
   * tick when it has passed; a machine without this function gets no ticks.
   */
  nextDeadlineMs?(): LogTimeMs | null;

  /**
   * Time has passed: removes what is due by `context.logTimeMs`, as much as may be done at once. If
   * {@linkcode StateMachine.nextDeadlineMs} is not later then, another tick follows.
   */
  tick?(context: ApplyContext): void;

  /**
   * A hash of the whole state: equal states have equal hashes, however they came to be, also by a
   * snapshot. Nodes compare it at agreed entries, several times a second under load; one that
   * differs from a majority stops serving. So it must be cheap: keep it up to date with each change
   * (a sum over the parts of the state can be) instead of walking the state here.
   *
   * Machines without this function are compared by the answers that they gave, as far as those are
   * remembered.
   */
  stateHash?(...more: never[]): StateHash;

  /**
   * @deprecated A hook of the built-in store: a machine that has it gets its commands by it alone.
   */
  applyAt?(bytes: Uint8Array, start: number, end: number, context: ApplyContext): Uint8Array;

  /** @deprecated A hook of the built-in store, which hears of the commands that it gets next. */
  prepare?(ahead: CommandsAhead): void;
}

/**
 * Says that the entry at `index` cannot be applied here. To skip it would let this replica differ
 * from those that understand it, so its node stops.
 *
 * @param index Where the entry stands.
 * @param what What is not known, such as `a command of another form`.
 */
export function newerCommandError(index: Index, what: string): BadDataError {
  return new BadDataError(
    `Cannot apply entry ${index}: it contains ${what}, which this version of the program does ` +
      "not support",
    ["upgrade this node to the version that the other nodes run"],
  );
}
