import assert from "node:assert/strict";
import { test } from "node:test";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import type { File, FileSystem } from "../../../../src/base/runtime/runtime.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import type {
  DiskFaults,
  DiskVerdict,
} from "../../../../src/tools/simulator/world/simulated_disk.ts";
import { SimulatedInode } from "../../../../src/tools/simulator/world/simulated_inode.ts";
import {
  type SimulatedMachine,
  SimulatedWorld,
} from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../../kit/microtask_drain.ts";

class Rig {
  readonly world: SimulatedWorld;
  readonly machine: SimulatedMachine;

  constructor(seed: number, disk: Partial<DiskFaults> = {}) {
    this.world = new SimulatedWorld({ seed, drain });
    this.machine = this.world.addMachine("node", disk);
    this.machine.boot();
  }

  get files(): FileSystem {
    const runtime = this.machine.runtime;
    assert.ok(runtime !== null);
    return runtime.files;
  }

  /** Returns null if `body` succeeds, its error if it throws, or "hangs" if its process crashed. */
  async run(body: (files: FileSystem) => Promise<void>): Promise<unknown> {
    let outcome: unknown = "hangs";
    body(this.files).then(() => outcome = null, (error) => outcome = error);
    await this.world.scheduler.run();
    return outcome;
  }

  async do(body: (files: FileSystem) => Promise<void>): Promise<void> {
    const outcome = await this.run(body);
    if (outcome !== null) throw outcome;
  }

  losePower(): void {
    this.machine.crash("power_loss");
    this.machine.boot();
  }

