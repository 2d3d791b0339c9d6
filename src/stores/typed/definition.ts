/**
 * The types of a typed state machine's definition. define_state_machine.ts implements them.
 *
 * @module
 */
import type { MachineVersion, MachineVersions } from "../../base/types.ts";
import type { EffectContext } from "../../core/state_machine/machine_agenda.ts";
import type {
  ApplyContext,
  QueryContext,
  StateMachine,
  VersionContext,
} from "../../core/state_machine/state_machine.ts";
import type { Versioned } from "../../core/state_machine/versioned_state_machine.ts";
import type { ProposeOptions, Proposer, QueryOptions } from "../../client/proposer.ts";
import type { TimerOptions } from "./agenda_requests.ts";
import type { HandlerContext } from "./logged_globals.ts";
import type { StandardSchema } from "./standard_schema.ts";
import type { LiveQuery, SubscribeOptions } from "../../client/subscription.ts";

/** The options of {@linkcode defineStateMachine}. You need them once its behavior changes. */
export interface DefinitionOptions<State> {
  /** The versions that this code supports. Default: the state machine declares no versions. */
  readonly versions?: MachineVersions;
  /** Migrates the state. It runs on every node when `context.version` becomes active. */
  readonly upgrade?: (state: State, context: Versioned<ApplyContext> & HandlerContext) => void;
}

/** The options of one command or query. */
export interface OperationOptions {
  /**
   * The first version in which this definition applies. To change an operation, define its name
   * again with a higher `since`, and keep the older definition. Default: the number in the last
   * call of `version`, or 1.
   */
  readonly since?: MachineVersion;
}

/**
 * The last argument of a command's handler. If the handler throws, its timers, cancellations and
 * effects are discarded with its other changes.
 */
export interface CommandContext<Timers = unknown, Effects = unknown>
  extends ApplyContext, VersionContext, HandlerContext {
  /**
   * One method for this command and for each command above it. The method schedules the command,
   * and returns the key of the timer.
   */
  readonly schedule: Timers;
  /** Cancels a timer. Returns false if no timer with this key is pending. */
  readonly cancel: (key: string) => boolean;
  /** One method for each effect above this command. It requests the effect, and returns its id. */
  readonly effects: Effects;
}

/** The result of an effect's function, or the error of its last attempt. */
export type EffectOutcome<Input, Result> =
  & { readonly id: string; readonly input: Input }
  & (
    | { readonly ok: true; readonly result: Result }
    | {
      readonly ok: false;
      readonly error: { readonly message: string; readonly code: string | null };
    }
  );

/** The options of an effect. */
export interface EffectOptions<State, Outcome, Context> extends OperationOptions {
  /** Handles the outcome exactly once. It is a command's handler, and the same rules apply. */
  readonly outcome?: (state: State, outcome: Outcome, context: Context) => void;
  /** The number of attempts before a failure. Each leader counts from 1. Default: no limit. */
  readonly attempts?: number;
  /** The maximum number of simultaneous attempts of this effect. Default: 16. */
  readonly concurrency?: number;
  /**
   * The time after which an attempt is aborted and counts as failed. A function that ignores
   * `signal` can overlap with later attempts. Default: 60,000.
   */
  readonly timeoutMs?: number;
  /**
   * The delay before the first retry. It doubles with each retry, up to a minute, and has up to 25%
   * of jitter. Default: 500.
   */
  readonly backoffMs?: number;
  /** If true, the effect also runs in a restore drill. Default: false. */
  readonly runsInDrill?: boolean;
}

/** The result of a handler. A promise is not allowed, because handlers run synchronously. */
export type HandlerResult<Result> = Result extends PromiseLike<unknown> ? never : Result;

/**
 * The state, commands and queries of an application. See {@linkcode defineStateMachine}.
 *
 * Pass it as `stateMachine` to `Raft.start`, as `createMachine` to the functions of `raft/testing`,
 * or make it the default export of the file in `--state-machine`.
 *
 * A definition is immutable: each method that adds to it returns a new one.
 */
export interface StateMachineDefinition<
  State,
  Client = unknown,
  Encoders = unknown,
  Timers = unknown,
  Effects = unknown,
