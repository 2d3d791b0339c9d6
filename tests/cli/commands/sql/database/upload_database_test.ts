import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sleep } from "../../../../../src/base/runtime/next_turn.ts";
import { ByteSource } from "../../../../../src/core/state_machine/byte_source.ts";
import { streamChunkCopies } from "../../../../../src/core/state_machine/machine_reuse.ts";
import { decodeImport } from "../../../../../src/stores/sql/protocol/sql_call.ts";
import { hasSqlCode, sqlFailure } from "../../../../../src/cli/commands/sql/sql_failure.ts";
import { uploadDatabase } from "../../../../../src/cli/commands/sql/database/upload_database.ts";
import { PageHost } from "../../../../stores/sql/pages/page_host.ts";

const FIRST_PAGES = { first: 1, middle: 257, last: 513 };

describe("the upload of a database", () => {
  for (
    const [chunk, code, faultMs, applied] of [
      ["first", "UNAVAILABLE", 1, "no"],
      ["first", "OUTCOME_UNKNOWN", 1, "no"],
      ["middle", "UNAVAILABLE", 1, "yes"],
      ["middle", "OUTCOME_UNKNOWN", 119_000, "yes"],
      ["middle", "OUTCOME_UNKNOWN", 121_000, "no"],
      ["middle", "STREAM_EXPIRED", 1, "no"],
      ["middle", "SQLITE_FULL", 1, "no"],
      ["last", "UNAVAILABLE", 1, "yes"],
      ["last", "OUTCOME_UNKNOWN", 1, "unknown"],
    ] as const
  ) {
    it(`has the outcome "${applied}" after ${faultMs} ms of ${code} for the ${chunk} chunk`, async () => {
      const host = new PageHost();
      const { runtime } = host;
      const endMs = runtime.clock.nowMs() + faultMs;
      const send = (call: Uint8Array) =>
        decodeImport(call)!.firstPage === FIRST_PAGES[chunk] && runtime.clock.nowMs() < endMs
          ? Promise.reject(sqlFailure({ code, message: "" }))
          : Promise.resolve(new Uint8Array());
      const source = new ByteSource(streamChunkCopies([new Uint8Array(513 * 4096)]));
      const upload = { runtime, send, pageCount: 513, replaces: true, progress: () => {} };
      const outcome = uploadDatabase(source, upload).then(() => "yes", (error) => error.applied);
      assert.equal(await host.run(outcome), applied);
    });
  }

  /** Uploads 12 chunks. `fault` returns the code with which a chunk fails, by its part number. */
  async function uploadWith(fault: (part: number, inFlight: number) => string | null) {
    const host = new PageHost();
    const { runtime } = host;
    const inFlightCounts: number[] = [];
    let inFlight = 0;
    const send = async (call: Uint8Array) => {
      inFlightCounts.push(++inFlight);
      const code = fault((decodeImport(call)!.firstPage - 1) / 256, inFlight);
      await sleep(runtime.clock, 20);
      inFlight -= 1;
      if (code !== null) throw sqlFailure({ code, message: "" });
      return new Uint8Array();
    };
    const pageCount = 12 * 256;
    const source = new ByteSource(streamChunkCopies([new Uint8Array(pageCount * 4096)]));
    const upload = { runtime, send, pageCount, replaces: true, progress: () => {} };
    const failure = await host.run(uploadDatabase(source, upload).catch((error) => error));
    return { failure, inFlightCounts };
  }

  it("reports a lack of space for an early chunk, whatever happened to those around it", async () => {
    const codes: Record<number, string> = { 4: "UNAVAILABLE", 5: "SQLITE_FULL" };
    const { failure } = await uploadWith((part) =>
      codes[part] ?? (part > 5 ? "STREAM_EXPIRED" : null)
    );
    assert.ok(hasSqlCode(failure, "SQLITE_FULL"));
  });

  it("sends every chunk but the last during the sync of its source, and stops if that fails", async () => {
    const host = new PageHost();
    const { runtime } = host;
    const failure = new Error("the sync failed");
    const sent: number[] = [];
    const send = (call: Uint8Array) => {
      sent.push(decodeImport(call)!.firstPage);
      return Promise.resolve(new Uint8Array());
    };
    const sourceSynced = sleep(runtime.clock, 1_000).then(() => Promise.reject(failure));
    const source = new ByteSource(streamChunkCopies([new Uint8Array(513 * 4096)]));
    const upload = { runtime, send, pageCount: 513, replaces: true, progress: () => {} };
    const outcome = uploadDatabase(source, { ...upload, sourceSynced }).catch((error) => error);
    assert.equal(await host.run(outcome), failure);
    assert.deepEqual(sent, [FIRST_PAGES.first, FIRST_PAGES.middle]);
  });
});
