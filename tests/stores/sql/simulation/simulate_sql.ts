/**
 * Runs the SQL store in a simulated cluster, with a stand-in for SQLite. In addition to the usual
 * faults, clients disconnect, requests, forwarding nodes and child processes are killed, and
 * proposals and calls take effect after they were reported as lost. Write-backs of any file fail.
 * A third of the runs upgrade from format 12. Half of the runs have the page check.
 */
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import {
  type LeaderHost,
  START_SERVICE,
} from "../../../../src/core/state_machine/leader_service.ts";
import {
  encodeOperatorCall,
  type OperatorCall,
} from "../../../../src/wire/messages/operator_call.ts";
import { PageCheck } from "../../../../src/stores/sql/pages/page_check.ts";
import { SQL_ROUTES } from "../../../../src/server/gateways/api/sql_requests.ts";
import { serveHrana } from "../../../../src/server/sql/hrana_routes.ts";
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
import {
  type FaultKind,
  frameFaultKinds,
} from "../../../../src/tools/simulator/faults/fault_table.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { ClientStream } from "./client_stream.ts";
import { Departures } from "./departures.ts";
import { checkSavedJournal, FailingDisk } from "./failing_disk.ts";
import { LateEffects } from "./late_effects.ts";
import { ListChecker } from "./list_checker.ts";
import { ReceiptChecker } from "./receipt_checker.ts";
import { simulatedPageCheck } from "./simulated_page_check.ts";
import { StandIn } from "./stand_in.ts";
import { Transports } from "./transports.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";

/**
 * With these faults, the leader must notice at once that a caller has gone. The only exception is a
 * leadership transfer that also isolates the leader, which `Departures` observes.
 */
const PROMPT_KINDS: readonly FaultKind[] = ["kill", "leadership_transfer", "graceful_stop"];

/**
 * A phase in which clients only read. It follows the failed write-back of one file. Further writes
 * or faults would replace the lost pages before any statement reads them.
 */
interface QuietPhase {
  readonly fromMs: number;
  readonly failingFile: string;
  /** If true, overlapping read-only transactions block the checkpoints before the phase. */
  readonly blocksCheckpoints?: boolean;
}

interface Variant {
  readonly pagesMax: number;
  /** True if the run has only `PROMPT_KINDS`, and checks the deadlines of `Departures`. */
  readonly isPrompt: boolean;
  readonly quiet?: QuietPhase;
  /** Returns the class of the state machine for one start of a node. */
  readonly classOf?: (id: number) => typeof SqlWithKeys;
}

/** A change of this size has eleven parts, which fill the window of the committer. */
const WINDOW_PAGES = 2_600;

/** Changes of several parts are slow to simulate, so most runs use a small WAL instead. */
function pagesMaxOf(seed: number): number {
  if (seed % 20 === 2) return WINDOW_PAGES;
  return seed % 4 === 0 ? 270 : 6;
}

export function simulateSql(seed: number): ReturnType<typeof simulate> {
  const variant = { pagesMax: pagesMaxOf(seed), isPrompt: seed % 4 === 1 };
  const durationMs = variant.pagesMax === WINDOW_PAGES ? 6_000 : 12_000;
  const options = { seed, durationMs, clientCount: 4, witness: seed % 5 === 0 };
  // Calls have no request ids. They rely on TCP to deliver each frame once and in order.
  const kinds = drawPlan(seed, options).faults.kinds.filter((kind) =>
    !frameFaultKinds.includes(kind)
  );
  const faults = variant.isPrompt ? { kinds: PROMPT_KINDS, nodeCount: 3 } : { kinds };
  const upgrade = seed % 3 === 0 && { olderChance: 0.7, olderFormatMin: 12, upgradeAtMs: 3_000 };
  const subject = (found: (error: unknown) => void) => ({
    ...sqlSubject(variant, found),
    ...upgrade,
  });
  return simulate({ ...options, ...faults }, { drain, subject });
}

const DISK_FAULTS: readonly Omit<QuietPhase, "fromMs">[] = [
  { failingFile: "database", blocksCheckpoints: true },
  { failingFile: "database" },
  { failingFile: "journal" },
  { failingFile: "database-wal" },
  { failingFile: "database-shm" },
];

/**
 * Runs long enough for the periodic sync of the WAL, and for the eviction of pages whose failed
 * write-back no sync has reported.
 */
export function simulateSqlDisks(seed: number): ReturnType<typeof simulate> {
  const quiet = { fromMs: 5_000, ...DISK_FAULTS[seed % DISK_FAULTS.length]! };
  const options = { seed, durationMs: 40_000, clientCount: 4, nodeCount: seed % 3 === 0 ? 1 : 3 };
  const subject = (found: (error: unknown) => void) =>
    sqlSubject({ pagesMax: 6, isPrompt: false, quiet }, found);
  return simulate({ ...options, faults: [] }, { drain, subject });
}

