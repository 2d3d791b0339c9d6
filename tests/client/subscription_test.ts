/** How a subscription reacts to the responses of its nodes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RefusedError } from "../../src/base/errors.ts";
import { MachineKind, RECEIPT_FORMAT } from "../../src/base/types.ts";
import { LIVE_QUERY_PROTOCOL } from "../../src/core/wire/messages/hello.ts";
import { subscribeSql } from "../../src/server/sql/subscribe_sql.ts";
import { ScriptedCluster } from "./scripted_node.ts";

async function sqlCluster(formatMax = RECEIPT_FORMAT) {
  const { cluster, client } = await ScriptedCluster.withClient();
  for (const node of cluster.nodes) {
    node.helloReply = { protocol: LIVE_QUERY_PROTOCOL, machineKind: MachineKind.sql, formatMax };
  }
  return { cluster, client };
}

describe("a subscription", () => {
  it("advises an upgrade if the nodes run the SQL store without live queries", async () => {
    const { cluster, client } = await sqlCluster(RECEIPT_FORMAT - 1);
    cluster.on("watch", (exchange) => exchange.refuse("invalidRequest"));
    const error = await cluster.rejectionOf(subscribeSql(client, "SELECT 1").next(), RefusedError);
    assert.match(error.message, /every node is upgraded/);
  });
});
