/** Fails the write-backs of a simulated server's files, and checks what its disk then holds. */
import { pageChecksum } from "../../../../src/stores/sql/pages/page_change.ts";
import { decodeRecord } from "../../../../src/stores/sql/pages/page_state.ts";
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import type { SubjectContext } from "../../../../src/tools/simulator/clients/workload.ts";
import type { SimulatedNode } from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";

const CODES = ["EIO", "ENOSPC", "EDQUOT"];
const SQL_FILES = ["database", "journal", "database-wal", "database-shm"];

/** The nodes on which a write-back of a file that SQLite reads has failed, in any of their runs. */
const nodesWithFailures = new WeakSet<SimulatedNode>();

const sqlPathOf = ({ dataPath }: SimulatedNode, name: string): string =>
  `${dataPath}/machine_state/files/${name}`;

/** Its faults last until the node's process ends, or the simulation's faults end. */
export class FailingDisk {
  readonly node: SimulatedNode;
  readonly context: SubjectContext;
  readonly #runtime;

  constructor(node: SimulatedNode, context: SubjectContext) {
    this.node = node;
    this.context = context;
    this.#runtime = node.machine.runtime!;
  }

  /** Fails a write-back of one of the SQL store's files. */
  fail(name: string): void {
    this.#failPath(sqlPathOf(this.node, name));
  }

  /** Fails a few syncs of any file, and a few background writes of the SQL store's files. */
  failRandomly(): void {
    this.#beforeEachSync((path) => {
      // The log is synced for every write, and the database file only for a flush.
      const oneIn = path.includes("/machine_state/") ? 60 : 2_000;
      if (this.#draw(oneIn) === 0) this.#failPath(path);
    });
    const failInBackground = (): void => {
      if (this.#draw(30) === 0) this.fail(SQL_FILES[this.#draw(SQL_FILES.length)]!);
      this.#runtime.clock.setTimer(failInBackground, 500);
    };
    failInBackground();
  }

  /** Fails some syncs of a file just before the writes end at `endMs`, and then its write-back. */
  failBefore(endMs: number, name: string): void {
    const { scheduler } = this.context.world;
    if (scheduler.nowMs > endMs) return;
    this.#beforeEachSync((path) => {
      const isNearEnd = Math.abs(endMs - scheduler.nowMs) < 1_000;
      if (isNearEnd && path.endsWith(`/${name}`) && this.#draw(4) === 0) this.#failPath(path);
    });
    this.#runtime.clock.setTimer(() => this.fail(name), endMs + 1_000 - scheduler.nowMs);
  }

  /** The page check may reject a block only on a disk that has lost a write. */
  checkDamageReport(reason: string, found: (error: unknown) => void): void {
    if (nodesWithFailures.has(this.node)) return;
    found(new PropertyViolation("Durability", `node ${this.node.id} has a false alarm: ${reason}`));
  }

  #failPath(path: string): void {
    if (this.context.isCalm()) return;
    if (path.includes("/database")) nodesWithFailures.add(this.node);
    const code = CODES[this.#draw(CODES.length)]!;
    this.context.timeline.add(`a write-back of ${path} on node ${this.node.id} fails with ${code}`);
    this.node.machine.disk.failWriteBack(path, code);
  }

  #beforeEachSync(listener: (path: string) => void): void {
    const { files } = this.#runtime;
    const open = files.open.bind(files);
    files.open = async (path, mode, options) => {
      const file = await open(path, mode, options);
      const sync = file.sync.bind(file);
      file.sync = (done) => {
        listener(path);
        sync(done);
      };
      return file;
    };
  }

  #draw(count: number): number {
    return this.#runtime.random.uint32() % count;
  }
}

/**
 * Checks that the disk has every journal slot that the record names. Clients cannot see a lost
 * slot, because the node detects it by its checksum.
 */
export function checkSavedJournal(node: SimulatedNode, found: (error: unknown) => void): void {
  const { disk } = node.machine;
  const record = disk.content(sqlPathOf(node, "record"));
  const journal = disk.durableContent(sqlPathOf(node, "journal"));
  // An installed snapshot can delete the files during a save.
  if (record === null || journal === null) return;
  const { dirtyPages, stagedPages } = decodeRecord(record).state;
  for (const pages of [dirtyPages, stagedPages]) {
    pages.forEach(({ checksum, content }, number) => {
      const at = (content as number) * PAGE_BYTES;
      if (pageChecksum(number, journal.subarray(at, at + PAGE_BYTES)) === checksum) return;
      const message = `the record of node ${node.id} names page ${number}, which its disk lacks`;
      found(new PropertyViolation("Durability", message));
    });
  }
}
