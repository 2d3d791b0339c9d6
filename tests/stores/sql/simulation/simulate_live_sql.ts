/**
 * Runs subscribers to SQL queries in a simulated cluster, with the faults of `simulateSql`, imports
 * and rebuilds of damaged files. A quarter of the runs have a witness, and a third upgrade from
 * format 12. Every version of the database has a different list, so a result shows its version.
 *
 * The stand-in's pages have no cells, so they cause no hints. In half of the runs, each node
 * therefore makes up cells that hint at random queries.
 */
import { joinBytes } from "../../../../src/base/bytes.ts";
import { RaftError, RefusedError } from "../../../../src/base/errors.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { sendCall } from "../../../../src/client/proposer.ts";
import type { PersistentContext } from "../../../../src/core/state_machine/persistent_state_machine.ts";
import type { ApplyContext } from "../../../../src/core/state_machine/state_machine.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { subscribeSql } from "../../../../src/server/sql/subscribe_sql.ts";
import { emptyDatabase } from "../../../../src/stores/sql/pages/database_header.ts";
import { decodeFailure, encodeImport } from "../../../../src/stores/sql/protocol/sql_call.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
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
import { frameFaultKinds } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { drawPlan } from "../../../../src/tools/simulator/simulation_plan.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { leafOf } from "../live/fake_pages.ts";
import { FormatUpgrade } from "./format_upgrade.ts";
import { sqlSubject } from "./simulate_sql.ts";
import { pipelineOf, TRACED_KEY } from "./stand_in.ts";

/** The literals are keys. */
const QUERIES = ["SELECT a = 1 rows", "SELECT a = 2 rows", "SELECT late 30 a = 3 rows"];
const KEYS = [1, 2, 3, TRACED_KEY];
/** The errors of a subscription that found no node in time. */
const START_CODES = ["no_quorum", "unreachable", "overloaded", "too_stale"];
/** The simulated faults include killed requests and processes, and pauses that look like slow runs. */
const INJECTED_FAILURE = /^(KILLED|STATEMENT_TIMEOUT|SQLITE_NOMEM)|too slow/;
const CONVERGENCE_MS = 20_000;

/** The version of the database for each committed list. */
type Versions = Map<string, number>;
/**
 * One change can contain several transactions, and a read on the leader can run between them. The
 * lists of those transactions get fractional versions that are this far apart.
 */
const VERSION_STEP = 1 / 64;

export function simulateLiveSql(seed: number): ReturnType<typeof simulate> {
  const options = { seed, durationMs: 12_000, nodeCount: 3, witness: seed % 4 === 0 };
  // This is independent of the choices of a witness and an upgrade.
  const hasHints = seed % 8 < 4;
  const kinds = drawPlan(seed, options).faults.kinds.filter((kind) =>
    !frameFaultKinds.includes(kind)
  );
  const subject = (found: (error: unknown) => void): SimulationSubject => {
    let context: SubjectContext;
    const upgrade = new FormatUpgrade(() => context);
    const versions: Versions = new Map([["", 0]]);
    const classOf = (id: number) => recordingClass(id, context, { versions, hasHints });
    const sql = sqlSubject({ pagesMax: 6, isPrompt: false, classOf }, found);
    return {
      ...sql,
      ...seed % 3 === 0 && {
        olderChance: 0.7,
        olderFormatMin: 12,
        upgradeAtMs: 3_000,
        unfinished: () => upgrade.unfinished(),
      },
      begin: (given) => sql.begin!(context = given),
      hire: (options) => new Subscribers(options, versions),
    };
  };
  return simulate({ ...options, kinds }, { drain, subject });
}

function recordingClass(
  id: number,
  context: SubjectContext,
  { versions, hasHints }: { versions: Versions; hasHints: boolean },
): typeof SqlWithKeys {
  const { clock, random } = context.cluster.nodes[id - 1]!.machine.runtime!;
  return class extends SqlWithKeys {
    override apply(command: Uint8Array, entry: ApplyContext): Uint8Array {
      const version = this.databaseVersion;
      if (hasHints) {
        this.onPagePatched?.(
          leafOf([]),
          leafOf(KEYS.filter(() => random.uint32() % 3 === 0)),
        );
      }
      const result = super.apply(command, entry);
      if (this.databaseVersion === version) return result;
      const [, length, ...numbers] = new Uint32Array(this.files.read(2).slice().buffer);
      // Each transaction appends one number, or replaces the list with one number.
      for (let count = 1; count <= length!; count += 1) {
        const list = numbers.slice(0, count).join();
        if (versions.has(list)) continue;
        versions.set(list, this.databaseVersion - (length! - count) * VERSION_STEP);
      }
      return result;
    }

    override openFiles(files: PersistentContext): Promise<Uint8Array | null> {
      const damage = () => context.isCalm() || files.reportDamage(new Error("Simulated damage"));
      clock.setTimer(damage, 1_000 + random.uint32() % 40_000);
      return super.openFiles(files);
    }
  };
}

