/**
 * Runs a typed state machine on virtual time, with the runners of timers and effects that a leader
 * uses.
 *
 * @module
 */
import { checkNumber, invalidArgument } from "../../base/checks.ts";
import type { StateMachineDefinition } from "../../stores/typed/definition.ts";
import { HandlerError } from "../../stores/typed/messages.ts";
import { checkOptionNames } from "../../stores/typed/operations.ts";
import type { AgendaHost } from "../../stores/typed/leader/agenda_host.ts";
import { EffectRunner } from "../../stores/typed/leader/effect_runner.ts";
import { TimerRunner } from "../../stores/typed/leader/timer_runner.ts";
import {
  EFFECT_BLOCKED,
  type EffectContext,
  type EffectFunctions,
} from "../../core/state_machine/machine_agenda.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { Prng } from "../simulator/prng.ts";
import { WALL_START_MS } from "../simulator/world/simulated_clock.ts";
import { TestReplica } from "./test_replica.ts";
import { agendaOf } from "../../core/state_machine/store_adapter.ts";

/** The real time after which an effect counts as hanging, and virtual time continues. */
const EFFECT_WAIT_MS = 1_000;
/** Enough promise steps for the runners to process the end of an attempt or of a proposal. */
const MICROTASK_STEPS = 32;
/** More steps without any virtual time indicate a timer or effect that requests itself forever. */
const INSTANT_STEPS_MAX = 100_000;

/** The options of {@linkcode testStateMachine}. */
export interface StateMachineTestOptions<Effects> {
  /** Replacements for the functions of effects. An effect without a replacement stays pending. */
  readonly effects?: {
    readonly [Name in keyof Effects]?: Effects[Name] extends { readonly "~run"?: infer Run } ? Run
      : never;
  };
  /** The date at the start. Default: 2026-01-01T00:00:00Z. */
  readonly now?: Date | number;
  /** Determines all random values and ids. Default: 1. */
  readonly seed?: number | string;
}

/** A state machine on virtual time. See {@linkcode testStateMachine}. */
export interface StateMachineTest<State, Client> {
  /** The typed client. Its commands take no virtual time. */
  readonly client: Client;
  /** A copy of the current state. */
  readonly state: State;
  /** The virtual date, in milliseconds since 1970. */
  readonly now: number;
  /**
   * Lets time pass. Timers and effects run only during this call, so use 0 to run those that are
   * due. It rejects with a `HandlerError` if the handler of a timer or of an outcome throws.
   */
  advance(durationMs: number): Promise<void>;
  /** Restores the state from a snapshot, and starts the unfinished effects again. */
  restart(): Promise<void>;
  /** Restarts with the next release of the definition, and upgrades to its newest version. */
  deploy<NextState, NextClient, Encoders, Timers, Effects>(
    next: StateMachineDefinition<NextState, NextClient, Encoders, Timers, Effects>,
    options?: NoInfer<Pick<StateMachineTestOptions<Effects>, "effects">>,
  ): Promise<StateMachineTest<NextState, NextClient>>;
}

type Definition = Pick<StateMachineDefinition<unknown>, "create" | "client">;
type Machine = StateMachine & { readonly state: unknown };

function createMachine(definition: Definition): Machine {
  const machine = definition?.create?.();
  if (machine && agendaOf(machine) !== null) return machine;
  throw invalidArgument("the definition", definition, "the result of defineStateMachine");
}

class MachineTest {
  client: unknown;
  readonly #replica: TestReplica;
  readonly #effectAttempts: Promise<unknown>[] = [];
  readonly #errors: unknown[] = [];
  #definition: Definition;
  #machine: Machine;
  #effects: EffectFunctions;
  #runners: readonly { close(): void }[] = [];

  constructor(definition: Definition, options: StateMachineTestOptions<unknown>) {
    checkOptionNames("testStateMachine", options, ["effects", "now", "seed"]);
    const { effects = {}, now = WALL_START_MS, seed = 1 } = options;
    checkNumber("now", Number(now), { min: 0, isInteger: true });
    this.#definition = definition;
    this.#effects = effects;
    this.#machine = createMachine(definition);
    this.#replica = new TestReplica(this.#machine, Number(now), new Prng(seed));
    this.#restartRunners();
  }

  get state(): unknown {
    return this.#machine.state;
  }

  get now(): number {
    return this.#replica.dateMs;
  }

