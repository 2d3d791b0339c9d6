/** A real SQLite process, whose watchdog reads the limit and the use from files of the test. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { parseShortage } from "../../../../src/adapters/process/memory_shortage.ts";
import { MIB } from "../../../kit/manual_memory.ts";
import { needsLinux } from "../../../kit/tools.ts";
import { Child, skip as lacksSqlite, withChild } from "./child_kit.ts";

const NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000)";
/** Both take long enough for many checks. The second one builds a text of 60 MB. */
const SLOW = `${NUMBERS} SELECT count(*) FROM n`;
const GROWING = `${NUMBERS} SELECT length(group_concat(hex(zeroblob(100)), '')) FROM n`;
/** Grows by 2 KB per 1,000 rows for seconds, so even a watchdog that starts late sees the growth. */
const GROWING_SLOWLY = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 12e6)
  SELECT length(group_concat(iif(i % 1000 = 0, hex(zeroblob(1000)), NULL), '')) FROM n`;

/** Runs a test with a process in a group that uses 250 of 256 MiB. */
function inReserve(
  test: (child: Child, setUse: (bytes: number) => void, root: string) => Promise<void>,
) {
  return withChild(async (_, { path }) => {
    const root = `${path}.root`;
    const group = `${root}/sys/fs/cgroup`;
    for (const folder of [group, `${root}/proc/self`]) mkdirSync(folder, { recursive: true });
    symlinkSync("/proc/self/status", `${root}/proc/self/status`);
    writeFileSync(`${root}/proc/meminfo`, "MemTotal: 4194304 kB\nAnonPages: 0 kB\n");
    writeFileSync(`${group}/memory.max`, String(256 * MIB));
    const setUse = (bytes: number) => writeFileSync(`${group}/memory.stat`, `anon ${bytes}\n`);
    setUse(250 * MIB);
    const child = new Child(path, "guard", root);
    try {
      await test(child, setUse, root);
    } finally {
      child.process.kill();
      await child.exited;
    }
  });
}

describe("The watchdog of a SQLite process", () => {
  const skip = lacksSqlite || needsLinux();

  it(
    "ends a statement that grows inside the reserve, but not one that is only slow",
    { skip },
    inReserve(async (child) => {
      await child.expect([[SLOW, "300000"]]);
      await assert.rejects(child.run([GROWING]));
      assert.equal(parseShortage(await child.exited)?.limitBytes, 256 * MIB);
    }),
  );

  it(
    "ends a read that can be repeated alone before it reaches the reserve",
    { skip },
    inReserve(async (child, setUse) => {
      setUse(225 * MIB);
      await child.expect([[SLOW, "300000"]]);
      await assert.rejects(child.run([GROWING], { yieldsEarly: true }));
      assert.equal(parseShortage(await child.exited)?.limitBytes, 256 * MIB);
    }),
  );

  it(
    "ends a statement that grows only a little, if very little memory is free",
    { skip },
    inReserve(async (child) => {
      await child.expect([[SLOW, "300000"]]);
      await assert.rejects(child.run([GROWING_SLOWLY]));
      assert.ok(parseShortage(await child.exited)!.growthBytes < 16 * MIB);
    }),
  );

  it(
    "asks the kernel to end this process before the node",
    { skip },
    inReserve(async (child, _, root) => {
      await child.expect([["SELECT 1", "1"]]);
      assert.equal(readFileSync(`${root}/proc/self/oom_score_adj`, "utf8"), "1000");
    }),
  );

  it(
    "sees freed memory, and does not blame a statement for the growth of an earlier one",
    { skip },
    inReserve(async (child, setUse) => {
      await child.expect([[SLOW, "300000"]]);
      setUse(50 * MIB);
      await child.expect([[GROWING, "60000000"]]);
      await child.expect([[SLOW, "300000"]]);
      setUse(250 * MIB);
      await child.expect([[SLOW, "300000"]]);
    }),
  );
});