function importOf(number: number): Uint8Array {
  const pages = joinBytes([emptyDatabase(), new Uint8Array(PAGE_BYTES)]);
  pages.set(new Uint8Array(Uint32Array.of(0, 1, number).buffer), PAGE_BYTES);
  return encodeImport({ importId: number, firstPage: 1, pageCount: 2, replaces: true, pages });
}

class Subscribers implements Workload {
  readonly options: WorkloadOptions;
  readonly versions: Versions;
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  idle = false;
  #lastNumber = 0;
  /** The version of the last result of each lasting subscriber. */
  readonly #seen = new Map<string, number>();
  readonly #prober: Worker;

  constructor(options: WorkloadOptions, versions: Versions) {
    this.options = options;
    this.versions = versions;
    this.#prober = spawnWorker("prober", options);
    this.#keepWriting(spawnWorker("writer", options)).catch(options.found);
    for (let number = 0; number < 6; number += 1) {
      const worker = spawnWorker(`subscriber-${number}`, options);
      this.#keepSubscribing(worker, number < 4).catch(options.found);
    }
  }

  get #latestVersion(): number {
    return Math.max(...this.versions.values());
  }

  probe(served: () => void): void {
    this.#write(this.#prober).then(async (isDone) => {
      if (isDone) return served();
      await pauseRandomly(this.#prober, 100);
      this.probe(served);
    }).catch(this.options.found);
  }

  check(): number {
    return 0;
  }

  lastOperations(): string[] {
    return [...this.#seen].map(([name, version]) => `${name} has version ${version}`);
  }

  #write({ client, prng }: Worker): Promise<boolean> {
    const number = ++this.#lastNumber;
    const call = prng.chance(0.1) ? importOf(number) : pipelineOf([`INSERT ${number}`, "close"]);
    return client[sendCall](call, {}).then((reply) => decodeFailure(reply) === null, () => false);
  }

  async #keepWriting(worker: Worker): Promise<void> {
    while (!this.stopping) {
      await this.#write(worker);
      await pauseRandomly(worker, worker.prng.pick([10, 300]));
    }
    await this.#awaitFinalState(worker);
    // The second commit often arrives during the runs that the first one has caused.
    for (let round = 0; round < 3; round += 1) {
      await pauseRandomly(worker, 1_000);
      await this.#write(worker);
      await this.#write(worker);
      await this.#awaitFinalState(worker);
    }
    this.idle = true;
  }

  async #awaitFinalState({ runtime: { clock } }: Worker): Promise<void> {
    const endMs = clock.nowMs() + CONVERGENCE_MS;
    while (Math.min(...this.#seen.values()) < this.#latestVersion) {
      if (clock.nowMs() > endMs) {
        throw new PropertyViolation(
          "Live SQL",
          `a subscriber missed version ${this.#latestVersion}`,
        );
      }
      await sleep(clock, 50);
    }
  }

  /** A subscriber that does not last leaves after each first result. */
  async #keepSubscribing(worker: Worker, lasts: boolean): Promise<void> {
    if (lasts) this.#seen.set(worker.name, -1);
    while (lasts ? !this.idle : !this.stopping) {
      await this.#subscribe(worker, lasts);
      await pauseRandomly(worker, 300);
    }
  }

  async #subscribe({ name, client, prng }: Worker, lasts: boolean): Promise<void> {
    const consistency = prng.pick(["stale", "linearizable"] as const);
    let versionMin = consistency === "stale" ? 0 : this.#latestVersion;
    let hasStarted = false;
    this.calledCount += 1;
    try {
      for await (const { rows } of subscribeSql(client, prng.pick(QUERIES), { consistency })) {
        const version = this.versions.get(rows.join());
        if (version === undefined || version < versionMin) {
          const message = `${name} received version ${version}, but needs at least ${versionMin}`;
          throw new PropertyViolation("Live SQL", message);
        }
        versionMin = version + VERSION_STEP;
        hasStarted = true;
        this.answeredCount += 1;
        if (!lasts) return;
        this.#seen.set(name, version);
      }
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      const needsUpgrade = error instanceof RefusedError && error.lacks === "upgrade";
      const failedToStart = !hasStarted && (needsUpgrade || START_CODES.includes(error.code));
      if (!failedToStart && !INJECTED_FAILURE.test(error.message)) throw error;
    }
  }
}
