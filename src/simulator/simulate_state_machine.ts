/**
 * The trial of a state machine of your own in whole clusters on virtual time, with crashes,
 * partitions and failing disks, each cluster from one seed.
 *
 * @module
 */
import { checkBytes, checkNumber } from "../checks.ts";
import { detectMicrotaskDrain } from "../runtime/detect.ts";
import type { StateMachine } from "../state_machine/state_machine.ts";
import {
  hire,
  pause,
  proposeUntilKnown,
  type SimulationSubject,
  type Worker,
  type Workload,
  type WorkloadOptions,
} from "./clients/workload.ts";
import { isExpected } from "./expected_error.ts";
import type { FaultKind } from "./faults/fault_table.ts";
import { checkTrial } from "./machine_checks.ts";
import { MachineWatch, type ModelMachine } from "./machine_watch.ts";
import type { Prng } from "./prng.ts";
import type { SimulationFailure, SimulationOptions } from "./simulation_report.ts";
import { runSeed, summarize } from "./simulation_series.ts";

const SEEDS_DEFAULT = 10;
const DURATION_MS_DEFAULT = 10_000;
const CLIENTS_DEFAULT = 3;
const SHRINK_RUNS_MAX = 20;
const PAUSE_MS_MAX = 100;
const RETRIES_MAX = 2;
const QUERY_CHANCE = 0.2;
const LINES_SHOWN = 20;

/** What {@linkcode simulateStateMachine} is given: the same as `stateMachineContract`, and more. */
export interface StateMachineSimulationOptions<Machine extends StateMachine = StateMachine> {
  /** Makes a machine in its first state. */
  readonly createMachine: () => Machine;
  /** Makes a command that a client may send, by what it draws from `prng` and nothing else. */
  readonly createCommand: (prng: Prng) => Uint8Array;
  /** Queries whose answers together show the state. */
  readonly queries: readonly Uint8Array[];
  /**
   * Throws where a state may not be as it is: an invariant. Called with the machines of all nodes,
   * after each entry and each snapshot that they restore.
   */
  readonly check?: (machine: Machine) => void;
  /**
   * Makes what says how the answers have to be: another machine that does the same in a way that is
   * easily seen to be right. A machine of `createMachine` that is never crashed unless given.
   */
  readonly createModel?: () => ModelMachine;
  /** The first seed, 1 unless given: everything that happens follows from it. */
  readonly seed?: number;
  /** How many seeds are run, one after the other; 10 unless given. */
  readonly seeds?: number;
  /** The virtual milliseconds with clients and faults in each run; 10,000 unless given. */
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
  const { seed: first = 1, seeds = SEEDS_DEFAULT, durationMs = DURATION_MS_DEFAULT } = options;
  const { clientCount = CLIENTS_DEFAULT, nodeCount, kinds, faults } = options;
  checkTrial(options);
  checkNumber("seed", first, { min: 0, isInteger: true });
  checkNumber("seeds", seeds, { min: 1, isInteger: true });
  const given = Object.entries({ nodeCount, kinds, faults }).filter(([, value]) =>
    value !== undefined
  );
  const drain = await detectMicrotaskDrain();
  const results = [];
  for (let seed = first; seed < first + seeds; seed += 1) {
    const run = { seed, durationMs, clientCount, ...Object.fromEntries(given) };
    const subject = (found: (error: unknown) => void) => new MachineSubject(options, found);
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
  return { seeds: summary.seeds, operations: summary.operations, faults: summary.faults };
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
      `To run it again, add to the options of simulateStateMachine: ${again.join(", ")}`,
      "",
      "What happened:",
      ...fields.timeline.slice(-LINES_SHOWN).map(({ atMs, text }) =>
        `${atMs.toFixed(0).padStart(8)} ms  ${text}`
      ),
      "",
      "The last entries, and how they are answered:",
      ...fields.operations.map((line) => `  ${line}`),
    ];
    super(lines.join("\n"), { cause: fields.cause });
    this.replay = replay;
  }
}

/** One run: machines that are watched, and clients that know nothing of what they send. */
class MachineSubject<Machine extends StateMachine> implements SimulationSubject {
  readonly createMachine: SimulationSubject["createMachine"];
  readonly hire: SimulationSubject["hire"];

  constructor(
    options: StateMachineSimulationOptions<Machine>,
    found: (error: unknown) => void,
  ) {
    const { createMachine, createModel = createMachine, check = () => {}, queries } = options;
    const watch = new MachineWatch({ createMachine, createModel, check, queries, found });
    this.createMachine = (id) => watch.create(id);
    this.hire = (workload) => new MachineClients(options, workload, watch.lines);
  }
}

type Operations = Pick<StateMachineSimulationOptions, "createCommand" | "queries">;

/** Clients that send commands and queries. What they are answered the nodes are watched for. */
class MachineClients implements Workload {
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  readonly #operations: Operations;
  readonly #options: WorkloadOptions;
  readonly #lines: readonly string[];
  #working: number;

  constructor(operations: Operations, options: WorkloadOptions, lines: readonly string[]) {
    this.#operations = operations;
    this.#options = options;
    this.#lines = lines;
    this.#working = options.clientCount;
    for (let number = 1; number <= options.clientCount; number += 1) {
      this.#work(hire(`client-${number}`, options)).catch(options.found);
    }
  }

  get idle(): boolean {
    return this.#working === 0;
  }

  probe(served: () => void): void {
    const worker = hire("client-probe", this.#options);
    const write = async (): Promise<void> => {
      while (!await this.#propose(worker));
      served();
      worker.client.close();
    };
    write().catch(this.#options.found);
  }

  check(): number {
    return 0;
  }

  lastOperations(): string[] {
    return this.#lines.slice(-LINES_SHOWN);
  }

  async #work(worker: Worker): Promise<void> {
    while (!this.stopping) {
      if (worker.prng.chance(QUERY_CHANCE)) await this.#query(worker);
      else await this.#propose(worker);
      await pause(worker, PAUSE_MS_MAX);
    }
    worker.client.close();
    this.#working -= 1;
  }

  async #propose(worker: Worker): Promise<boolean> {
    this.calledCount += 1;
    const command = this.#operations.createCommand(worker.prng);
    checkBytes("a command of createCommand", command);
    const retries = worker.prng.range(0, RETRIES_MAX);
    const { observations } = this.#options;
    const outcome = await proposeUntilKnown(worker, command, {
      ...{ retries, observations, label: "a command" },
    });
    if (typeof outcome === "string") return false;
    this.answeredCount += 1;
    return true;
  }

  async #query({ prng, client }: Worker): Promise<void> {
    const { queries } = this.#operations;
    if (queries.length === 0) return;
    this.calledCount += 1;
    try {
      await client.query(prng.pick(queries));
      this.answeredCount += 1;
    } catch (error) {
      if (!isExpected(error)) throw error;
    }
  }
}
