/** Tests lease id resolution on a node that has not applied the latest leases. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { EtcdClient } from "../../../../../src/server/gateways/etcd/cluster/etcd_client.ts";
import { toStoreLeaseId } from "../../../../../src/server/gateways/etcd/cluster/etcd_leases.ts";

it("resolves a client-chosen lease id to its current lease, not an earlier one", async () => {
  let named = 5;
  let reads = 0;
  const client = {
    node: { leaseIds: { ours: (id: bigint) => id === 77n ? named : Number(id) } },
    query: () => {
      reads += 1;
      named = 9;
      return Promise.resolve();
    },
  } as unknown as EtcdClient;
  assert.equal(await toStoreLeaseId(client, 5n), 5);
  assert.equal(reads, 0, "an index needs no read");
  assert.equal(await toStoreLeaseId(client, 77n), 9);
});
