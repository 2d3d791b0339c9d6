/** An export at any index or time equals the history, or reports a gap that the faults caused. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ARCHIVE_SEEDS, seedsOf } from "../../kit/slice.ts";
import { ARCHIVED_MS, ArchiveWorld } from "./archive_world.ts";
import { SHARE } from "./backup_world.ts";

const STEPS = 30;
/** More than fit into one log entry. */
const LARGE_PAGES = 300;

async function run(seed: number): Promise<void> {
  const prng = new Prng(seed);
  // Only a short log can lose entries before they are archived.
  const mayHaveGaps = seed % 2 === 0;
  const log = mayHaveGaps ? "--trailing-entries 0 --segment-bytes 64KiB" : "--segment-bytes 1MiB";
  const world = await ArchiveWorld.started(seed, `--backup-every 40s --snapshot-every 3 ${log}`);
  const acknowledged: number[][] = [];
  /** Times between two requests, with the last number that was acknowledged. */
  const moments: { time: string; number: number }[] = [];
  /** The periods in which a fault may have kept entries from the archive. */
  const faults: { fromMs: number; toMs: number }[] = [];
  const nowMs = (): number => Date.parse(world.time);
  let outage: typeof faults[number] | null = null;
  const endOutage = (): void => {
    world.fail();
    if (outage !== null) outage.toMs = nowMs() + ARCHIVED_MS;
    outage = null;
  };
  for (let number = 1; number <= STEPS; number += 1) {
    const pages = prng.pick([0, 0, 1, 8, 8, 12, 12, LARGE_PAGES]);
    const victim = prng.chance(0.15) ? await world.leaderId() : null;
    if (victim !== null) {
      faults.push({ fromMs: nowMs() - ARCHIVED_MS, toMs: nowMs() + 2 * ARCHIVED_MS });
      world.store.runtime!.clock.setTimer(() => world.stopNode(victim), prng.range(0, 60));
    }
    const isDone = number === STEPS / 2
      ? await world.tryImport([number])
      : await world.tryInsert(number, pages);
    if (isDone) acknowledged.push([number]);
    if (isDone) moments.push({ time: world.time, number });
    await world.pass(prng.range(100, 2_500));
    if (isDone) moments.push({ time: new Date(nowMs() - 1).toISOString(), number });
    if (victim !== null) world.up(victim);
    if (!prng.chance(0.15)) continue;
    if (outage !== null) endOutage();
    else {
      faults.push(outage = { fromMs: nowMs() - ARCHIVED_MS, toMs: Infinity });
      world.fail(prng.pick(["open", "write", "rename", "syncDirectory"]));
    }
  }
  endOutage();
  await world.exec("wait healthy --voters 3 --timeout 25s").catch(() => world.nextBackup());
  await world.pass(4 * ARCHIVED_MS);
  world.stopAll();

  const changes = [...world.changes].sort(([a], [b]) => a - b);
  for (const [number] of acknowledged) {
    assert.ok(changes.some(([, { list }]) => list.at(-1) === number), `${number} is lost`);
  }
  const [lastIndex, last] = changes.at(-1)!;
  assert.deepEqual((await world.exportAt("latest")).list, last.list);
  const gaps = (await world.chunks()).filter(({ followsGap }) => followsGap);
  assert.ok(mayHaveGaps || gaps.length === 0, "the archive has a gap although the log is complete");
  for (const { timeMs } of gaps) {
    const isCaused = faults.some(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs);
    assert.ok(isCaused, "the archive has a gap without a fault");
  }
  const chunks = await world.chunks();
  /** True if a recorded gap lies between the index and the backup before it. */
  const isInGap = (index: number): boolean => {
    const start = world.backups.findLast((backup) => backup.index <= index)!.index;
    let end = start;
    for (const chunk of chunks) if (chunk.firstIndex <= end + 1) end = Math.max(end, chunk.index);
    return end < index && chunks.find(({ firstIndex }) => firstIndex > end)!.followsGap;
  };
  for (let index = world.backups[0]!.index; index <= lastIndex; index += 1) {
    const { exit, errors, list } = await world.exportAt(index);
    if (exit !== 0) assert.ok(exit === 3 && isInGap(index), `index ${index}: ${errors}`);
    else {
      const expected = changes.findLast(([at]) => at <= index)?.[1].list ?? [];
      assert.deepEqual(list, expected, `${index}`);
    }
  }
  for (const { time, number } of moments.filter(() => prng.chance(0.2))) {
    const exported = await world.exportAt(time);
    if (exported.exit !== 0) assert.ok(exported.exit === 3 && gaps.length > 0, exported.errors);
    else assert.equal(exported.list!.at(-1), number, time);
  }
  await world.exec(`backup verify ${SHARE}`);
}

describe("The archive, with leader kills, snapshots, large changes, an import and outages", () => {
  for (const seed of seedsOf(ARCHIVE_SEEDS)) {
    it(`equals the history, seed ${seed}`, () => run(seed));
  }
});
