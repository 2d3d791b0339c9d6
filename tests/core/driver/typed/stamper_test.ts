import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { z } from "zod";
import { InvalidRequestError, RefusedError } from "../../../../src/base/errors.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { defineStateMachine } from "../../../../src/stores/typed/define_state_machine.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

const idOf = (number: number) => new Uint8Array(16).fill(number, 6);
const order = z.object({
  id: z.string().default(() => crypto.randomUUID()),
  dueMs: z.number().refine((dueMs) => dueMs > Date.now()),
});
const define = (newest: number) =>
  defineStateMachine({ rows: [] as string[] }, {
    versions: { oldest: 1, newest },
    upgrade: ({ rows }) => rows.push(`upgrade ${Date.now()} ${Math.random()}`),
  })
    .command("order", order, ({ rows }, { id }) => rows[rows.length] = `v1 ${id} ${Date.now()}`)
    .query("rows", ({ rows }) => rows)
    .query("now", () => Date.now());
const first = define(1);
const second = define(2).command(
  "order",
  order.extend({ note: z.string().default("none") }),
  ({ rows }, { id, note }) => rows[rows.length] = `v2 ${id} ${note}`,
  { since: 2 },
);
const LATER = { dueMs: 9e12 };

class ShopWorld extends ClusterWorld {
  readonly remote = new RaftClient({
    runtime: this.world.addMachine("client").boot(),
    endpoints: this.cluster.nodes.map(({ id }) => this.cluster.addressOf(id)),
    timeoutMs: 25_000,
  });

  async restart(...ids: number[]) {
    for (const id of ids) {
      this.cluster.crash(this.node(id), "kill");
      this.cluster.startAfter(this.node(id), 100);
    }
    await this.pass(5_000);
  }

  /** Returns the rows after checking that all nodes have the same. */
  async rows() {
    await this.pass(1_000);
    const all = await this.settle(
      Promise.all(this.cluster.nodes.map(({ id }) =>
        first.client(this.remote).rows({
          consistency: "stale",
          endpoint: this.cluster.addressOf(id),
        })
      )),
    );
    for (const rows of all) assert.deepEqual(rows, all[0]);
    return all[0]!;
  }
}

describe("a leader that adds a time and a random seed to commands", () => {
  it("deduplicates a retry even if the schema would now generate other defaults or reject it", async () => {
    const world = new ShopWorld(1, { nodeCount: 3, createMachine: first, mustAgree: true });
    const client = first.client(world.remote);
    const dueMs = await world.settle(client.now()) + 3_000;
    const send = (id: number) => world.outcomeOf(client.order({ dueMs }, { commandId: idOf(id) }));
    const row = await send(1);
    assert.equal(await send(1), row);
    await world.restart(1, 2, 3);
    assert.equal(await send(1), row);
    assert.ok(await world.outcomeOf(client.order({ dueMs })) instanceof InvalidRequestError);
    const other = await world.outcomeOf(client.order(LATER, { commandId: idOf(1) }));
    assert.equal((other as RefusedError).reasonCode, "request_id_reused");
    assert.deepEqual(await world.rows(), [row]);
  });

  it("gives each command of a batch its own seed, also in a session", async () => {
    const world = new ShopWorld(2, { nodeCount: 3, createMachine: first, mustAgree: true });
    const client = first.client(await world.settle(world.remote.openSession()));
    await world.settle(Promise.all(Array.from({ length: 20 }, () => client.order(LATER))));
    assert.equal(new Set(await world.rows()).size, 20);
  });

  it("drops no input field during a rolling deployment, and stamps the upgrade entry", async () => {
    const upgraded = new Set<number>();
    const createMachine = (id: number) => upgraded.has(id) ? second() : first();
    const world = new ShopWorld(3, { nodeCount: 3, createMachine, mustAgree: true });
    const client = second.client(world.remote);
    const chosen = { commandId: idOf(1) };
    const row = await world.settle(first.client(world.remote).order(LATER, chosen));
    assert.equal(await world.settle(client.order(LATER, chosen)), row);
    let isDone = false;
    const load = (async () => {
      while (!isDone) await client.order(LATER);
    })();
    for (const id of [1, 2, 3]) {
      const error = await world.outcomeOf(client.order({ ...LATER, note: "new" }));
      assert.ok(error instanceof RefusedError && error.applied === "no");
      upgraded.add(id);
      world.cluster.crash(world.node(id), "kill");
      world.cluster.startAfter(world.node(id), 100);
      await world.pass(500);
    }
    isDone = true;
    await world.settle(load);
    await world.restart(1);
    assert.match(await world.settle(client.order({ ...LATER, note: "new" })), / new$/);
    const kinds = (await world.rows()).map((row) => row.split(" ")[0]);
    assert.match(kinds.join(""), /^(v1)+upgrade(v2)+$/);
  });
});
