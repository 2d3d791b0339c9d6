/**
 * The `MemoryGauge` for Linux. It measures the control group with the lowest limit, among the group
 * of this process and its ancestors. If no group has a limit, it measures the machine.
 *
 * Only anonymous memory counts, because the kernel can reclaim the page cache. The figure includes
 * child processes, and commands that an operator runs in the same container.
 *
 * @module
 */
import { orElse } from "../../../or_else.ts";
import { fs } from "../../lazy_builtins.ts";
import type { MemoryGauge, MemoryReading } from "../../runtime.ts";
import { collectGarbage } from "./collect_garbage.ts";

/** The limit is read again after this time, because an operator can change it. */
const LIMIT_CACHE_MS = 1_000;
const USE_CACHE_MS = 10;

/** The location of a size in a file of the kernel. It is plain data, which a child process can use. */
export interface Figure {
  readonly path: string;
  /** A regular expression for one line. Its first group is the number. */
  readonly pattern: string;
  readonly unitBytes: number;
}

/** The figures of a control group or of the machine. */
export interface MemoryFigures {
  readonly limit: Figure;
  readonly used: Figure;
}

interface Group extends MemoryFigures {
  readonly limitBytes: number;
  readonly hasSwap: boolean;
}

/** The names that differ between the two versions of control groups. */
const VERSION_1 = {
  root: "/sys/fs/cgroup/memory",
  limitFile: "memory.limit_in_bytes",
  usedField: "total_rss",
  // This limit applies to the sum of memory and swap.
  swapFile: "memory.memsw.limit_in_bytes",
};
const VERSION_2 = {
  root: "/sys/fs/cgroup",
  limitFile: "memory.max",
  usedField: "anon",
  swapFile: "memory.swap.max",
};

const MACHINE: MemoryFigures = {
  limit: procFigure("/proc/meminfo", "MemTotal"),
  used: procFigure("/proc/meminfo", "AnonPages"),
};
const SWAP = procFigure("/proc/meminfo", "SwapTotal");
export const OWN_MEMORY: Figure = procFigure("/proc/self/status", "RssAnon");

function procFigure(path: string, field: string): Figure {
  return { path, pattern: `^${field}:\\s*(\\d+) kB`, unitBytes: 1024 };
}

function groupFigure(path: string, prefix: string = ""): Figure {
  return { path, pattern: `^${prefix}(\\d+)$`, unitBytes: 1 };
}

export class SystemMemory implements MemoryGauge {
  readonly #readFile: (path: string) => string;
  readonly #nowMs: () => number;
  #group: Group | null = null;
  #groupAtMs = -Infinity;
  #reading: MemoryReading | null = null;
  #readingAtMs = -Infinity;

  /** Reads no file yet. `readFile` may throw. */
  constructor(
    readFile: (path: string) => string = (path) => fs.readFileSync(path, "utf8"),
    nowMs: () => number = () => performance.now(),
  ) {
    this.#readFile = readFile;
    this.#nowMs = nowMs;
  }

  read(): MemoryReading | null {
    const nowMs = this.#nowMs();
    if (nowMs - this.#readingAtMs < USE_CACHE_MS) return this.#reading;
    if (nowMs - this.#groupAtMs >= LIMIT_CACHE_MS) {
      this.#group = this.#findGroup();
      this.#groupAtMs = nowMs;
    }
    this.#readingAtMs = nowMs;
    return this.#reading = this.#group && this.#measure(this.#group);
  }

  ownBytes(): number {
    return this.#bytesOf(OWN_MEMORY) || 0;
  }

  collectGarbage(): void {
    collectGarbage();
    this.#readingAtMs = -Infinity;
  }

  /** Returns the figures for a child process to watch, or null if the limit can end no process. */
  figures(): MemoryFigures | null {
    if (this.read()?.hasSwap !== false) return null;
    const { limit, used } = this.#group!;
    return { limit, used };
  }

  #measure({ limitBytes, used, hasSwap }: Group): MemoryReading | null {
    const usedBytes = this.#bytesOf(used);
    return Number.isNaN(usedBytes) ? null : { limitBytes, usedBytes, hasSwap };
  }

  #findGroup(): Group | null {
    let figures = MACHINE;
    let limitBytes = this.#bytesOf(MACHINE.limit);
    const memberships = this.#textOf("/proc/self/cgroup");
    const pathInVersion1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)/m.exec(memberships)?.[1];
    const version = pathInVersion1 === undefined ? VERSION_2 : VERSION_1;
    const path = pathInVersion1 ?? /^0::(.*)/m.exec(memberships)?.[1] ?? "/";
    const names = path.split("/").filter((name) => name !== "");
    const isOutsideNamespace = names.includes("..");
    if (Number.isNaN(limitBytes) || isOutsideNamespace) return null;
    let swapLimitBytes = Infinity;
    // A container may see its own group at the root. The deeper folders are then missing.
    for (let depth = names.length; depth >= 0; depth -= 1) {
      const folder = [version.root, ...names.slice(0, depth)].join("/");
      const swapBytes = this.#bytesOf(groupFigure(`${folder}/${version.swapFile}`));
      if (swapBytes < swapLimitBytes) swapLimitBytes = swapBytes;
      const limit = groupFigure(`${folder}/${version.limitFile}`);
      const bytes = this.#bytesOf(limit);
      // Of two equal limits, the ancestor's is reached first.
      if (Number.isNaN(bytes) || bytes > limitBytes) continue;
      limitBytes = bytes;
      figures = { limit, used: groupFigure(`${folder}/memory.stat`, `${version.usedField} `) };
    }
    const maySwap = swapLimitBytes > (version === VERSION_1 ? limitBytes : 0);
    return { ...figures, limitBytes, hasSwap: maySwap && this.#bytesOf(SWAP) > 0 };
  }

  /** Returns NaN if the file has no such number. That includes the limit `max`. */
  #bytesOf({ path, pattern, unitBytes }: Figure): number {
    return unitBytes * Number(new RegExp(pattern, "m").exec(this.#textOf(path))?.[1]);
  }

  #textOf(path: string): string {
    return orElse(() => this.#readFile(path), "");
  }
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
