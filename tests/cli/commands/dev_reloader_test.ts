import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { HostProcess } from "../../../src/base/runtime/process.ts";
import { Raft } from "../../../mod.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { CommandContext } from "../../../src/cli/command.ts";
import { Reloader } from "../../../src/cli/commands/dev/reloader.ts";
import { WaitingWorld } from "../../kit/waiting_world.ts";

/** A reloader with a simulated disk, whose child processes only reply to requests. */
class DevWorld extends WaitingWorld {
  readonly runtime = this.world.addMachine("dev").boot();
  startsToFail = 0;
  newClusterCount = 0;
  newClusterError: Error | null = null;
  readonly #reloader = new Reloader({
    host: { nowMs: () => 0, startHelper: () => this.#startHelper() } as unknown as HostProcess,
    info: () => {},
    warn: () => {},
    signal: new AbortController().signal,
    style: {} as CommandContext["style"],
    runtime: this.runtime,
    settings: { file: "machine.ts", dataPath: "data", listen: "", isColored: false },
    onNewCluster: () => {
      this.newClusterCount += 1;
      return this.newClusterError ? Promise.reject(this.newClusterError) : Promise.resolve();
    },
  });

  reload(options = { reset: false }): Promise<void> {
    return this.settle(this.#reloader.reload(options));
  }

  async writeNodeData(): Promise<void> {
    const raft = await Raft.start({
      runtime: this.runtime,
      dev: true,
      nodeId: 1,
      dataPath: "data",
      listen: "dev:7238",
      formation: { kind: "bootstrap" },
      logger: silentLogger,
    });
    await raft.stop();
  }

  #startHelper() {
    // A stream would wait for the real event loop, which the simulated time does not wait for.
    const replies: string[] = [];
    let isKilled = false;
    let wake = (): void => {};
    const nextEvent = () => new Promise<void>((resolve) => wake = resolve);
    async function* chunks() {
      for (;;) {
        if (isKilled) return;
        if (replies.length === 0) await nextEvent();
        else yield new TextEncoder().encode(replies.shift());
      }
    }
    const kill = (): void => {
      isKilled = true;
      wake();
    };
    const write = (line: string): void => {
      const fails = JSON.parse(line).action === "start" && this.startsToFail-- > 0;
      const reply = fails ? { error: { message: "no start" } } : { files: [] };
      replies.push(`${JSON.stringify(reply)}\n`);
      wake();
    };
    const pipe = { write, chunks, close: () => {} };
    return { pipe, kill, ended: Promise.resolve() };
  }
}

describe("the reloader of raft dev", () => {
  it("announces the new cluster of a failed reset once, as soon as a node runs", async () => {
    for (const previousCodeStarts of [true, false]) {
      const dev = new DevWorld(1);
      await dev.reload();
      dev.startsToFail = previousCodeStarts ? 1 : 2;
      await assert.rejects(dev.reload({ reset: true }), /no start/);
      assert.equal(dev.newClusterCount, previousCodeStarts ? 2 : 1);
      await dev.reload();
      assert.equal(dev.newClusterCount, 2);
    }
  });

  it("repeats a failed announcement, but not the initial reset", async () => {
    const dev = new DevWorld(1);
    const { files } = dev.runtime;
    dev.newClusterError = new Error("no page");
    await assert.rejects(dev.reload({ reset: true }), dev.newClusterError);
    await dev.settle(dev.writeNodeData());
    const names = await dev.settle(files.readDirectory("data"));
    dev.newClusterError = null;
    await dev.reload();
    assert.deepEqual(await dev.settle(files.readDirectory("data")), names);
    assert.equal(dev.newClusterCount, 2);
  });
});
