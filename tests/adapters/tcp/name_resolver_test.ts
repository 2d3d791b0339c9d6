import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  LATE_RESULT_MS,
  NameResolver,
  SLOW_LOOKUP_MS,
} from "../../../src/adapters/tcp/name_resolver.ts";
import { WaitingWorld } from "../../kit/waiting_world.ts";

/** A resolver whose fallback has cached the address `cached`. */
class ResolverWorld extends WaitingWorld {
  /** What the system returns; null for an error. */
  address: string | null = "first";
  delayMs = 1;
  lookupCount = 0;
  readonly #clock = this.world.addMachine("host").boot().clock;
  readonly resolver = new NameResolver({
    clock: this.#clock,
    systemLookUp: async () => {
      this.lookupCount += 1;
      await new Promise<void>((resolve) => this.#clock.setTimer(resolve, this.delayMs));
      if (this.address === null) throw Object.assign(new Error("no name"), { code: "ENOTFOUND" });
      return [this.address];
    },
    fallbackLookUp: async () => ["cached"],
  });

  constructor() {
    super("resolver");
  }

  async lookUp(): Promise<string> {
    return (await this.settle(this.resolver.lookUp("n1"))).join();
  }
}

describe("NameResolver", () => {
  it("reports a changed or deleted name at once", async () => {
    const world = new ResolverWorld();
    assert.equal(await world.lookUp(), "first");
    world.address = "second";
    assert.equal(await world.lookUp(), "second");
    world.address = null;
    await assert.rejects(world.lookUp(), { code: "ENOTFOUND" });
  });

  it("uses the fallback resolver while a system lookup hangs, and does not start a second system lookup", async () => {
    const world = new ResolverWorld();
    world.delayMs = 30_000;
    assert.deepEqual([await world.lookUp(), await world.lookUp()], ["cached", "cached"]);
    assert.equal(world.lookupCount, 1);
  });

  it("gives the result of a slow lookup to the next caller, until it expires", async () => {
    const world = new ResolverWorld();
    world.delayMs = 10 * SLOW_LOOKUP_MS;
    assert.equal(await world.lookUp(), "cached");
    await world.pass(world.delayMs);
    world.address = "second";
    assert.equal(await world.lookUp(), "first");
    await world.pass(world.delayMs);
    assert.equal(await world.lookUp(), "second");
    await world.pass(world.delayMs + LATE_RESULT_MS);
    assert.equal(await world.lookUp(), "cached");
  });
});
