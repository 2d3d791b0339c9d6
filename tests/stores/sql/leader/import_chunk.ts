import { emptyDatabase } from "../../../../src/stores/sql/pages/database_header.ts";
import { encodeImport } from "../../../../src/stores/sql/protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";

const CHUNK_PAGES = IMPORT_CHUNK_BYTES / PAGE_BYTES;

/** Encodes a chunk of a database without tables. `number` starts at 1. By default, there are two. */
export function importChunk(number: number, pageCount = CHUNK_PAGES + 1): Uint8Array {
  const pagesBefore = (number - 1) * CHUNK_PAGES;
  const pages = new Uint8Array(Math.min(CHUNK_PAGES, pageCount - pagesBefore) * PAGE_BYTES);
  if (number === 1) pages.set(emptyDatabase());
  return encodeImport({
    importId: 7,
    firstPage: pagesBefore + 1,
    pageCount,
    replaces: true,
    pages,
  });
}
