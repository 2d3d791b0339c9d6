/**
 * A control group with a memory limit, below the group of the test. It needs version 1 of control
 * groups, because version 2 allows no limited child below a group that has processes.
 *
 * @module
 */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { accessSync, constants, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { orElse } from "../../../src/base/or_else.ts";
import { skipReason } from "../../kit/tools.ts";
import { eventually, TEST_TIMEOUT_MS } from "./eventually.ts";

function ownGroupPath(): string {
  const [, path] = /^\d+:memory:(.*)/m.exec(readFileSync("/proc/self/cgroup", "utf8"))!;
  return join("/sys/fs/cgroup/memory", path!);
}

export function memoryGroupSkip(): string | false {
  const isWritable = orElse(() => accessSync(ownGroupPath(), constants.W_OK) ?? true, false);
  return !isWritable && skipReason("a memory control group of version 1");
}

export class MemoryGroup {
  readonly #path = join(ownGroupPath(), `raft-test-${randomUUID()}`);

  constructor(limitBytes: number) {
    mkdirSync(this.#path);
    const limit = (file: string): void => writeFileSync(join(this.#path, file), String(limitBytes));
    limit("memory.limit_in_bytes");
    // This forbids swap. The file is missing if the kernel does not count swap.
    orElse(() => limit("memory.memsw.limit_in_bytes"), undefined);
  }

  /** Runs the command that follows it in the group. */
  get prefix(): string[] {
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', join(this.#path, "cgroup.procs")];
  }

  get usedBytes(): number {
    return this.#figure("memory.stat", "total_rss");
  }

  get oomKillCount(): number {
    return this.#figure("memory.oom_control", "oom_kill");
  }

  /** Kills the processes of the group, and removes it. */
  async dispose(): Promise<void> {
    await eventually({
      what: "the removal of a control group",
      look: () => {
        const ids = readFileSync(join(this.#path, "cgroup.procs"), "utf8").match(/\d+/g) ?? [];
        for (const id of ids) orElse(() => process.kill(Number(id), "SIGKILL"), false);
        return orElse(() => rmdirSync(this.#path) ?? true, null);
      },
    });
  }

  #figure(file: string, name: string): number {
    const text = readFileSync(join(this.#path, file), "utf8");
    return Number(new RegExp(`^${name} (\\d+)`, "m").exec(text)![1]);
  }
}

/** Fails as soon as the kernel has ended a process, because `work` could then wait for minutes. */
export async function untilEndOrKill(
  work: Promise<void>,
  groups: readonly MemoryGroup[],
): Promise<void> {
  let hasEnded = false;
  work.catch(() => {}).then(() => hasEnded = true);
  const hasKill = () => groups.some(({ oomKillCount }) => oomKillCount > 0);
  const look = () => hasEnded || hasKill() || null;
  await eventually({ what: "the end of the test", look, withinMs: TEST_TIMEOUT_MS });
  const killCounts = groups.map(({ oomKillCount }) => oomKillCount);
  assert.equal(hasKill(), false, `the kernel has ended processes, by group: ${killCounts}`);
  await work;
}
