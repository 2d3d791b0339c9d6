/** Tests the data directory lock with competing processes and with stale lock files. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import * as fs from "node:fs";
import { mkdir, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { type FileLock, type FileSystem, LockedError } from "../../../src/base/runtime/runtime.ts";
import { acquireFileLock, takeFileLock } from "../../../src/adapters/files/file_lock.ts";
import type { KernelLock } from "../../../src/adapters/files/kernel_lock.ts";
import { newPipeName } from "../../../src/adapters/files/lock_pipe.ts";
import {
  formatLockRecord,
  type LockRecord,
  ownIdentity,
  parseLockRecord,
} from "../../../src/adapters/files/lock_record.ts";
import { createFileSync } from "../../../src/adapters/files/owned_folder.ts";
import { runtimeCommand } from "../../kit/runtime_command.ts";
import { needsLinux } from "../../kit/tools.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const noProc = { skip: needsLinux() };

/** Child processes of the current test, which are killed when it ends. */
const children: ChildProcess[] = [];

/** Runs `body` with the file system of this runtime and the path of a lock in a new directory. */
async function withLockPath(
  body: (files: FileSystem, path: string) => Promise<void>,
): Promise<void> {
  const { files } = await detectRuntime();
  using directory = temporaryFolder();
  try {
    await body(files, join(directory.path, "LOCK"));
  } finally {
    for (const child of children.splice(0)) child.kill("SIGKILL");
  }
}

/** The sorted file names in the directory of the lock. */
async function directoryNames(path: string): Promise<string[]> {
  const names = await readdir(join(path, ".."));
  return names.sort((left, right) => left < right ? -1 : left > right ? 1 : 0);
}

/** Like `directoryNames`, without the socket that the holder creates if it has no `flock`. */
async function namesWhileHeld(path: string, generation: number): Promise<string[]> {
  const { socket } = parseLockRecord(await readFile(`${path}.${generation}`, "utf8"))!;
  return (await directoryNames(path)).filter((name) => name !== socket);
}

/** This process's lock record, with `changes` applied. */
function record(changes: Partial<LockRecord>): string {
  const own = { ...ownIdentity(), kernelLock: false, socket: null, released: false };
  return formatLockRecord({ ...own, ...changes });
}

/** The program that takes a lock in another process. */
const HOLDER = fileURLToPath(new URL("./lock_holder.ts", import.meta.url));

/** A child process that tries to acquire the lock after it reads `go`. */
interface Contender {
  readonly child: ChildProcess;
  /** `held`, or `refused PID`. */
  readonly result: Promise<string>;
}

/** Starts a child process on this runtime, and waits until it prints `ready`. */
async function startContender(path: string): Promise<Contender> {
  const [program, ...args] = runtimeCommand(HOLDER);
  const child = spawn(program, [...args, path], { stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  const lines = linesOf(child);
  assert.equal((await lines.next()).value, "ready");
  return { child, result: lines.next().then(({ value }) => String(value)) };
}

async function* linesOf(child: ChildProcess): AsyncGenerator<string> {
  let text = "";
  for await (const chunk of child.stdout ?? []) {
    text += String(chunk);
    const lines = text.split("\n");
    text = lines.pop() ?? "";
    yield* lines;
  }
}

function go(starter: Contender): void {
  starter.child.stdin?.write("go\n");
}

async function kill({ child }: Contender): Promise<void> {
  const gone = new Promise((resolve) => child.once("exit", resolve));
  child.kill("SIGKILL");
  await gone;
}

test("lock is refused while another process holds it, and free after it is killed", async () => {
  await withLockPath(async (files, path) => {
    const holder = await startContender(path);
    go(holder);
    assert.equal(await holder.result, "held");
    const error = await rejectionOf(files.lock(path), LockedError);
    assert.equal(error.holderPid, holder.child.pid);
    assert.ok(error.message.includes(`"${path}"`), error.message);
    await kill(holder);
    const lock = await files.lock(path);
    await lock.release();
  });
});

test("lock lets exactly one of several processes take over a stale lock", noProc, async () => {
  await withLockPath(async (_files, path) => {
    await writeFile(`${path}.1`, record({ startTime: "1" }));
    const starters = await Promise.all(Array.from({ length: 6 }, () => startContender(path)));
    starters.forEach(go);
    const results = await Promise.all(starters.map((starter) => starter.result));
    assert.equal(results.filter((result) => result === "held").length, 1, results.join(", "));
    const winner = starters[results.indexOf("held")];
    for (const result of results) {
      assert.ok(["held", `refused ${winner?.child.pid}`].includes(result), result);
    }
  });
});

test("lock takes over from a process of an earlier boot", noProc, async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.3`, record({ bootId: "00000000-0000-0000-0000-000000000000" }));
    await (await files.lock(path)).release();
  });
});

test("lock takes over from a dead holder that had this process's pid", noProc, async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.3`, record({ startTime: "12345" }));
    await (await files.lock(path)).release();
  });
});

