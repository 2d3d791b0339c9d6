import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { BLACK_BOX_PAGE_BYTES } from "../../../src/base/limits.ts";
import { numbersOf } from "../../kit/slice.ts";
import { FakeHost } from "../fake_host.ts";
import type { RanLine } from "../line_world.ts";
import { nodeAddress, NodeLines } from "../node_lines.ts";
import { type Ran, runLine } from "../run_line.ts";

type Files = Readonly<Record<string, Uint8Array>>;

const JOIN = `--join ${nodeAddress(1)}`;
const encoder = new TextEncoder();

class RecordedWorld extends NodeLines {
  /** Starts servers 1 and 2 and witness 3. */
  static async formed(secondFlags = ""): Promise<RecordedWorld> {
    const world = new RecordedWorld(1);
    world.startNode(1, "--bootstrap");
    world.startNode(2, `${JOIN} ${secondFlags}`.trim());
    world.startNode(3, `--witness ${JOIN}`);
    await world.document("wait healthy --voters 3 -t 20s");
    await world.document("put a 1");
    await world.pass(500);
    return world;
  }

  boxOf(id: number): Uint8Array | null {
    return this.machineOf(id).disk.content(`raft-data/${id}/black_box`);
  }

  /** Saves an incident to standard output. */
  async save(flags = "", files: Files = {}): Promise<RanLine & { readonly file: Uint8Array }> {
    const running = this.start(`incident save - ${flags}`.trim());
    const { host } = running;
    for (const [path, bytes] of Object.entries(files)) host.files.contents.set(path, bytes);
    return { ...await this.outcomeInSteps(running), file: host.standardOutput.chunks[0]! };
  }
}

function simulate(file: Uint8Array, flags: readonly string[] = []): Promise<Ran> {
  const host = new FakeHost();
  host.files.contents.set("f", file);
  return runLine(["simulate", "--incident", "f", ...flags], { host });
}

describe("raft incident save", () => {
  it("handles a witness, a node without a quorum and a disabled flight recorder", async () => {
    const world = await RecordedWorld.formed("--black-box-bytes 0");
    assert.equal(world.boxOf(2), null);
    const all = await world.save();
    assert.equal(all.exit, 0, all.errors);
    assert.match(
      all.errors,
      /from nodes 1, 3: .*\n.*node 1 from node-1:7238\n.*node 3 from node-3/,
    );
    assert.match(all.errors, /nothing from node 2 at node-2:7238: it has recorded nothing/);

    world.stopNode(3);
    world.machineOf(2).runtime!.process.pause();
    await world.pass(3_000);
    const alone = await world.save();
    assert.match(
      alone.errors,
      /from node 1: [^]*node-2:7238: no response[^]*save again with --data/,
    );
    const added = await world.save("--data copy", { copy: world.boxOf(3)! });
    assert.match(added.errors, /node 3 from copy/);
    assert.doesNotMatch(added.errors, /nothing from node 3/);
  });

  it("works from files if all nodes are down, and reports invalid files", async () => {
    const world = await RecordedWorld.formed();
    for (const id of [1, 2, 3]) world.machineOf(id).crash("kill");
    const files = { box: world.boxOf(1)!, junk: new Uint8Array(9_000).fill(1) };
    assert.equal((await world.save()).exit, 5);
    assert.equal((await world.save("--data none")).exit, 3);
    assert.equal((await world.save("--data junk", files)).exit, 3);
    const { exit, errors, file } = await world.save("--data junk --data box", files);
    assert.equal(exit, 0, errors);
    assert.match(errors, /node 1 from box\n.*nothing from junk: it is not a flight recorder file/);
    assert.match(
      (await simulate(file)).output,
      /^the replay matches the recording: \d+ inputs of node 1/,
    );
    assert.match(
      (await simulate(files.box)).errors,
      /it is a raw flight recorder file[^]*--data f/,
    );
  });

  // This test takes seconds, so only one test slice in twenty runs it.
  if (numbersOf({ oneIn: 20 }).next().value === 1) {
    it("fetches a flight recorder file that spans several responses", async () => {
      const world = await RecordedWorld.formed();
      world.endpoints = [nodeAddress(1)];
      // Each start of the node begins a new page in the flight recorder file.
      const starts = 70;
      for (let count = 0; count < starts; count += 1) {
        world.stopNode(2);
        world.startNode(2, JOIN);
        await world.pass(900);
      }
      await world.document("put b 2");
      await world.pass(500);
      assert.ok(world.boxOf(2)!.length > BLACK_BOX_PAGE_BYTES + 4096);
      const lines = `${gunzipSync((await world.save()).file)}`.split("\n");
      assert.equal(
        lines.filter((line) => /"begin","nodeId":2,.*"options"/.test(line)).length,
        starts + 1,
      );
    });
  }
});

describe("raft simulate --incident", () => {
  it("exits with 1 if the replay differs from the recording, 0 if a recorded failure no longer occurs, and 9 if the file is truncated", async () => {
    const { file } = await (await RecordedWorld.formed()).save();
    const text = `${gunzipSync(file)}`;
    const other = encoder.encode(text.replace('"role":"leader"', '"role":"follower"'));
    const differs = await simulate(other);
    assert.equal(differs.exit, 1, differs.errors);
    assert.match(
      differs.output,
      /^node 1 at \d\.\d+s \(.*Z\): .*\n(?: +input .*\n)* +recorded .*follower.*\n +replayed .*leader/,
    );
    const { ok, counts, findings } = JSON.parse((await simulate(other, ["--json"])).output);
    assert.deepEqual([ok, counts.differs, findings[0].nodeId], [false, 1, 1]);

    const broke = text.replace(/\[4,4\]/, '[4,4],{"type":"broke","at":"input"}');
    const mended = await simulate(encoder.encode(broke));
    assert.equal(mended.exit, 0, mended.errors);
    assert.match(mended.output, /does not occur in the replay[^]*\n1 fixed failure: /);
    assert.equal((await simulate(file.subarray(0, file.length >> 1))).exit, 9);
  });

  it("rejects flags that apply only to seeded simulations", async () => {
    for (const flags of ["--seed 0", "--seeds 2", "--for 1s", "--witness", "--trace t"]) {
      const { exit, errors } = await simulate(new Uint8Array(0), flags.split(" "));
      assert.equal(exit, 2);
      assert.ok(errors.includes(`Cannot use ${flags.split(" ")[0]} with --incident`), errors);
    }
  });
});
