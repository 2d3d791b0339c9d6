import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Bytes } from "../../src/base/types.ts";
import type { Proposer, QueryOptions } from "../../src/client/proposer.ts";
import { RaftClient } from "../../src/client/raft_client.ts";
import { openWatch, type SharedWatchReader } from "../../src/client/watch_opener.ts";
import { defineStateMachine } from "../../src/stores/typed/define_state_machine.ts";
import { ClusterWorld } from "../kit/cluster_world.ts";

const counter = defineStateMachine({ total: 7 }).query("total", (state) => state.total);

/** Calls and offers only one name, like the client and the reader of another release. */
function knowingOnly(name: "told" | "received", client: RaftClient): Proposer {
  const open = (reader: SharedWatchReader, options: QueryOptions) => {
    const { received: _received, told: _told, ...rest } = reader;
    const deliver = (result: Bytes): void => reader[name]!(result);
    return client[openWatch]({ ...rest, [name]: deliver }, options);
  };
  return Object.create(client, { [openWatch]: { value: open } });
}

describe("a subscription through another copy of the library", () => {
  for (const name of ["told", "received"] as const) {
    it(`delivers its result if that copy knows only "${name}"`, async () => {
      const world = new ClusterWorld(1, { nodeCount: 1, createMachine: counter });
      const endpoints = [world.cluster.addressOf(1)];
      const client = new RaftClient(world.world.addMachine("client").boot(), { endpoints });
      const live = counter.client(knowingOnly(name, client)).total.subscribe();
      assert.equal((await world.settle(live.next())).value, 7);
    });
  }
});