  text(path: string): string | null {
    const bytes = this.machine.disk.content(path);
    return bytes === null ? null : new TextDecoder().decode(bytes);
  }
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

function sync(file: File): Promise<void> {
  return new Promise((resolve, reject) => {
    file.sync((error) => error === null ? resolve() : reject(error));
  });
}

async function writeFile(files: FileSystem, path: string, text: string): Promise<File> {
  const file = await files.open(path, "write");
  file.write([bytesOf(text)], 0);
  return file;
}

const codeOf = (error: unknown): unknown => (error as { code?: string } | null)?.code;

test("a synced file in a synced directory survives a power loss", async () => {
  for (let seed = 0; seed < 50; seed++) {
    const rig = new Rig(seed);
    await rig.do(async (files) => {
      await sync(await writeFile(files, "a", "kept"));
      await files.syncDirectory("/");
    });
    rig.losePower();
    assert.equal(rig.text("a"), "kept");
  }
});

test("a power loss may lose a file unless it and its directory are synced", async () => {
  const seen = new Set<string | null>();
  for (let seed = 0; seed < 60; seed++) {
    const rig = new Rig(seed);
    await rig.do(async (files) => await sync(await writeFile(files, "a", "kept")));
    rig.losePower();
    seen.add(rig.text("a"));
    const other = new Rig(seed);
    await other.do(async (files) => {
      await writeFile(files, "a", "lost");
      await files.syncDirectory("/");
    });
    other.losePower();
    seen.add(other.text("a"));
  }
  assert.deepEqual(seen, new Set([null, "kept", "lost", "\0\0\0\0", ""]));
});

test("a power loss tears unsynced writes only at sector boundaries", async () => {
  let torn = 0;
  for (let seed = 0; seed < 100; seed++) {
    const inode = new SimulatedInode(new Prng(seed));
    inode.write(new Uint8Array(8192).fill(1), 0);
    inode.completeSync(inode.beginSync());
    inode.write(new Uint8Array(5000).fill(2), 100);
    inode.losePower();
    const after = new Uint8Array(8192);
    assert.equal(inode.read(after, 0), 8192);
    const kinds = new Set<number>();
    for (let sector = 0; sector < 16; sector++) {
      const start = Math.max(100, sector * 512);
      const end = Math.min(5100, sector * 512 + 512);
      const inWrite = new Set(after.subarray(start, end));
      if (start < end) assert.equal(inWrite.size, 1, `sector ${sector} is torn`);
      for (const kind of inWrite) kinds.add(kind);
    }
    assert.deepEqual(new Set(after.subarray(0, 100)), new Set([1]));
    assert.deepEqual(new Set(after.subarray(5100)), new Set([1]));
    if (kinds.size === 2) torn++;
  }
  assert.ok(torn > 30, `${torn} torn writes`);
});

test("a simulated inode has the same contents as a plain byte array under random writes, truncations and syncs", () => {
  for (let seed = 0; seed < 200; seed++) {
    const prng = new Prng(seed);
    const inode = new SimulatedInode(prng.fork("inode"));
    let plain = new Uint8Array(0);
    const durable: Uint8Array[] = [];
    for (let step = 0; step < 60; step++) {
      const bytes = new Uint8Array(prng.range(1, 9000)).fill(prng.range(0, 2));
      const position = prng.range(0, 20_000);
      const kind = prng.range(0, 9);
      if (kind < 6) {
        const grown = new Uint8Array(Math.max(plain.length, position + bytes.length));
        grown.set(plain);
        grown.set(bytes, position);
        plain = grown;
        inode.write(bytes, position);
      } else if (kind === 6) {
        const cut = new Uint8Array(position);
        cut.set(plain.subarray(0, position));
        plain = cut;
        inode.truncate(position);
      } else if (kind === 7) inode.writeBack();
      else {
        inode.completeSync(inode.beginSync());
        durable.push(plain.slice());
      }
      const seen = new Uint8Array(plain.length + 10);
      assert.equal(inode.read(seen, 0), plain.length);
      assert.deepEqual(seen.subarray(0, plain.length), plain, `seed ${seed} step ${step}`);
    }
    inode.completeSync(inode.beginSync());
    inode.losePower();
    const after = new Uint8Array(plain.length);
    assert.equal(inode.read(after, 0), plain.length);
    assert.deepEqual(after, plain, `seed ${seed}: nothing synced was lost`);
  }
});

test("a sync does not cover a write made while it runs", async () => {
  const seen = new Set<number>();
  for (let seed = 0; seed < 60; seed++) {
    const inode = new SimulatedInode(new Prng(seed));
    inode.write(new Uint8Array(512).fill(1), 0);
    const batch = inode.beginSync();
    inode.write(new Uint8Array(512).fill(2), 0);
    inode.completeSync(batch);
    inode.losePower();
    const after = new Uint8Array(512);
    inode.read(after, 0);
    seen.add(after[0] as number);
  }
  assert.deepEqual(seen, new Set([1, 2]));
});

test("a rename is atomic, and durable after a directory sync", async () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 60; seed++) {
    const rig = new Rig(seed);
    await rig.do(async (files) => {
      await files.makeDirectory("/data/log");
      await files.syncDirectory("/");
      await files.syncDirectory("/data");
      await sync(await writeFile(files, "/data/log/a", "old"));
      await files.syncDirectory("/data/log");
      await sync(await writeFile(files, "/data/log/a.new", "new"));
      await files.rename("/data/log/a.new", "/data/log/a");
    });
    const durable = seed % 2 === 0;
    if (durable) await rig.do((files) => files.syncDirectory("/data/log"));
    rig.losePower();
    const state = `${rig.text("/data/log/a")} ${rig.machine.disk.list("/data/log").join()}`;
    if (durable) assert.equal(state, "new a");
    else seen.add(state);
  }
  assert.deepEqual(seen, new Set(["new a", "old a", "old a,a.new"]));
});

test("a removed file may reappear if its directory was not synced", async () => {
  const seen = new Set<string | null>();
  for (let seed = 0; seed < 40; seed++) {
    const rig = new Rig(seed);
    await rig.do(async (files) => {
      await sync(await writeFile(files, "a", "x"));
      await files.syncDirectory("/");
      await files.remove("a");
    });
    rig.losePower();
    seen.add(rig.text("a"));
  }
  assert.deepEqual(seen, new Set(["x", null]));
});

test("a removed file stays readable while it is open, and its data never appears in a new file", async () => {
  const rig = new Rig(1);
  await rig.do(async (files) => {
    const open = await writeFile(files, "open", "still there");
    await (await writeFile(files, "closed", "gone for good")).close();
    for (const path of ["open", "closed"]) await files.remove(path);
    await files.syncDirectory(".");
    for (const path of ["a", "b"]) (await files.open(path, "create")).write([bytesOf("new")], 2);
    const read = new Uint8Array(11);
    await open.read(read, 0);
    assert.deepEqual(read, bytesOf("still there"));
  });
  assert.deepEqual([rig.text("a"), rig.text("b")], ["\0\0new", "\0\0new"]);
});

test("killing the process loses no written data", async () => {
  const rig = new Rig(1);
  await rig.do(async (files) => void await writeFile(files, "a", "unsynced"));
  rig.machine.crash("kill");
  rig.machine.boot();
  assert.equal(rig.text("a"), "unsynced");
});

