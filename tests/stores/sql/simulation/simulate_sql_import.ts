/**
 * Imports databases with the CLI's own upload, while nodes crash, replies are lost, and chunks and
 * proposals take effect late. A second importer and a writer interrupt the uploads. Every change on
 * every node must leave one whole file, and every reported outcome must be true. A quarter of the
 * runs import files of twelve chunks onto failing disks, so that several chunks are in flight.
 */
import { getUint32, putUint32 } from "../../../../src/base/bytes.ts";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { ByteSource } from "../../../../src/core/state_machine/byte_source.ts";
import {
  type LeaderHost,
  START_SERVICE,
} from "../../../../src/core/state_machine/leader_service.ts";
import { streamChunkCopies } from "../../../../src/core/state_machine/machine_reuse.ts";
import type { PersistentContext } from "../../../../src/core/state_machine/persistent_state_machine.ts";
import type { ApplyContext } from "../../../../src/core/state_machine/state_machine.ts";
import { createCallSender, deliverCall } from "../../../../src/server/sql/send_call.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { emptyDatabase } from "../../../../src/stores/sql/pages/database_header.ts";
import { decodePartHeader, type PartHeader } from "../../../../src/stores/sql/pages/page_change.ts";
import type { PageFiles } from "../../../../src/stores/sql/pages/page_files.ts";
import { wasApplied } from "../../../../src/stores/sql/pages/page_machine.ts";
import {
  decodeFailure,
  decodeImport,
  encodeImport,
} from "../../../../src/stores/sql/protocol/sql_call.ts";
import {
  DEFAULT_SQL_LIMITS,
  IMPORT_CHUNK_BYTES,
  PAGE_BYTES,
} from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { sqlFailure } from "../../../../src/cli/commands/sql/sql_failure.ts";
import { uploadDatabase } from "../../../../src/cli/commands/sql/database/upload_database.ts";
import { CommandFailure } from "../../../../src/cli/errors/exit_codes.ts";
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
import type { FaultKind } from "../../../../src/tools/simulator/faults/fault_table.ts";
import { simulate } from "../../../../src/tools/simulator/simulation.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { FailingDisk } from "./failing_disk.ts";
import { PageCheck } from "../../../../src/stores/sql/pages/page_check.ts";
import { simulatedPageCheck } from "./simulated_page_check.ts";
import { LateEffects } from "./late_effects.ts";
import { pipelineOf, StandIn } from "./stand_in.ts";

const KINDS: readonly FaultKind[] = ["kill", "power_loss", "deposed_leader", "leadership_transfer"];
const CHUNK_PAGES = IMPORT_CHUNK_BYTES / PAGE_BYTES;

interface Variant {
  readonly pageCount: number;
  /** Divides the rate of lost replies and of other clients, so that a large import can finish. */
  readonly calmness: number;
  readonly hasFailingDisks: boolean;
}

const SMALL: Variant = { pageCount: 3 * CHUNK_PAGES + 3, calmness: 1, hasFailingDisks: false };
const LARGE: Variant = { pageCount: 11 * CHUNK_PAGES + 3, calmness: 4, hasFailingDisks: true };

/** One page in each half of a chunk holds the number of its file. The writer changes none of them. */
function markedPagesOf(pageCount: number): number[] {
  const length = Math.ceil(pageCount / (CHUNK_PAGES / 2));
  return Array.from({ length }, (_, half) => 3 + half * CHUNK_PAGES / 2);
}

export function simulateSqlImport(seed: number): ReturnType<typeof simulate> {
  const options = { seed, nodeCount: 3, witness: seed % 5 === 0, durationMs: 20_000, kinds: KINDS };
  const variant = seed % 4 === 3 ? LARGE : SMALL;
  return simulate(options, { drain, subject: (found) => importSubject(variant, found) });
}

