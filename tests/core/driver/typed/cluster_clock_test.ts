import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CLOCK_EXCHANGE_MS } from "../../../../src/base/limits.ts";
import { AdviceWorld, APPLICATION, PEERS, TYPED } from "../../../cli/cluster/advice_world.ts";

const DAY_MS = 86_400_000;
const IDS = [1, 2, 3];

class ClockWorld extends AdviceWorld {
  #lastMs = 0;

  /** Returns `Date.now()` of a handler, and checks that it has not decreased. */
  async date(): Promise<number> {
    const dateMs = await this.settle(this.typedClient().now());
    assert.ok(dateMs >= this.#lastMs, `the date went from ${this.#lastMs} to ${dateMs}`);
    return this.#lastMs = dateMs;
  }

  async assertCorrectDate(): Promise<void> {
    const errorMs = await this.date() - this.host(APPLICATION).clock.wallMs;
    assert.ok(Math.abs(errorMs) < 1_000, `the date is wrong by ${errorMs} ms`);
  }

  /** Returns the clock findings after the next exchange. */
  async warnings(): Promise<string[]> {
    await this.pass(CLOCK_EXCHANGE_MS + 100);
    const { findings } = await this.healthUntil(() => true, "a verdict");
    return findings.filter(({ code }) => code === "clock_skew" || code === "date_ahead")
      .map(({ code, nodes }) => `${code} ${nodes.join()}`).sort((a, b) => a.localeCompare(b));
  }
}

describe("ClusterClock", () => {
  for (const [direction, errorMs] of [["ahead", DAY_MS], ["behind", -DAY_MS]] as const) {
    it(`ignores a leader's clock that is ${direction} from the first command on`, async () => {
      const world = new ClockWorld();
      world.host(1).clock.stepWall(errorMs);
      for (const id of IDS) world.up(id, `--id ${id} ${PEERS} ${TYPED}`);
      await world.assertCorrectDate();
      assert.deepEqual(await world.warnings(), ["clock_skew 1"]);
      const beforeMs = await world.date();
      world.kill(...IDS);
      await world.pass(600_000);
      // Two voters that disagree cannot know how long the cluster was down.
      for (const id of [1, 2]) world.up(id);
      assert.ok(await world.date() - beforeMs < 5_000);
      await world.exec("transfer 1");
      world.up(3);
      await world.exec("wait member 3 caught-up");
      await world.assertCorrectDate();
    });

    it(`ignores a leader's clock immediately after it jumps ${direction}`, async () => {
      const world = new ClockWorld();
      await world.form(3, TYPED);
      await world.assertCorrectDate();
      await world.pass(5_000);
      world.host(1).clock.stepWall(errorMs);
      await world.assertCorrectDate();
      assert.deepEqual(await world.warnings(), ["clock_skew 1"]);
    });

    it(`uses the witness's clock to outvote a server whose clock is ${direction}, even as leader`, async () => {
      const world = new ClockWorld();
      await world.formWithWitness(TYPED);
      world.host(2).clock.stepWall(errorMs);
      await world.assertCorrectDate();
      assert.deepEqual(await world.warnings(), ["clock_skew 2"]);
      world.kill(1);
      await world.pass(5_000);
      await world.assertCorrectDate();
    });
  }

  it("advances the date by elapsed time if no majority agrees", async () => {
    const world = new ClockWorld();
    await world.form(3, TYPED);
    await world.assertCorrectDate();
    world.host(1).clock.stepWall(DAY_MS);
    world.host(2).clock.stepWall(2 * DAY_MS);
    assert.deepEqual(await world.warnings(), IDS.map((id) => `clock_skew ${id}`));
    await world.assertCorrectDate();
  });

  it("stops advancing the date, and warns once, if all clocks are set back", async () => {
    const world = new ClockWorld();
    await world.form(3, TYPED);
    const dateMs = await world.date();
    for (const id of IDS) world.host(id).clock.stepWall(-DAY_MS);
    assert.deepEqual(await world.warnings(), ["date_ahead 1"]);
    assert.equal(await world.date(), dateMs);
  });

  it("does not warn because peers are down", async () => {
    const world = new ClockWorld();
    await world.form(3, TYPED);
    world.kill(...IDS);
    world.up(1);
    assert.deepEqual(await world.warnings(), []);
  });

  it("does not warn about clock skew in a key-value cluster", async () => {
    const world = new ClockWorld();
    world.host(2).clock.stepWall(DAY_MS);
    await world.form();
    assert.deepEqual(await world.warnings(), []);
  });
});