  readonly advance = async (durationMs: number): Promise<void> => {
    checkNumber("the duration", durationMs, { min: 0, isInteger: true });
    const { clock } = this.#replica;
    const endMs = clock.nowMs() + durationMs;
    for (let instantSteps = 0; instantSteps < INSTANT_STEPS_MAX; instantSteps += 1) {
      await this.#awaitEffectAttempts();
      if (this.#errors.length > 0) throw this.#errors.splice(0)[0];
      const beforeMs = clock.nowMs();
      if (!clock.step(endMs)) return;
      if (clock.nowMs() > beforeMs) instantSteps = 0;
    }
    throw new Error("Cannot advance: timers or effects keep requesting others without any delay");
  };

  readonly restart = async (): Promise<void> => void await this.deploy(this.#definition);

  readonly deploy = async (next: Definition, { effects = {} } = {}): Promise<this> => {
    const machine = createMachine(next);
    await this.#replica.migrateTo(machine);
    this.#definition = next;
    this.#machine = machine;
    this.#effects = { ...this.#effects, ...effects };
    this.#restartRunners();
    return this;
  };

  #restartRunners(): void {
    for (const runner of this.#runners) runner.close();
    const replica = this.#replica;
    const agenda = agendaOf(this.#machine)!;
    const tracked = Object.entries(this.#effects).map(([name, run]) => [
      name,
      run && ((input: never, context: EffectContext): unknown => {
        const attempt = Promise.resolve(run(input, context));
        this.#effectAttempts.push(attempt);
        return attempt;
      }),
    ]);
    agenda.replaceEffects(Object.fromEntries(tracked));
    const host: AgendaHost = {
      agenda,
      clock: replica.clock,
      isDrill: false,
      pausesEffects: false,
      dateCheckMs: Infinity,
      logTimeMs: () => replica.logTimeMs,
      version: () => replica.gate.activeVersion.version,
      jitter: () => 0,
      propose: async (command) => {
        const error = agenda.errorInResult((await replica.propose(command)).result);
        if (error !== null) this.#errors.push(new HandlerError(error));
        return true;
      },
      deferDetached: (callback) => replica.clock.defer(callback),
      effectFailed: (_message, _reason, thrown) => {
        const { name, code } = Object(thrown);
        if (name === "AssertionError" || code === EFFECT_BLOCKED) this.#errors.push(thrown);
      },
    };
    const timers = new TimerRunner(host);
    this.#runners = [timers, new EffectRunner(host)];
    replica.onApplied = () => timers.update();
    timers.update();
    this.client = this.#definition.client(replica);
  }

  /** Waits for the new attempts, so that an effect with real I/O takes no virtual time. */
  async #awaitEffectAttempts(): Promise<void> {
    if (this.#effectAttempts.length > 0) {
      let timer: ReturnType<typeof setTimeout> | undefined;
      const expired = new Promise((resolve) => timer = setTimeout(resolve, EFFECT_WAIT_MS));
      await Promise.race([Promise.allSettled(this.#effectAttempts.splice(0)), expired]);
      clearTimeout(timer);
    }
    for (let step = 0; step < MICROTASK_STEPS; step += 1) await null;
  }
}

/**
 * Runs a typed state machine on virtual time, without a cluster. It never calls the effect functions
 * of the definition. `advance` waits up to one real second for each call of a replacement, and
 * rejects if the replacement throws an `AssertionError`.
 *
 * Each handler that can change the state runs twice. If the runs differ, its command fails with the
 * handler code `not_deterministic`.
 *
 * The other testing tools treat timers and effects as follows:
 *
 * - `simulateStateMachine` also takes `effects`, but a replacement must not wait for real time or
 *   I/O. A run lasts about 10 virtual seconds, so raise `durationMs` to reach later timers.
 * - The contract tests advance the date by about a year, and report effects as failed.
 * - A rehearsal replays the recorded timers and outcomes. It then fires up to 10,000 pending timers,
 *   and reports a fault if one fails only with the new release.
 *
 * @example
 * ```ts
 * import { defineStateMachine } from "raft";
 * import { testStateMachine } from "raft/testing";
 *
 * const alarm = defineStateMachine({ isRinging: false })
 *   .command("ring", (state) => state.isRinging = true)
 *   .command("set", (_, { schedule }) => schedule.ring({ afterMs: 60_000 }));
 *
 * const test = testStateMachine(alarm);
 * await test.client.set();
 * await test.advance(60_000);
 * console.log(test.state.isRinging); // true
 * ```
 */
export function testStateMachine<State, Client, Encoders, Timers, Effects>(
  definition: StateMachineDefinition<State, Client, Encoders, Timers, Effects>,
  options: NoInfer<StateMachineTestOptions<Effects>> = {},
): StateMachineTest<State, Client> {
  return new MachineTest(definition, options) as unknown as StateMachineTest<State, Client>;
}