function importSubject(variant: Variant, found: (error: unknown) => void): SimulationSubject {
  let context: SubjectContext;
  const checker = new ImportChecker(markedPagesOf(variant.pageCount), found);
  return {
    olderChance: 0,
    begin: (given) => void (context = given),
    // Frequent faults can prevent every import, so the clients continue after the faults.
    unfinished: () => checker.reported.values().some(Boolean) ? null : "no import has succeeded",
    hire: (options) => new Importers(options, checker, context, variant),
    createMachine: (id) => {
      const node = context.cluster.nodes[id - 1]!;
      const runtime = node.machine.runtime!;
      const strikes = () => runtime.random.uint32() % (12 * variant.calmness) === 0;
      const late = new LateEffects(() => strikes() && !context.isCalm());
      const disk = new FailingDisk(node, context);
      if (variant.hasFailingDisks) disk.failRandomly();
      const standIn = new StandIn(runtime);
      standIn.onDamage = (reason) => disk.checkDamageReport(reason, found);
      return new class extends SqlWithKeys {
        override pageCheck = id === 1 ? new PageCheck() : simulatedPageCheck();
        // Otherwise no import would be large enough to postpone a snapshot.
        override pendingChangeBytesMin = id % 2 === 0 ? IMPORT_CHUNK_BYTES : Infinity;
        override apply(command: Uint8Array, entry: ApplyContext) {
          const result = super.apply(command, entry);
          const header = decodePartHeader(command);
          if (header !== null && wasApplied(result)) checker.applied(header, this.files);
          return result;
        }
        override async openFiles(files: PersistentContext) {
          const mark = await super.openFiles(files);
          // Otherwise these files would hardly start a sync of the journal.
          if (variant.hasFailingDisks) this.files.syncs.journal.syncBytes = IMPORT_CHUNK_BYTES;
          return mark;
        }
        override [START_SERVICE](host: LeaderHost) {
          return super[START_SERVICE]({ ...host, propose: late.delayProposals(host) });
        }
      }(standIn.start, DEFAULT_SQL_LIMITS);
    },
  };
}

class ImportChecker {
  readonly markedPages: number[];
  readonly found: (error: unknown) => void;
  /** Whether each file was imported, as reported to its client. Unknown outcomes are missing. */
  readonly reported = new Map<number, boolean>();
  readonly #importedFiles = new Set<number>();
  /** By the id of the change: the version that it replaces, and the number of its applied parts. */
  readonly #changes = new Map<number, { version: number; parts: number }>();

  constructor(markedPages: number[], found: (error: unknown) => void) {
    this.markedPages = markedPages;
    this.found = found;
  }

  applied({ changeId, version, part, pageCount }: PartHeader, files: PageFiles): void {
    const change = this.#changes.get(changeId) ?? { version, parts: 0 };
    this.#changes.set(changeId, { version, parts: Math.max(change.parts, part + 1) });
    if (change.version !== version) this.#violate("an import has continued after another write");
    if (pageCount === 0) return;
    const marks = this.markedPages.map((number) => getUint32(files.read(number), 0));
    if (new Set(marks).size > 1) this.#violate(`the database mixes the files ${marks}`);
    this.#importedFiles.add(marks[0]!);
  }

  acknowledged(call: Uint8Array): void {
    const { importId, firstPage } = decodeImport(call)!;
    const appliedPages = (this.#changes.get(importId)?.parts ?? 0) * CHUNK_PAGES;
    if (firstPage > appliedPages) this.#violate("an acknowledged chunk was never applied");
  }

  checkAtEnd(): void {
    for (const [file, isImported] of this.reported) {
      if (this.#importedFiles.has(file) === isImported) continue;
      throw new PropertyViolation("Imports", `the reported outcome of file ${file} is wrong`);
    }
  }

  #violate(message: string): void {
    this.found(new PropertyViolation("Imports", message));
  }
}

class Importers implements Workload {
  readonly options: WorkloadOptions;
  readonly checker: ImportChecker;
  readonly context: SubjectContext;
  readonly variant: Variant;
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  #activeCount = 0;
  readonly #history: string[] = [];
  readonly #prober: Worker;

