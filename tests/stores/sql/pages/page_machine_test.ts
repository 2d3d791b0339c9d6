import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import { BUILT_IN } from "../../../../src/core/state_machine/store.ts";
import { NoSpaceError } from "../../../../src/core/storage/storage_errors.ts";
import { syncFile } from "../../../../src/core/storage/sync_file.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { PartEncoder, type PartHeader } from "../../../../src/stores/sql/pages/page_change.ts";
import { PageMachine, wasApplied } from "../../../../src/stores/sql/pages/page_machine.ts";
import { newState } from "../../../../src/stores/sql/pages/page_state.ts";
import { DEFAULT_SQL_LIMITS } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { ENTRY, PageHost } from "./page_host.ts";

const encoder = new PartEncoder();
const FAILED_ASSERTION = { code: "assertion_failed" };

/** Fills the given pages with `byte`. Returns false if the part was void. */
function write(machine: PageMachine, numbers: number[], byte: number, part: Partial<PartHeader>) {
  const { files } = machine;
  for (const number of numbers) {
    encoder.add(number, files.read(number), new Uint8Array(4096).fill(byte, byte));
  }
  const header = { version: files.state.version, changeId: 1, part: 0, pageCount: 0, ...part };
  return wasApplied(machine.apply(encoder.finish(header), ENTRY));
}

const rest = (chunks: Iterator<Uint8Array>) => [...{ [Symbol.iterator]: () => chunks }];
const snapshotOf = (machine: PageMachine) => joinBytes(rest(machine.takeSnapshot()));
const digestOf = (machine: PageMachine) => [crc32(snapshotOf(machine)), machine.stateHash().value];
const flush = (machine: PageMachine) => machine.withFiles((files) => files.flush());

async function* stream(bytes: Uint8Array) {
  for (let at = 0; at < bytes.length; at += 5_000) yield bytes.subarray(at, at + 5_000);
}

async function opened(seed = 1) {
  const [host, machine] = [new PageHost(seed), new PageMachine()];
  await host.open(machine);
  return { host, machine };
}

