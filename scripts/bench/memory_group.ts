/**
 * Memory cgroups, created as children of this process's cgroup. They need root and cgroup v1,
 * because in v2 a cgroup that contains processes cannot have such children.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

const MIB = 1024 * 1024;

/** A cgroup that is removed when this process exits. */
export class MemoryGroup {
  /** Write a pid to this file to move that process into the cgroup. */
  readonly procsPath: string;
  readonly #path: string;

  /** The limit covers memory plus swap. Throws if the cgroup cannot be created. */
  constructor(name: string, mebibytes: number) {
    const own = /^\d+:memory:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
    if (own === undefined) throw new Error("This machine has no control groups of version 1");
    this.#path = join("/sys/fs/cgroup/memory", own, name);
    this.procsPath = join(this.#path, "cgroup.procs");
    mkdirSync(this.#path);
    // Retry, because processes that were just killed may still be in the cgroup.
    const remove = 'for try in 1 2 3 4 5; do rmdir "$0" && break; sleep 1; done';
    process.on("exit", () => spawnSync("sh", ["-c", remove, this.#path]));
    for (const limit of ["memory.limit_in_bytes", "memory.memsw.limit_in_bytes"]) {
      const path = join(this.#path, limit);
      // The memsw file is missing if the kernel has no swap accounting.
      if (existsSync(path)) writeFileSync(path, `${mebibytes * MIB}`);
    }
  }

  /** The number of OOM kills. */
  get kills(): number {
    return this.#count("memory.oom_control", "oom_kill");
  }

  /** The number of page faults that read from disk, for example pages of the executable. */
  get majorFaults(): number {
    return this.#count("memory.stat", "pgmajfault");
  }

  #count(file: string, name: string): number {
    const text = readFileSync(join(this.#path, file), "utf8");
    return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1]);
  }
}