  constructor(
    options: WorkloadOptions,
    checker: ImportChecker,
    context: SubjectContext,
    variant: Variant,
  ) {
    this.options = options;
    this.checker = checker;
    this.context = context;
    this.variant = variant;
    const { calmness } = variant;
    this.#prober = spawnWorker("prober", options);
    Promise.all([
      this.#repeat("importer", 500 * calmness, (worker) => this.#import(worker)),
      this.#repeat("second-importer", 3_000 * calmness, (worker) => this.#import(worker)),
      this.#repeat("half-chunks", 10_000 * calmness, (worker) => this.#importInHalfChunks(worker)),
      this.#repeat("writer", 5_000 * calmness, write),
    ]).catch(options.found);
  }

  get idle() {
    return this.#activeCount === 0;
  }

  probe(served: () => void): void {
    write(this.#prober).then(async (isDone) => {
      if (isDone) return served();
      await pauseRandomly(this.#prober, 100);
      this.probe(served);
    }).catch(this.options.found);
  }

  check(): number {
    this.checker.checkAtEnd();
    return 0;
  }

  lastOperations(): string[] {
    return this.#history.slice(-20);
  }

  async #repeat(name: string, pauseMsMax: number, work: (worker: Worker) => Promise<unknown>) {
    const worker = spawnWorker(name, this.options);
    for (;;) {
      await pauseRandomly(worker, pauseMsMax);
      if (this.stopping) return;
      this.#activeCount += 1;
      await work(worker);
      this.#activeCount -= 1;
    }
  }

  async #import(worker: Worker): Promise<void> {
    const file = ++this.calledCount;
    const { pageCount } = this.variant;
    try {
      await uploadDatabase(new ByteSource(streamChunkCopies([bytesOf(file, pageCount)])), {
        runtime: worker.runtime,
        pageCount,
        replaces: true,
        send: (call) => this.#sendUnreliably(worker, call),
        progress: () => {},
      });
      this.answeredCount += 1;
      this.checker.reported.set(file, true);
      this.#history.push(`file ${file}: imported`);
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      if (error.applied === "no") this.checker.reported.set(file, false);
      this.#history.push(`file ${file}: ${error.message}`);
    }
  }

  async #sendUnreliably(worker: Worker, call: Uint8Array): Promise<Uint8Array> {
    const { prng, runtime: { clock } } = worker;
    if (prng.chance(0.2 / this.variant.calmness) && !this.context.isCalm()) {
      // The chunk arrives before its repetition, at the same time, or later.
      const delayMs = prng.pick([0, 0, 500, 1_500]);
      sleep(clock, delayMs).then(() => send(worker, call)).catch(this.options.found);
      throw sqlFailure({ code: "OUTCOME_UNKNOWN", message: "The reply was lost" });
    }
    const reply = await send(worker, call);
    const failure = decodeFailure(reply);
    if (failure !== null) throw sqlFailure(failure);
    this.checker.acknowledged(call);
    return reply;
  }

  /** The page numbers of this client's chunks do not determine the numbers of its parts. */
  async #importInHalfChunks(worker: Worker): Promise<void> {
    const { pageCount } = this.variant;
    const bytes = bytesOf(++this.calledCount, pageCount);
    const upload = { importId: worker.runtime.random.uint32(), pageCount, replaces: true };
    for (let at = 0; at < bytes.length; at += IMPORT_CHUNK_BYTES / 2) {
      const pages = bytes.subarray(at, at + IMPORT_CHUNK_BYTES / 2);
      // The client ignores failures, so each later chunk tests the leader too.
      await send(worker, encodeImport({ ...upload, firstPage: 1 + at / PAGE_BYTES, pages }));
    }
  }
}

function bytesOf(file: number, pageCount: number): Uint8Array {
  const bytes = new Uint8Array(pageCount * PAGE_BYTES);
  bytes.set(emptyDatabase());
  for (const number of markedPagesOf(pageCount)) putUint32(bytes, (number - 1) * PAGE_BYTES, file);
  return bytes;
}

function send({ client }: Worker, call: Uint8Array): Promise<Uint8Array> {
  return deliverCall(createCallSender(client, {}), call);
}

async function write(worker: Worker): Promise<boolean> {
  return decodeFailure(await send(worker, pipelineOf(["INSERT 1", "close"]))) === null;
}
