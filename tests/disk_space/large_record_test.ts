/** The keys of a SQL cluster are part of each save, so its record can be as large as a snapshot. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { settle } from "../kit/waiting.ts";
import { SmallCluster } from "./small_cluster.ts";
import { SqlWorkload } from "./sql_workload.ts";

const MIB = 2 ** 20;
const KEY_COUNT = 110;
const VALUE = new Uint8Array(MIB / 4).fill(1);

async function overwriteOnNarrowDisk(cluster: SmallCluster): Promise<void> {
  const server = cluster.servers[0]!;
  const { disk } = server.host;
  disk.faults.capacityBytes = 1_000 * MIB;
  await cluster.start(server);
  await cluster.pause(5_000);
  const keys = new KeyValueClient(cluster.client);
  await keys.setQuota(32 * MIB);
  for (let at = 0; at < KEY_COUNT; at += 1) await keys.put(`key/${at}`, VALUE);
  await cluster.client.triggerSnapshot();
  await cluster.pause(70_000);
  disk.faults.capacityBytes = disk.usedBytes + 45 * MIB;
  for (let at = 0; at < 60; at += 1) {
    await keys.put(`key/${at}`, VALUE);
    await cluster.pause(50);
  }
  assert.equal((await keys.get("key/0")).value?.length, VALUE.length);
}

it("a SQL node with many keys keeps writing if only one record fits on its disk", async () => {
  const cluster = new SmallCluster(1);
  // The workload makes the cluster create SQL nodes.
  new SqlWorkload(cluster);
  await settle(cluster.world, overwriteOnNarrowDisk(cluster), 600_000);
});
