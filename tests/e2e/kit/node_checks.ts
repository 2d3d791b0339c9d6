/** Checks that a node stays healthy while it receives invalid input. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { TestCluster } from "./test_cluster.ts";
import type { TestNode } from "./test_node.ts";

export function residentBytes(node: TestNode): number {
  const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
  return 1024 * Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)![1]);
}

export async function assertServes(cluster: TestCluster): Promise<void> {
  const { raft, store } = await cluster.client();
  const value = crypto.randomUUID();
  await store.put("key", value);
  assert.equal(await store.getText("key"), value);
  raft.close();
  assert.ok(cluster.node(1).isRunning);
}
