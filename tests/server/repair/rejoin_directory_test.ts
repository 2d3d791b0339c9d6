/** A rejoin keeps only the parts of a damaged directory that are provably intact. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import { UnitKind } from "../../../src/core/storage/log/unit.ts";
import {
  type IntactData,
  rejoinDirectory,
  type RejoinOptions,
  RejoinSpaceError,
} from "../../../src/server/repair/rejoin_directory.ts";
import {
  type SnapshotMeta,
  snapshotName,
} from "../../../src/core/storage/snapshots/snapshot_format.ts";
import { createBatch, readBatch } from "../../../src/tools/testing/log_batches.ts";
import { readRange, syncLog } from "../../../src/tools/testing/log_contract.ts";
import type { Configuration, Index, InstanceId, Term } from "../../../src/base/types.ts";
import { bindingTo, configurationBatch } from "../../core/storage/log/damaged_log.ts";
import { DATA_PATH, LogMachine } from "../../core/storage/log/simulated_log_machine.ts";
import { hex, joinHex, metaOf, stateOf } from "../../core/storage/snapshots/snapshot_world.ts";
import { saveHardState } from "../../core/storage/directory/save_hard_state.ts";

const DIRECTORY = { path: DATA_PATH, nodeId: 1, segmentBytes: 64 * 1024 };
/** The cluster id and snapshot term that `metaOf` uses. */
const CLUSTER = "c".repeat(32);
const SNAPSHOT_TERM = 3;
const HARD_STATE = { currentTerm: 7, votedFor: 2 };
/** The magic number at the start of a unit. */
const UNIT = 0x756e6974;
/** Three entries of this size fill a segment. */
const PAYLOAD_BYTES = 20_000;

/** The content of a member's directory before the damage. Each entry has its own unit. */
interface Stored {
  readonly firstIndex?: Index;
  readonly terms: readonly Term[];
  readonly snapshots?: readonly SnapshotMeta[];
  readonly deviatesSince?: Index;
  /** Configuration entries by index. The default binds this instance at index 1. */
  readonly configurations?: (instanceId: InstanceId) => Readonly<Record<Index, Configuration>>;
}

/** The same node id with another data directory. */
const ANOTHER = { nodeId: 1, instanceId: "ee".repeat(16) };

class RejoiningDirectory {
  readonly machine = new LogMachine("sound parts");

  static async create(stored: Stored): Promise<RejoiningDirectory> {
    const directory = new RejoiningDirectory();
    await directory.machine.start();
    await directory.#run((runtime) => store(runtime, stored));
    return directory;
  }

  /** Flips a bit of the entry with this index, or of the header of its segment. */
  damage(index: Index, where: "entry" | "header" = "entry"): void {
    const { disk } = this.machine;
    for (const name of disk.list(`${DATA_PATH}/log`)) {
      const path = `${DATA_PATH}/log/${name}`;
      const content = disk.content(path)!;
      const view = new DataView(content.buffer, content.byteOffset, content.length);
      for (let at = 0; at + 64 <= content.length; at += 64) {
        const isUnit = view.getUint32(at) === UNIT && content[at + 56] === UnitKind.records &&
          view.getUint32(at + 24, true) === index;
        if (!isUnit) continue;
        const offset = where === "header" ? 20 : at + 200;
        disk.corrupt({ path, offset, mask: 4 });
        return;
      }
    }
    assert.fail(`no unit starts with index ${index}`);
  }

  damageFile(path: string, offset: number): void {
    this.machine.disk.corrupt({ path: `${DATA_PATH}/${path}`, offset, mask: 4 });
  }

  async rejoin(options: Partial<RejoinOptions> = {}): Promise<IntactData> {
    const { kept } = await this.#run((runtime) =>
      rejoinDirectory(runtime, { ...DIRECTORY, isNeeded: true, ...options })
    );
    return kept ?? assert.fail("nothing was done");
  }

  /** Describes the term, vote, snapshot and entries that the node finds at startup. */
  found(): Promise<string> {
    return this.#run(describeDirectory);
  }

  async #run<Result>(body: (runtime: Runtime) => Promise<Result>): Promise<Result> {
    const results: Result[] = [];
    const runtime = this.machine.runtime ?? this.machine.reboot();
    await this.machine.run(async () => void results.push(await body(runtime)));
    return results[0]!;
  }
}

