/**
 * Combines the page machine of every server with the SQL service of the leader, and limits its size.
 *
 * @module
 */
import { formatSize } from "../../core/config/units.ts";
import {
  type LeaderHost,
  type ServedMachine,
  START_SERVICE,
} from "../../core/state_machine/leader_service.ts";
import type { Note } from "../../core/wire/messages/note_codes.ts";
import { SqlService } from "./leader/sql_service.ts";
import { freePageCount } from "./pages/database_header.ts";
import { PageMachine } from "./pages/page_machine.ts";
import { PAGE_BYTES, type SqlLimits } from "./protocol/sql_limits.ts";
import type { StartSqlProcess } from "./protocol/sql_process.ts";
import { BUILT_IN, type BuiltInParts, DEFAULT_PARTS } from "../../core/state_machine/store.ts";

/** docs/internals/sql.md explains how these two values divide the disk. */
const DISK_PER_DATABASE = 3.5;
const RESERVE_BYTES = 128 * 1024 * 1024;

function partsOf(machine: SqlMachine): BuiltInParts {
  const snapshots = {
    ...DEFAULT_PARTS.snapshots,
    get snapshotBytes() {
      return machine.snapshotBytes;
    },
  };
  const original = { machine, files: machine, snapshots };
  return { kind: "sql", database: machine, calls: machine, original };
}

export class SqlMachine extends PageMachine implements ServedMachine {
  [BUILT_IN]: BuiltInParts = partsOf(this);
  readonly #startProcess: StartSqlProcess;
  readonly limits: SqlLimits;
  /** The largest database that the disk of this server, and the disks of a quorum, can hold. */
  #capacity = { own: Infinity, quorum: Infinity };
  #disk = { free: Infinity, largest: 0 };

  constructor(startProcess: StartSqlProcess, limits: SqlLimits) {
    super();
    this.#startProcess = startProcess;
    this.limits = limits;
  }

  get notes(): Note[] {
    const [{ own, quorum }, { maxBytes = Infinity }] = [this.#capacity, this.limits];
    const usedBytes = this.#usedBytes();
    const noteAt = (share: number, bytes: number, code: Note["code"], limit: string): Note[] => {
      if (usedBytes < share * bytes) return [];
      const use = `the database has ${formatSize(usedBytes)}, and ${limit} ${formatSize(bytes)}`;
      const fix = bytes === maxBytes ? "raise the limit" : "enlarge the disk";
      return [{ code, message: `${use}; delete data, or ${fix}` }];
    };
    const full = noteAt(0.99, Math.min(quorum, maxBytes), "store_full", "it cannot grow beyond");
    const near = full.length > 0 ? [] : noteAt(0.8, maxBytes, "store_nearly_full", "its limit is");
    const low = noteAt(0.8, own, "disk_low", "this disk can hold a database of");
    // Other files can fill the disk while the database is small. Warn below 10%, or 1 GiB if less.
    const isFilling = this.#disk.free < Math.min(this.#disk.largest / 10, 2 ** 30);
    const message = `only ${formatSize(this.#disk.free)} of the disk is free`;
    if (isFilling && low.length === 0) low.push({ code: "disk_low", message });
    return [...full, ...near, ...low];
  }

  disksMeasured(ownBytes: number, quorumBytes: number, free?: number | null): Promise<void> {
    this.#disk = { free: free ?? Infinity, largest: Math.max(this.#disk.largest, ownBytes) };
    this.#capacity = { own: capacityOf(ownBytes), quorum: capacityOf(quorumBytes) };
    return this.shrinkFile();
  }

  [START_SERVICE](host: LeaderHost): SqlService {
    const [startProcess, { limits }] = [this.#startProcess, this];
    const pagesMax = (): { database: number; change: number } => {
      const [{ quorum }, { pageCount }] = [this.#capacity, this.files.state];
      const limit = Math.floor(Math.min(quorum, limits.maxBytes ?? Infinity) / PAGE_BYTES);
      const sparePages = Math.max(0, DISK_PER_DATABASE * quorum / PAGE_BYTES - 3 * pageCount);
      return { database: Math.max(limit, pageCount), change: 4096 + sparePages / 4 };
    };
    return new SqlService({ host, machine: this, startProcess, limits, pagesMax });
  }

  /** Later writes reuse the free pages. Returns 0 while the database cannot be read. */
  #usedBytes(): number {
    try {
      return this.databaseBytes - freePageCount(this.files.read(1)) * PAGE_BYTES;
    } catch {
      return 0;
    }
  }
}

function capacityOf(diskBytes: number): number {
  return Math.floor(Math.max(diskBytes - RESERVE_BYTES, diskBytes * 2 / 3) / DISK_PER_DATABASE);
}
