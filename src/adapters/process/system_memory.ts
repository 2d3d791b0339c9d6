/**
 * The `MemoryGauge` for Linux. Several limits can apply to a process: that of its control group,
 * those of the group's ancestors, and the size of the machine. The gauge reports the one with the
 * least free memory.
 *
 * The use includes all processes that share the limit, and files in a tmpfs. It excludes the page
 * cache, which the kernel can reclaim. Usable swap counts towards the limit, and used swap towards
 * the use.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { fs } from "../../base/runtime/lazy_builtins.ts";
import type { MemoryGauge, MemoryReading } from "../../base/runtime/runtime.ts";
import { collectGarbage, discardCompiledCode } from "./collect_garbage.ts";

/** The limits are read again after this time, because an operator can change them. */
const LIMIT_CACHE_MS = 1_000;
const USE_CACHE_MS = 10;

const MEMINFO = "/proc/meminfo";
/** The fields of `MEMINFO`, apart from `AnonPages`, whose memory the kernel cannot reclaim. */
const UNRECLAIMABLE_FIELDS = ["Shmem", "Hugetlb", "SUnreclaim", "KernelStack", "PageTables"];
/** The kernel ends a process while about this much of the machine appears in none of those fields. */
const UNLISTED_BYTES = 32 * 1024 * 1024;

interface Limit {
  readonly limitBytes: number;
  /** Returns NaN if the use is unreadable. */
  measure(): number;
}

export class SystemMemory implements MemoryGauge {
  readonly #readFile: (path: string) => string;
  readonly #nowMs: () => number;
  readonly #useCacheMs: number;
  #limits: Limit[] = [];
  #limitsAtMs = -Infinity;
  #reading: MemoryReading | null = null;
  #readingAtMs = -Infinity;
  #ownBytes = 0;
  #ownAtMs = -Infinity;

  /** Reads no file yet. `readFile` may throw. */
  constructor(
    readFile: (path: string) => string = (path) => fs.readFileSync(path, "utf8"),
    nowMs: () => number = () => performance.now(),
    useCacheMs: number = USE_CACHE_MS,
  ) {
    this.#readFile = readFile;
    this.#nowMs = nowMs;
    this.#useCacheMs = useCacheMs;
  }

  read(): MemoryReading | null {
    const nowMs = this.#nowMs();
    if (nowMs - this.#readingAtMs < this.#useCacheMs) return this.#reading;
    if (nowMs - this.#limitsAtMs >= LIMIT_CACHE_MS) {
      this.#limits = this.#findLimits();
      this.#limitsAtMs = nowMs;
    }
    this.#readingAtMs = nowMs;
    return this.#reading = tightestOf(this.#limits);
  }

  ownBytes(): number {
    const nowMs = this.#nowMs();
    if (nowMs - this.#ownAtMs < this.#useCacheMs) return this.#ownBytes;
    this.#ownAtMs = nowMs;
    return this.#ownBytes = sumOf(this.#textOf("/proc/self/status"), ["RssAnon", "VmSwap"]);
  }

  collectGarbage(): void {
    collectGarbage();
    this.#readingAtMs = this.#ownAtMs = -Infinity;
  }

  discardCompiledCode(): void {
    discardCompiledCode();
  }

  /** Returns the limits from the machine inwards, or none if they are unknown. */
  #findLimits(): Limit[] {
    const memberships = this.#textOf("/proc/self/cgroup");
    const pathInVersion1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)/m.exec(memberships)?.[1];
    const isVersion1 = pathInVersion1 !== undefined;
    const path = pathInVersion1 ?? /^0::(.*)/m.exec(memberships)?.[1] ?? "/";
    const names = path.split("/").filter((name) => name !== "");
    const isOutsideNamespace = names.includes("..");
    if (isOutsideNamespace) return [];
    // A container may see its own group at the root. The deeper folders are then missing.
    const root = isVersion1 ? "/sys/fs/cgroup/memory" : "/sys/fs/cgroup";
    const folders = [root, ...names.map((_, at) => [root, ...names.slice(0, at + 1)].join("/"))];
    const freeSwapBytes = this.#freeSwapBytes(folders);
    const machine = this.#machineLimit(freeSwapBytes);
    const groups = folders.map((folder) =>
      isVersion1
        ? this.#version1Limit(folder, freeSwapBytes)
        : this.#version2Limit(folder, freeSwapBytes)
    );
    return [machine, ...groups.filter(({ limitBytes }) => limitBytes < machine.limitBytes)];
  }

