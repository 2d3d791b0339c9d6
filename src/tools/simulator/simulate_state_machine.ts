/**
 * Tests an application's state machine in simulated clusters, with crashes, network partitions and
 * disk failures.
 */
import { checkNumber, checkObject, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import {
  detectMicrotaskDrain,
  detectRuntime,
  detectTemporaryFiles,
} from "../../adapters/detect.ts";
import type { EffectFunctions } from "../../core/state_machine/machine_agenda.ts";
import { isPersistent } from "../../core/state_machine/persistent_state_machine.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { TemporaryMachines } from "../temporary_machines.ts";
import type { FaultKind } from "./faults/fault_table.ts";
import { checkMachineTest } from "./machine_checks.ts";
import { LINES_SHOWN, machineSubject, type MachineTest } from "./machine_subject.ts";
import type { ModelMachine } from "./checked_run.ts";
import type { Prng } from "./prng.ts";
import { type Release, releasesOf } from "./releases.ts";
import type { SimulationFailure, SimulationOptions } from "./simulation_report.ts";
import { runSeed, type SeedResult, summarize } from "./simulation_series.ts";
import { agendaOf } from "../../core/state_machine/store_adapter.ts";

const SEEDS_DEFAULT = 10;
const DURATION_MS_DEFAULT = 10_000;
const CLIENTS_DEFAULT = 3;
const SHRINK_RUNS_MAX = 20;

/**
 * Options for {@linkcode simulateStateMachine}. They extend the options of `stateMachineContract`.
 */
export interface StateMachineSimulationOptions<
  Machine extends StateMachine = StateMachine,
  Effects = unknown,
> {
  /** Creates a state machine in its initial state. */
  readonly createMachine: (() => Machine) & { readonly "~effects"?: Effects };
  /**
   * Replacements for the effects of a typed state machine. Its own functions never run, so an effect
   * without a replacement stays pending. A replacement must not wait for real time or I/O.
   */
  readonly effects?: NoInfer<
    {
      readonly [Name in keyof Effects]?: Effects[Name] extends { readonly "~run"?: infer Run } ? Run
        : never;
    }
  >;
  /**
   * Factories for the releases before `createMachine`, oldest first. Each cluster starts with the
   * first release. The later ones are deployed node by node while faults are injected, with and
   * without version holds and rollbacks.
   */
  readonly earlierReleases?: readonly (() => StateMachine)[];
  /**
   * Set this if the new release fixes an exception in an earlier release. An earlier release may
   * then throw, and its node stays stuck until it gets the fix. Default: false, so every exception
   * fails the simulation.
   */
  readonly mendsThrows?: boolean;
  /**
   * Creates a command for a client to send. Use `prng` as the only source of variation.
   *
   * A command is also sent before the version that it requires is active: through the `client` of a
   * node that supports the version and, if the earlier releases reject it, by external clients.
   */
  readonly createCommand: (prng: Prng) => Uint8Array;
  /** Queries whose results together reveal the state. They are used to compare the nodes. */
  readonly queries: readonly Uint8Array[];
  /**
   * Throws if the state violates one of your invariants. It is called on every node that runs the
   * `createMachine` release, after each applied entry and each restored snapshot.
   */
  readonly check?: (machine: Machine) => void;
  /**
   * Creates the reference model: a simple second implementation that defines the expected results.
   * Default: an instance of your state machine that never crashes, from the earliest release that
   * supports the active version. If you use timers or effects, the model must be a typed state machine
   * that requests the same ones.
   */
  readonly createModel?: () => ModelMachine;
  /** The first seed. Default: 1. */
  readonly seed?: number;
  /** The number of consecutive seeds to run. Default: 10. */
  readonly seeds?: number;
  /**
   * How long clients and faults are active in each run, in virtual milliseconds. Releases that are
   * not deployed by then are deployed without faults. Default: 10,000, multiplied by the number of
   * `earlierReleases` if there are several.
   */
  readonly durationMs?: number;
  /** The number of nodes in each cluster. Default: chosen by the seed. */
  readonly nodeCount?: number;
  /** The number of clients that send commands. Default: 3. */
  readonly clientCount?: number;
  /** The kinds of faults to inject, from `faultKinds`. Default: chosen by the seed. */
  readonly kinds?: readonly FaultKind[];
  /**
   * Injects only the faults with these sequence numbers. A failure message lists the numbers that
   * reproduce it. Default: all faults.
   */
  readonly faults?: readonly number[];
}

/** Statistics of a successful {@linkcode simulateStateMachine} call. */
export interface StateMachineSimulationReport {
  /** The number of seeds that were run. */
  readonly seeds: number;
  /** The number of commands and queries that clients sent. */
  readonly operations: number;
  /** The number of injected faults, by kind. */
  readonly faults: Readonly<Record<string, number>>;
  /**
   * How often each rollout event occurred, such as `straight_up` (direct upgrade), `held_and_back`
   * (hold, then rollback), `held_and_released` (hold, then upgrade), `back_too_late` (rollback
   * after the upgrade) and `rules_deleted` (old version dropped). Present only with
   * `earlierReleases`.
   */
  readonly rollouts?: Readonly<Record<string, number>>;
}

/**
 * Runs your state machine in simulated clusters, while clients send commands and faults are
 * injected. After each command, every node must return the same command result and query results as
 * a state machine that applies the whole log and never crashes.
 *
 * @throws {StateMachineSimulationError} If a seed fails. The error contains the first failing seed,
 *   a timeline, and the options that reproduce the smallest failing run.
 * @throws {InvalidRequestError} If an option is invalid.
 * @example
 * ```ts
 * import { KeyValueStore } from "raft";
 * import { simulateStateMachine } from "raft/testing";
 *
 * await simulateStateMachine({
 *   createMachine: () => new KeyValueStore(),
 *   createCommand: (prng) => prng.fill(new Uint8Array(prng.range(0, 20))),
 *   queries: [new Uint8Array(0)],
 *   seeds: 1,
 *   durationMs: 1_000,
 * });
 * ```
 */
export async function simulateStateMachine<Machine extends StateMachine, Effects = unknown>(
  options: StateMachineSimulationOptions<Machine, Effects>,
): Promise<StateMachineSimulationReport> {
  const { seed: first = 1, seeds = SEEDS_DEFAULT } = options;
  const { clientCount = CLIENTS_DEFAULT, nodeCount, kinds, faults } = options;
  checkMachineTest(options);
  const releases = releasesOf(options);
  const { durationMs = DURATION_MS_DEFAULT * Math.max(1, releases.length - 1) } = options;
  checkNumber("seed", first, { min: 0, isInteger: true });
  checkNumber("seeds", seeds, { min: 1, isInteger: true });
  const given = Object.entries({ nodeCount, kinds, faults }).filter(([, value]) =>
    value !== undefined
  );
  const drain = await detectMicrotaskDrain();
  const files = await detectTemporaryFiles();
  const results: SeedResult[] = [];
  const rollouts: Record<string, number> = {};
  const countEvent = (what: string): void => void (rollouts[what] = (rollouts[what] ?? 0) + 1);
  const test: MachineTest = {
    releases,
    files,
    countEvent,
    effects: checkedEffects(options.effects ?? {}, releases),
    queries: options.queries,
    mendsThrows: options.mendsThrows === true,
    createCommand: (prng) => options.createCommand(prng),
    createModel: options.createModel,
    check: (machine) => options.check?.(machine as Machine),
  };
  const inspectors = new TemporaryMachines(files, detectRuntime);
  await inspectors.closeAfter(async () => {
    for (const { inspector, name } of releases) {
      await inspectors.open(inspector);
      if (!isPersistent(inspector) || inspectors.fileUsers.has(inspector)) continue;
      throw new InvalidRequestError(
        `Cannot simulate ${name}: its openFiles method does not use the simulated disk`,
        { fix: ["access all files through context.files, or use only stateMachineContract"] },
      );
    }
    for (let seed = first; seed < first + seeds; seed += 1) {
      const run = { seed, durationMs, clientCount, ...Object.fromEntries(given) };
      const subject = (found: (error: unknown) => void) => machineSubject(test, found);
      const outcome = await runSeed({
        options: run,
        hooks: { subject, drain },
        shrinkRunsMax: faults === undefined ? SHRINK_RUNS_MAX : 0,
      });
      // The outcome is null only if a hook stops the run.
      const { failure, result } = outcome!;
      if (failure !== null) throw new StateMachineSimulationError(failure);
      results.push(result);
    }
  });
  const summary = summarize(results);
  const report = { seeds: summary.seeds, operations: summary.operations, faults: summary.faults };
  return releases.length === 1 ? report : { ...report, rollouts };
}

/** With a misspelled name, the effect would stay pending and the test would pass. */
function checkedEffects(effects: object, releases: readonly Release[]): EffectFunctions {
  checkObject("effects", effects);
  for (const [name, run] of Object.entries(effects)) {
    if (!releases.some(({ inspector, newest }) => agendaOf(inspector)?.hasEffect(name, newest))) {
      throw invalidArgument("a name in effects", name, "an effect that the state machine defines");
    }
    if (run !== undefined && typeof run !== "function") {
      throw invalidArgument(`effects.${name}`, run, "a function");
    }
  }
  return effects as EffectFunctions;
}

/** Thrown if a state machine behaved incorrectly in a simulated cluster. */
export class StateMachineSimulationError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "StateMachineSimulationError";
  /** The options that reproduce the run. Add them to those that define your state machine. */
  readonly replay: SimulationOptions & { readonly seeds: 1 };

  /** Creates the error from the failure of a simulation run. */
  constructor({ violation, fields }: SimulationFailure) {
    const { seed, ...others } = fields.options;
    const replay = { seed, seeds: 1, ...others } as const;
    const again = Object.entries(replay).map(([name, value]) =>
      `${name}: ${JSON.stringify(value)}`
    );
    const lines = [
      `Seed ${seed}: ${violation}`,
      "",
      `To reproduce this, pass these options to simulateStateMachine: ${again.join(", ")}`,
      "",
      "What happened:",
      ...fields.timeline.slice(-LINES_SHOWN).map(({ atMs, text }) =>
        `${atMs.toFixed(0).padStart(8)} ms  ${text}`
      ),
      "",
      "The last entries, and their results:",
      ...fields.operations.map((line) => `  ${line}`),
    ];
    super(lines.join("\n"), { cause: fields.cause });
    this.replay = replay;
  }
}