export function sqlSubject(
  { pagesMax, isPrompt, quiet, classOf = () => SqlWithKeys }: Variant,
  found: (error: unknown) => void,
): SimulationSubject {
  const transactionBytes = 3 * pagesMax * 4096;
  // A statement without a caller is stopped after a second, which needs a longer timeout.
  const statementTimeoutMs = isPrompt ? 2_000 : 700;
  const limits = { statementTimeoutMs, idleTimeoutMs: 300, transactionBytes };
  let context: SubjectContext;
  const departures = new Departures(() => context.world.scheduler.nowMs, found);
  const receipts = new ReceiptChecker(found);
  return {
    olderChance: 0,
    answersApi: true,
    begin: (given) => {
      context = given;
      departures.observeCuts(given.world.network);
    },
    hire: (options) => {
      const crashKinds = isPrompt ? ["kill"] as const : ["kill", "power_loss"] as const;
      const transports = new Transports(context, departures, crashKinds);
      const slowMs = 0.9 * statementTimeoutMs;
      return new ListClients(options, transports, { pagesMax, slowMs, quiet });
    },
    createMachine: (id) => {
      const node = context.cluster.nodes[id - 1]!;
      const runtime = node.machine.runtime!;
      const strikes = (oneIn: number) =>
        runtime.random.uint32() % oneIn === 0 && !context.isCalm() && quiet === undefined;
      const standIn = new StandIn(runtime);
      const killSome = () => {
        for (const process of standIn.processes) if (strikes(20)) process.kill();
        runtime.clock.setTimer(killSome, 250);
      };
      killSome();
      const disk = new FailingDisk(node, context);
      // Some runs have only syncs, as on Node, and the others detect a failure before each reply.
      node.machine.disk.faults.lacksWriteBackWatch = context.world.prng.fork("watch").chance(0.5);
      if (quiet !== undefined) disk.failBefore(quiet.fromMs, quiet.failingFile);
      else if (!isPrompt) disk.failRandomly();
      standIn.losesWrite = (pageCount) => {
        // Large transactions are rare, so they need a higher rate.
        const isLost = !isPrompt && strikes(pageCount > 256 ? 4 : 200);
        if (isLost) disk.fail("database-wal");
        return isLost;
      };
      standIn.onDamage = (reason) => disk.checkDamageReport(reason, found);
      const checksPages = context.world.prng.fork("page check").chance(0.5);
      const lateEffects = new LateEffects(strikes);
      return new class extends classOf(id) {
        override pageCheck = checksPages ? simulatedPageCheck() : new PageCheck();
        readonly [SQL_ROUTES] = serveHrana;
        // Otherwise no change would be large enough to postpone a snapshot.
        override pendingChangeBytesMin = id % 2 === 0 ? 1024 * 1024 : Infinity;
        override readonly changeListeners: SqlWithKeys["changeListeners"] = new Set([
          () => receipts.changed(this),
        ]);
        override async saveState(mark: Uint8Array) {
          // Otherwise only a journal of more than 32 MiB would be compacted.
          if (id % 2 === 1) this.files.journal.slotsKept = 4;
          await super.saveState(mark);
          checkSavedJournal(node, found);
        }
        override [START_SERVICE](host: LeaderHost) {
          const propose = lateEffects.delayProposals(host);
          const service = super[START_SERVICE]({ ...host, propose });
          const serve = service.call.bind(service);
          service.call = async (body, caller) => {
            receipts.called(body);
            const reply = await serve(body, caller);
            receipts.replied(body, reply);
            return reply;
          };
          if (!isPrompt) service.call = lateEffects.delayCalls(host, service.call);
          const operate = (call: OperatorCall) =>
            service.call(encodeOperatorCall(call), { name: "", may: "operate" });
          const killRequests = async (): Promise<void> => {
            for (;;) {
              await sleep(runtime.clock, 100);
              const reply = await operate({ action: "list_sql" }).catch(() => null);
              if (reply === null) return;
              for (const { id } of JSON.parse(new TextDecoder().decode(reply)).items) {
                if (strikes(20)) operate({ action: "kill_sql", id }).catch(host.stopIfAssertion);
              }
            }
          };
          void killRequests();
          return service;
        }
      }(isPrompt ? departures.observe(standIn.start) : standIn.start, limits);
    },
  };
}

interface Client {
  readonly worker: Worker;
  readonly stream: ClientStream;
  readonly isHttp: boolean;
}

/** The requests of one unit of work. Each request is a list of statements. */
type Script = readonly (readonly string[])[];

/** Each client keeps its stream until a script closes it, as a driver keeps its connection. */
class ListClients implements Workload {
  readonly options: WorkloadOptions;
  readonly transports: Transports;
  readonly sizes: { pagesMax: number; slowMs: number; quiet: QuietPhase | undefined };
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  #activeCount = 0;
  #lastNumber = 0;
  #lastRequestId = 0;
  readonly #checker = new ListChecker();
  readonly #history: string[] = [];
  readonly #prober: Worker;

  constructor(
    options: WorkloadOptions,
    transports: Transports,
    sizes: { pagesMax: number; slowMs: number; quiet: QuietPhase | undefined },
  ) {
    this.options = options;
    this.transports = transports;
    this.sizes = sizes;
    this.#prober = spawnWorker("sql-prober", options);
    for (let number = 1; number <= options.clientCount; number += 1) {
      this.#work(spawnWorker(`sql-client-${number}`, options), number).catch(options.found);
    }
  }

