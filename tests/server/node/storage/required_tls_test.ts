/** Tests that a data directory that last ran with required TLS does not start without it. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { KeyValueClient, Raft } from "../../../../mod.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { withTlsFlags } from "../../../../src/base/advice/tls_advice.ts";
import { clusterStateOf } from "../../../../src/client/health/cluster_state.ts";
import { assessCluster } from "../../../../src/client/health/verdict.ts";
import { readTlsFlags } from "../../../../src/core/storage/directory/tls_settings_file.ts";
import { resetToJoiner } from "../../../../src/server/repair/quarantine.ts";
import { rejoinDirectory } from "../../../../src/server/repair/rejoin_directory.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";

const runtime = await detectRuntime();
const tls = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });
const REFUSAL = { code: "denied", message: /without TLS/ };

function start(dataPath: string, options: object = {}): Promise<Raft> {
  const formation = { kind: "bootstrap" } as const;
  const listen = "127.0.0.1:0";
  return Raft.start({ nodeId: 1, dataPath, listen, formation, segmentBytes: 65_536, ...options });
}

/** Calls `use` with the directory of a stopped node that required TLS. */
async function afterTls(use: (path: string) => Promise<void>): Promise<void> {
  const path = mkdtempSync(join(tmpdir(), "raft-required-tls-"));
  try {
    await using node = await start(path, { tls });
    await node.ready("leader");
    await node.stop();
    await use(path);
  } finally {
    rmSync(path, { recursive: true });
  }
}

describe("a data directory that last ran with required TLS", () => {
  it("refuses to start without TLS until it has run with optional TLS", () =>
    afterTls(async (path) => {
      for (const options of [{}, { insecure: true }, { tlsOptional: true }, { selfRepair: true }]) {
        await assert.rejects(start(path, options), REFUSAL);
      }
      await (await start(path, { tls, tlsOptional: true })).stop();
      await (await start(path)).stop();
      assert.equal(existsSync(join(path, "tls_settings")), false);
    }));

  it("refuses to start if its TLS settings file is damaged, and starts after the named file is deleted", () =>
    afterTls(async (path) => {
      const file = join(path, "tls_settings");
      writeFileSync(file, "[");
      await assert.rejects(start(path), ({ fix }) => fix.at(-1).endsWith(file));
      rmSync(file);
      await (await start(path)).stop();
    }));

  it("still requires TLS after a rejoin or a quarantine, also for the quarantined files", () =>
    afterTls(async (path) => {
      const options = { path, isNeeded: true, segmentBytes: 65_536 };
      const { asidePath } = await rejoinDirectory(runtime, options);
      await assert.rejects(start(path), REFUSAL);
      assert.notDeepEqual(await readTlsFlags(runtime.files, asidePath), []);
      writeFileSync(join(path, "identity"), "damaged");
      const folder = await resetToJoiner(runtime, path, { clusterId: "", reason: "damaged" });
      await assert.rejects(start(path), REFUSAL);
      assert.notDeepEqual(await readTlsFlags(runtime.files, folder), []);
    }));

  it("records TLS use in snapshots, and adds --tls-dir to the start command in the health report", () =>
    afterTls(async (path) => {
      await using node = await start(path, { tls, commandLine: { named: [], flags: [] } });
      await new KeyValueClient(node).put("key", "value");
      assert.equal((await node.triggerSnapshot()).meta.usesTls, true);
      const status = node.status();
      const down = { ...status.members[0]!, id: 2, address: "down:1", reachable: false };
      const failure = { code: "connection_refused", detail: "" } as const;
      const { findings } = assessCluster(clusterStateOf([
        {
          address: "",
          id: 1,
          status: { ...status, members: [...status.members, down] },
          failure: null,
        },
        { address: down.address, id: 2, status: null, failure },
      ]));
      const starts = findings.flatMap(({ actions }) => actions).filter(({ code }) =>
        code === "start_node"
      );
      assert.match(starts.find(({ command }) => command)!.command!, / --tls-dir /);
    }));
});

describe("withTlsFlags", () => {
  it("adds the flags for the command's node id, and changes no other text", () => {
    const flags = ["--tls-dir", "/my tls/node-3"];
    assert.equal(
      withTlsFlags("then: raft start --id 4", flags),
      "then: raft start --id 4 --tls-dir '/my tls/node-4'",
    );
    for (const text of ["raft start --id 4 --tls-ca a", "raft member remove 4"]) {
      assert.equal(withTlsFlags(text, flags), text);
    }
  });
});