test("lock takes over from a dead process whose pid has been reused", noProc, async () => {
  await withLockPath(async (files, path) => {
    // Process 1 always exists, but it has a different start time.
    await writeFile(`${path}.3`, record({ pid: 1, startTime: "99999999999" }));
    await (await files.lock(path)).release();
  });
});

test("lock takes over from a dead process in another container", noProc, async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.3`, record({ pidNamespace: "pid:[1]" }));
    await (await files.lock(path)).release();
  });
});

test(
  "lock is refused if it can neither test nor place a kernel lock's holder",
  noProc,
  async () => {
    await withLockPath(async (_files, path) => {
      const unknown = { pid: 1, startTime: "99999999999", bootId: null, pidNamespace: null };
      await writeFile(`${path}.3`, record({ ...unknown, kernelLock: true }));
      await assert.rejects(acquireFileLock(path, null), LockedError);
    });
  },
);

test(
  "lock is refused if neither the holder nor the contender can read its ids",
  noProc,
  async () => {
    await withLockPath(async (_files, path) => {
      const identity = { pid: 1, startTime: "1", bootId: null, pidNamespace: null };
      const contender = {
        identity,
        kernelLock: null,
        files: { ...fs, createFileSync },
        // The holder's pid means nothing in this container.
        isAlive: () => false,
        holdSocket: () => () => {},
        closedSocket: null,
      };
      const holder = takeFileLock(path, contender);
      assert.throws(() => takeFileLock(path, contender), LockedError);
      holder.release();
    });
  },
);

test("lock is refused while a holder without a kernel lock is alive", async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.3`, record({}));
    await assert.rejects(files.lock(path), LockedError);
  });
});

test("lock takes over from a running pid only if the holder's named pipe is gone", async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.3`, record({ socket: "LOCK.socket-1" }));
    await assert.rejects(files.lock(path), LockedError);
    await writeFile(`${path}.3`, record({ socket: newPipeName() }));
    await (await files.lock(path)).release();
  });
});

test("lock takes over an empty or invalid lock file", async () => {
  await withLockPath(async (files, path) => {
    for (const text of ["", "\0\0\0\0", "{}", "null", "[1]", '{"pid":"1"}', '{"pid":-1}']) {
      await writeFile(`${path}.7`, text);
      await (await files.lock(path)).release();
      await rm(`${path}.8`);
    }
  });
});

test("lock reads only the lock file with the highest generation number, comparing the numbers numerically", async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.9`, record({}));
    await writeFile(`${path}.10`, record({ released: true }));
    await writeFile(`${path}.x`, "not ours");
    await writeFile(`${path}.99.copy`, record({}));
    const lock = await files.lock(path);
    const names = await namesWhileHeld(path, 11);
    assert.deepEqual(names, ["LOCK.11", "LOCK.99.copy", "LOCK.x"]);
    const written = parseLockRecord(await readFile(`${path}.11`, "utf8"));
    assert.equal(written?.pid, process.pid);
    assert.equal(written?.released, false);
    await lock.release();
    assert.equal(parseLockRecord(await readFile(`${path}.11`, "utf8"))?.released, true);
  });
});

test("lock removes temporary files only if their owner is dead", noProc, async () => {
  await withLockPath(async (files, path) => {
    await writeFile(`${path}.new-1-1`, record({ startTime: "1" }));
    await writeFile(`${path}.new-2-2`, record({}));
    await writeFile(`${path}.new-3-3`, "");
    const lock = await files.lock(path);
    const names = await namesWhileHeld(path, 1);
    assert.deepEqual(names, ["LOCK.1", "LOCK.new-2-2", "LOCK.new-3-3"]);
    await lock.release();
  });
});

test("lock fails and removes its own lock file if another process creates a higher-numbered one during the acquisition", async () => {
  await withLockPath(async (_files, path) => {
    // After this process has read generation 4 and before it links 5, others create 5 and 6 and
    // delete 5. The kernel lock is the hook that lets the test act at that point.
    await writeFile(`${path}.4`, record({ released: true }));
    let holds = 0;
    const kernelLock: KernelLock = {
      hold() {
        holds += 1;
        fs.writeFileSync(`${path}.6`, record({}));
        return null;
      },
      isHeld: () => false,
    };
    await assert.rejects(acquireFileLock(path, kernelLock), LockedError);
    assert.equal(holds, 1);
    assert.deepEqual(await directoryNames(path), ["LOCK.4", "LOCK.6"]);
  });
});

test(
  "lock uses a socket to check whether a holder in another container is alive",
  noProc,
  async () => {
    await withLockPath(async (_files, short) => {
      const long = join(short, "..", "d".repeat(120), "LOCK");
      await mkdir(join(long, ".."));
      for (const path of [short, long]) {
        const holder = await acquireFileLock(path, null);
        const held = parseLockRecord(await readFile(`${path}.1`, "utf8"))!;
        assert.match(held.socket ?? "", /^LOCK[.]socket-/);
        assert.ok(fs.existsSync(join(path, "..", held.socket!)));
        // Make the holder appear to be in another container, where its pid cannot be checked.
        const text = record({
          pid: 1,
          startTime: "1",
          pidNamespace: "pid:[1]",
          socket: held.socket,
        });
        await writeFile(`${path}.1`, text);
        await assert.rejects(acquireFileLock(path, null), LockedError);
        await holder.release();
        await writeFile(`${path}.1`, text);
        const next = await acquireFileLock(path, null);
        await next.release();
        assert.deepEqual(
          await directoryNames(path),
          path === long ? ["LOCK.2"] : [
            "LOCK.2",
            "d".repeat(120),
          ],
        );
      }
    });
  },
);