> {
  /** The same as `create`. It makes a definition usable wherever a factory function is expected. */
  (): StateMachine & { readonly state: State };

  // The form with a schema is last, because TypeScript 7 reports only the last overload's error.
  /** Adds a command that takes no input. */
  command<Name extends string, Result>(
    name: Name,
    handler: (
      state: State,
      context: CommandContext<Record<Name, (options: TimerOptions) => string> & Timers, Effects>,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (options?: ProposeOptions) => Promise<Result>> & Client,
    Record<Name, () => Uint8Array> & Encoders,
    Record<Name, (options: TimerOptions) => string> & Timers,
    Effects
  >;
  /**
   * Adds a command. The leader validates the input with `schema` before it appends the command to
   * the log. Every node then runs `handler`, which may modify `state` in place.
   *
   * `Date`, `Math.random` and the global `crypto` return the same values on every node. The handler
   * must use no other source of data, such as a file or the time zone.
   *
   * If the handler throws, its changes are discarded and the client receives a `HandlerError`.
   */
  command<Name extends string, Input, Output, Result>(
    name: Name,
    schema: StandardSchema<Input, Output>,
    handler: (
      state: State,
      input: Output,
      context: CommandContext<
        Record<Name, (input: Input, options: TimerOptions) => string> & Timers,
        Effects
      >,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, (input: Input, options?: ProposeOptions) => Promise<Result>> & Client,
    Record<Name, (input: Input) => Uint8Array> & Encoders,
    Record<Name, (input: Input, options: TimerOptions) => string> & Timers,
    Effects
  >;

  /** Adds a query that takes no input. */
  query<Name extends string, Result>(
    name: Name,
    handler: (
      state: State,
      context: Versioned<QueryContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, {
      (options?: QueryOptions): Promise<Result>;
      /** Returns the current result, and then each changed result. */
      readonly subscribe: (options?: SubscribeOptions) => LiveQuery<Result>;
    }> & Client,
    Record<Name, () => Uint8Array> & Encoders,
    Timers,
    Effects
  >;
  /** Adds a query. One node runs `handler`. An attempt to modify `state` fails the query. */
  query<Name extends string, Input, Output, Result>(
    name: Name,
    schema: StandardSchema<Input, Output>,
    handler: (
      state: State,
      input: Output,
      context: Versioned<QueryContext> & HandlerContext,
    ) => HandlerResult<Result>,
    options?: OperationOptions,
  ): StateMachineDefinition<
    State,
    Record<Name, {
      (input: Input, options?: QueryOptions): Promise<Result>;
      /** Returns the current result, and then each changed result. */
      readonly subscribe: (input: Input, options?: SubscribeOptions) => LiveQuery<Result>;
    }> & Client,
    Record<Name, (input: Input) => Uint8Array> & Encoders,
    Timers,
    Effects
  >;

  /**
   * Adds an effect: an async function that a command can request. The leader calls `run` after that
   * command is committed, and retries until it succeeds or throws an error with `permanent: true`.
   *
   * An effect runs at least once. Use `context.id` to let its receiver detect a repeat.
   */
  effect<Name extends string, Input, Output, Result>(
    name: Name,
    schema: StandardSchema<Input, Output>,
    run: (input: Output, context: EffectContext) => Result,
    options?: EffectOptions<
      State,
      EffectOutcome<Output, Awaited<Result>>,
      CommandContext<Timers, Record<Name, (input: Input) => string> & Effects>
    >,
  ): StateMachineDefinition<
    State,
    Client,
    Encoders,
    Timers,
    Record<Name, {
      (input: Input): string;
      /** Phantom field for the type of a test's replacement; never set. */
      readonly "~run"?: (
        input: Output,
        context: EffectContext,
      ) => [Awaited<Result>] extends [void] ? unknown : Awaited<Result> | Promise<Awaited<Result>>;
    }> & (Name extends keyof Effects ? Omit<Effects, Name> : Effects)
  >;

  /**
   * Starts the next version. `migrate` runs on every node when the version becomes active. It
   * returns the new state, or nothing if the state keeps its type.
   *
   * The operations above this call stay active until you define their names again. Do that for each
   * operation that uses a part of the state that `migrate` changes.
   */
  version<Next extends object | void = void>(
    version: MachineVersion,
    migrate?: (state: State, context: CommandContext<Timers, Effects>) => HandlerResult<Next>,
  ): StateMachineDefinition<Next extends object ? Next : State, Client, Encoders, Timers, Effects>;

  /**
   * Returns a new state machine in the initial state. Each node needs its own. Its `state` property
   * returns a copy of the whole state, for tests.
   */
  readonly create: () => StateMachine & { readonly state: State };

  /**
   * Returns an object with one method for each command and query.
   *
   * @param cluster A `Raft` node, a `RaftClient` or a `Session`.
   */
  client(cluster: Proposer): Client;

  /** One function for each command and query, which returns its bytes. The simulator takes these. */
  readonly encode: Encoders;

  /** Phantom field for type inference; never set. */
  readonly "~effects"?: Effects;
}
