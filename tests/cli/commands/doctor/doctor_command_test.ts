import assert from "node:assert/strict";
import { readdir } from "node:fs/promises";
import { describe, it } from "node:test";
import { encodeConfiguration } from "../../../../src/wire/messages/storage_codec.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { downNode, memberOf, statusOf } from "../../fake_status.ts";
import {
  CLUSTER_ID,
  configurationEntry,
  configurationOf,
  DataWorld,
  putEntry,
} from "../log/data_world.ts";
import { runLine } from "../../run_line.ts";

/** Runs `doctor -o json` and returns the exit code and the status of each check. */
async function examine(
  words: readonly string[],
  world: { readonly host?: FakeHost; readonly cluster?: FakeCluster } = {},
): Promise<{ exit: number; statuses: Record<string, string>; text: string }> {
  const { exit, output } = await runLine(["doctor", ...words, "-o", "json"], world);
  const { checks, problems, warnings, ok } = JSON.parse(output);
  const statuses: Record<string, string> = {};
  for (const { name, status, message } of checks) {
    statuses[name] = status;
    assert.notEqual(message, "");
  }
  const count = (wanted: string) => Object.values(statuses).filter((s) => s === wanted).length;
  assert.deepEqual([problems, warnings], [count("problem"), count("warning")]);
  assert.equal(ok, problems === 0);
  return { exit, statuses, text: output };
}

function clusterOf(...statuses: FakeCluster["statuses"]): FakeCluster {
  const cluster = new FakeCluster({ statuses: statuses });
  return cluster;
}

