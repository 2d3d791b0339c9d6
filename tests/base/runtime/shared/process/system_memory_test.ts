/** The gauge, on files in the formats of the kernel's documentation. */
import assert from "node:assert/strict";
import process from "node:process";
import { describe, it } from "node:test";
import { KEYS_RESERVE, WORK_RESERVE } from "../../../../../src/base/limits.ts";
import { detectRuntime } from "../../../../../src/base/runtime/detect.ts";
import { SystemMemory } from "../../../../../src/base/runtime/shared/process/system_memory.ts";
import { spareMemoryBytes } from "../../../../../src/base/runtime/spare_memory.ts";
import { MIB } from "../../../../kit/manual_memory.ts";

type Files = Record<string, string>;

const V1 = "/sys/fs/cgroup/memory";
const V2 = "/sys/fs/cgroup";
const MACHINE = [4096, 1000, false];

function meminfo(swapKib = 0): string {
  return "MemTotal:        4194304 kB\nMemAvailable:      10240 kB\n" +
    `SwapTotal:       ${swapKib} kB\nAnonPages:       1024000 kB\nAnonHugePages:      2048 kB\n`;
}

/** The files of a group of version 2, in MiB. */
function group(folder: string, limit: number | "max", used: number): Files {
  return {
    [`${folder}/memory.max`]: `${limit === "max" ? limit : limit * MIB}\n`,
    [`${folder}/memory.high`]: `${MIB}\n`,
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
    return reading && [reading.limitBytes / MIB, reading.usedBytes / MIB, reading.hasSwap];
  };
  return { gauge, files, state, read };
}

const CASES: readonly [name: string, membership: string, files: Files, expected: unknown][] = [
  ["a container's group at the root", "0::/\n", group(V2, 256, 40), [256, 40, false]],
  ["a nested group", "0::/a/b\n", {
    ...group(`${V2}/a`, "max", 900),
    ...group(`${V2}/a/b`, 512, 40),
  }, [512, 40, false]],
  ["a parent with a lower limit", "0::/a/b\n", {
    ...group(`${V2}/a`, 256, 90),
    ...group(`${V2}/a/b`, 512, 40),
  }, [256, 90, false]],
  ["a parent with an equal limit", "0::/a/b\n", {
    ...group(`${V2}/a`, 256, 90),
    ...group(`${V2}/a/b`, 256, 40),
  }, [256, 90, false]],
  ["the machine if the limit is max", "0::/\n", group(V2, "max", 40), MACHINE],
  ["the machine if it is smaller than the limit", "0::/\n", group(V2, 8192, 40), MACHINE],
  ["the machine if there are no groups", "", {}, MACHINE],
  ["nothing without memory.stat", "0::/\n", { [`${V2}/memory.max`]: `${MIB}\n` }, null],
  ["nothing without /proc/meminfo", "0::/\n", { "/proc/meminfo": "" }, null],
  ["nothing outside the namespace", "0::/../a\n", group(V2, 256, 40), null],
  ["version 1, mounted at the container's group", "4:cpu,memory:/docker/a\n0::/\n", {
    [`${V1}/memory.limit_in_bytes`]: `${256 * MIB}\n`,
    [`${V1}/memory.stat`]: `rss ${MIB}\ntotal_rss ${40 * MIB}\ntotal_rss_huge 0\n`,
  }, [256, 40, false]],
  ["swap that the group may use", "0::/\n", {
    ...group(V2, 256, 40),
    "/proc/meminfo": meminfo(1024),
    [`${V2}/memory.swap.max`]: "max\n",
  }, [256, 40, true]],
  ["no swap if the group may use none", "0::/\n", {
    ...group(V2, 256, 40),
    "/proc/meminfo": meminfo(1024),
    [`${V2}/memory.swap.max`]: "0\n",
  }, [256, 40, false]],
];

describe("SystemMemory", () => {
  for (const [name, membership, files, expected] of CASES) {
    it(`measures ${name}`, () => assert.deepEqual(gaugeOf(membership, files).read(), expected));
  }

  it("caches its figures briefly, and sees a raised limit after a second", () => {
    const { files, state, read } = gaugeOf("0::/\n", group(V2, 256, 40));
    read();
    const { readCount } = state;
    Object.assign(files, group(V2, 512, 50));
    assert.deepEqual([read(), state.readCount], [[256, 40, false], readCount]);
    state.nowMs = 1_000;
    assert.deepEqual(read(), [512, 50, false]);
  });

  it("gives a child process nothing to watch if there is swap", () => {
    assert.notEqual(gaugeOf("", {}).gauge.figures(), null);
    assert.equal(gaugeOf("", { "/proc/meminfo": meminfo(1024) }).gauge.figures(), null);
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
      [WORK_RESERVE, KEYS_RESERVE].map((reserve) => {
        const reading = { limitBytes: mebibytes * MIB, usedBytes: mebibytes * MIB, hasSwap: false };
        return Math.round(-spareMemoryBytes(reading, reserve) / MIB);
      });
    assert.deepEqual([256, 1000, 10_000].map(reservesAt), [[20, 48], [50, 150], [64, 1500]]);
  });
});
