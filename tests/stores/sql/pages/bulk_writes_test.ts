import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import { ENTRY, PageHost } from "./page_host.ts";

/** Flushes a change that grows the database. Unflushed pages must count only during that flush. */
async function isBulkFlush(pageCount: number, partCount: number): Promise<boolean> {
  const [host, machine] = [new PageHost(), new PageMachine()];
  await host.open(machine);
  await host.run(machine.withFiles(async (files) => {
    for (let part = 0; part < partCount; part += 1) {
      const isLast = part === partCount - 1;
      const header = { version: 0, changeId: 1, part, pageCount: isLast ? pageCount : 0 };
      machine.apply(new PartEncoder().finish(header), ENTRY);
    }
    assert.equal(machine.bulkWriteAtMs, -Infinity);
    await files.flush();
  }));
  await host.advance(1_000);
  assert.ok(machine.bulkWriteAtMs < host.runtime.clock.nowMs());
  return machine.bulkWriteAtMs > -Infinity;
}

describe("a flush", () => {
  it("is a bulk write if it is larger than an ordinary checkpoint", async () => {
    assert.deepEqual([await isBulkFlush(8_500, 1), await isBulkFlush(13_000, 1)], [false, true]);
  });

  it("is a bulk write from 16 MiB on if it includes a change of several parts", async () => {
    assert.deepEqual([await isBulkFlush(4_000, 2), await isBulkFlush(4_200, 2)], [false, true]);
  });
});
