import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { rehearseCommand } from "../../../../src/cli/commands/rehearse/rehearse_command.ts";
import { encode, type Release, shop } from "../../../tools/rehearsal/shop.ts";
import { ShopWorld } from "../../../tools/rehearsal/shop_world.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";

// Import the command up front, because a lazy import takes real time, not simulated time.
const catalogue = [{ name: "rehearse", heading: "", load: () => Promise.resolve(rehearseCommand) }];

const FILES: Readonly<Record<string, Release>> = {
  "old.ts": {},
  "changed.ts": { lack: () => "none left" },
  "next.ts": { newest: 2, lack: ({ version }) => version >= 2 ? "none left" : "sold out" },
};

let traded: Promise<ShopWorld> | undefined;

/** Runs a command line next to a node that was started with the state machine file `deployed`. */
async function run(line: string, deployed = "old.ts"): Promise<Ran> {
  const world = await (traded ??= ShopWorld.opened().then(async (opened) => {
    await opened.trade(20);
    return opened;
  }));
  const host = new FakeHost();
  const sumOf = ({ path }: { path: string }) => Object.keys(FILES).indexOf(path);
  Object.assign(host, {
    checksumModule: (file: never) => Promise.resolve({ way: "fake", sum: sumOf(file) }),
  });
  for (const [path, release] of Object.entries(FILES)) {
    host.files.contents.set(path, encode(path));
    host.modules.set(path, () => Promise.resolve({ default: () => shop(release) }));
  }
  host.files.contents.set("/data/state-machine", encode(`${deployed}\n`));
  return await world.settle(runLine(line, { host, catalogue, runtime: world.runtime }));
}

describe("raft rehearse", () => {
  it("shows the command and both results of a mismatch, and exits with code 4", async () => {
    const { exit, output } = await run("rehearse changed.ts --data /data");
    assert.equal(exit, 4);
    assert.match(output, /^code +changed.ts against old.ts$/m);
    assert.match(output, /^command +sell item7\nexpected +sold out\nfound +none left$/m);
    assert.match(output, /1 fault: do not deploy changed.ts\n$/);
  });

  it("accepts a change in command results if it is declared as a new state machine version", async () => {
    const { exit, output } = await run("rehearse next.ts --data /data --query a --query b -o json");
    const { ok, commands, oldFile, next } = JSON.parse(output);
    assert.deepEqual([exit, ok, commands, oldFile, next.version], [0, true, 20, "old.ts", 2]);
  });

  it("never uses the same source file as both the old and the new state machine code, and reports if the old file cannot be read", async () => {
    const same = await run("rehearse changed.ts --data /data", "changed.ts");
    assert.match(same.output, /now contains the new code.*not compared with the old code/s);
    assert.match(
      (await run("rehearse next.ts --data /data", "gone.ts")).output,
      /cannot be read here/,
    );
    assert.equal((await run("rehearse next.ts --old next.ts --data /data")).exit, 2);
  });
});
