/**
 * Replaces the database with an uploaded file. Each chunk becomes one part of a change, so the file
 * becomes visible at once. Any other change in the meantime makes the import void.
 *
 * @module
 */
import { RaftError } from "../../../base/errors.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import { hasSchema, isFirstPage, setJournalMode } from "../pages/database_header.ts";
import { PartEncoder } from "../pages/page_change.ts";
import { wasApplied } from "../pages/page_machine.ts";
import type { ImportChunk, SqlFailure } from "../protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../protocol/sql_limits.ts";
import { DISK_FULL, errorMessage, OUTCOME_UNKNOWN, unavailable } from "./service_advice.ts";
import type { ServiceParts } from "./service_parts.ts";

const DENIED: SqlFailure = {
  code: "DENIED",
  message: "Only an operator may import a database. Use an operator's certificate.",
};
const MALFORMED: SqlFailure = {
  code: "BAD_REQUEST",
  message: `The upload is not a SQLite database with pages of ${PAGE_BYTES} bytes.`,
};
const NOT_EMPTY: SqlFailure = {
  code: "DATABASE_NOT_EMPTY",
  message: "The database already has tables, which the import would delete.",
};
const INTERRUPTED: SqlFailure = {
  code: "STREAM_EXPIRED",
  message: "Nothing was imported, because another client wrote to the database or the leader " +
    "changed. Stop the other writers, and retry.",
};

export class DatabaseImport {
  readonly #parts: ServiceParts;
  #upload: { changeId: number; version: number; part: number; nextPage: number } | null = null;

  constructor(parts: ServiceParts) {
    this.#parts = parts;
  }

  /** Resolves with true after the last chunk. */
  async addChunk(chunk: ImportChunk, caller: ServiceCaller): Promise<boolean | SqlFailure> {
    if (caller.may !== "operate") return DENIED;
    if (!isValidChunk(chunk)) return MALFORMED;
    const { host, machine: { files } } = this.#parts;
    const { importId: changeId, firstPage } = chunk;
    const pages = new Uint8Array(chunk.pages);
    if (firstPage === 1) {
      if (!chunk.replaces && hasSchema(files.read(1))) return NOT_EMPTY;
      if (chunk.pageCount > Math.min(...Object.values(this.#parts.pagesMax()))) return DISK_FULL;
      setJournalMode(pages, "wal");
      this.#upload = { changeId, version: files.state.version, part: 0, nextPage: 1 };
    }
    const upload = this.#upload;
    if (upload?.changeId !== changeId || upload.nextPage !== firstPage) return INTERRUPTED;
    const encoder = new PartEncoder();
    for (let at = 0; at < pages.length; at += PAGE_BYTES) {
      const number = upload.nextPage++;
      encoder.add(number, files.read(number), pages.subarray(at, at + PAGE_BYTES));
    }
    const isLast = upload.nextPage > chunk.pageCount;
    const command = encoder.finish({ ...upload, pageCount: isLast ? chunk.pageCount : 0 });
    upload.part += 1;
    try {
      return wasApplied(await host.propose(command)) ? isLast : INTERRUPTED;
    } catch (error) {
      host.stopIfAssertion(error);
      const isRejected = error instanceof RaftError && error.applied === "no";
      return isLast && !isRejected ? OUTCOME_UNKNOWN : unavailable(errorMessage(error));
    }
  }
}

function isValidChunk({ firstPage, pageCount, pages }: ImportChunk): boolean {
  const count = pages.length / PAGE_BYTES;
  if (!Number.isInteger(count) || count === 0 || pages.length > IMPORT_CHUNK_BYTES) return false;
  return firstPage + count - 1 <= pageCount && (firstPage !== 1 || isFirstPage(pages));
}
