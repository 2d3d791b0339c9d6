import assert from "node:assert/strict";
import { SimulatedWorld } from "../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "./microtask_drain.ts";
import { describeWait, pass, settleWith, until, type Wait } from "./waiting.ts";

/** Base class for simulations of complete nodes. An error in a callback fails the current wait. */
export class WaitingWorld {
  readonly world: SimulatedWorld;
  /** Errors thrown by callbacks. */
  readonly errors: unknown[] = [];

  constructor(seed: number | string) {
    this.world = new SimulatedWorld({
      seed,
      drain,
      onError: (error) => this.errors.push(error),
    });
  }

  /** Diagnostic text for the failure message of a wait that timed out. */
  get timeline(): string {
    return "";
  }

  /** Runs until `condition` holds. Fails on timeout. */
  async until(condition: () => boolean, wait: Wait = {}): Promise<void> {
    await this.#run(condition, { ...wait, everyMs: 0 });
  }

  /**
   * Like `until`, but checks once per millisecond instead of after each event. Use it for an
   * expensive condition that stays true once it holds.
   */
  async untilStable(condition: () => boolean): Promise<void> {
    await this.#run(condition, { everyMs: 1 });
  }

  async #run(
    condition: () => boolean,
    { everyMs, ...wait }: Wait & { readonly everyMs: number },
  ): Promise<void> {
    const { scheduler } = this.world;
    let nextMs = scheduler.nowMs;
    const check = (): boolean => {
      if (scheduler.nowMs < nextMs) return false;
      nextMs = scheduler.nowMs + everyMs;
      return condition();
    };
    const what = () => `${describeWait(condition, wait.what)}\n${this.timeline}`;
    await until(this.world, check, { ...wait, errors: () => this.errors, what });
    assert.ok(condition(), `No longer true: ${condition}`);
  }

  /** Runs the simulation until the promise settles. */
  async settle<Result>(promise: Promise<Result>): Promise<Result> {
    return await settleWith((isSettled) => this.until(isSettled), promise);
  }

  async pass(durationMs: number): Promise<void> {
    await pass(this.world, durationMs);
    if (this.errors.length > 0) throw this.errors[0];
  }
}
