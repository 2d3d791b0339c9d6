/**
 * A rejected client exits with code 8, and both the client and the node report the reason. Also
 * tests certificate reloading on SIGHUP.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { TestAuthority } from "./kit/certificates.ts";
import { eventually } from "./kit/eventually.ts";
import { assertExit, errorOf } from "./kit/run_raft.ts";
import { itWithCluster } from "./kit/test_cluster.ts";

describe("a node with TLS", () => {
  itWithCluster(
    { name: "logs each rejected client and the reason", nodeCount: 1, isPlain: true },
    async (cluster) => {
      const { folder } = cluster;
      const node = cluster.node(1);
      const [ours, theirs] = await Promise.all([TestAuthority.create(), TestAuthority.create()]);
      const directory = (name: string): string => join(folder, name);
      await node.start(["--tls-dir", await ours.node(directory("node"), 1)]);
      const alice = await ours.client(directory("alice"), "alice");
      assertExit(await cluster.run(["put", "a", "1", "--tls-dir", alice]), 0);

      const late = await ours.client(directory("late"), "late", { fromDays: -9, toDays: -1 });
      const early = await ours.client(directory("early"), "early", { fromDays: 1, toDays: 9 });
      const stranger = await theirs.client(directory("mallory"), "mallory");
      const trusting = ["--tls-ca", join(alice, "ca.crt")];
      const refusals: readonly (readonly [readonly string[], RegExp, RegExp?])[] = [
        [["--tls-dir", late], /the certificate of "late" expired at/],
        [["--tls-dir", early], /the certificate of "early" is not valid before/],
        [["--tls-dir", stranger, ...trusting], /"mallory" comes from "test CA", which is none/],
        [["--tls-dir", alice, "--tls-ca", join(stranger, "ca.crt")], /"node-1" comes from/],
        [[], /the remote node requires TLS/, /this node takes encrypted connections only/],
      ];
      for (const [flags, reason, logged = reason] of refusals) {
        const answer = await cluster.run(["get", "a", ...flags, "-o", "json"]);
        assert.match(errorOf(answer).message, reason);
        assert.equal(answer.exit, 8);
        const look = () => logged.test(node.log.replaceAll('\\"', '"')) || null;
        await eventually({ what: `the node to log ${logged}`, look });
      }
      await node.stop();
      await node.start(["--tls-dir", directory("node"), "--tls-optional"]);
      await node.stop();
      await node.start();
      const answer = await cluster.run(["get", "a", "--tls-dir", alice, "-o", "json"]);
      assert.match(errorOf(answer).message, /the other side does not use TLS/);
      assert.equal(answer.exit, 8);
    },
  );

  itWithCluster(
    { name: "reloads only valid certificates on SIGHUP", nodeCount: 1, isPlain: true },
    async (cluster) => {
      const { folder } = cluster;
      const node = cluster.node(1);
      const authority = await TestAuthority.create();
      const directory = await authority.node(join(folder, "node"), 1);
      await node.start(["--tls-dir", directory]);
      const alice = await authority.client(join(folder, "alice"), "alice");
      const reload = async (line: string): Promise<void> => {
        node.signal("SIGHUP");
        await eventually({ what: line, look: () => node.log.includes(line) || null });
      };
      await authority.node(directory, 1, { fromDays: -80, toDays: 9 });
      await reload("Loaded a new certificate");
      const { key } = await authority.issue({ name: "node-1" });
      writeFileSync(join(directory, "node.key"), key);
      await reload("Cannot use the new certificate");
      const health = await cluster.run(["health", "--tls-dir", alice]);
      assertExit(health, 4);
      assert.match(health.stdout, /its certificate expires in \d days/);
      assert.match(health.stdout, /the new certificate cannot be used/);
    },
  );
});