test("a failed sync drops the data, and the next sync succeeds without it", async () => {
  const seen = new Set<string | null>();
  for (let seed = 0; seed < 40; seed++) {
    const rig = new Rig(seed, { writeBackChance: 0 });
    const outcomes: unknown[] = [];
    await rig.do(async (files) => {
      const file = await writeFile(files, "a", "old");
      await sync(file);
      await files.syncDirectory("/");
      file.write([bytesOf("new")], 0);
      rig.machine.disk.failNextSync();
      await sync(file).catch((error) => outcomes.push(codeOf(error)));
      await sync(file).then(() => outcomes.push("synced"));
      seen.add(rig.text("a"));
    });
    assert.deepEqual([outcomes, rig.text("a")], [["EIO", "synced"], "old"]);
    rig.losePower();
    assert.equal(rig.text("a"), "old");
  }
  assert.deepEqual(seen, new Set(["old", "new"]));
});

test("a failed write-back is reported once to each descriptor that has not missed it", async () => {
  const rig = new Rig(1);
  await rig.do(async (files) => {
    const outcomeOf = (file: File) => sync(file).then(() => "synced", codeOf);
    const early = await writeFile(files, "a", "new");
    rig.machine.disk.failWriteBack("a", "EDQUOT");
    const beforeReport = await files.open("a", "write");
    const outcomes = [await outcomeOf(beforeReport), await outcomeOf(beforeReport)];
    const afterReport = await files.open("a", "write");
    for (const file of [afterReport, early, early]) outcomes.push(await outcomeOf(file));
    assert.deepEqual(outcomes, ["EDQUOT", "synced", "synced", "EDQUOT", "synced"]);
  });
});

test("the pages of an unreported failed write-back stay readable for 30 seconds", async () => {
  const seen = new Set<string | null>();
  for (let seed = 0; seed < 20; seed++) {
    const rig = new Rig(seed, { writeBackChance: 0 });
    await rig.do(async (files) => {
      const file = await writeFile(files, "a", "old");
      await sync(file);
      file.write([bytesOf("new")], 0);
      rig.machine.disk.failWriteBack("a", "ENOSPC");
      await sleep(rig.machine.runtime!.clock, 29_000);
      assert.equal(rig.text("a"), "new");
    });
    seen.add(rig.text("a"));
  }
  // A failure does not always include every page.
  assert.deepEqual(seen, new Set(["old", "new"]));
});

test("a full disk rejects growth, possibly after a partial write", async () => {
  const rig = new Rig(3, { capacityBytes: 1000 });
  const outcome = await rig.run(async (files) => {
    const file = await files.open("a", "create");
    file.write([new Uint8Array(900).fill(1)], 0);
    file.write([new Uint8Array(900).fill(2)], 0);
    file.write([new Uint8Array(101)], 900);
  });
  assert.equal(codeOf(outcome), "ENOSPC");
  assert.ok(rig.machine.disk.usedBytes >= 900 && rig.machine.disk.usedBytes <= 1001);
  const truncated = await rig.run(async (files) => {
    await (await files.open("a", "write")).truncate(1001);
  });
  assert.equal(codeOf(truncated), "ENOSPC");
});

test("injected bit flips, read errors and write errors take effect", async () => {
  const rig = new Rig(4);
  await rig.do(async (files) => void await writeFile(files, "a", "abc"));
  rig.machine.disk.corrupt({ path: "a", offset: 1, mask: 1 });
  assert.equal(rig.text("a"), "acc");
  rig.machine.disk.faults.readErrorChance = 1;
  const read = await rig.run(async (files) => {
    await (await files.open("a", "read")).read(new Uint8Array(3), 0);
  });
  assert.equal(codeOf(read), "EIO");
  rig.machine.disk.faults.writeErrorChance = 1;
  const write = await rig.run(async (files) => void await writeFile(files, "b", "x"));
  assert.equal(codeOf(write), "EIO");
});

test("a stalled disk delays its responses", async () => {
  const rig = new Rig(5);
  rig.machine.disk.stall(5_000);
  await rig.do(async (files) => await sync(await writeFile(files, "a", "x")));
  assert.ok(rig.world.scheduler.nowMs >= 5_000);
});

test("concurrent calls may complete in any order", async () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 40; seed++) {
    const rig = new Rig(seed);
    const order: string[] = [];
    await rig.do(async (files) => {
      const note = (name: string) => () => void order.push(name);
      await Promise.all([
        files.makeDirectory("a").then(note("a")),
        files.makeDirectory("b").then(note("b")),
      ]);
    });
    seen.add(order.join());
  }
  assert.deepEqual(seen, new Set(["a,b", "b,a"]));
});

