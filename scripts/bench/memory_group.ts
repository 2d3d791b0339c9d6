/**
 * Control groups that limit memory, below the one that this process is in. They need root, and
 * version 1: in version 2 a group that has processes cannot have such groups below it.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

const MIB = 1024 * 1024;

/** A group; it is removed when this process ends. */
export class MemoryGroup {
  /** Who writes the id of a process into this file moves it into the group. */
  readonly entrancePath: string;
  readonly #path: string;

  /** Makes a group with so much of memory and swap together; throws where that is not allowed. */
  constructor(name: string, mebibytes: number) {
    const own = /^\d+:memory:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
    if (own === undefined) throw new Error("This machine has no control groups of version 1");
    this.#path = join("/sys/fs/cgroup/memory", own, name);
    this.entrancePath = join(this.#path, "cgroup.procs");
    mkdirSync(this.#path);
    // Processes that were killed a moment ago are still in it.
    const remove = 'for try in 1 2 3 4 5; do rmdir "$0" && break; sleep 1; done';
    process.on("exit", () => spawnSync("sh", ["-c", remove, this.#path]));
    for (const limit of ["memory.limit_in_bytes", "memory.memsw.limit_in_bytes"]) {
      const path = join(this.#path, limit);
      // A kernel that does not count swap has no second one.
      if (existsSync(path)) writeFileSync(path, `${mebibytes * MIB}`);
    }
  }

  /** How many processes the kernel has killed for want of memory. */
  get kills(): number {
    return this.#count("memory.oom_control", "oom_kill");
  }

  /** How often a process has waited for a page from the disk, as one of its program. */
  get majorFaults(): number {
    return this.#count("memory.stat", "pgmajfault");
  }

  #count(file: string, name: string): number {
    const text = readFileSync(join(this.#path, file), "utf8");
    return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1]);
  }
}
