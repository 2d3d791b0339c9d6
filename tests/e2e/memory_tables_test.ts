/** The tables of the page check are shared memory, which a process's own figures do not include. */
import assert from "node:assert/strict";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { MemoryGroup, memoryGroupSkip } from "./kit/memory_group.ts";
import { documentOf, runRaft } from "./kit/run_raft.ts";

const MIB = 1024 * 1024;
const TABLE_MIB = 128;

const moduleOf = (path: string): string =>
  JSON.stringify(fileURLToPath(new URL(`../../src/${path}`, import.meta.url)));

/** Prints the use of the memory limit before the table exists, with it, and after its end. */
const PROGRAM = `
  import { SystemMemory } from ${moduleOf("adapters/process/system_memory.ts")};
  import { createSharedTables } from ${moduleOf("stores/sql/sqlite/shared_tables.ts")};
  const measure = () => new SystemMemory().read().usedBytes;
  const { database } = createSharedTables();
  const entries = new Uint32Array(${MIB / 4}).fill(1);
  const before = measure();
  for (let part = 0; part < ${TABLE_MIB}; part += 1) database.set(part * entries.length, entries);
  const filled = measure();
  database.close();
  console.log(JSON.stringify({ before, filled, closed: measure() }));`;

describe("a table of checksums", () => {
  const options = { skip: memoryGroupSkip(), timeout: TEST_TIMEOUT_MS };

  it("counts towards the memory limit until it is closed", options, async () => {
    const group = new MemoryGroup(512 * MIB);
    try {
      const command = [...group.prefix, process.execPath];
      const { before, filled, closed } = documentOf(await runRaft(["-e", PROGRAM], { command }));
      const tablesIn = (bytes: number): number => Math.round((bytes - before) / (TABLE_MIB * MIB));
      assert.ok(tablesIn(filled) === 1 && tablesIn(closed) === 0, `${[before, filled, closed]}`);
    } finally {
      await group.dispose();
    }
  });
});