const noKernelLock = { skip: needsLinux() };

test("lock uses a kernel lock on every runtime", noKernelLock, async () => {
  await withLockPath(async (files, path) => {
    const lock = await files.lock(path);
    assert.equal(parseLockRecord(await readFile(`${path}.1`, "utf8"))?.kernelLock, true);
    // The kernel lists each lock with its holder and its file's inode.
    const { ino } = await stat(`${path}.1`);
    const entry = new RegExp(`FLOCK +ADVISORY +WRITE +${process.pid} \\w+:\\w+:${ino} `);
    assert.match(await readFile("/proc/locks", "utf8"), entry);
    await lock.release();
    assert.doesNotMatch(await readFile("/proc/locks", "utf8"), entry);
  });
});

test("lock trusts the kernel lock over the recorded pid", async () => {
  await withLockPath(async (_files, path) => {
    // The holder is alive in another container, so only the kernel lock can detect it.
    const text = record({ pidNamespace: "pid:[1]", kernelLock: true });
    await writeFile(`${path}.3`, text);
    let held = true;
    const kernelLock: KernelLock = { hold: () => () => {}, isHeld: () => held };
    await assert.rejects(acquireFileLock(path, kernelLock), LockedError);
    held = false;
    const lock: FileLock = await acquireFileLock(path, kernelLock);
    await lock.release();
  });
});

test("lock counts an untestable kernel lock of another container as held", noProc, async () => {
  await withLockPath(async (_files, path) => {
    const untestedFile = `${path}.3`;
    await writeFile(untestedFile, record({ pidNamespace: "pid:[1]", kernelLock: true }));
    await assert.rejects(acquireFileLock(path, null), { code: "locked", untestedFile });
    await rm(untestedFile);
    await (await acquireFileLock(path, null)).release();
  });
});

test(
  "lock takes over an untestable kernel lock whose holder must have exited",
  noProc,
  async () => {
    const foreign = { pidNamespace: "pid:[1]", kernelLock: true };
    const texts = [
      record({ ...foreign, bootId: "earlier" }),
      record({ ...foreign, released: true }),
      record({ kernelLock: true, startTime: "1" }),
      "\0\0\0\0",
    ];
    for (const text of texts) {
      await withLockPath(async (_files, path) => {
        await writeFile(`${path}.3`, text);
        await (await acquireFileLock(path, null)).release();
      });
    }
  },
);

test("lock ignores a failed test of the kernel lock only for an unreadable record", async () => {
  await withLockPath(async (_files, path) => {
    const isHeld = (): never => {
      throw Object.assign(new Error("flock has failed"), { code: "ENOLCK" });
    };
    const kernelLock: KernelLock = { hold: () => null, isHeld };
    await writeFile(`${path}.3`, record({ bootId: "another host", kernelLock: true }));
    await assert.rejects(acquireFileLock(path, kernelLock), { code: "ENOLCK" });
    await writeFile(`${path}.3`, "");
    await (await acquireFileLock(path, kernelLock)).release();
  });
});

test("lock names no pid of another container or host", async () => {
  await withLockPath(async (_files, path) => {
    const kernelLock: KernelLock = { hold: () => () => {}, isHeld: () => true };
    const cases = [[{}, 1], [{ pidNamespace: "pid:[1]" }, null], [
      { bootId: "other" },
      null,
    ]] as const;
    for (const [origin, holderPid] of cases) {
      await writeFile(`${path}.3`, record({ pid: 1, kernelLock: true, ...origin }));
      await assert.rejects(acquireFileLock(path, kernelLock), { code: "locked", holderPid });
    }
  });
});

test("lock does without a kernel lock that is not visible through a second link", async () => {
  await withLockPath(async (_files, path) => {
    // As on a FUSE mount, each name of a file has its own lock.
    const locked = new Set<string>();
    const kernelLock: KernelLock = {
      hold(name) {
        locked.add(name);
        return () => void locked.delete(name);
      },
      isHeld: (name) => locked.has(name),
    };
    const lock = await acquireFileLock(path, kernelLock);
    await assert.rejects(acquireFileLock(path, kernelLock), LockedError);
    assert.equal(parseLockRecord(await readFile(`${path}.1`, "utf8"))?.kernelLock, false);
    assert.deepEqual(await namesWhileHeld(path, 1), ["LOCK.1"]);
    assert.equal(locked.size, 0, "the temporary file is still open");
    await lock.release();
    await (await acquireFileLock(path, kernelLock)).release();
  });
});
