/** Tests the memory of typed results that wait for their hash entry. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AnswerForgottenError } from "../../../../src/base/errors.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import { defineStateMachine } from "../../../../src/stores/typed/define_state_machine.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { ManualMemory, MIB } from "../../../kit/manual_memory.ts";

/** The results of one batch may have 64 KiB, and all unsent results 512 KiB. */
const LIMIT_BYTES = 16 * MIB;
const PAGE = "x".repeat(MIB / 32);
/** The pages of a burst need 1.25 MiB. */
const BURST_COUNT = 40;

const PAGES = defineStateMachine({ views: 0 })
  .command("view", (state) => {
    state.views += 1;
    return PAGE;
  })
  .command("count", (state) => state.views += 1)
  .query("page", () => PAGE);

async function openCluster() {
  const world = new ClusterWorld(1, {
    nodeCount: 3,
    createMachine: () => PAGES(),
    memoryOf: () => new ManualMemory(LIMIT_BYTES),
  });
  await world.until(() => world.cluster.hasFormed && world.cluster.leader !== null);
  const leader = world.cluster.leader!;
  const client = PAGES.client(leader.running!.raft);
  await world.settle(client.count());
  const indexesOf = (prefix: string): number[] =>
    leader.watch.log.entries
      .filter(({ payloadHash }) => payloadHash.startsWith(prefix))
      .map(({ index }) => index);
  const hashIndexes = (): number[] => indexesOf(`${EntryKind.tick}:12:`);
  const commandIndexes = (): number[] => indexesOf(`${EntryKind.command}:`);
  const burst = <Result>(send: (number: number) => Promise<Result>): Promise<Result[]> =>
    world.settle(Promise.all(Array.from({ length: BURST_COUNT }, (_, number) => send(number))));
  return { world, leader, client, hashIndexes, commandIndexes, burst };
}

describe("Typed results that wait for a hash entry", () => {
  it("all arrive if an earlier result has shown their size", async () => {
    const { world, client, burst } = await openCluster();
    await world.settle(client.view());
    const pages = await burst(() => client.view());
    assert.ok(pages.every((page) => page === PAGE));
  });

  it("share one batch again after the results have become small", async () => {
    const { world, client, hashIndexes, burst } = await openCluster();
    await world.settle(client.view());
    await burst(() => client.count());
    const countBefore = hashIndexes().length;
    await burst(() => client.count());
    assert.equal(hashIndexes().length - countBefore, 1);
  });

  it("are lost if they are unforeseen and too large, which is reported after the hash entry", async () => {
    const { leader, client, hashIndexes, commandIndexes, burst } = await openCluster();
    const countBefore = commandIndexes().length;
    const isCovered = (commandIndex: number): boolean =>
      hashIndexes().some((index) => commandIndex < index && index <= leader.watch.lastApplied);
    const outcomes = await burst(async (number) => {
      const outcome = await client.view().catch((error: Error) => error);
      const index = commandIndexes()[countBefore + number]!;
      assert.ok(isCovered(index), `the response for entry ${index} precedes its hash entry`);
      return outcome;
    });
    const lost = outcomes.filter((outcome) => outcome !== PAGE);
    assert.ok(lost.length > 0 && lost.length < BURST_COUNT, `${lost.length} results are lost`);
    assert.ok(lost.every((outcome) => outcome instanceof AnswerForgottenError));
  });

  it("delay large reads only until the leader has lost its leadership", async () => {
    const { world, leader, client, commandIndexes } = await openCluster();
    const indexBefore = commandIndexes().at(-1)!;
    const views = Array.from({ length: BURST_COUNT }, () => client.view({ timeoutMs: 1_000 }));
    const settled = Promise.allSettled(views);
    await world.until(() => leader.watch.lastApplied >= indexBefore + BURST_COUNT);
    const others = world.others(leader).map(({ machine }) => machine.name);
    world.world.network.cut({ from: others, to: [leader.machine.name] });
    let isRead = false;
    const read = client.page({ consistency: "stale", timeoutMs: 20_000 })
      .finally(() => isRead = true);
    await world.pass(100);
    assert.equal(isRead, false);
    assert.equal(await world.settle(read), PAGE);
    assert.notEqual(leader.running!.status().role, "leader");
    await world.settle(settled);
  });
});