describe("PageMachine", () => {
  it("ignores a page write with the wrong database version, change id or part number", async () => {
    const { machine } = await opened();
    assert.ok(write(machine, [2], 1, {}));
    const before = digestOf(machine);
    assert.ok(!write(machine, [3], 2, { version: 1, pageCount: 3 }));
    assert.ok(!write(machine, [3], 2, { changeId: 2, part: 1, pageCount: 3 }));
    assert.ok(!write(machine, [3], 2, { part: 2, pageCount: 3 }));
    assert.deepEqual(digestOf(machine), before);
  });

  it("completes a multi-part change whose first part was restored from a snapshot", async () => {
    const [one, other] = [await opened(), await opened()];
    write(one.machine, [2], 7, {});
    await other.host.run(other.machine.restoreSnapshot(stream(snapshotOf(one.machine))));
    assert.equal(other.machine.files.state.pageCount, 1);
    for (const { machine } of [one, other]) write(machine, [3], 8, { part: 1, pageCount: 3 });
    assert.equal(other.machine.files.read(2)[100], 7);
    assert.deepEqual(digestOf(other.machine), digestOf(one.machine));
  });

  it("keeps a snapshot intact through overwriting, shrinking and a restore", async () => {
    const { host, machine } = await opened();
    const empty = snapshotOf(machine);
    write(machine, [2, 3, 4], 1, { pageCount: 4 });
    await host.run(flush(machine));
    const expected = snapshotOf(machine);
    const chunks = machine.takeSnapshot();
    const first = chunks.next().value!;
    write(machine, [2], 2, { pageCount: 3 });
    await host.run(flush(machine));
    await host.run(machine.restoreSnapshot(stream(empty)));
    assert.deepEqual(joinBytes([first, ...rest(chunks)]), expected);
  });

  it("shrinks its file only after a snapshot of the larger database has been read", async () => {
    const { host, machine } = await opened();
    const pagesAfterShrink = async () => {
      await host.run(machine.shrinkFile());
      await host.advance(1_000);
      return host.host.disk.content("data/database")!.length / 4096;
    };
    write(machine, [2, 300], 1, { pageCount: 300 });
    await host.run(flush(machine));
    const expected = snapshotOf(machine);
    const chunks = machine.takeSnapshot();
    const first = chunks.next().value!;
    write(machine, [2], 2, { pageCount: 2 });
    assert.equal(await pagesAfterShrink(), 300);
    assert.equal(crc32(joinBytes([first, ...rest(chunks)])), crc32(expected));
    assert.equal(await pagesAfterShrink(), 2);
  });

  for (const path of ["data/database", "data/journal"]) {
    for (const crash of ["kill", "power_loss"] as const) {
      it(`loses nothing in a ${crash} between two truncations of ${path}`, async () => {
        const { host, machine } = await opened();
        const sizeInMiB = async () => (await host.run(host.runtime.files.size(path)))! / 2 ** 20;
        write(machine, [2, 3], 7, { pageCount: 3 });
        await host.run(host.save());
        const expected = digestOf(machine);
        const { files } = machine.files.context;
        const file = await host.run(files.open(path, "write"));
        await host.run(file.truncate(200 * 2 ** 20).then(() => syncFile(file)));
        const open = files.open.bind(files);
        files.open = async (openedPath, mode) => {
          const file = await open(openedPath, mode);
          const truncate = file.truncate.bind(file);
          // The first step takes effect, and the second one never starts.
          const neverEnd = () => new Promise<void>(() => {});
          if (openedPath === path) file.truncate = (bytes) => truncate(bytes).then(neverEnd);
          return file;
        };
        const interrupted = new PageMachine();
        void interrupted.openFiles(machine.files.context).then(() => flush(interrupted));
        await host.advance(1_000);
        assert.equal(await sizeInMiB(), 168);
        files.open = open;
        host.host.crash(crash);
        const restarted = new PageMachine();
        await host.open(restarted);
        await host.run(flush(restarted));
        assert.deepEqual(digestOf(restarted), expected);
        assert.ok(await sizeInMiB() <= 32);
      });
    }
  }

  it("reserves a margin for the next snapshot only while a large import is incomplete", async () => {
    const { machine } = await opened();
    const share = () => (machine.snapshotBytes / snapshotOf(machine).length).toFixed(1);
    write(machine, Array.from({ length: 200 }, (_, at) => 2 + at), 1, {});
    assert.equal(share(), "1.3");
    write(machine, [], 1, { part: 1, pageCount: 201 });
    assert.equal(share(), "1.0");
  });

  it("frees the journal after a discarded change, and keeps each save readable", async () => {
    const { host, machine } = await opened();
    const slotCount = async () => (await host.run(host.runtime.files.size("data/journal")))! / 4096;
    for (let part = 0; part < 33; part += 1) {
      write(machine, Array.from({ length: 256 }, (_, at) => 2 + 256 * part + at), 0, { part });
    }
    await host.run(host.save());
    write(machine, [2, 3], 7, { pageCount: 3 });
    await host.run(host.save());
    const expected = digestOf(machine);
    const savedDigest = async () => {
      const reopened = new PageMachine();
      await host.run(reopened.openFiles(machine.files.context));
      return digestOf(reopened);
    };
    assert.ok(await slotCount() > 8192);
    // This is the state after a crash in the middle of the next save.
    machine.files.journal.compact();
    assert.deepEqual(await savedDigest(), expected);
    await host.run(machine.shrinkFile());
    await host.advance(1_000);
    assert.deepEqual([await slotCount(), await savedDigest()], [8192, expected]);
  });

  it("writes a large change in runs, and syncs the journal after every 8 MiB", async () => {
    const { host, machine } = await opened();
    const { file } = machine.files.journal;
    const counts = { writes: 0, syncs: 0 };
    // Storing the pages on the simulated disk would only make the test slow.
    file.write = () => void (counts.writes += 1);
    file.sync = (done) => (counts.syncs += 1, done(null));
    for (let part = 0; part < 17; part += 1) {
      write(machine, Array.from({ length: 256 }, (_, at) => 257 + 256 * part - at), 0, { part });
      await host.advance(1);
    }
    assert.deepEqual(counts, { writes: 17 * 4, syncs: 2 });
  });

  it("reports the failure of a background sync of the journal as damage", async () => {
    const { host, machine } = await opened();
    machine.files.syncs.journal.syncBytes = 4096;
    host.host.disk.failWriteBack("data/journal", "EIO");
    write(machine, [2], 1, {});
    await host.advance(1_000);
    assert.equal(host.damage.length, 1);
    await assert.rejects(host.run(host.save()), (error) => error === host.damage[0]);
  });

  it("flushes in runs, continues during one sync, and ends with a new sync", async () => {
    const { host, machine, machine: { files: { syncs: { database } } } } = await opened();
    database.syncBytes = 64 * 4096;
    write(machine, Array.from({ length: 256 }, (_, at) => 1 + at), 1, { pageCount: 256 });
    const events: string[] = [];
    const { file } = database;
    const [writeRun, sync] = [file.write.bind(file), file.sync.bind(file)];
    file.write = (pages, position) => (events.push("write"), writeRun(pages, position));
    file.sync = (done) => {
      events.push("(");
      host.runtime.clock.setTimer(() => sync((error) => (events.push(")"), done(error))), 100);
    };
    await host.run(flush(machine));
    assert.equal(events.join(" "), "write ( write ) write ( write ) ( )");
  });

  it("keeps the pages of a large change whose write to the journal has failed", async () => {
    const [full, other] = [await opened(), await opened()];
    full.host.host.disk.faults.capacityBytes = 0;
    for (const { machine } of [full, other]) {
      write(machine, [2, 3], 1, {});
      write(machine, [4, 5], 2, { part: 1, pageCount: 5 });
    }
    assert.deepEqual(digestOf(full.machine), digestOf(other.machine));
  });

  it("detects a truncated file although its buffer still has the missing page", async () => {
    const { host, machine, machine: { files } } = await opened();
    write(machine, [2], 1, { pageCount: 2 });
    await host.run(flush(machine));
    files.borrow([1, 2]);
    await host.run(files.syncs.database.file.truncate(4096));
    assert.throws(() => files.borrow([1, 2]));
    assert.equal(host.damage.length, 1);
  });

  it("saves a database of 4 GiB only once a minute", async () => {
    const host = new PageHost();
    const machine = new SqlWithKeys(() => assert.fail(), DEFAULT_SQL_LIMITS);
    await host.open(machine);
    for (const [pageCount, intervalMs] of [[40_000, 3_000], [2 ** 20, 60_000]] as const) {
      machine.files.state = newState({ ...machine.files.state, pageCount });
      await host.run(host.save());
      assert.equal(machine[BUILT_IN].saveIntervalMs!(), intervalMs);
    }
  });

  it("rejects a snapshot that is truncated, too long or of another kind", async () => {
    const { host, machine } = await opened();
    const good = snapshotOf(machine);
    for (const bad of [good.subarray(0, -1), joinBytes([good, good]), good.subarray(1)]) {
      await assert.rejects(host.run(machine.restoreSnapshot(stream(bad))), { code: "bad_data" });
    }
  });

  it("reports a corrupt page instead of passing it on", async () => {
    const { host, machine } = await opened();
    await host.run(flush(machine));
    host.host.disk.corrupt({ path: "data/database", offset: 999, mask: 1 });
    assert.throws(() => snapshotOf(machine));
    assert.throws(() => write(machine, [1], 1, { pageCount: 1 }));
    await assert.rejects(host.run(machine.verifyFiles()));
    assert.equal(host.damage.length, 3);
  });

  it("applies changes while the disk is full, and flushes them later", async () => {
    const { host, machine } = await opened();
    host.host.disk.faults.capacityBytes = 0;
    assert.ok(write(machine, [2], 1, { pageCount: 1_100 }));
    await host.advance(2_000);
    host.host.disk.faults.capacityBytes = Infinity;
    write(machine, [3], 1, { pageCount: 1_100 });
    await host.advance(5_000);
    assert.equal(host.host.disk.content("data/database")!.length, 1_100 * 4096);
  });

  it("saves again after discarded changes have filled the disk", async () => {
    const { host, machine } = await opened();
    const { disk } = host.host;
    const { journal } = machine.files;
    await host.run(host.save());
    const numbers = Array.from({ length: 256 }, (_, at) => at + 2);
    for (const changeId of [1, 2, 3]) write(machine, numbers, changeId, { changeId });
    const fullBytes = journal.fileBytes;
    disk.faults.capacityBytes = disk.usedBytes;
    journal.slotsKept = 0;
    await assert.rejects(host.run(host.save()));
    await host.run(host.save());
    assert.ok(journal.fileBytes < fullBytes / 2, `${journal.fileBytes} of ${fullBytes} bytes`);
  });

  it("has the node test its disk after a flush has exceeded a quota", async () => {
    const { host, machine } = await opened();
    host.host.disk.faults.onCall = ({ kind, path }) =>
      kind === "write" && path === "data/database" ? new FileError("EDQUOT", path, "full") : "ok";
    write(machine, [2], 1, { pageCount: 2 });
    await assert.rejects(host.run(flush(machine)), { code: "EDQUOT" });
    assert.deepEqual([host.spaceChecks, host.damage], [1, []]);
  });

  it("refuses to flush unsaved pages, and then fails the next command", async () => {
    const { host, machine } = await opened();
    await host.run(host.save());
    write(machine, [2], 1, { pageCount: 2 });
    machine.files.context.save = () => Promise.resolve();
    await assert.rejects(host.run(flush(machine)), FAILED_ASSERTION);
    assert.equal(host.host.disk.content("data/database")!.length, 0);
    assert.throws(() => write(machine, [2], 2, { pageCount: 2 }), FAILED_ASSERTION);
  });

  it("refuses two saves or two flushes at the same time", async () => {
    const mark = new Uint8Array(4);
    for (const step of ["save", "flush"]) {
      const { host, machine: { files } } = await opened();
      const start = () => step === "save" ? files.save(mark) : files.flush();
      await assert.rejects(host.run(Promise.all([start(), start()])), FAILED_ASSERTION);
    }
  });

  it("refuses to save after a slot of the last save was freed", async () => {
    const { host, machine } = await opened();
    await host.run(host.save());
    write(machine, [1], 1, { pageCount: 1 });
    await host.run(machine.files.journal.keepOnly([]));
    await assert.rejects(host.run(host.save()), FAILED_ASSERTION);
  });

  it("reports a truncated journal as damage, not as a failed assertion", async () => {
    const { host, machine } = await opened();
    await host.run(host.save());
    await host.run(machine.files.journal.file.truncate(0));
    await host.run(machine.closeFiles());
    await host.open(machine);
    write(machine, [2], 1, { pageCount: 2 });
    await host.run(host.save());
    await assert.rejects(host.run(machine.verifyFiles()), { name: "Error" });
    assert.equal(host.damage.length, 1);
  });

  for (const seed of sliceOf([1, 2, 3, 4, 5, 6, 7, 8], { oneIn: 8 })) {
    it(`opens at exactly the saved state after every crash, with seed ${seed}`, async () => {
      let { host, machine } = await opened(seed);
      const prng = new Prng(seed);
      const digests = [digestOf(machine)];
      await host.run(host.save());
      for (let step = 0; step < 300; step += 1) {
        // With few slots, most saves compact the journal.
        machine.files.journal.slotsKept = step < 200 ? 0 : 100;
        const part = prng.chance(0.7) ? machine.files.state.stagedParts : 0;
        const pageCount = prng.chance(0.3) ? 0 : prng.range(5, 12);
        write(machine, [prng.range(1, 5), prng.range(6, 12)], step % 256, { part, pageCount });
        digests[++host.mark] = digestOf(machine);
        // A save that finds no space shrinks the journal beside the previous record.
        const isFull = step % 50 >= 30;
        host.host.disk.faults.onCall = ({ kind, path }) =>
          isFull && kind === "write" && path === "data/record.new"
            ? new FileError("ENOSPC", path, "full")
            : "ok";
        if (prng.chance(0.4)) {
          (prng.chance(0.5) ? flush(machine) : host.save())
            .catch((error) => assert.ok(error instanceof NoSpaceError, error));
        }
        await host.advance(prng.range(0, 12));
        if (!prng.chance(0.15)) continue;
        host.host.crash(prng.pick(["kill", "power_loss"]));
        host.mark = (await host.open(machine = new PageMachine()))!;
        assert.deepEqual(digestOf(machine), digests[host.mark]);
      }
      assert.ok(host.mark > 50);
    });

    it(`loses nothing in a crash while the file shrinks, with seed ${seed}`, async () => {
      let { host, machine } = await opened(seed);
      const prng = new Prng(seed);
      const digests = [digestOf(machine)];
      const filePages = () => host.host.disk.content("data/database")!.length / 4096;
      const resize = (pageCount: number) => {
        write(machine, [2, pageCount], ++host.mark % 256, { pageCount });
        digests[host.mark] = digestOf(machine);
      };
      const outcomes = new Set<string>();
      for (let round = 0; round < 20; round += 1) {
        resize(270);
        await host.run(flush(machine));
        resize(5);
        // Each round crashes one disk call later. The last rounds let the flush finish.
        let callCount = 0;
        host.host.disk.faults.onCall = () => (callCount += 1, "ok");
        void machine.shrinkFile();
        const { scheduler } = host.world;
        await scheduler.run({ untilMs: scheduler.nowMs + 10_000, until: () => callCount > round });
        if (prng.chance(0.3)) resize(9);
        host.host.crash(prng.pick(["kill", "power_loss"]));
        host.mark = (await host.open(machine = new PageMachine()))!;
        assert.deepEqual(digestOf(machine), digests[host.mark]);
        const { pageCount } = machine.files.state;
        outcomes.add(`${pageCount} of ${filePages()}`);
        // A torn truncation can leave an excess below 1 MiB, which only the next flush removes.
        const isTorn = filePages() > pageCount && filePages() < pageCount + 256;
        if (isTorn) await host.run(flush(machine));
        await host.run(machine.shrinkFile().then(() => machine.withFiles(() => Promise.resolve())));
        assert.equal(filePages(), pageCount);
      }
      for (const outcome of ["270 of 270", "5 of 270", "5 of 5"]) {
        assert.ok(outcomes.has(outcome), `no crash left ${outcome} pages: ${[...outcomes]}`);
      }
    });
  }
});
