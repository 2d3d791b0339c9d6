/** The gauge, on files in the formats of the kernel's documentation. */
import assert from "node:assert/strict";
import process from "node:process";
import { describe, it } from "node:test";
import { STATE_RESERVE, WORK_RESERVE } from "../../../src/base/limits.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { SystemMemory } from "../../../src/adapters/process/system_memory.ts";
import { spareMemoryBytes } from "../../../src/base/runtime/spare_memory.ts";
import { MIB } from "../../kit/manual_memory.ts";

type Files = Record<string, string>;

const V1 = "/sys/fs/cgroup/memory";
const V2 = "/sys/fs/cgroup";
/** The use includes 32 MiB for the kernel. */
const MACHINE = [4096, 1032];

function meminfo(swapKib = 0): string {
  return "MemTotal:        4194304 kB\nMemAvailable:      10240 kB\n" +
    `SwapTotal:       ${swapKib} kB\nSwapFree:        ${swapKib} kB\n` +
    `AnonPages:       1024000 kB\nAnonHugePages:      2048 kB\n`;
}

/** The files of a group of version 2, in MiB. */
function group(folder: string, limit: number | "max", used: number): Files {
  return {
    [`${folder}/memory.max`]: `${limit === "max" ? limit : limit * MIB}\n`,
    [`${folder}/memory.high`]: "max\n",
    [`${folder}/memory.stat`]: `anon ${used * MIB}\nfile ${99 * MIB}\ninactive_anon 4096\n`,
  };
}

function gaugeOf(membership: string, given: Files) {
  const files: Files = { "/proc/self/cgroup": membership, "/proc/meminfo": meminfo(), ...given };
  const state = { nowMs: 0, readCount: 0 };
  const gauge = new SystemMemory((path) => {
    state.readCount += 1;
    if (files[path] === undefined) throw new Error("ENOENT");
    return files[path];
  }, () => state.nowMs);
  const read = () => {
    const reading = gauge.read();
    return reading && [reading.limitBytes / MIB, reading.usedBytes / MIB];
  };
  return { gauge, files, state, read };
}

const CASES: readonly [name: string, membership: string, files: Files, expected: unknown][] = [
  ["a container's group at the root", "0::/\n", group(V2, 256, 40), [256, 40]],
  ["a nested group", "0::/a/b\n", {
    ...group(`${V2}/a`, "max", 900),
    ...group(`${V2}/a/b`, 512, 40),
  }, [512, 40]],
  ["a parent with a lower limit", "0::/a/b\n", {
    ...group(`${V2}/a`, 256, 90),
    ...group(`${V2}/a/b`, 512, 40),
  }, [256, 90]],
  ["a parent with an equal limit", "0::/a/b\n", {
    ...group(`${V2}/a`, 256, 90),
    ...group(`${V2}/a/b`, 256, 40),
  }, [256, 90]],
  ["the machine if the limit is max", "0::/\n", group(V2, "max", 40), MACHINE],
  ["the machine if it is smaller than the limit", "0::/\n", group(V2, 8192, 40), MACHINE],
  ["the machine if there are no groups", "", {}, MACHINE],
  ["nothing without memory.stat", "0::/\n", { [`${V2}/memory.max`]: `${MIB}\n` }, null],
  ["nothing without /proc/meminfo", "0::/\n", { "/proc/meminfo": "" }, null],
  ["nothing outside the namespace", "0::/../a\n", group(V2, 256, 40), null],
  ["version 1, mounted at the container's group", "4:cpu,memory:/docker/a\n0::/\n", {
    [`${V1}/memory.limit_in_bytes`]: `${256 * MIB}\n`,
    [`${V1}/memory.stat`]: `rss ${MIB}\ntotal_rss ${40 * MIB}\ntotal_rss_huge 0\n`,
  }, [256, 40]],
  ["a parent that a neighbour has filled", "0::/a/b\n", {
    ...group(`${V2}/a`, 320, 200),
    ...group(`${V2}/a/b`, 256, 40),
  }, [320, 200]],
  ["the limit of an invisible parent in version 1", "4:memory:/\n", {
    [`${V1}/memory.limit_in_bytes`]: "9223372036854771712\n",
    [`${V1}/memory.stat`]: `hierarchical_memory_limit ${256 * MIB}\ntotal_rss ${40 * MIB}\n`,
  }, [256, 40]],
  ["files in a tmpfs", "0::/\n", {
    ...group(V2, 256, 40),
    [`${V2}/memory.stat`]: `anon ${40 * MIB}\nshmem ${90 * MIB}\nshmem_thp ${MIB}\n`,
  }, [256, 130]],
  ["socket buffers in version 2", "0::/\n", {
    ...group(V2, 256, 40),
    [`${V2}/memory.stat`]: `anon ${40 * MIB}\nsock ${70 * MIB}\n`,
  }, [256, 110]],
  ["memory.high if it is lower", "0::/\n", {
    ...group(V2, 256, 40),
    [`${V2}/memory.high`]: `${128 * MIB}\n`,
  }, [128, 40]],
  ["the kernel's own memory on a machine", "", {
    "/proc/meminfo":
      `${meminfo()}SUnreclaim: 10240 kB\nKernelStack: 1024 kB\nPageTables: 2048 kB\n`,
    "/proc/sys/vm/min_free_kbytes": "4096\n",
  }, [4096, 1049]],
  ["the free swap of the machine", "0::/\n", withSwap("max"), [256 + 10 + 512, 50]],
  ["swap up to the group's limit", "0::/\n", withSwap(64 * MIB), [256 + 64, 50]],
  ["no further swap with a swappiness of 0", "0::/\n", {
    ...withSwap("max"),
    "/proc/sys/vm/swappiness": "0\n",
  }, [256 + 10, 50]],
  ["swap up to the combined limit of version 1", "4:memory:/\n", version1WithSwap(60), [300, 50]],
  ["no further swap with a group's swappiness of 0", "4:memory:/\n", version1WithSwap(0), [
    266,
    50,
  ]],
];