async function store(runtime: Runtime, stored: Stored): Promise<void> {
  const { firstIndex = 1, terms, snapshots = [], deviatesSince = 0 } = stored;
  const directory = await openDataDirectory(runtime, DIRECTORY);
  const own = bindingTo(directory.identity);
  const { configurations = () => ({ 1: own }) } = stored;
  const configured: Readonly<Record<Index, Configuration>> = configurations(
    directory.identity.instanceId,
  );
  await saveHardState(directory, HARD_STATE);
  const log = await directory.openLog({ segmentBytes: DIRECTORY.segmentBytes });
  if (firstIndex > 1) await log.truncatePrefix(firstIndex);
  for (const [at, term] of terms.entries()) {
    const index = firstIndex + at;
    const configuration = configured[index];
    const entry = { firstIndex: index, count: 1, term, payloadBytes: PAYLOAD_BYTES };
    log.append(
      configuration === undefined
        ? createBatch(entry)
        : configurationBatch(configuration, { index, term }),
    );
    await syncLog(log);
  }
  await log.close();
  for (const meta of snapshots) {
    // Reopen the store each time: one store keeps only the newest snapshot, but a crash can leave
    // several.
    const snapshotStore = await directory.openSnapshots();
    const bound = { configurationIndex: 1, configuration: own };
    const state = stateOf(meta.lastIncludedIndex)[Symbol.iterator]();
    await snapshotStore.write({ ...meta, ...bound }, state);
    await snapshotStore.close();
  }
  const identity = { ...directory.identity, clusterId: CLUSTER, born: true, deviatesSince };
  await directory.saveIdentity(identity);
  await directory.close();
}

async function describeDirectory(runtime: Runtime): Promise<string> {
  const directory = await openDataDirectory(runtime, DIRECTORY);
  const hardState = await directory.openHardState();
  const { currentTerm, votedFor } = hardState.state;
  await hardState.close();
  const snapshots = await directory.openSnapshots();
  const { latest } = snapshots;
  if (latest !== null) {
    const wanted = stateOf(latest.meta.lastIncludedIndex).map(hex).join("");
    assert.equal(await joinHex(snapshots.state(latest)), wanted);
  }
  await snapshots.close();
  const log = await directory.openLog({ segmentBytes: DIRECTORY.segmentBytes });
  const { firstIndex, lastIndex } = log;
  const entries = lastIndex < firstIndex
    ? []
    : readBatch(await readRange(log, firstIndex, lastIndex));
  await log.close();
  await directory.close();
  return `term ${currentTerm}, vote ${votedFor}, ` +
    `snapshot ${latest?.meta.lastIncludedIndex ?? 0}, from ${firstIndex}: ` +
    entries.map(({ index, term }) => `${index}/${term}`).join(" ");
}

/** Entry 6, where the snapshots end, has `SNAPSHOT_TERM`. */
const TERMS = [1, 1, 2, 3, 3, 3, 4, 4, 5, 5];

