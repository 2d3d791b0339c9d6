/**
 * Connects a user's state machine to a simulation run. Provides the checked state machines, the
 * rollout of releases, and clients that treat commands as opaque bytes.
 */
import { checkBytes } from "../../base/checks.ts";
import { StateMachineError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import { MACHINE_VERSION_MIN, machineVersionOf } from "../../base/types.ts";
import type { EffectFunctions } from "../../core/state_machine/machine_agenda.ts";
import {
  pauseRandomly,
  proposeUntilKnown,
  type SimulationSubject,
  spawnWorker,
  type SubjectContext,
  type Worker,
  type Workload,
  type WorkloadOptions,
} from "./clients/workload.ts";
import { Rollout } from "./rollout.ts";
import type { SimulatedNode } from "./cluster/simulated_cluster.ts";
import { isExpectedError } from "./expected_error.ts";
import type { CheckerOptions } from "./checked_run.ts";
import { MachineChecker } from "./machine_checker.ts";
import type { Prng } from "./prng.ts";
import { agendaOf } from "../../core/state_machine/store_adapter.ts";

/** Number of recently applied entries that a failure report shows. */
export const LINES_SHOWN = 20;

const PAUSE_MS_MAX = 100;
const RETRIES_MAX = 2;
const QUERY_CHANCE = 0.2;
/** How long timers and effects keep running after the cluster has recovered from the faults. */
const AGENDA_GRACE_MS = 3_000;
const AGENDA_GRACE_ENTRIES_MAX = 1_000;
const AGENDA_POLL_MS = 20;

export interface MachineTest
  extends Omit<CheckerOptions, "onAllowedThrow" | "versionAt" | "onError"> {
  readonly createCommand: (prng: Prng) => Uint8Array;
  readonly effects?: EffectFunctions | undefined;
  /** Increments a named counter of rollout events. */
  readonly countEvent: (what: string) => void;
}

interface Run extends SubjectContext {
  readonly test: MachineTest;
  readonly checker: MachineChecker;
  /** Null if there is only one release. */
  readonly rollout: Rollout | null;
  isAgendaRunning: boolean;
}

/** Returns the subject of a simulation that checks a user's state machine. */
export function machineSubject(
  test: MachineTest,
  onError: (error: unknown) => void,
): SimulationSubject {
  const { releases, countEvent } = test;
  const first = releases[0]!;
  let run: Run;
  let hasThrown = false;
  const checker = new MachineChecker({
    ...test,
    onError,
    onAllowedThrow: (id) => {
      hasThrown = true;
      probeStuckNode(run.cluster.nodes[id - 1]!);
    },
    versionAt: (id, index) => {
      const { configurations } = run.cluster.nodes[id - 1]!.watch;
      const last = configurations.findLast((one) => one.index <= index);
      return last === undefined ? null : machineVersionOf(last.configuration);
    },
  });
  return {
    // Older raft binaries do not support state machine versions or stamps.
    ...(first.newest > MACHINE_VERSION_MIN || checker.usesStamps ? { olderChance: 0 } : {}),
    begin: (ctx) => {
      const rollout = releases.length > 1 ? new Rollout(ctx, test) : null;
      run = { ...ctx, test, checker, rollout, isAgendaRunning: checker.usesStamps };
    },
    prepare: () => checker.openModels(),
    close: () => checker.close(),
    unfinished: () => run.rollout?.pendingStep ?? null,
    createMachine: (id) => {
      const machine = checker.createMachine(id, run.rollout?.recordStart(id).release ?? first);
      limitTimersAndEffects(machine, run);
      return machine;
    },
    effects: test.effects,
    holdsVersion: (id) => run.rollout?.currentProgram(id)?.holdVersion ?? false,
    explains: (id, what) => {
      if (what !== "stuck" && !(what instanceof StateMachineError)) {
        return run.rollout?.isExpectedFailure(id, what) ?? false;
      }
      // `MachineChecker` has already reported any exception that is not allowed.
      if (hasThrown) countEvent(what === "stuck" ? "stuck_alarms" : "stuck_alone");
      return hasThrown;
    },
    hire: (options) => new MachineClients(run, options),
  };
}

/** Stops timers and effects at the end of a run. With a recurring timer, it might never settle. */
function limitTimersAndEffects(machine: object, run: Run): void {
  const agenda = agendaOf(machine);
  if (agenda === null) return;
  const [dateAt, policyOf] = [agenda.dateAt.bind(agenda), agenda.effectPolicy.bind(agenda)];
  agenda.dateAt = (logTimeMs) => run.isAgendaRunning ? dateAt(logTimeMs) : null;
  agenda.effectPolicy = (name, version) => run.isAgendaRunning ? policyOf(name, version) : null;
}

/**
 * Sends requests to a node whose state machine has just thrown. `MachineChecker` reports a defect
 * if the node passes them to the state machine.
 */
function probeStuckNode(node: SimulatedNode): void {
  node.machine.runtime?.process.schedule(() => {
    const raft = node.running?.raft;
    raft?.query(new Uint8Array(0), { consistency: "stale", maxAgeMs: 0 }).catch(() => {});
    raft?.triggerSnapshot().catch(() => {});
  }, 1);
}

/** These clients ignore the results, because `MachineChecker` checks them on the nodes. */
class MachineClients implements Workload {
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  readonly #run: Run;
  readonly #options: WorkloadOptions;
  #activeWorkerCount: number;
  #probeCount = 0;

  constructor(run: Run, options: WorkloadOptions) {
    this.#run = run;
    this.#options = options;
    this.#activeWorkerCount = options.clientCount;
    for (let number = 1; number <= options.clientCount; number += 1) {
      this.#runWorker(spawnWorker(`client-${number}`, options)).catch(options.found);
    }
  }

  get idle(): boolean {
    return this.#activeWorkerCount === 0 && !this.#run.isAgendaRunning;
  }

  probe(served: () => void): void {
    // A run with a witness probes several times, and each host needs its own name.
    const worker = spawnWorker(`client-probe${"+".repeat(this.#probeCount++)}`, this.#options);
    const write = async (): Promise<void> => {
      while (!await this.#propose(worker, this.#drawCommand(worker)));
      served();
      worker.client.close();
      await this.#stopTimersAndEffects(worker);
    };
    write().catch(this.#options.found);
  }

  check(): number {
    return 0;
  }

  lastOperations(): string[] {
    return this.#run.checker.operationLines.slice(-LINES_SHOWN);
  }

  async #stopTimersAndEffects({ runtime: { clock } }: Worker): Promise<void> {
    const run = this.#run;
    const endMs = clock.nowMs() + AGENDA_GRACE_MS;
    const entriesMax = run.checker.operationLines.length + AGENDA_GRACE_ENTRIES_MAX;
    while (run.isAgendaRunning) {
      await sleep(clock, AGENDA_POLL_MS);
      run.isAgendaRunning &&= clock.nowMs() < endMs &&
        run.checker.operationLines.length < entriesMax;
    }
  }

  async #runWorker(worker: Worker): Promise<void> {
    while (!this.stopping) {
      if (worker.prng.chance(QUERY_CHANCE)) await this.#query(worker);
      else await this.#sendCommand(worker, this.#drawCommand(worker));
      await pauseRandomly(worker, PAUSE_MS_MAX);
    }
    worker.client.close();
    this.#activeWorkerCount -= 1;
  }

  #drawCommand({ prng }: Worker): Uint8Array {
    const command = this.#run.test.createCommand(prng);
    checkBytes("a command from createCommand", command);
    return command;
  }

  /**
   * If the command needs a version that is not active yet, it is sent only as a real application
   * may send it: from outside if all older releases reject it, or from inside a node that supports
   * it.
   */
  #sendCommand(worker: Worker, command: Uint8Array): Promise<unknown> | void {
    const { test: { releases, countEvent }, checker, rollout, cluster } = this.#run;
    const needed = releases.at(-1)!.requiredVersion(command);
    if (rollout === null || needed <= checker.version) return this.#propose(worker, command);
    const isRefused = releases.every((one) => one.newest >= needed || one.rejectsCommand(command));
    if (isRefused && worker.prng.chance(0.5)) {
      countEvent("early_commands_from_outside");
      return this.#propose(worker, command);
    }
    const { id, running, machine: { runtime } } = worker.prng.pick(cluster.nodes);
    if (running === null || !runtime || rollout.currentProgram(id)!.release.newest < needed) return;
    countEvent("early_commands_at_nodes");
    // Do not await this proposal, because it never settles if the node's process crashes.
    runtime.process.schedule(() => {
      const inside = { ...worker, runtime, client: running.raft.client };
      this.#propose(inside, command).catch(this.#options.found);
    }, 0);
  }

  async #propose(worker: Worker, command: Uint8Array): Promise<boolean> {
    this.calledCount += 1;
    const retries = worker.prng.range(0, RETRIES_MAX);
    const { observations } = this.#options;
    const outcome = await proposeUntilKnown(worker, command, {
      retries,
      observations,
      label: "a command",
    });
    if (typeof outcome === "string") return false;
    this.answeredCount += 1;
    return true;
  }

  async #query({ prng, client }: Worker): Promise<void> {
    const { queries } = this.#run.test;
    if (queries.length === 0) return;
    this.calledCount += 1;
    try {
      await client.query(prng.pick(queries));
      this.answeredCount += 1;
    } catch (error) {
      if (!isExpectedError(error)) throw error;
    }
  }
}