  /** Returns how much more this process can swap out. */
  #freeSwapBytes(folders: readonly string[]): number {
    const machineBytes = sumOf(this.#textOf(MEMINFO), ["SwapFree"]);
    if (machineBytes === 0) return 0;
    // In version 1, each group has its own swappiness.
    const swappiness = ["/proc/sys/vm/swappiness"]
      .concat(folders.map((folder) => `${folder}/memory.swappiness`))
      .map((path) => this.#numberIn(path))
      .findLast((value) => value !== undefined);
    if (swappiness === 0) return 0;
    const groupBytes = folders.map((folder) =>
      (this.#numberIn(`${folder}/memory.swap.max`) ?? Infinity) - this.#version2SwapBytes(folder)
    );
    return Math.max(0, Math.min(machineBytes, ...groupBytes));
  }

  #machineLimit(freeSwapBytes: number): Limit {
    const swapBytesIn = (text: string) => sumOf(text, ["SwapTotal"]) - sumOf(text, ["SwapFree"]);
    const keptFreeBytes = 1024 * (this.#numberIn("/proc/sys/vm/min_free_kbytes") ?? 0);
    const meminfo = this.#textOf(MEMINFO);
    return {
      limitBytes: bytesOf(meminfo, "MemTotal") + swapBytesIn(meminfo) + freeSwapBytes,
      measure: () => {
        const text = this.#textOf(MEMINFO);
        const kernelBytes = sumOf(text, UNRECLAIMABLE_FIELDS) + keptFreeBytes + UNLISTED_BYTES;
        return bytesOf(text, "AnonPages") + swapBytesIn(text) + kernelBytes;
      },
    };
  }

  /** The hierarchical limits include the ancestors that a container cannot see. */
  #version1Limit(folder: string, freeSwapBytes: number): Limit {
    const statPath = `${folder}/memory.stat`;
    const stat = this.#textOf(statPath);
    const ownLimitBytes = this.#numberIn(`${folder}/memory.limit_in_bytes`) ?? Infinity;
    const memoryBytes = bytesOf(stat, "hierarchical_memory_limit") || ownLimitBytes;
    const withSwapBytes = memoryBytes + sumOf(stat, ["total_swap"]) + freeSwapBytes;
    return {
      limitBytes: Math.min(withSwapBytes, bytesOf(stat, "hierarchical_memsw_limit") || Infinity),
      measure: () => {
        const text = this.#textOf(statPath);
        return bytesOf(text, "total_rss") + sumOf(text, ["total_shmem", "total_swap"]);
      },
    };
  }

  /** Above `memory.high`, the kernel ends no process, but it stalls all of them. */
  #version2Limit(folder: string, freeSwapBytes: number): Limit {
    const memoryBytes = Math.min(
      this.#numberIn(`${folder}/memory.max`) ?? Infinity,
      this.#numberIn(`${folder}/memory.high`) ?? Infinity,
    );
    return {
      limitBytes: memoryBytes + this.#version2SwapBytes(folder) + freeSwapBytes,
      measure: () => {
        const text = this.#textOf(`${folder}/memory.stat`);
        const otherBytes = sumOf(text, ["shmem", "sock"]) + this.#version2SwapBytes(folder);
        return bytesOf(text, "anon") + otherBytes;
      },
    };
  }

  #version2SwapBytes(folder: string): number {
    return this.#numberIn(`${folder}/memory.swap.current`) ?? 0;
  }

  /** Returns undefined if the file is missing, or contains a word such as `max`. */
  #numberIn(path: string): number | undefined {
    const number = parseInt(this.#textOf(path));
    return Number.isNaN(number) ? undefined : number;
  }

  #textOf(path: string): string {
    return orElse(() => this.#readFile(path), "");
  }
}

/** Measures the limit with the least free memory. Returns null if any figure is unreadable. */
function tightestOf(limits: readonly Limit[]): MemoryReading | null {
  let tightest: MemoryReading | null = null;
  let leastFreeBytes = Infinity;
  for (const { limitBytes, measure } of limits) {
    const usedBytes = measure();
    const freeBytes = limitBytes - usedBytes;
    if (Number.isNaN(freeBytes)) return null;
    if (freeBytes >= leastFreeBytes) continue;
    leastFreeBytes = freeBytes;
    tightest = { limitBytes, usedBytes };
  }
  return tightest;
}

/** Reads a line such as `anon 4096` or `Shmem: 4 kB`. Returns NaN if there is none. */
function bytesOf(text: string, field: string): number {
  const [, number, unit] = new RegExp(`^${field}:?\\s+(\\d+)( kB)?$`, "m").exec(text) ?? [];
  return Number(number) * (unit === undefined ? 1 : 1024);
}

/** Adds up fields that some kernels lack. */
function sumOf(text: string, fields: readonly string[]): number {
  return fields.reduce((sum, field) => sum + (bytesOf(text, field) || 0), 0);
}

/** Returns undefined on other systems than Linux, and if Deno would prompt for a permission. */
export function systemMemory(): SystemMemory | undefined {
  const { process, Deno: deno } = globalThis as unknown as {
    readonly process: { readonly platform: string };
    readonly Deno?: { permissions: { querySync(query: { name: "read" }): { state: string } } };
  };
  const mayRead = (deno?.permissions.querySync({ name: "read" }).state ?? "granted") === "granted";
  return process.platform === "linux" && mayRead ? new SystemMemory() : undefined;
}
