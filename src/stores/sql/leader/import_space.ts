/**
 * Checks that the disks have space for an import, before it begins and before each of its parts.
 * database_import.ts has the protocol of those parts.
 *
 * @module
 */
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import { hasSchema } from "../pages/database_header.ts";
import type { ImportChunk, SqlFailure } from "../protocol/sql_call.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { bytesTakenBy } from "./database_capacity.ts";
import { DISK_FULL, importExceedsDisks, OVERDRAWN } from "./service_advice.ts";
import { freeBytesOf, type ServiceParts } from "./service_parts.ts";

const CANNOT_GROW: SqlFailure = {
  code: "SQLITE_FULL",
  message: "Nothing was imported, because the leader's disk has too little free space for the " +
    "database file to grow. Free space or enlarge the disk, and retry.",
};

/** The log rejects entries while a snapshot frees space for it. */
export const IMPORT_RETRY_MS = 250;
/** A failed snapshot is repeated within a minute. */
export const IMPORT_WAIT_MS = 90_000;

/** Limits how many pages of an import may differ from those of the database. */
interface Allowance {
  readonly importId: number;
  readonly pagesMax: number;
  /** The differing pages of each chunk that this leader has received, by the number of its part. */
  readonly pagesByPart: number[];
}

export class ImportSpace {
  readonly #parts: ServiceParts;
  #allowance: Allowance | null = null;
  /** Settles after the last requested check of the free space. It never rejects. */
  #spaceChecks: Promise<unknown> = Promise.resolve();

  constructor(parts: ServiceParts) {
    this.#parts = parts;
  }

  /** Returns why a file of this size cannot be imported, or null. May start a snapshot first. */
  async admit(chunk: ImportChunk): Promise<SqlFailure | null> {
    const { pageCount } = chunk;
    const { host: { diskSpace }, machine: { files } } = this.#parts;
    const { databasePages, changePages } = this.#parts.sizeLimits();
    if (pageCount > databasePages) return DISK_FULL;
    const addedPages = pageCount - files.state.pageCount;
    if (addedPages >= 0 && diskSpace?.isRestricted()) return OVERDRAWN;
    if (addedPages > changePages && hasSchema(files.read(1))) return this.#noSpaceFor(chunk);
    const counts = { before: files.state.pageCount, after: pageCount };
    if (addedPages > 0) await diskSpace?.prepareChange(bytesTakenBy(addedPages, counts));
    return null;
  }

  /** Waits for a running snapshot, which would need a copy of each truncated page. */
  async awaitTruncation(): Promise<void> {
    const { files } = this.#parts.machine;
    const { clock } = files.context;
    const endMs = clock.nowMs() + IMPORT_WAIT_MS;
    while (files.hasRunningSnapshot && clock.nowMs() < endMs) await sleep(clock, IMPORT_RETRY_MS);
  }

  /** Call it before the first part of an import. */
  resetAllowance(): void {
    this.#allowance = null;
  }

  /** Waits for space for a part with this many differing pages. Returns a failure if it has none. */
  admitPart(
    chunk: ImportChunk,
    { part, pages }: { readonly part: number; readonly pages: number },
    caller: ServiceCaller,
  ): Promise<SqlFailure | null> {
    const allowance = this.#allowanceFor(chunk);
    allowance.pagesByPart[part] = pages;
    return this.#pagesUpTo(part, allowance) > allowance.pagesMax
      ? Promise.resolve(this.#noSpaceFor(chunk))
      : this.#waitForSpaceInTurn(chunk, caller);
  }

  /** The limit is measured once, because the import itself reduces it if servers share a disk. */
  #allowanceFor({ importId, pageCount }: ImportChunk): Allowance {
    if (this.#allowance?.importId !== importId) {
      const isEmpty = !hasSchema(this.#parts.machine.files.read(1));
      // A smaller file may use the space of the next snapshot, but only if all of its pages fit.
      // After a refusal, its parts in the log would leave no space for that snapshot.
      const fitsWhole = pageCount <= this.#parts.sizeLimits(pageCount).changePages;
      const pagesMax = isEmpty || fitsWhole ? Infinity : this.#parts.sizeLimits().changePages;
      this.#allowance = { importId, pagesMax, pagesByPart: [] };
    }
    return this.#allowance;
  }

  /** Counts the pages of `part` and of the parts before it, whether staged or in flight. */
  #pagesUpTo(part: number, { pagesByPart }: Allowance): number {
    if (part === 0) return pagesByPart[0]!;
    const { stagedPages, stagedParts } = this.#parts.machine.files.state;
    const inFlight = pagesByPart.slice(stagedParts, part + 1);
    return inFlight.reduce((sum, pages) => sum + pages, stagedPages.size);
  }

  #noSpaceFor({ pageCount }: ImportChunk): SqlFailure {
    const before = this.#parts.machine.files.state.pageCount;
    return importExceedsDisks({ before, after: pageCount });
  }

  /** The checks run one at a time, so that the chunks are proposed in their order of arrival. */
  #waitForSpaceInTurn(chunk: ImportChunk, caller: ServiceCaller): Promise<SqlFailure | null> {
    const endMs = this.#parts.host.clock.nowMs() + IMPORT_WAIT_MS;
    const check = this.#spaceChecks.then(() => this.#waitForSpace(chunk, caller, endMs));
    this.#spaceChecks = check.catch(() => {});
    return check;
  }

  /** The database file grows only after the last part, so the import must leave space for that. */
  async #waitForSpace(
    { pageCount }: ImportChunk,
    { signal }: ServiceCaller,
    endMs: number,
  ): Promise<SqlFailure | null> {
    const { host, machine } = this.#parts;
    const { state, context: { clock } } = machine.files;
    const growthBytes = (pageCount - state.pageCount) * PAGE_BYTES;
    for (;; await sleep(clock, IMPORT_RETRY_MS)) {
      const freeBytes = await freeBytesOf(this.#parts);
      const failure = freeBytes < growthBytes ? CANNOT_GROW : null;
      // An import that outruns a snapshot fills the log, and the leader then resigns.
      const awaitsSnapshot = machine.files.hasRunningSnapshot &&
        freeBytes < growthBytes + 2 * machine.snapshotBytes;
      if (failure === null && !awaitsSnapshot && !host.diskSpace?.isFreeingSpace()) return null;
      if (clock.nowMs() >= endMs || signal?.aborted) return failure;
    }
  }
}