describe("rejoining with a damaged directory", () => {
  it("keeps the term, the vote and the log up to the first damage", async () => {
    const directory = await RejoiningDirectory.create({ terms: TERMS });
    directory.damage(5);
    directory.damage(9);
    const kept = await directory.rejoin();
    assert.equal(await directory.found(), "term 7, vote 2, snapshot 0, from 1: 1/1 2/1 3/2 4/3");
    const { snapshotIndex, lastIndex, damage } = kept;
    assert.deepEqual([snapshotIndex, lastIndex], [0, 4]);
    assert.equal(damage?.file, "00000000000000000005.segment");
    // The kept data is intact, so a second rejoin keeps all of it.
    assert.deepEqual((await directory.rejoin()).lastIndex, 4);
  });

  it("keeps the newest intact snapshot and the log after it, despite earlier damage", async () => {
    const directory = await RejoiningDirectory.create({ terms: TERMS, snapshots: [metaOf(6)] });
    directory.damage(2);
    directory.damage(9);
    assert.deepEqual((await directory.rejoin()).lastIndex, 8);
    assert.equal(await directory.found(), "term 7, vote 2, snapshot 6, from 7: 7/4 8/4");
  });

  it("keeps only the snapshot if the log does not continue from it", async () => {
    const stale = TERMS.map((term) => Math.min(term, SNAPSHOT_TERM - 1));
    const cases: [string, Stored, (directory: RejoiningDirectory) => void][] = [
      ["it ends before", { terms: TERMS.slice(0, 3), snapshots: [metaOf(6)] }, () => {}],
      ["another term", { terms: stale, snapshots: [metaOf(6)] }, () => {}],
      ["its entry is damaged", { terms: TERMS, snapshots: [metaOf(6)] }, (one) => one.damage(6)],
      [
        "the segment with its entry is lost",
        { terms: TERMS, snapshots: [metaOf(6)] },
        (one) => one.damage(6, "header"),
      ],
      ["a gap", { firstIndex: 8, terms: [4, 4], snapshots: [metaOf(6)] }, () => {}],
    ];
    for (const [name, stored, harm] of cases) {
      const directory = await RejoiningDirectory.create(stored);
      harm(directory);
      const { snapshotIndex, lastIndex } = await directory.rejoin();
      assert.deepEqual([snapshotIndex, lastIndex], [6, 6], name);
      assert.equal(await directory.found(), "term 7, vote 2, snapshot 6, from 7: ", name);
    }
  });

  it("drops a snapshot that is damaged or belongs to another cluster", async () => {
    const other = { ...metaOf(6), clusterId: "d".repeat(32) };
    for (const meta of [metaOf(6), other]) {
      const whole = await RejoiningDirectory.create({ terms: TERMS, snapshots: [meta] });
      if (meta !== other) {
        whole.damageFile(`snapshots/${snapshotName({ ...meta, state: "snapshot" })}`, 40);
      }
      assert.equal((await whole.rejoin()).snapshotIndex, 0);
      assert.match(await whole.found(), /snapshot 0, from 1: .* 10\/5$/);
      const cut = await RejoiningDirectory.create({
        firstIndex: 7,
        terms: [4, 4],
        snapshots: [meta],
      });
      if (meta !== other) {
        cut.damageFile(`snapshots/${snapshotName({ ...meta, state: "snapshot" })}`, 40);
      }
      assert.match((await cut.rejoin()).reason, /does not begin with the first entry/);
      assert.equal(await cut.found(), "term 7, vote 2, snapshot 0, from 1: ");
    }
  });

  it("uses the term of the last entry if the hard state is unreadable", async () => {
    const directory = await RejoiningDirectory.create({ terms: TERMS });
    for (const offset of [20, 4096 + 20]) directory.damageFile("hard_state", offset);
    await directory.rejoin();
    assert.match(await directory.found(), /^term 5, vote 0, snapshot 0, from 1: .* 10\/5$/);
  });

  it("discards the log if its last configuration does not record this data directory for the node", async () => {
    const nobody = bindingTo({ ...ANOTHER, nodeId: 2 });
    const cases: [RegExp, NonNullable<Stored["configurations"]>][] = [
      [/index 1 in its log records another data directory for node 1$/, () => ({
        1: bindingTo(ANOTHER),
      })],
      [/index 3 in its log records another data directory for node 1$/, (instanceId) => ({
        1: bindingTo({ nodeId: 1, instanceId }),
        3: bindingTo(ANOTHER),
      })],
      [/index 1 in its log does not list node 1$/, () => ({ 1: nobody })],
      [/index 1 in its log records no data directory for node 1$/, () => ({
        1: bindingTo({ nodeId: 1, instanceId: "" }),
      })],
      [/its log contains no membership configuration$/, () => ({})],
    ];
    for (const [reason, configurations] of cases) {
      const directory = await RejoiningDirectory.create({ terms: TERMS, configurations });
      directory.damage(9);
      const kept = await directory.rejoin();
      assert.match(kept.reason, reason);
      assert.equal(kept.lastIndex, 0);
      assert.equal(await directory.found(), "term 7, vote 2, snapshot 0, from 1: ");
    }
  });

  it("keeps only the snapshot if the log belongs to another directory", async () => {
    const cases: [RegExp, NonNullable<Stored["configurations"]>][] = [
      [/index 1 in its log records another data directory for node 1$/, () => ({
        1: bindingTo(ANOTHER),
      })],
      [/index 8 in its log records another data directory for node 1$/, (instanceId) => ({
        1: bindingTo({ nodeId: 1, instanceId }),
        8: bindingTo(ANOTHER),
      })],
      [/snapshot has a configuration at index 1, but its log does not$/, () => ({})],
    ];
    for (const [reason, configurations] of cases) {
      const stored = { terms: TERMS, snapshots: [metaOf(6)], configurations };
      const directory = await RejoiningDirectory.create(stored);
      const kept = await directory.rejoin();
      assert.match(kept.reason, reason);
      assert.deepEqual([kept.snapshotIndex, kept.lastIndex], [6, 6]);
      assert.equal(await directory.found(), "term 7, vote 2, snapshot 6, from 7: ");
    }
  });

  it("keeps the undamaged part of the log even if earlier configurations in it list the node with a previous data directory", async () => {
    const configurations = (instanceId: InstanceId) => ({
      1: bindingTo(ANOTHER),
      4: bindingTo({ nodeId: 1, instanceId }),
    });
    const directory = await RejoiningDirectory.create({ terms: TERMS, configurations });
    directory.damage(9);
    assert.equal((await directory.rejoin()).lastIndex, 8);
    assert.equal((await directory.rejoin()).lastIndex, 8);
  });

  it("keeps only the term and vote if the node's state had diverged, or if the caller asks to discard log and snapshots (keepsNothing)", async () => {
    const stored = { terms: TERMS, snapshots: [metaOf(6)] };
    const deviating = await RejoiningDirectory.create({ ...stored, deviatesSince: 5 });
    assert.match((await deviating.rejoin()).reason, /diverged/);
    const unwanted = await RejoiningDirectory.create(stored);
    assert.equal((await unwanted.rejoin({ keepsNothing: true })).lastIndex, 0);
    for (const directory of [deviating, unwanted]) {
      assert.equal(await directory.found(), "term 7, vote 2, snapshot 0, from 1: ");
    }
  });

  it("fails without changes if there is no space for the copy", async () => {
    const directory = await RejoiningDirectory.create({ terms: TERMS });
    const { disk } = directory.machine;
    disk.faults.capacityBytes = disk.usedBytes + 128 * 1024;
    const before = disk.list(DATA_PATH);
    await assert.rejects(
      directory.rejoin(),
      (error) => error instanceof RejoinSpaceError && error.fix.join().includes("--keep-nothing"),
    );
    assert.deepEqual(disk.list(DATA_PATH).filter((name) => name !== "lock.1"), before);
    assert.equal((await directory.rejoin({ keepsNothing: true })).lastIndex, 0);
  });
});