describe("raft doctor", () => {
  it("passes every check on a healthy cluster", async () => {
    const { exit, statuses } = await examine([]);
    assert.equal(exit, 0);
    assert.deepEqual(new Set(Object.values(statuses)), new Set(["ok"]));
  });

  it("warns if only some servers have backups or the archive", async () => {
    const backup = { ageMs: 0, everyMs: 60_000 };
    const full = { backup, archive: { enabled: true } };
    const cases = [
      [full, []],
      [{ archive: { enabled: false } }, ["backups"]],
      [{ backup, archive: { enabled: false } }, ["archive"]],
      // A witness.
      [{}, []],
    ] as const;
    const members = [memberOf(1), memberOf(2)];
    for (const [settings, expected] of cases) {
      const cluster = clusterOf(
        statusOf({ nodeId: 1, role: "leader", members, ...full }),
        statusOf({ nodeId: 2, role: "follower", members, ...settings }),
      );
      const { exit, statuses, text } = await examine([], { cluster });
      assert.deepEqual(Object.keys(statuses).filter((name) => statuses[name] !== "ok"), expected);
      assert.deepEqual([exit, JSON.parse(text).health.status], [0, "healthy"]);
    }
  });

  it("reports two clusters as a problem with a fix, but passes the quorum check", async () => {
    const notes = ["two clusters: a and b", "two clusters, fix: leave it out"];
    const noteCodes = ["other_cluster", "other_cluster_fix"] as const;
    const cluster = clusterOf(
      statusOf({ nodeId: 1, role: "leader", notes, noteCodes, members: [memberOf(1)] }),
    );
    const { exit, statuses, text } = await examine([], { cluster });
    assert.deepEqual([exit, statuses["two clusters"], statuses["quorum"]], [8, "problem", "ok"]);
    assert.match(text, /"a and b",\s*"fix":\s*\[\s*"leave it out"/);
  });

  it("reports which state machine versions a stopped node's directory needs", async () => {
    const raise = (firstMachineVersion: number) => ({
      ...configurationEntry(CLUSTER_ID),
      payload: encodeConfiguration({
        ...configurationOf(CLUSTER_ID),
        format: 6,
        machineVersion: 2,
        firstMachineVersion,
      }),
    });
    const put = putEntry("key", "value");
    const cases = [
      [[put, raise(1)], /requires versions 1 to 2 .* raft snapshot trigger 1/],
      [[raise(1), put], /requires versions 1 to 2 /],
      [[raise(2), put], /requires version 2 of the state machine"/],
    ] as const;
    for (const [entries, says] of cases) {
      await using world = await DataWorld.create([entries]);
      assert.match((await examine(["--data", world.path])).text, says);
    }
  });

  it("reports a node that cannot apply an entry exactly once, with the status `problem`", async () => {
    const stuck = [{ nodeId: 1, index: 101, reason: "Rust", passed: [] }];
    const cluster = clusterOf(statusOf({ nodeId: 1, role: "leader", stuck }));
    const { exit, statuses, text } = await examine([], { cluster });
    const checks = JSON.stringify(JSON.parse(text).checks);
    assert.deepEqual([exit, statuses["stuck"], checks.split("Rust").length - 1], [6, "problem", 1]);
  });

  it("checks a data directory without leaving files in it", async () => {
    const world = await DataWorld.create([[putEntry("key", "value")]]);
    const names = await readdir(world.path);
    const cluster = clusterOf(statusOf({ nodeId: 1, role: "leader", clusterId: CLUSTER_ID }));
    const { exit, statuses } = await examine(["--data", world.path], { cluster });
    assert.equal(exit, 0);
    for (const name of ["data directory", "owner", "stored data", "disk space", "cluster"]) {
      assert.equal(statuses[name], "ok", name);
    }
    assert.ok("disk sync" in statuses);
    assert.deepEqual(await readdir(world.path), names);
    await world.flip(world.segment(), 600);
    const damaged = await examine(["--data", world.path], { cluster });
    assert.equal(damaged.exit, 9);
    assert.equal(damaged.statuses["stored data"], "problem");
    assert.match(damaged.text, /raft log verify/);
    await world.dispose();
    assert.equal((await examine(["--data", world.path])).exit, 3);
  });

  it("verifies the full contents of the snapshots in a data directory", async () => {
    await using world = await DataWorld.create([[putEntry("key", "value")]]);
    const snapshot = await world.writeSnapshot(2, [new Uint8Array(700_000)]);
    const cluster = clusterOf(statusOf({ nodeId: 1, role: "leader", clusterId: CLUSTER_ID }));
    assert.equal((await examine(["--data", world.path], { cluster })).exit, 0);
    await world.flip(snapshot, 600_000);
    const { exit, statuses } = await examine(["--data", world.path], { cluster });
    assert.deepEqual([exit, statuses["stored data"]], [9, "problem"]);
  });

  it("reports low host resources and loose permissions", async () => {
    const hostWith = (freeBytes: number, free = 1e6): FakeHost => {
      const host = new FakeHost();
      Object.assign(host.resources, {
        openFilesMax: () => Promise.resolve(1024),
        ownership: () => Promise.resolve({ isOwn: true, mode: 0o755 }),
        diskSpace: () =>
          Promise.resolve({ freeBytes, totalBytes: 100e9, inodes: { free, total: 1e6 } }),
      });
      return host;
    };
    await using world = await DataWorld.create();
    const { exit, statuses } = await examine(["--data", world.path], { host: hostWith(2e9) });
    const named = ["open files", "owner", "disk space"].map((name) => statuses[name]);
    assert.deepEqual(named, ["warning", "warning", "warning"]);
    assert.equal(exit, 8, "the directory belongs to a different cluster");
    const full = await examine(["--data", world.path], { host: hostWith(1e6) });
    assert.equal(full.statuses["disk space"], "problem");
    const noInodes = await examine(["--data", world.path], { host: hostWith(50e9, 0) });
    assert.equal(noInodes.statuses["disk space"], "problem");
    assert.match(noInodes.text, /0 of 1000000 inodes are free/);
  });

  it("reports unreachable nodes and mismatched clusters, versions and log times", async () => {
    const members = [memberOf(1), memberOf(2), memberOf(3)];
    const one = statusOf({ nodeId: 1, role: "leader", members });
    const late = { logTimeMs: 60_000, version: "1.1.0" };
    const two = statusOf({ nodeId: 2, role: "follower", members, ...late });
    const degraded = await examine([], { cluster: clusterOf(one, two, downNode(3)) });
    assert.equal(degraded.exit, 0);
    const warned = ["versions", "log time", "node 3", "quorum"];
    assert.deepEqual(warned.map((name) => degraded.statuses[name]), warned.map(() => "warning"));
    assert.equal(degraded.statuses["node 1"], "ok");
    const alone = statusOf({ nodeId: 2, role: "candidate", members, leaderId: 0 });
    const noQuorum = await examine([], { cluster: clusterOf(downNode(1), alone, downNode(3)) });
    assert.deepEqual([noQuorum.exit, noQuorum.statuses["quorum"]], [6, "problem"]);
    const other = statusOf({ nodeId: 2, role: "leader", clusterId: "d".repeat(32) });
    const mixed = await examine([], { cluster: clusterOf(one, other) });
    assert.deepEqual([mixed.exit, mixed.statuses["cluster"]], [8, "problem"]);
  });

  it("does not warn if the log time differs on an idle leader or a lagging node, but warns if it differs on an up-to-date follower", async () => {
    const members = [memberOf(1), memberOf(2), memberOf(3)];
    const one = statusOf({ nodeId: 1, role: "leader", members, logTimeMs: 60_000 });
    const two = statusOf({ nodeId: 2, role: "follower", members });
    const behind = statusOf({ nodeId: 3, role: "follower", members, lastIndex: 90 });
    const three = { ...behind.status!, logTimeMs: 30_000 };
    const idle = await examine([], { cluster: clusterOf(one, two, { ...behind, status: three }) });
    assert.equal(idle.statuses["log time"], "ok");
    const other = statusOf({ nodeId: 3, role: "follower", members, logTimeMs: 9_000 });
    const apart = await examine([], { cluster: clusterOf(one, two, other) });
    assert.equal(apart.statuses["log time"], "warning");
  });

  it("warns if a node is not at its advertised address", async () => {
    const one = statusOf({ nodeId: 1, role: "leader" });
    const { statuses, text } = await examine([], {
      cluster: clusterOf({ ...one, address: "127.0.0.1:9" }),
    });
    assert.equal(statuses["node 1"], "warning");
    assert.match(text, /unreachable at its advertised address\s+127.0.0.1:7238/);
  });

  it("reports the clock offset of a node's host", async () => {
    const members = [memberOf(1), memberOf(2), memberOf(3)];
    const one = { ...statusOf({ nodeId: 1, role: "leader", members }), clockAheadMs: -900 };
    const two = statusOf({ nodeId: 2, role: "follower", members });
    const ofClocks = async (clockAheadMs: number | null, roundTripMs = 1) => {
      const cluster = clusterOf(one, { ...two, clockAheadMs, roundTripMs });
      const { statuses, text } = await examine([], { cluster });
      return [statuses["node clocks"], /node 2 is [^",]+/.exec(text)?.[0]];
    };
    assert.deepEqual(await ofClocks(900), ["ok", undefined]);
    // Older versions do not report their clock.
    assert.deepEqual(await ofClocks(null), ["ok", undefined]);
    // The round trip time could explain the whole offset.
    assert.deepEqual(await ofClocks(3_000, 5_000), ["ok", undefined]);
    assert.deepEqual(await ofClocks(10_800_040), ["warning", "node 2 is 3h ahead"]);
    assert.deepEqual(await ofClocks(-5_000), ["warning", "node 2 is 5s behind"]);
  });

  it("reports unreachable endpoints as a problem if they were given with -e, but not if they are the defaults", async () => {
    const cluster = clusterOf(downNode(1));
    assert.equal((await examine([], { cluster })).exit, 0);
    const named = await examine(["-e", "127.0.0.1:9"], { cluster });
    assert.deepEqual([named.exit, named.statuses["endpoints"]], [5, "problem"]);
  });
});
