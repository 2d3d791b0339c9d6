/**
 * The node's side of the _page check_, by which SQLite verifies every page that it reads
 * (protocol/block_checksums.ts).
 *
 * Each time that the node opens the database in SQLite, it creates new tables. The self-test of the
 * first process then decides whether the check is _active_ until the database closes. All later
 * processes follow that decision, because one writer without the check would cause false alarms.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import { parseShortage } from "../../../adapters/process/memory_shortage.ts";
import {
  blockChecksum,
  type ChecksumTables,
  type PageCheckSettings,
  SELF_TEST_INDEX,
} from "../protocol/block_checksums.ts";
import { BUS_ERROR } from "../protocol/sql_process.ts";

export class PageCheck {
  /** Why the latest attempt to use the check has failed. Null if none has failed. */
  missingReason: string | null = null;
  /** True if the latest self-test has passed. Unlike `isActive`, it outlasts the open database. */
  hasPassed = false;
  readonly #createTables: (() => ChecksumTables) | null;
  #tables: ChecksumTables | null = null;
  #isActive = false;
  #hasCrashed = false;

  /** `createTables` throws if the platform cannot share memory with a process. */
  constructor(createTables: (() => ChecksumTables) | null = null) {
    this.#createTables = createTables;
    // The status can then name a missing check before SQLite has ever run.
    this.open();
    this.close();
  }

  /** True if all processes of the open database verify their pages. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Null if a new process must not check its pages. */
  get settings(): PageCheckSettings | null {
    return this.#tables && { tables: this.#tables, isRequired: this.#isActive };
  }

  /** Call it before the flush that precedes the first task of SQLite. */
  open(): void {
    this.close();
    if (this.#hasCrashed) return;
    if (this.#createTables === null) return this.#giveUp("the store has no tables of checksums");
    try {
      this.#tables = this.#createTables();
    } catch (error) {
      this.#giveUp(errorMessage(error));
    }
  }

  /** Frees the tables. */
  close(): void {
    this.#tables?.database.close();
    this.#tables?.wal.close();
    this.#tables = null;
    this.#isActive = false;
  }

  /** Call it for each report of a process. Only the first one has an effect. */
  onReport(checksPages: boolean): void {
    if (this.#isActive || this.#tables === null) return;
    if (!checksPages) return this.#giveUp("SQLite did not pass the self-test of the check");
    this.#isActive = this.hasPassed = true;
    this.missingReason = null;
  }

  /** If the self-test crashes SQLite, later processes omit it. Otherwise no process would start. */
  onUnexpectedExit(reason: string): void {
    if (this.#isActive || this.#tables?.database.get(SELF_TEST_INDEX) !== 1) return;
    const lacksResources = ["SIGKILL", BUS_ERROR].includes(reason) || parseShortage(reason);
    if (lacksResources) return;
    this.#hasCrashed = true;
    this.#giveUp(`the self-test of the check has crashed SQLite: ${reason}`);
  }

  /** The node has written the database file. `checksums` has all its pages, indexed by number. */
  onDatabaseWritten(checksums: Uint32Array): void {
    this.#tables?.database.set(1, checksums.subarray(1));
  }

  /** The node has written consecutive blocks of the WAL. */
  onWalWritten(firstIndex: number, blocks: readonly Uint8Array[]): void {
    if (this.#tables === null) return;
    const checksums = Uint32Array.from(
      blocks,
      (bytes, at) => blockChecksum(firstIndex + at, bytes),
    );
    this.#tables.wal.set(firstIndex, checksums);
  }

  #giveUp(reason: string): void {
    this.close();
    this.missingReason = reason;
    this.hasPassed = false;
  }
}