test("a crash releases a file lock", async () => {
  const rig = new Rig(6);
  await rig.do(async (files) => void await files.lock("/lock"));
  const again = await rig.run(async (files) => void await files.lock("/lock"));
  assert.equal((again as Error).name, "LockedError");
  rig.machine.crash("kill");
  rig.machine.boot();
  await rig.do(async (files) => void await files.lock("/lock"));
});

async function replaceFile(files: FileSystem): Promise<void> {
  const file = await files.open("/a.new", "write");
  await file.truncate(0);
  file.write([bytesOf("new")], 0);
  await sync(file);
  await file.close();
  await files.rename("/a.new", "/a");
  await files.syncDirectory("/");
}

test("an atomic file replacement survives a crash at every disk call", async () => {
  const reached = new Map<string, number>();
  for (let point = 1; point <= 9; point++) {
    for (const verdict of ["crash-before", "crash-after"] as const) {
      for (let seed = 0; seed < 10; seed++) {
        const rig = new Rig(seed);
        await rig.do(async (files) => {
          await sync(await writeFile(files, "/a", "old"));
          await files.syncDirectory("/");
        });
        const { disk } = rig.machine;
        const first = disk.callCount;
        let crashed = false;
        disk.faults.onCall = ({ kind, number }): DiskVerdict => {
          if (number !== first + point) return "ok";
          crashed = true;
          reached.set(kind, (reached.get(kind) ?? 0) + 1);
          return verdict;
        };
        const outcome = await rig.run(replaceFile);
        disk.faults.onCall = null;
        if (!crashed) assert.equal(outcome, null);
        else {
          const name = (outcome as Error | null)?.name;
          assert.ok(outcome === "hangs" || name === "SimulatedCrashError", `outcome ${outcome}`);
          assert.equal(rig.machine.runtime, null, "the machine is off");
          rig.machine.boot();
        }
        assert.ok(["old", "new"].includes(rig.text("/a") ?? "none"), `point ${point} ${verdict}`);
        if (!crashed) assert.equal(rig.text("/a"), "new");
      }
    }
  }
  const kinds = ["close", "open", "rename", "sync", "syncDirectory", "truncate", "write"];
  assert.deepEqual(new Set(reached.keys()), new Set(kinds));
});

test("writing zeros allocates no pages", () => {
  const inode = new SimulatedInode(new Prng(1));
  const zeros = new Uint8Array(1024 * 1024);
  for (let at = 0; at < 16; at++) inode.write(zeros, at * zeros.length);
  inode.completeSync(inode.beginSync());
  assert.equal(inode.sizeBytes, 16 * zeros.length);
  assert.equal(inode.pageCount, 0);
  inode.write(new Uint8Array([1]), 5_000_000);
  assert.equal(inode.pageCount, 1);
});

test("a synchronous read of a dropped page blocks its process, but only once", async () => {
  const rig = new Rig(1, { coldReadMs: 8 });
  await rig.do(async (files) => {
    const { clock } = rig.machine.runtime!;
    const file = await files.open("file", "create");
    file.write([new Uint8Array(8192).fill(1)], 0);
    await new Promise((resolve) => file.sync(resolve));
    rig.machine.disk.dropCache("file");
    const [startMs, virtualStartMs] = [clock.nowMs(), rig.world.scheduler.nowMs];
    const timer = sleep(clock, 1);
    for (const position of [0, 4096, 0]) file.readNow!(new Uint8Array(1), position);
    assert.equal(clock.nowMs() - startMs, 16);
    await timer;
    assert.equal(rig.world.scheduler.nowMs - virtualStartMs, 16);
  });
});

test("with a limited rate, a small sync waits for the large sync of another file", async () => {
  const rig = new Rig(1, { syncBytesPerMs: 4096 });
  await rig.do(async (files) => {
    const { clock } = rig.machine.runtime!;
    const [large, small] = [await files.open("a", "create"), await files.open("b", "create")];
    large.write([new Uint8Array(100 * 4096).fill(1)], 0);
    small.write([Uint8Array.of(1)], 0);
    const startMs = clock.nowMs();
    large.sync(() => {});
    await new Promise((resolve) => small.sync(resolve));
    assert.ok(clock.nowMs() - startMs >= 101);
  });
});
