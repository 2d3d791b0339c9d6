/** Runs a page machine on one simulated host, without a cluster. */
import { getUint32 } from "../../../../src/base/bytes.ts";
import { PartEncoder } from "../../../../src/stores/sql/pages/page_change.ts";
import type { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import {
  type SimulatedRuntime,
  SimulatedWorld,
} from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { settle, until } from "../../../kit/waiting.ts";

export const ENTRY = { index: 1, term: 1, logTimeMs: 0 };

/** Returns a command that increments one byte in each of these pages. */
export function patchOf({ files }: PageMachine, numbers: readonly number[]): Uint8Array {
  const encoder = new PartEncoder();
  for (const number of numbers) {
    const page = files.read(number).slice();
    page[100]! += 1;
    encoder.add(number, files.read(number), page);
  }
  const pageCount = Math.max(files.state.pageCount, ...numbers);
  return encoder.finish({ version: files.state.version, changeId: 1, part: 0, pageCount });
}

export class PageHost {
  readonly world;
  readonly host;
  readonly damage: Error[] = [];
  /** The number that the next save stores as its mark. */
  mark = 0;
  save = () => Promise.resolve();
  /** How often the store has requested a test of the disk space. */
  spaceChecks = 0;

  constructor(seed = 1) {
    this.world = new SimulatedWorld({ seed, drain });
    this.host = this.world.addMachine("host");
  }

  get runtime(): SimulatedRuntime {
    return this.host.runtime ?? this.host.boot();
  }

  /** Returns the saved mark. */
  async open(machine: PageMachine): Promise<number | null> {
    const { files, clock } = this.runtime;
    let last = Promise.resolve();
    const saveNow = () => machine.saveState(new Uint8Array(Uint32Array.of(this.mark).buffer));
    const save = this.save = () => last = last.then(saveNow, saveNow);
    const reportDamage = (error: Error) => void this.damage.push(error);
    await this.run(files.makeDirectory("data").then(() => files.syncDirectory(".")));
    const checkSpace = () => void (this.spaceChecks += 1);
    const context = { dataPath: "data", files, clock, save, reportDamage, checkSpace };
    const mark = await this.run(machine.openFiles(context));
    return mark === null ? null : getUint32(mark, 0);
  }

  /** Advances virtual time until the promise has settled. */
  async run<Result>(promise: Promise<Result>): Promise<Result> {
    return await settle(this.world, promise, 600_000);
  }

  /** Like `run`, but returns the longest time for which reads have blocked the process. */
  async longestBlockMs(work: Promise<unknown>): Promise<number> {
    const { process } = this.runtime;
    let [longestMs, isSettled] = [process.blockedMs, false];
    const end = () => void (isSettled = true);
    work.then(end, end);
    await until(this.world, () => {
      longestMs = Math.max(longestMs, process.blockedMs);
      return isSettled;
    }, { withinMs: 600_000 });
    await work;
    return longestMs;
  }

  /** Applies a change that increments one byte in each of these pages. */
  patch(machine: PageMachine, numbers: readonly number[]): void {
    machine.apply(patchOf(machine, numbers), ENTRY);
  }

  /** Moves all pages from memory into the files, and drops those from the page cache. */
  async makeCold(machine: PageMachine, coldReadMs: number): Promise<void> {
    const { disk } = this.host;
    await this.run(this.save());
    disk.faults.coldReadMs = coldReadMs;
    disk.dropCache(machine.files.databasePath);
    disk.dropCache(machine.files.journal.file.path);
  }

  async advance(durationMs: number): Promise<void> {
    await this.world.scheduler.run({ untilMs: this.world.scheduler.nowMs + durationMs });
  }
}
