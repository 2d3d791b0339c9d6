/**
 * The trial of a state machine of your own in whole clusters on virtual time, with crashes,
 * partitions and failing disks, each cluster from one seed.
 *
 * @module
 */
import { checkNumber } from "../../base/checks.ts";
import { detectMicrotaskDrain } from "../../base/runtime/detect.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import type { FaultKind } from "./faults/fault_table.ts";
import { checkTrial } from "./machine_checks.ts";
import { LINES_SHOWN, machineSubject, type MachineTrial } from "./machine_subject.ts";
import type { ModelMachine } from "./machine_watch.ts";
import type { Prng } from "./prng.ts";
import { releasesOf } from "./releases.ts";
import type { SimulationFailure, SimulationOptions } from "./simulation_report.ts";
import { runSeed, summarize } from "./simulation_series.ts";

const SEEDS_DEFAULT = 10;
const DURATION_MS_DEFAULT = 10_000;
const CLIENTS_DEFAULT = 3;
const SHRINK_RUNS_MAX = 20;

/** What {@linkcode simulateStateMachine} is given: the same as `stateMachineContract`, and more. */
export interface StateMachineSimulationOptions<Machine extends StateMachine = StateMachine> {
  /** Makes a machine in its first state. */
  readonly createMachine: () => Machine;
  /**
   * Makes the machines of the releases before that of `createMachine`, oldest first. Each cluster
   * begins with the first and gets the others node by node, amid the faults: straight up, with the
   * version held and then back or on, and without older rules once no member needs them.
   */
  readonly earlierReleases?: readonly (() => StateMachine)[];
  /**
   * The new release mends a throw: where an earlier one throws at an entry, its node is stuck until
   * it gets one that does not. Every throw is a fault unless given.
   */
  readonly mendsThrows?: boolean;
  /**
   * Makes a command that a client may send, by what it draws from `prng` and nothing else. One that
   * needs a later version is sent before its time too: by the `client` of a node whose release has
   * that version, and from outside where the earlier releases refuse it.
   */
  readonly createCommand: (prng: Prng) => Uint8Array;
  /** Queries whose answers together show the state. */
  readonly queries: readonly Uint8Array[];
  /**
   * Throws where a state may not be as it is: an invariant. Called with the machines of
   * `createMachine` at all nodes, after each entry and each snapshot that they restore.
   */
  readonly check?: (machine: Machine) => void;
  /**
   * Makes what says how the answers have to be: another machine that does the same in a way that is
   * easily seen to be right. Unless given it is a machine that is never crashed, of the earliest
   * release that has the version in force.
   */
  readonly createModel?: () => ModelMachine;
  /** The first seed, 1 unless given: everything that happens follows from it. */
  readonly seed?: number;
  /** How many seeds are run, one after the other; 10 unless given. */
  readonly seeds?: number;
  /**
   * The virtual milliseconds with clients and faults in each run; unless given 10,000, and that for
   * each of `earlierReleases` where there are several. What is left to deploy then meets no faults.
   */
  readonly durationMs?: number;
  /** How many nodes a cluster has; drawn from the seed unless given. */
  readonly nodeCount?: number;
  /** How many clients send commands; 3 unless given. */
  readonly clientCount?: number;
  /** The kinds of faults that may happen, of `faultKinds`; drawn from the seed unless given. */
  readonly kinds?: readonly FaultKind[];
  /** The numbers of the faults that happen, as a failure names them; all unless given. */
  readonly faults?: readonly number[];
}

/** What was tried. */
export interface StateMachineSimulationReport {
  /** How many clusters. */
  readonly seeds: number;
  /** How many commands and queries clients sent. */
  readonly operations: number;
  /** How often each kind of fault happened. */
  readonly faults: Readonly<Record<string, number>>;
  /**
   * With `earlierReleases`: how often each thing happened on the way through them, such as
   * `straight_up`, `held_and_back`, `held_and_released`, `back_too_late` and `rules_deleted`.
   */
  readonly rollouts?: Readonly<Record<string, number>>;
}

/**
 * Runs clusters whose nodes have your state machine, while clients send commands and things go
 * wrong. Every node must answer each command, and then the queries, as a machine does that applies
 * the whole log and never crashes.
 *
 * @throws {StateMachineSimulationError} With the first seed that shows a fault, what happened, and
 * the options that repeat the smallest such run.
 * @throws {InvalidRequestError} Where an option cannot be meant.
 *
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
export async function simulateStateMachine<Machine extends StateMachine>(
  options: StateMachineSimulationOptions<Machine>,
): Promise<StateMachineSimulationReport> {
  const { seed: first = 1, seeds = SEEDS_DEFAULT } = options;
  const { clientCount = CLIENTS_DEFAULT, nodeCount, kinds, faults } = options;
  checkTrial(options);
  const releases = releasesOf(options);
  const { durationMs = DURATION_MS_DEFAULT * Math.max(1, releases.length - 1) } = options;
  checkNumber("seed", first, { min: 0, isInteger: true });
  checkNumber("seeds", seeds, { min: 1, isInteger: true });
  const given = Object.entries({ nodeCount, kinds, faults }).filter(([, value]) =>
    value !== undefined
  );
  const drain = await detectMicrotaskDrain();
  const results = [];
  const rollouts: Record<string, number> = {};
  const count = (what: string): void => void (rollouts[what] = (rollouts[what] ?? 0) + 1);
  const trial: MachineTrial = {
    releases,
    count,
    queries: options.queries,
    mendsThrows: options.mendsThrows === true,
    createCommand: (prng) => options.createCommand(prng),
    createModel: options.createModel,
    check: (machine) => options.check?.(machine as Machine),
  };
  for (let seed = first; seed < first + seeds; seed += 1) {
    const run = { seed, durationMs, clientCount, ...Object.fromEntries(given) };
    const subject = (found: (error: unknown) => void) => machineSubject(trial, found);
    const outcome = await runSeed({
      options: run,
      hooks: { subject, drain },
      shrinkRunsMax: faults === undefined ? SHRINK_RUNS_MAX : 0,
    });
    // Nothing stops a run early here.
    const { failure, result } = outcome!;
    if (failure !== null) throw new StateMachineSimulationError(failure);
    results.push(result);
  }
  const summary = summarize(results);
  const report = { seeds: summary.seeds, operations: summary.operations, faults: summary.faults };
  return releases.length === 1 ? report : { ...report, rollouts };
}

/** A state machine did something in a simulated cluster that it may not. */
export class StateMachineSimulationError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "StateMachineSimulationError";
  /** The options that repeat the run, beside those that say what the machine is. */
  readonly replay: SimulationOptions & { readonly seeds: 1 };

  /** Creates the error of what a run showed. */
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