/** A group of 256 MiB that has swapped out 10 MiB. The machine has 512 MiB of free swap. */
function withSwap(swapMax: number | "max"): Files {
  return {
    ...group(V2, 256, 40),
    "/proc/meminfo": meminfo(512 * 1024),
    [`${V2}/memory.swap.max`]: `${swapMax}\n`,
    [`${V2}/memory.swap.current`]: `${10 * MIB}\n`,
  };
}

function version1WithSwap(swappiness: number): Files {
  return {
    "/proc/meminfo": meminfo(512 * 1024),
    "/proc/sys/vm/swappiness": "60\n",
    [`${V1}/memory.swappiness`]: `${swappiness}\n`,
    [`${V1}/memory.stat`]: `hierarchical_memory_limit ${256 * MIB}\n` +
      `hierarchical_memsw_limit ${300 * MIB}\ntotal_rss ${40 * MIB}\ntotal_swap ${10 * MIB}\n`,
  };
}

describe("SystemMemory", () => {
  for (const [name, membership, files, expected] of CASES) {
    it(`measures ${name}`, () => assert.deepEqual(gaugeOf(membership, files).read(), expected));
  }

  it("caches its figures briefly, and sees a raised limit after a second", () => {
    const { files, state, read } = gaugeOf("0::/\n", group(V2, 256, 40));
    read();
    const { readCount } = state;
    Object.assign(files, group(V2, 512, 50));
    assert.deepEqual([read(), state.readCount], [[256, 40], readCount]);
    state.nowMs = 1_000;
    assert.deepEqual(read(), [512, 50]);
  });

  it("is part of this runtime on Linux", async () => {
    const { memory } = await detectRuntime();
    if (process.platform !== "linux") return assert.equal(memory, undefined);
    const { limitBytes, usedBytes } = memory!.read()!;
    assert.ok(0 < usedBytes && usedBytes < limitBytes && memory!.ownBytes() > 0);
  });
});

describe("spareMemoryBytes", () => {
  it("leaves each reserve within its bounds", () => {
    const reservesAt = (mebibytes: number) =>
      [WORK_RESERVE, STATE_RESERVE].map((reserve) => {
        const reading = { limitBytes: mebibytes * MIB, usedBytes: mebibytes * MIB };
        return Math.round(-spareMemoryBytes(reading, reserve) / MIB);
      });
    assert.deepEqual([256, 1000, 10_000].map(reservesAt), [[20, 64], [50, 150], [64, 1500]]);
  });
});
