/** Snapshots and exports, through files and pipes. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { needsLinux } from "../../kit/tools.ts";
import { eventually } from "../kit/eventually.ts";
import { findFreePorts } from "../kit/free_ports.ts";
import { KeyWriter } from "../kit/key_writer.ts";
import { assertExit, documentOf, errorOf, raftCommand, runRaft } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";
import { Workbench } from "../kit/workbench.ts";

describe("raft snapshot save", () => {
  itWithKeys("replaces a file only with --overwrite", async ({ cluster, folder }) => {
    const file = join(folder, "mine");
    writeFileSync(file, "mine");
    assertExit(await cluster.run(["snapshot", "save", file]), 10);
    assert.equal(readFileSync(file, "utf8"), "mine");
    assertExit(await cluster.run(["snapshot", "save", file, "--overwrite"]), 0);
    assertExit(await runRaft(["snapshot", "verify", file]), 0);
  });

  itWithKeys(
    "writes a complete snapshot to a pipe, or fails",
    async ({ cluster, prefix, folder }) => {
      const value = new Uint8Array(1 << 20);
      assertExit(await cluster.feed(value, ["put", `${prefix}large`, "-"]), 0);
      const cut = await cluster.shell(
        "raft snapshot save - --consistency stale | head -c 4 > /dev/null; exit ${PIPESTATUS[0]}",
      );
      assertExit(cut, 1);
      assert.match(cut.stderr, /^error: the snapshot was not saved/);
      const script =
        `raft export --prefix ${prefix} | head -c 4 > /dev/null; exit \${PIPESTATUS[0]}`;
      const copied = await cluster.shell(script);
      assert.deepEqual([copied.exit, copied.stderr], [141, ""]);
      const packed = await cluster.shell(
        "raft snapshot save >(gzip > packed) && wait $! && " +
          "raft snapshot verify <(zcat packed) && " +
          `raft import <(zcat packed | raft export --snapshot - --prefix ${prefix})`,
        folder,
      );
      assertExit(packed, 0);
      assert.match(packed.stdout, /is intact: .*\nimported 1 key\n$/);
    },
  );
});

describe("a command that saves data", () => {
  it("refuses a terminal that is named as its file", { skip: needsLinux("script") }, async () => {
    // The refusal comes before any connection, so no node needs to listen.
    const environment = { RAFT_ENDPOINTS: `127.0.0.1:${(await findFreePorts(1))[0]}` };
    for (const file of ["-", "/dev/stdout", "/dev/tty"]) {
      const line = [...raftCommand, "snapshot", "save", file].map((word) => `'${word}'`).join(" ");
      const result = await runRaft(["-qec", line, "/dev/null"], {
        command: ["script"],
        environment,
      });
      assertExit(result, 2);
      assert.match(result.stdout, / -t\b/);
    }
  });
});

describe("a command that needs a temporary directory", () => {
  it("names TMPDIR if it cannot create one", async () => {
    using folder = temporaryFolder();
    const environment = { TMPDIR: join(folder.path, "missing") };
    const result = await runRaft(["snapshot", "verify", "-", "-o", "json"], { environment });
    assert.match(errorOf(result).fix.join(), /TMPDIR/);
  });
});

describe("raft snapshot restore", () => {
  itWithKeys("creates a new cluster with exactly the backup's keys", async (context) => {
    const { cluster, prefix, folder } = context;
    const { store } = await cluster.client();
    const writer = new KeyWriter(store, { prefix, count: 8 });
    const isWritten = () => writer.acknowledged.size > 50 || null;
    await eventually({ what: "some keys to be there", look: isWritten });
    const before = [...writer.acknowledged.keys()];
    const file = join(folder, "backup");
    const saved = documentOf(await cluster.run(["snapshot", "save", file, "-o", "json"]));
    await writer.stop();
    assert.equal(saved.checksum, createHash("sha256").update(readFileSync(file)).digest("hex"));

    const bench = new Workbench();
    try {
      const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
      const node = ["--id", "1", "--data", bench.path("new"), "--cluster", "e2e"];
      const restored = await runRaft(["snapshot", "restore", file, ...node, "-o", "json"]);
      const { clusterId, formerClusterId } = documentOf(restored);
      assert.equal(formerClusterId, saved.clusterId);
      assert.notEqual(clusterId, formerClusterId);
      // A node that starts from existing state waits one election timeout before it leads.
      bench.start("new", [...node, "--listen", address, "--election-timeout", "1s"]);
      const print = ["export", "--prefix", prefix, "--field", "key"];
      const there = (await runRaft([...print, "-e", address])).stdout;
      assert.equal(there, (await runRaft([...print, "--snapshot", file])).stdout);
      const keys = new Set(there.split("\n"));
      assert.deepEqual(before.filter((key) => !keys.has(key)), []);
      // A watcher that saw revisions newer than the backup must read the state again.
      const from = ["--from", String(saved.index + 2), "-e", address];
      assertExit(await runRaft(["watch", "--prefix", prefix, ...from]), 3);
    } finally {
      await bench.dispose();
    }
  });
});

describe("raft export", () => {
  itWithKeys("includes lease ids chosen by etcd clients, also offline", async (it) => {
    const { cluster, prefix, folder } = it;
    const etcdId = "694d91c6ea7e0a07";
    const lease = { id: 1, etcdId, ttlMs: 600_000 };
    const lines = ["a", "b"].map((name) => {
      const item = { key: prefix + name, value: "/w==", encoding: "base64" };
      return JSON.stringify({ ...item, lease, ttlMs: lease.ttlMs });
    });
    assert.equal((await cluster.feed(lines.join("\n"), ["import"])).stdout, "imported 2 keys\n");
    const exported = await cluster.run(["export", "--prefix", prefix]);
    const [first, second] = exported.stdout.trimEnd().split("\n").map((line) => JSON.parse(line));
    const { id } = first.lease;
    assert.deepEqual([first.value, first.lease], ["/w==", { id, etcdId, ttlMs: 600_000 }]);
    assert.deepEqual(second.lease, first.lease);

    const file = join(folder, "saved");
    assertExit(await cluster.run(["snapshot", "save", file]), 0);
    const offline = ["export", "--snapshot", file, "--prefix", prefix, "--field", "lease"];
    assert.equal((await runRaft(offline)).stdout, `${JSON.stringify(first.lease)}\n`.repeat(2));
  });
});
