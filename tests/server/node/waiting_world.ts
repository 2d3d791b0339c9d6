/** A simulated world, and waiting in it; what goes wrong in a callback ends the wait. */
import assert from "node:assert/strict";
import { SimulatedWorld } from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../kit/microtask_drain.ts";

/** What worlds of whole nodes extend. */
export class WaitingWorld {
  readonly world: SimulatedWorld;
  /** What callbacks have thrown. */
  readonly errors: unknown[] = [];

  /** Creates a world without nodes. */
  constructor(seed: number | string) {
    this.world = new SimulatedWorld({
      seed,
      drain,
      onError: (error) => this.errors.push(error),
    });
  }

  /** What has happened, for whoever waited for something else. */
  get story(): string {
    return "";
  }

  /** Runs until `condition` holds, which it must. */
  async until(condition: () => boolean, withinMs = 60_000): Promise<void> {
    await this.#run(condition, { withinMs, everyMs: 0 });
  }

  /**
   * Runs until `condition` holds, of which is known that it stays: it may take its time, for it is
   * looked at once a millisecond, and not after each event.
   */
  async untilAtRest(condition: () => boolean): Promise<void> {
    await this.#run(condition, { withinMs: 60_000, everyMs: 1 });
  }

  async #run(
    condition: () => boolean,
    { withinMs, everyMs }: { readonly withinMs: number; readonly everyMs: number },
  ): Promise<void> {
    const { scheduler } = this.world;
    let nextMs = scheduler.nowMs;
    const look = (): boolean => {
      if (scheduler.nowMs < nextMs) return false;
      nextMs = scheduler.nowMs + everyMs;
      return condition();
    };
    const until = () => look() || this.errors.length > 0;
    await scheduler.run({ untilMs: scheduler.nowMs + withinMs, until });
    if (this.errors.length > 0) throw this.errors[0];
    assert.ok(condition(), `What was waited for did not happen: ${condition}\n${this.story}`);
  }

  /** Waits for a promise while the world runs. */
  async result<Result>(promise: Promise<Result>): Promise<Result> {
    let isDone = false;
    const seen = promise.finally(() => isDone = true);
    seen.catch(() => {});
    await this.until(() => isDone);
    return await seen;
  }

  /** Runs for so long, whatever happens. */
  async pass(durationMs: number): Promise<void> {
    await this.world.scheduler.run({ untilMs: this.world.scheduler.nowMs + durationMs });
    if (this.errors.length > 0) throw this.errors[0];
  }
}
