/**
 * Runs the SQL store in a simulated cluster, with a stand-in for SQLite. In addition to the usual
 * faults, child processes are killed, and proposals take effect after they were reported as lost.
 */
import { LeadershipLostError } from "../../../../src/base/errors.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import {
  type LeaderHost,
  START_SERVICE,
} from "../../../../src/core/state_machine/leader_service.ts";
import { createCallSender, deliverCall } from "../../../../src/server/sql/send_call.ts";
import { SqlMachine } from "../../../../src/stores/sql/sql_machine.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import {
  pauseRandomly,
  type SimulationSubject,
  spawnWorker,
  type SubjectContext,
  type Worker,
  type Workload,
  type WorkloadOptions,
} from "../../../../src/tools/simulator/clients/workload.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { frameFaultKinds } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { pipelineOf, replyOf, StandIn } from "./stand_in.ts";

export function simulateSql(seed: number): ReturnType<typeof simulate> {
  // Changes of several entries are slow to simulate, so the other runs use a small WAL instead.
  const pagesMax = seed % 4 === 0 ? 270 : 6;
  const options = { seed, durationMs: 12_000, clientCount: 4, witness: seed % 5 === 0 };
  // Calls have no request ids. They rely on TCP to deliver each frame once and in order.
  const kinds = drawPlan(seed, options).faults.kinds.filter((kind) =>
    !frameFaultKinds.includes(kind)
  );
  return simulate({ ...options, kinds }, { drain, subject: () => sqlSubject(pagesMax) });
}

function sqlSubject(pagesMax: number): SimulationSubject {
  const transactionBytes = 3 * pagesMax * 4096;
  const limits = { statementTimeoutMs: 700, idleTimeoutMs: 300, transactionBytes };
  let context: SubjectContext;
  return {
    olderChance: 0,
    begin: (given) => context = given,
    hire: (options) => new ListClients(options, pagesMax),
    createMachine: (id) => {
      const runtime = context.cluster.nodes[id - 1]!.machine.runtime!;
      const strikes = (oneIn: number) => runtime.random.uint32() % oneIn === 0 && !context.isCalm();
      const standIn = new StandIn(runtime);
      const killSome = () => {
        for (const process of standIn.processes) if (strikes(20)) process.kill();
        runtime.clock.setTimer(killSome, 250);
      };
      killSome();
      const delayed = (host: LeaderHost): LeaderHost["propose"] => (command) => {
        if (!strikes(60)) return host.propose(command);
        const delayMs = runtime.random.uint32() % 1_800;
        sleep(runtime.clock, delayMs).then(() => host.propose(command)).catch(() => {});
        return Promise.reject(new LeadershipLostError("The proposal is delayed"));
      };
      return new class extends SqlMachine {
        override [START_SERVICE](host: LeaderHost) {
          return super[START_SERVICE]({ ...host, propose: delayed(host) });
        }
      }(standIn.start, limits);
    },
  };
}

/** Appends unique numbers to the list. All results must be prefixes of one list that only grows. */
class ListClients implements Workload {
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  #activeCount = 0;
  #lastNumber = 0;
  #longest: number[] = [];
  /** The numbers of the transactions that were reported as rolled back. */
  readonly #rolledBack = new Set<number>();
  readonly #history: string[] = [];
  readonly #prober: Worker;

  constructor(readonly options: WorkloadOptions, readonly pagesMax: number) {
    this.#prober = spawnWorker("prober", options);
    for (let number = 1; number <= options.clientCount; number += 1) {
      this.#work(spawnWorker(`client-${number}`, options)).catch(options.found);
    }
  }

  get idle() {
    return this.#activeCount === 0;
  }

  probe(served: () => void): void {
    this.#send(this.#prober, [[`INSERT ${++this.#lastNumber}`, "close"]]).then(async (isDone) => {
      if (isDone) return served();
      await pauseRandomly(this.#prober, 100);
      this.probe(served);
    }).catch(this.options.found);
  }

  check(): number {
    const ghost = this.#longest.find((number) => this.#rolledBack.has(number));
    if (ghost !== undefined) violate(`${ghost} is committed, but was reported as rolled back`);
    if (new Set(this.#longest).size < this.#longest.length) violate("a request ran twice");
    return 0;
  }

  lastOperations(): string[] {
    return this.#history.slice(-20);
  }

  async #work(worker: Worker): Promise<void> {
    const { prng } = worker;
    const insert = () =>
      `INSERT ${++this.#lastNumber}${prng.chance(0.2) ? ` ${prng.pick([1, this.pagesMax])}` : ""}`;
    const usual = [
      () => [[insert(), "close"]],
      () => [["SELECT", "close"]],
      () => [[insert(), insert(), "close"]],
      () => [["BEGIN", "SELECT"], [insert()], [insert()], ["COMMIT", "close"]],
      () => [["SELECT"], ["BEGIN", insert()], ["COMMIT"], ["close"]],
      () => [["BEGIN TRANSACTION READONLY"], ["SELECT", "close"]],
    ];
    const rare = [
      () => [["SELECT forever", "close"]],
      () => [[insert(), "SELECT forever", "close"]],
      () => [["BEGIN"]],
    ];
    this.#activeCount += 1;
    while (!this.stopping) {
      await this.#send(worker, prng.pick(prng.chance(0.03) ? rare : usual)());
      await pauseRandomly(worker, 250);
    }
    this.#activeCount -= 1;
  }

  /** Sends the requests on one stream. Returns false if one of them failed. */
  async #send({ client, name }: Worker, requests: string[][]): Promise<boolean> {
    const lengthAtStart = this.#longest.length;
    const pending: number[] = [];
    let baton: string | null = null;
    this.calledCount += 1;
    for (const statements of requests) {
      for (const sql of statements) if (sql[0] === "I") pending.push(Number(sql.split(" ")[1]));
      const reply = replyOf(
        await deliverCall(createCallSender(client, {}), pipelineOf(statements, baton)),
      );
      const nowMs = Math.round(this.options.world.scheduler.nowMs);
      this.#history.push(`${nowMs} ${name}: ${statements.join("; ")}: ${reply.code ?? "ok"}`);
      if (reply.code !== undefined) {
        if (reply.code !== "OUTCOME_UNKNOWN") pending.forEach((one) => this.#rolledBack.add(one));
        return false;
      }
      for (const { list, isTorn } of reply.results!) {
        if (isTorn) violate("a read saw a part of a transaction");
        if (list.length < lengthAtStart) violate("a read missed a commit that was already seen");
        if (list.some((number, at) => number !== (this.#longest[at] ?? number))) {
          violate("two results disagree on the committed transactions");
        }
        if (list.length > this.#longest.length) this.#longest = list;
      }
      baton = reply.baton!;
      if (baton?.endsWith(".t")) continue;
      if (pending.splice(0).some((one) => !this.#longest.includes(one))) {
        violate("a commit is lost");
      }
    }
    this.answeredCount += 1;
    return true;
  }
}

function violate(message: string): never {
  throw new PropertyViolation("Linearizability", message);
}
