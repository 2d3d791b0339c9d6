/**
 * Replaces the database with an uploaded file. Each chunk becomes one part of a change, so the file
 * becomes visible at once. Any other change in the meantime makes the import void. A part has only
 * the pages that differ.
 *
 * The id of the import and the number of its parts are replicated. Any leader can therefore continue
 * an import, and can recognize a repeated chunk. A client may send chunks early (part_window.ts).
 *
 * @module
 */
import { isSameBytes } from "../../../base/bytes.ts";
import { errorMessage, RaftError, RefusedError } from "../../../base/errors.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import {
  hasSchema,
  isFirstPage,
  setJournalMode,
  withoutFreePages,
} from "../pages/database_header.ts";
import { PartEncoder, type PartHeader } from "../pages/page_change.ts";
import type { PageFiles } from "../pages/page_files.ts";
import { wasApplied } from "../pages/page_machine.ts";
import { SLICE_PAGES, sliceFrom, splitIntoPages } from "../pages/page_slices.ts";
import { WINDOW_PARTS_MAX } from "../protocol/part_window.ts";
import { type ImportChunk, isLastChunk, type SqlFailure } from "../protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../protocol/sql_limits.ts";
import { IMPORT_RETRY_MS, IMPORT_WAIT_MS, ImportSpace } from "./import_space.ts";
import { OUTCOME_UNKNOWN, unavailable } from "./service_advice.ts";
import type { ServiceParts } from "./service_parts.ts";

const DENIED: SqlFailure = {
  code: "DENIED",
  message: "Only an operator may import a database. Use an operator's certificate.",
};
const MALFORMED: SqlFailure = {
  code: "BAD_REQUEST",
  message: `The upload is not a SQLite database with pages of ${PAGE_BYTES} bytes.`,
};
const WRONG_CHUNK_SIZE: SqlFailure = {
  code: "BAD_REQUEST",
  message: `Each chunk of an import except the last must have ${IMPORT_CHUNK_BYTES} bytes.`,
};
const NOT_EMPTY: SqlFailure = {
  code: "DATABASE_NOT_EMPTY",
  message: "The database already has tables, which the import would delete.",
};
const INTERRUPTED: SqlFailure = {
  code: "STREAM_EXPIRED",
  message: "Nothing was imported, because another client wrote to the database or began " +
    "an import. Stop the other writers, and retry.",
};
const LOG_FULL: SqlFailure = {
  code: "SQLITE_FULL",
  message: "Nothing was imported, because the log has no space for the rest of the file. Free " +
    "space or enlarge the disks, and retry.",
};

export class DatabaseImport {
  /** Tests lower it. */
  chunkBytes: number = IMPORT_CHUNK_BYTES;
  readonly #parts: ServiceParts;
  readonly #restartSqlite: () => void;
  readonly #space: ImportSpace;

  constructor(parts: ServiceParts, restartSqlite: () => void) {
    this.#parts = parts;
    this.#restartSqlite = restartSqlite;
    this.#space = new ImportSpace(parts);
  }

  /** Resolves with true after the last chunk. */
  async addChunk(chunk: ImportChunk, caller: ServiceCaller): Promise<boolean | SqlFailure> {
    if (caller.may !== "operate") return DENIED;
    if (!isValidChunk(chunk)) return MALFORMED;
    const part = (chunk.firstPage - 1) * PAGE_BYTES / this.chunkBytes;
    // With any other size, a new chunk could count as a repeated one, and its pages would be missing.
    const hasFullSize = chunk.pages.length === this.chunkBytes || isLastChunk(chunk);
    if (!Number.isInteger(part) || !hasFullSize) return WRONG_CHUNK_SIZE;
    const failure = part === 0
      ? await this.#begin(chunk, caller)
      : await this.#continue(chunk, part, caller);
    return failure ?? isLastChunk(chunk);
  }

