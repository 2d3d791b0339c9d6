import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  readIdentity,
  writeIdentity,
} from "../../../../src/core/storage/directory/identity_file.ts";
import { beginQuarantine } from "../../../../src/server/repair/quarantine.ts";
import type { Identity } from "../../../../src/wire/messages/storage_codec.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { notesOf } from "../../../../src/wire/messages/status_notes.ts";
import {
  findSnapshots,
  newestSnapshot,
} from "../../../../src/server/inspection/directory_contents.ts";
import { snapshotPath } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import {
  copySnapshot,
  publishSnapshot,
} from "../../../../src/core/storage/snapshots/snapshot_writer.ts";
import { CloneWorld, type Host } from "../peers/clone_world.ts";

const MIB = 1024 * 1024;
const FOLDER = `data/replaced-${"a".repeat(32)}`;
const OTHER_CLUSTER = { clusterId: "b".repeat(32) };

/** Stops a follower, and gives it 1 MiB of quarantined data. */
async function quarantine(world: CloneWorld, change: Partial<Identity> = {}): Promise<Host> {
  const host = world.follower;
  host.machine.crash("kill");
  const runtime = host.machine.boot(host.name);
  await world.settle((async () => {
    await beginQuarantine(runtime, "data", {
      name: FOLDER.slice("data/".length),
      reason: "removed",
    });
    await runtime.files.makeDirectory(`${FOLDER}/log`);
    await writeIdentity(runtime, FOLDER, { ...await readIdentity(runtime, "data"), ...change });
    const file = await runtime.files.open(`${FOLDER}/log/00000000000000000001.segment`, "write");
    file.write([new Uint8Array(MIB)], 0);
    await file.close();
  })());
  host.machine.crash("kill");
  return host;
}

/** Like `quarantine`, but only a snapshot records the cluster of the data. */
async function quarantineWithoutIdentity(world: CloneWorld, change = {}): Promise<Host> {
  await world.settle(world.follower.node!.triggerSnapshot());
  const host = await quarantine(world);
  const runtime = host.machine.boot(host.name);
  await world.settle((async () => {
    const own = newestSnapshot(await findSnapshots(runtime, "data"))!.meta;
    const [from, meta] = [snapshotPath("data", own, "snapshot"), { ...own, ...change }];
    await runtime.files.makeDirectory(`${FOLDER}/snapshots`);
    await copySnapshot(runtime, { from, path: FOLDER, meta });
    await publishSnapshot(runtime.files, FOLDER, meta);
    await runtime.files.remove(`${FOLDER}/identity`);
  })());
  host.machine.crash("kill");
  return host;
}

function leaveFree({ machine: { disk } }: Host, bytes: number): void {
  disk.faults.capacityBytes = disk.usedBytes + bytes;
}

function isKept({ machine: { disk } }: Host): boolean {
  return disk.list(FOLDER).includes("log") && disk.list(`${FOLDER}/log`).length > 0;
}

describe("cleanQuarantine", () => {
  it("keeps quarantined data while there is free space, and deletes it when space runs short", async () => {
    const world = await CloneWorld.form(3);
    const host = await quarantine(world);
    leaveFree(host, 10 * MIB);
    world.start(host);
    await world.pass(5_000);
    assert.ok(isKept(host));
    leaveFree(host, MIB);
    await world.until(() => !isKept(host));
    assert.ok(host.machine.disk.list(FOLDER).includes("identity"));
  });

  it("deletes nothing until the cluster has a quorum", async () => {
    const world = await CloneWorld.form(3);
    const host = await quarantine(world);
    const others = world.hosts.filter((other) => other !== host);
    for (const other of others) other.machine.crash("kill");
    leaveFree(host, MIB);
    world.start(host);
    await world.pass(10_000);
    assert.ok(isKept(host));
    for (const other of others) world.start(other);
    await world.until(() => !isKept(host));
  });

  it("keeps the data of another cluster on a full disk, and names its folder", async () => {
    const world = await CloneWorld.form(3);
    const host = await quarantine(world, OTHER_CLUSTER);
    world.start(host);
    await world.pass(5_000);
    leaveFree(host, 0);
    const store = new KeyValueClient(world.leader.node!);
    await world.settle(store.put("large", new Uint8Array(MIB / 2)));
    await world.pass(5_000);
    assert.ok(isKept(host));
    const note = notesOf(host.node!.status()).find(({ code }) => code === "disk_full");
    assert.match(note?.message ?? "", /replaced-a{32}/);
  });

  it("keeps the rest of a folder whose identity an operator has already moved away", async () => {
    const world = await CloneWorld.form(3);
    const host = await quarantine(world, OTHER_CLUSTER);
    await world.settle(host.machine.boot(host.name).files.remove(`${FOLDER}/identity`));
    host.machine.crash("kill");
    leaveFree(host, MIB);
    world.start(host);
    await world.pass(5_000);
    assert.ok(isKept(host));
  });

  it("deletes data without an identity only if its snapshot belongs to this cluster", async () => {
    for (const [change, mustKeep] of [[{}, false], [OTHER_CLUSTER, true]] as const) {
      const world = await CloneWorld.form(3);
      const host = await quarantineWithoutIdentity(world, change);
      leaveFree(host, MIB);
      world.start(host);
      await world.pass(5_000);
      assert.equal(isKept(host), mustKeep);
    }
  });

  it("keeps a diverged state while space is merely low, and deletes it when the disk is full", async () => {
    const world = await CloneWorld.form(3);
    const host = await quarantine(world, { deviatesSince: 2 });
    leaveFree(host, MIB);
    world.start(host);
    await world.pass(5_000);
    assert.ok(isKept(host));
    leaveFree(host, 1024);
    await world.until(() => !isKept(host));
  });
});

describe("beginQuarantine", () => {
  it("does not count the data of another cluster towards the limit on quarantined directories", async () => {
    for (const prepare of [quarantine, quarantineWithoutIdentity]) {
      const world = await CloneWorld.form(3);
      const host = await prepare(world, OTHER_CLUSTER);
      const runtime = host.machine.boot(host.name);
      for (const digit of "123456") {
        // Without its own identity, the node does not know which cluster is another one.
        if (digit === "4") await world.settle(runtime.files.remove("data/identity"));
        await world.pass(10);
        const name = `replaced-${digit.repeat(32)}`;
        await world.settle(beginQuarantine(runtime, "data", { name, reason: "damaged" }));
      }
      assert.ok(isKept(host), prepare.name);
    }
  });
});
