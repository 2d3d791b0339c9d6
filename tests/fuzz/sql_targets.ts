/** Fuzz targets for the input of a follower's SQL reads, and for CSV files. */
import { BadDataError } from "../../src/base/errors.ts";
import { decodeStaleCall, encodeStaleCall } from "../../src/wire/messages/stale_call.ts";
import { findSchemaPages } from "../../src/stores/sql/follower/schema_pages.ts";
import { parseFollowerRead } from "../../src/stores/sql/protocol/follower_pipeline.ts";
import { PAGE_BYTES } from "../../src/stores/sql/protocol/sql_limits.ts";
import { notTextError } from "../../src/cli/commands/sql/csv/csv_errors.ts";
import { CsvReader } from "../../src/cli/commands/sql/csv/csv_reader.ts";
import { decodeChunks } from "../../src/cli/decode_chunks.ts";
import { pipelineOf } from "../stores/sql/simulation/stand_in.ts";
import type { Target } from "./fuzzer.ts";

/** The input has only the start of each page, so that most mutations hit a field. */
const START_BYTES = 128;

function schemaSample(): Uint8Array {
  const bytes = new Uint8Array(2 * START_BYTES);
  const interior = [5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2];
  const leaf = [13, 0, 0, 0, 1, 0, 0, 0, 0, 10];
  const names = new TextEncoder().encode("tablesqlite_stat1sqlite_stat1");
  bytes.set(interior, 100);
  bytes.set([...leaf, 35, 1, 5, 23, 37, 37, 1, ...names, 3], START_BYTES);
  return bytes;
}

export const sqlTargets: readonly Target[] = [
  {
    name: "sql-csv",
    samples: () => [new TextEncoder().encode(`\ufeffa,b\r\n1,"é ""x""\n"\n\n,x'00'\n`)],
    words: ["sep=;\n", '"', ";", "\t", "\r"],
    read: (input) => {
      async function* chunks(): AsyncIterable<Uint8Array> {
        yield input;
      }
      return new CsvReader({}).read(decodeChunks(chunks(), { refuse: notTextError }), () => {});
    },
    refusals: [BadDataError],
    share: 0.2,
  },
  {
    name: "stale-call",
    samples: () => [encodeStaleCall(pipelineOf(["WITH a AS (VALUES (1)) SELECT 1", "close"]), 500)],
    read: (input) => {
      const request = decodeStaleCall(input)?.request ?? input;
      return [true, false].map((isStale) => parseFollowerRead(request, isStale) !== null);
    },
    refusals: [],
  },
  {
    name: "sql-schema-pages",
    samples: () => [schemaSample()],
    read: (input) =>
      findSchemaPages((number) => {
        const page = new Uint8Array(PAGE_BYTES);
        page.set(input.subarray((number - 1) * START_BYTES, number * START_BYTES));
        return page;
      }).size,
    refusals: [],
  },
];
