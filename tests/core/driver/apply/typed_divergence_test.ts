import assert from "node:assert/strict";
import { randomFillSync } from "node:crypto";
import { describe, it } from "node:test";
import { NoQuorumError } from "../../../../src/base/errors.ts";
import { STATE_HASHES_KEPT } from "../../../../src/base/limits.ts";
import { AdviceWorld, JOIN, TYPED, typedMachine } from "../../../tools/cli/cluster/advice_world.ts";
import { nodeAddress } from "../../../tools/cli/node_lines.ts";

const IDS = [1, 2, 3];
const DETECTION_MS = 2_000;

// On Deno, `randomBytes` calls the global `crypto`, which is deterministic in a handler.
const randomText = () => randomFillSync(new Uint8Array(8)).join();

class TypedWorld extends AdviceWorld {
  async command(name: "store" | "count"): Promise<void> {
    await this.result<unknown>(this.typedClient()[name]());
    await this.pass(DETECTION_MS);
  }

  async deploy(id: number, definition: ReturnType<typeof typedMachine>): Promise<void> {
    this.definitions.set(id, definition);
    this.up(id);
    await this.pass(DETECTION_MS);
  }

  async divergences() {
    const { findings } = await this.healthUntil(() => true, "a verdict");
    return findings.filter(({ code }) => code === "state_divergence");
  }

  valuesAt(id: number) {
    const options = { consistency: "stale", endpoint: nodeAddress(id), timeoutMs: 1_000 } as const;
    return this.settle(this.typedClient().values(options));
  }

  /** Checks the nodes of each finding, and that exactly these nodes have stopped serving. */
  async assertDiverged(...expected: number[][]): Promise<void> {
    assert.deepEqual((await this.divergences()).map(({ nodes }) => nodes), expected);
    for (const id of IDS) {
      const outcome = await this.valuesAt(id);
      const type = expected.flat().includes(id) ? NoQuorumError : Array;
      assert.ok(outcome instanceof type, `node ${id}: ${outcome}`);
    }
  }

  async upgradeAfterStore(): Promise<void> {
    await this.form(3, `${TYPED} --hold-format`);
    await this.command("store");
    await this.assertDiverged();
    for (const id of IDS) {
      this.up(id, `--id ${id} ${TYPED}`);
      await this.pass(5_000);
    }
  }
}

describe("the state comparison of a typed state machine", () => {
  it("stops a node whose state differs by one bit of a number, and names the command", async () => {
    const world = new TypedWorld();
    world.definitions.set(3, typedMachine(() => 1 + Number.EPSILON));
    await world.form(3, TYPED);
    await world.command("count");
    await world.assertDiverged();
    await world.command("store");
    await world.assertDiverged([3]);
    assert.match((await world.divergences())[0]!.message, /entry \d+ \(commands: store\)/);
  });

  it("keeps all nodes serving if a function from node:crypto makes them all differ", async () => {
    const world = new TypedWorld();
    for (const id of IDS) world.definitions.set(id, typedMachine(randomText));
    await world.form(3, TYPED);
    await world.command("store");
    await world.assertDiverged([]);
    assert.match((await world.divergences())[0]!.message, /\(commands: store\)/);
  });

  it("detects a changed handler without new commands, and stops only the first node that runs it", async () => {
    const world = new TypedWorld();
    await world.form(3, TYPED);
    await world.command("store");
    for (let count = 0; count <= STATE_HASHES_KEPT; count += 1) await world.command("count");
    await world.deploy(3, typedMachine());
    await world.assertDiverged();
    const changed = typedMachine(() => 2);
    await world.deploy(3, changed);
    await world.assertDiverged([3]);
    assert.match((await world.divergences())[0]!.message, /\(commands: count, store\)/);
    await world.deploy(2, changed);
    await world.assertDiverged([], [3]);
    await world.deploy(1, changed);
    await world.command("store");
    await world.assertDiverged([3]);
  });

  it("detects a new state field without a version", async () => {
    const world = new TypedWorld();
    await world.form(3, TYPED);
    await world.command("count");
    await world.deploy(3, typedMachine(undefined, { added: 0 }));
    await world.assertDiverged([3]);
  });

  it("stops no node if the replicas had already diverged before the format upgrade", async () => {
    const world = new TypedWorld();
    world.definitions.set(3, typedMachine(() => 2));
    await world.upgradeAfterStore();
    await world.assertDiverged([]);
    await world.command("store");
    await world.assertDiverged([]);
  });

  it("advises a repair that works for replicas that differed before the upgrade", async () => {
    const world = new TypedWorld();
    for (const id of IDS) world.definitions.set(id, typedMachine(randomText));
    await world.upgradeAfterStore();
    const { message } = (await world.divergences())[0]!;
    const [transfer, save, restore] = [...message.matchAll(/"raft (.+?)"/g)]
      .map(([, line]) => line!.replace(/\bN\b/, "1"));
    const chosen = await world.valuesAt(1);
    await world.exec(transfer!);
    await world.execOn(1, save!);
    world.kill(...IDS);
    await world.execOn(1, restore!);
    for (const id of IDS) world.up(id, `--id ${id} --data NEW_DIR ${TYPED} ${id > 1 ? JOIN : ""}`);
    await world.ready(3);
    await world.command("count");
    await world.assertDiverged();
    for (const id of IDS) assert.deepEqual(await world.valuesAt(id), chosen);
  });
});
