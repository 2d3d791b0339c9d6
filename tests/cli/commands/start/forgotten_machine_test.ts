/** Tests `raft start` without the `--state-machine` flag that an earlier start had. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  readIdentity,
  writeIdentity,
} from "../../../../src/core/storage/directory/identity_file.ts";
import { ExitCode } from "../../../../src/cli/errors/exit_codes.ts";
import { AdviceWorld, JOIN, TYPED } from "../../cluster/advice_world.ts";

const PATH_FILE = "data/state-machine";

describe("a start without the earlier --state-machine", () => {
  it("is refused if an older release ran a subclass of the key-value store", async () => {
    const world = new AdviceWorld();
    await world.form(1);
    await world.exec("put key value");
    world.kill(1);
    const runtime = world.host(1).boot();
    const identity = await world.settle(readIdentity(runtime, "data"));
    await world.settle(writeIdentity(runtime, "data", { ...identity, machineKind: undefined }));
    const running = world.up(1);
    running.host.files.set(PATH_FILE, "subclass.ts\n");
    assert.equal((await world.outcome(running)).exit, ExitCode.usage);
  });

  it("can join a key-value cluster that earlier refused the node's custom state machine", async () => {
    const world = new AdviceWorld();
    await world.form(1);
    assert.notEqual((await world.outcome(world.up(2, `--id 2 ${JOIN} ${TYPED}`))).exit, 0);
    // The CLI reads this file from the fake host, and removes it from the simulated disk.
    await world.settle(world.host(2).boot().files.open(PATH_FILE, "create"));
    world.up(2, `--id 2 ${JOIN}`).host.files.set(PATH_FILE, "typed.ts\n");
    await world.ready(2);
  });
});
