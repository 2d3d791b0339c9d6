/** Runs a page machine on one simulated host, without a cluster. */
import { getUint32 } from "../../../../src/base/bytes.ts";
import type { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import {
  type SimulatedRuntime,
  SimulatedWorld,
} from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { settle } from "../../../kit/waiting.ts";

export const ENTRY = { index: 1, term: 1, logTimeMs: 0 };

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

  async advance(durationMs: number): Promise<void> {
    await this.world.scheduler.run({ untilMs: this.world.scheduler.nowMs + durationMs });
  }
}