  async #begin(chunk: ImportChunk, caller: ServiceCaller): Promise<SqlFailure | null> {
    const { importId, pageCount, replaces } = chunk;
    const { files } = this.#parts.machine;
    const { changePages } = this.#parts.sizeLimits();
    const firstPage = files.read(1);
    const isEmpty = !hasSchema(firstPage);
    if (!replaces && !isEmpty) return NOT_EMPTY;
    // Read the version before any wait, so that a write in the meantime makes the import void.
    const header = { changeId: importId, version: files.state.version, part: 0 };
    const refusal = await this.#space.admit(chunk);
    if (refusal !== null) return refusal;
    if (isEmpty && pageCount > changePages && files.state.pageCount > 1) {
      // The import needs the space that the pages of dropped tables still occupy.
      const encoder = new PartEncoder();
      encoder.add(1, firstPage, withoutFreePages(firstPage));
      await this.#space.awaitTruncation();
      const failure = await this.#propose(encoder, { ...header, pageCount: 1 });
      if (failure !== null) {
        return failure === OUTCOME_UNKNOWN ? unavailable("The leader has changed") : failure;
      }
      header.version += 1;
    }
    this.#space.resetAllowance();
    return await this.#stage(chunk, header, caller);
  }

  async #continue(
    chunk: ImportChunk,
    part: number,
    caller: ServiceCaller,
  ): Promise<SqlFailure | null> {
    const { host, machine } = this.#parts;
    const changeId = chunk.importId;
    // A deposed leader lacks the latest parts, and must not report the import as interrupted.
    if (!this.#mayBeNext(chunk, part)) await host.readBarrier();
    const { version } = machine.files.state;
    const failure = this.#mayBeNext(chunk, part)
      ? await this.#stage(chunk, { changeId, version, part }, caller)
      : INTERRUPTED;
    const wasStagedEarlier = !isLastChunk(chunk) && this.#stagedPartsOf(changeId) > part;
    return failure === INTERRUPTED && wasStagedEarlier ? null : failure;
  }

  /** True if the missing parts before `part` may be in flight. If they are not, it becomes void. */
  #mayBeNext(chunk: ImportChunk, part: number): boolean {
    const stagedParts = this.#stagedPartsOf(chunk.importId);
    const missingMax = isLastChunk(chunk) ? 0 : WINDOW_PARTS_MAX - 1;
    return stagedParts > 0 && part >= stagedParts && part <= stagedParts + missingMax;
  }

  /** Returns 0 after any other change, because that change discards the staged parts. */
  #stagedPartsOf(importId: number): number {
    const { stagedId, stagedParts } = this.#parts.machine.files.state;
    return stagedId === importId ? stagedParts : 0;
  }

  async #stage(
    chunk: ImportChunk,
    position: Omit<PartHeader, "pageCount">,
    caller: ServiceCaller,
  ): Promise<SqlFailure | null> {
    const { files } = this.#parts.machine;
    const { changeId, version, part } = position;
    const encoder = encodeDifferences(chunk, files);
    const shortage = await this.#space.admitPart(
      chunk,
      { part, pages: encoder.pagesAdded },
      caller,
    );
    const header = { ...position, pageCount: isLastChunk(chunk) ? chunk.pageCount : 0 };
    const failure = shortage ?? await this.#propose(encoder, header, caller.signal);
    // Only a lack of space discards the staged pages, because the client may repeat the chunk.
    if (failure?.code === "SQLITE_FULL" && this.#stagedPartsOf(changeId) > 0) {
      // The first part of another change discards the staged pages on every server.
      const other = { changeId: ~changeId >>> 0, version, part: 0, pageCount: 0 };
      await this.#propose(new PartEncoder(), other);
    }
    return failure;
  }

  async #propose(
    encoder: PartEncoder,
    header: PartHeader,
    signal?: AbortSignal,
  ): Promise<SqlFailure | null> {
    const { host, host: { clock }, machine: { files } } = this.#parts;
    const [command, isLast] = [encoder.finish(header), header.pageCount > 0];
    // Before the import has used any space, a full log has another cause.
    const endMs = clock.nowMs() + (files.state.stagedPages.size > 0 ? IMPORT_WAIT_MS : 0);
    for (;; await sleep(clock, IMPORT_RETRY_MS)) {
      try {
        if (!wasApplied(await files.bulkWrites.track(host.propose(command)))) return INTERRUPTED;
        if (isLast) this.#restartSqlite();
        return null;
      } catch (error) {
        host.stopIfAssertion(error);
        // No snapshot can free the space of a full witness, so the import does not wait for that.
        const lacksSpace = error instanceof RefusedError && error.lacks === "room" &&
          error.reasonCode !== "witness_full";
        // An early chunk could overtake a waiting one, and waste the space as a void part.
        const isEarly = header.part > this.#stagedPartsOf(header.changeId);
        if (lacksSpace && isEarly) return unavailable(errorMessage(error));
        if (lacksSpace && clock.nowMs() < endMs && !signal?.aborted) continue;
        if (lacksSpace && header.part > 0) return LOG_FULL;
        const isRejected = error instanceof RaftError && error.applied === "no";
        return isLast && !isRejected ? OUTCOME_UNKNOWN : unavailable(errorMessage(error));
      }
    }
  }
}

function encodeDifferences(chunk: ImportChunk, files: PageFiles): PartEncoder {
  const { firstPage } = chunk;
  // The encoder needs aligned pages, and the first page is modified.
  const needsCopy = firstPage === 1 || chunk.pages.byteOffset % 4 !== 0;
  const bytes = needsCopy ? new Uint8Array(chunk.pages) : chunk.pages;
  if (firstPage === 1) setJournalMode(bytes, "wal");
  const pages = splitIntoPages(bytes);
  const lastPage = firstPage + pages.length - 1;
  const encoder = new PartEncoder();
  for (let first = firstPage; first <= lastPage; first += SLICE_PAGES) {
    files.borrow(sliceFrom(first, lastPage)).forEach((before, at) => {
      const number = first + at;
      const after = pages[number - firstPage]!;
      // A flush saves the new size only if a page has changed. An added page always needs space.
      const isRequired = number === 1 || number > files.state.pageCount;
      if (isRequired || !isSameBytes(before, after)) encoder.add(number, before, after);
    });
  }
  return encoder;
}

function isValidChunk({ firstPage, pageCount, pages }: ImportChunk): boolean {
  const count = pages.length / PAGE_BYTES;
  if (!Number.isInteger(count) || count === 0 || pages.length > IMPORT_CHUNK_BYTES) return false;
  return firstPage + count - 1 <= pageCount && (firstPage !== 1 || isFirstPage(pages));
}
