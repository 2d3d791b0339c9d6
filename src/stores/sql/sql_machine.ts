/**
 * Combines the page machine of every server with the SQL service of the leader, and limits its size.
 *
 * @module
 */
import { formatSize } from "../../base/text/units.ts";
import {
  type FollowerHost,
  type LeaderHost,
  type ServedMachine,
  START_SERVICE,
} from "../../core/state_machine/leader_service.ts";
import type { NodeStatus } from "../../wire/messages/node_status.ts";
import type { Note } from "../../base/note_codes.ts";
import { FollowerReads } from "./follower/follower_reads.ts";
import { advisedSizeOf, capacityOf, changePagesMax } from "./leader/database_capacity.ts";
import type { SizeLimits } from "./leader/service_parts.ts";
import { SqlService } from "./leader/sql_service.ts";
import { databaseBytes } from "./pages/database_header.ts";
import { PageMachine } from "./pages/page_machine.ts";
import { FULL_SHARE, PAGE_BYTES, type StoreLimits } from "./protocol/sql_limits.ts";
import type { StartSqlProcess } from "./protocol/sql_process.ts";
import {
  BUILT_IN,
  type BuiltInParts,
  DEFAULT_PARTS,
  LIBRARY_COPY,
  PARTS_VERSION,
} from "../../core/state_machine/store.ts";

/** More than ordinary writes leave unflushed between two checkpoints. */
const PENDING_CHANGE_BYTES_MIN = 48 * 1024 * 1024;

function partsOf(machine: SqlMachine): BuiltInParts {
  const snapshots = {
    ...DEFAULT_PARTS.snapshots,
    get snapshotBytes() {
      return machine.snapshotBytes;
    },
  };
  const original = { machine, files: machine, snapshots };
  return {
    kind: "sql",
    version: PARTS_VERSION,
    libraryCopy: LIBRARY_COPY,
    database: machine,
    calls: machine,
    // The leader's service checks a change itself, before it proposes the first part.
    addsData: () => false,
    original,
  };
}

export class SqlMachine extends PageMachine implements ServedMachine {
  [BUILT_IN]: BuiltInParts = partsOf(this);
  readonly #startProcess: StartSqlProcess;
  readonly limits: StoreLimits;
  /** The file names of the extensions that the SQLite processes load. */
  extensionNames: readonly string[] = [];
  /** Staged and unflushed pages of this size postpone automatic snapshots. Tests lower it. */
  pendingChangeBytesMin: number = PENDING_CHANGE_BYTES_MIN;
  /** The disk of this server, and the smallest disk that a quorum needs. */
  #diskBytes = { own: Infinity, quorum: Infinity };
  #disk = { free: Infinity, largest: 0 };

  constructor(startProcess: StartSqlProcess, limits: StoreLimits) {
    super();
    this.#startProcess = startProcess;
    this.limits = limits;
  }

  get statusFields(): Pick<NodeStatus, "sqlExtensions" | "sqlPageCheck"> {
    const { hasPassed, missingReason } = this.pageCheck;
    const isKnown = hasPassed || missingReason !== null;
    return {
      sqlExtensions: { names: this.extensionNames },
      ...isKnown && { sqlPageCheck: { missingReason: missingReason ?? "" } },
    };
  }

  /** The size that an incomplete change will shrink the database to. Its first page records that. */
  get shrinkTargetBytes(): number | null {
    if (!this.hasIncompleteChange) return null;
    const firstPage = this.files.state.stagedPages.get(1);
    if (firstPage === undefined) return null;
    try {
      const bytes = databaseBytes(this.files.readJournal(1, firstPage));
      return bytes > 0 && bytes < this.databaseBytes ? bytes : null;
    } catch {
      return null;
    }
  }

  /** The size of the staged and unflushed pages, or 0 if ordinary writes can explain it. */
  get pendingChangeBytes(): number {
    const areFilesOpen = this.databaseVersion >= 0;
    if (!areFilesOpen) return 0;
    const { stagedPages, dirtyPages } = this.files.state;
    const bytes = (stagedPages.size + dirtyPages.size) * PAGE_BYTES;
    return bytes >= this.pendingChangeBytesMin ? bytes : 0;
  }

  get notes(): Note[] {
    const [{ own, quorum }, { maxBytes = Infinity }] = [this.#diskBytes, this.limits];
    const { usedBytes } = this;
    const noteAt = (from: number, bytes: number, code: Note["code"], limit: string): Note[] => {
      if (usedBytes < from) return [];
      const use = `the database has ${formatSize(usedBytes)}, and ${limit} ${formatSize(bytes)}`;
      const fix = bytes === maxBytes ? "raise the limit" : "enlarge the disk";
      return [{ code, message: `${use}; delete data, or ${fix}` }];
    };
    const bytesMax = Math.min(capacityOf(quorum), maxBytes);
    const full = noteAt(FULL_SHARE * bytesMax, bytesMax, "store_full", "it cannot grow beyond");
    const near = full.length > 0
      ? []
      : noteAt(0.8 * maxBytes, maxBytes, "store_nearly_full", "its limit is");
    const lowBytes = 0.8 * advisedSizeOf(own);
    const low = noteAt(lowBytes, capacityOf(own), "disk_low", "this disk can hold a database of");
    // Other files can fill the disk while the database is small. Warn below 10%, or 1 GiB if less.
    const isFilling = this.#disk.free < Math.min(this.#disk.largest / 10, 2 ** 30);
    const message = `only ${formatSize(this.#disk.free)} of the disk is free`;
    if (isFilling && low.length === 0) low.push({ code: "disk_low", message });
    return [...full, ...near, ...low];
  }

  disksMeasured(ownBytes: number, quorumBytes: number, free?: number | null): Promise<void> {
    this.#disk = { free: free ?? Infinity, largest: Math.max(this.#disk.largest, ownBytes) };
    this.#diskBytes = { own: ownBytes, quorum: quorumBytes };
    return this.shrinkFile();
  }

  [START_SERVICE](host: LeaderHost): SqlService {
    const [startProcess, { limits }] = [this.#startProcess, this];
    const sizeLimits = (pageCountAfter: number = Infinity): SizeLimits => {
      const [{ quorum }, { pageCount }] = [this.#diskBytes, this.files.state];
      const bytesMax = Math.min(capacityOf(quorum), limits.maxBytes ?? Infinity);
      return {
        databasePages: Math.max(Math.floor(bytesMax / PAGE_BYTES), pageCount),
        changePages: changePagesMax(quorum, { before: pageCount, after: pageCountAfter }),
      };
    };
    return new SqlService({ host, machine: this, startProcess, limits, sizeLimits });
  }

  createFollowerService(host: FollowerHost): FollowerReads {
    const [startProcess, { limits }] = [this.#startProcess, this];
    const sizeLimits = (): SizeLimits => ({ databasePages: 0, changePages: 0 });
    return new FollowerReads({ host, machine: this, startProcess, limits, sizeLimits });
  }
}
