import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient, MemoryLog, Raft, silentLogger } from "../../../mod.ts";
import { syncLog } from "../../../src/core/storage/log/log.ts";
import { recoverDirectory } from "../../../src/core/storage/repair/recover_directory.ts";
import { restoreDirectory } from "../../../src/core/storage/repair/restore_directory.ts";
import type { NodeOptions } from "../../../src/server/node/options/node_options.ts";
import { WaitingWorld } from "./waiting_world.ts";

type Options = Partial<Pick<NodeOptions, "openLog" | "dataPath">>;

class LogWorld extends WaitingWorld {
  readonly runtime = this.world.addMachine("n1").boot();

  /** Returns the options for a new custom log, which keeps its entries across restarts. */
  newLog(): Options {
    let log = new MemoryLog({ clock: this.runtime.clock });
    return { openLog: () => Promise.resolve(log = log.crash()) };
  }

  /** Runs the node, and increments a counter before and after a snapshot. Returns its value. */
  async countTwice(options: Options, { takesSnapshot = true } = {}): Promise<number> {
    const raft = await Raft.start({
      runtime: this.runtime,
      nodeId: 1,
      dataPath: "data",
      listen: { host: "n1", port: 7238 },
      formation: { kind: "bootstrap" },
      logger: silentLogger,
      ...options,
    });
    await raft.ready("leader");
    const keys = new KeyValueClient(raft);
    await keys.increment("n");
    if (takesSnapshot) await raft.triggerSnapshot();
    const { value } = await keys.increment("n");
    await raft.stop();
    return Number(value);
  }
}

describe("a node with a snapshot", () => {
  for (const kinds of [["custom", "custom"], ["default", "custom"], ["custom", "default"]]) {
    it(`refuses to exchange its ${kinds[0]} log for an empty ${kinds[1]} log`, async () => {
      const world = new LogWorld(1);
      const [own, other] = kinds.map((kind) => kind === "custom" ? world.newLog() : {});
      await world.result(world.countTwice(own!));
      await assert.rejects(world.result(world.countTwice(other!)), { code: "bad_data" });
      assert.equal(await world.result(world.countTwice(own!)), 4);
    });
  }

  it("is not recovered from the default log if it has a custom one", async () => {
    const world = new LogWorld(1);
    await world.result(world.countTwice(world.newLog()));
    const recovery = recoverDirectory(world.runtime, { path: "data", nodeId: 1, confirm: "" });
    await assert.rejects(world.result(recovery), { code: "bad_data" });
  });

  it("refuses to return to a default log that was copied into a custom one", async () => {
    const world = new LogWorld(1);
    await world.result(world.countTwice({}));
    const openLog: Options["openLog"] = async (directory) => {
      const original = await directory.openLog();
      const copy = new MemoryLog({ clock: world.runtime.clock });
      const range = { firstIndex: 1, lastIndex: original.lastIndex, bytesMax: 1 << 20 };
      copy.append(await original.read(range));
      await syncLog(copy);
      await original.close();
      return copy.crash();
    };
    assert.equal(await world.result(world.countTwice({ openLog }, { takesSnapshot: false })), 4);
    await assert.rejects(world.result(world.countTwice({})), { code: "bad_data" });
  });

  it("refuses the unused default log after a recovery has moved it to the snapshot", async () => {
    const world = new LogWorld(1);
    const custom = world.newLog();
    await world.result(world.countTwice(custom));
    // Older releases do not write this marker.
    await world.result(world.runtime.files.remove("data/ran_with_open_log"));
    const unconfirmed = recoverDirectory(world.runtime, { path: "data", nodeId: 1, confirm: "" });
    await assert.rejects(world.result(unconfirmed), { code: "refused" });
    assert.equal(await world.result(world.countTwice(custom, { takesSnapshot: false })), 4);
    await assert.rejects(world.result(world.countTwice({})), { code: "bad_data" });
  });

  it("starts after a wrapper around the default log was removed", async () => {
    const world = new LogWorld(1);
    await world.result(world.countTwice({ openLog: (directory) => directory.openLog() }));
    assert.equal(await world.result(world.countTwice({})), 4);
  });

  it("starts on a new custom log after a restore, but only once", async () => {
    const world = new LogWorld(1);
    await world.result(world.countTwice({}));
    const [name] = await world.result(world.runtime.files.readDirectory("data/snapshots"));
    const restore = { file: `data/snapshots/${name}`, path: "new", nodeId: 1, clusterName: "raft" };
    await world.result(restoreDirectory(world.runtime, restore));
    assert.equal(await world.result(world.countTwice({ dataPath: "new", ...world.newLog() })), 3);
    for (const other of [world.newLog(), {}]) {
      const restart = world.countTwice({ dataPath: "new", ...other });
      await assert.rejects(world.result(restart), { code: "bad_data" });
    }
  });
});