  get idle() {
    return this.#activeCount === 0;
  }

  probe(served: () => void): void {
    const client = { worker: this.#prober, stream: new ClientStream(this.#checker), isHttp: false };
    this.#run(client, [[`INSERT ${++this.#lastNumber}`, "close"]]).then(async (isDone) => {
      if (isDone) return served();
      await pauseRandomly(this.#prober, 100);
      this.probe(served);
    }).catch(this.options.found);
  }

  check(): number {
    this.#checker.checkAtEnd();
    return 0;
  }

  lastOperations(): string[] {
    return this.#history.slice(-20);
  }

  async #work(worker: Worker, number: number): Promise<void> {
    const { prng } = worker;
    const { pagesMax, slowMs, quiet } = this.sizes;
    const insert = () =>
      `INSERT ${++this.#lastNumber}${prng.chance(0.2) ? ` ${prng.pick([1, pagesMax])}` : ""}`;
    const usual: (() => Script)[] = [
      () => [[insert(), "close"]],
      () => [[insert()]],
      () => [["SELECT", "close"]],
      () => [[insert(), insert(), "close"]],
      () => [["BEGIN", "SELECT"], [insert()], [insert()], ["COMMIT", "close"]],
      () => [["BEGIN"], [insert()], [insert(), insert()], ["COMMIT"]],
      () => [["SELECT"], ["BEGIN", insert()], ["COMMIT"], ["close"]],
      () => [["BEGIN TRANSACTION READONLY"], ["SELECT", "close"]],
      () => [["BEGIN TRANSACTION READONLY"], ["SELECT", "COMMIT", insert()]],
    ];
    const rare: (() => Script)[] = [
      () => [["SELECT forever", "close"]],
      () => [[insert(), "SELECT forever", "close"]],
      () => [[insert(), `SELECT slow ${slowMs}`]],
      () => [["BEGIN"]],
      () => [["BEGIN", insert()], ["INSERT OR ROLLBACK"], [insert()], ["COMMIT"]],
      () => [["BEGIN", insert()], ["INSERT OR ROLLBACK", insert()], ["COMMIT"]],
    ];
    const msUntilQuiet = () => (quiet?.fromMs ?? Infinity) - this.options.world.scheduler.nowMs;
    const nextScript = (): Script => {
      if (msUntilQuiet() <= 0) return [["SELECT", "close"]];
      if (quiet?.blocksCheckpoints && number <= 2) {
        return [["BEGIN TRANSACTION READONLY"], [`SELECT slow ${slowMs}`], ["COMMIT", "close"]];
      }
      // A checkpoint copies only the pages that have not changed since the readers began.
      if (quiet?.blocksCheckpoints && msUntilQuiet() < 2_000) {
        return Array.from({ length: 4 }, () => [`INSERT ${++this.#lastNumber}`]);
      }
      return prng.pick(prng.chance(0.05) ? rare : usual)();
    };
    const client = { worker, stream: new ClientStream(this.#checker), isHttp: number > 1 };
    this.#activeCount += 1;
    while (!this.stopping) {
      await this.#run(client, nextScript());
      if (client.stream.isInTransaction) client.stream.abandon();
      await pauseRandomly(worker, msUntilQuiet() <= 0 ? 2_000 : 250);
    }
    this.#activeCount -= 1;
  }

  /**
   * Returns false if a request has failed. The client then either rolls back, or ignores the error
   * and sends the rest of the script.
   */
  async #run(client: Client, script: Script): Promise<boolean> {
    const lengthAtStart = this.#checker.length;
    const ignoresErrors = client.worker.prng.chance(0.5);
    let hasFailed = false;
    this.calledCount += 1;
    for (const statements of script) {
      const { code, hasLeft } = await this.#send(client, statements, lengthAtStart);
      if (hasLeft) return false;
      hasFailed ||= code !== null;
      if (!hasFailed || ignoresErrors) continue;
      if (client.stream.isInTransaction) await this.#send(client, ["ROLLBACK"], lengthAtStart);
      return false;
    }
    if (!hasFailed) this.answeredCount += 1;
    return !hasFailed;
  }

  async #send(
    { worker, stream, isHttp }: Client,
    statements: readonly string[],
    lengthMin: number,
  ): Promise<{ code: string | null; hasLeft: boolean }> {
    const request = { id: ++this.#lastRequestId, baton: stream.baton, statements };
    const exchange = isHttp
      ? await this.transports.sendOverHttp(worker, request)
      : await this.transports.sendNatively(worker, request);
    const { reply, hasLeft } = exchange;
    const codes = reply?.results?.map(({ error }) => error?.code ?? "ok").join("; ");
    this.#history.push(
      `${Math.round(this.options.world.scheduler.nowMs)} ${worker.name}, request ${request.id}: ` +
        `${statements.join("; ")}: ${reply?.code ?? codes ?? "no response"}`,
    );
    return { code: stream.receive(statements, exchange, lengthMin), hasLeft };
  }
}
