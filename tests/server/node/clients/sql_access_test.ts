/** Who may list and kill SQL requests, and what the nodes record about SQL clients. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sendCall } from "../../../../src/client/proposer.ts";
import type { RaftClient } from "../../../../src/client/raft_client.ts";
import {
  encodeOperatorCall,
  type OperatorCall,
} from "../../../../src/wire/messages/operator_call.ts";
import { emptyDatabase } from "../../../../src/stores/sql/pages/database_header.ts";
import { encodeImport } from "../../../../src/stores/sql/protocol/sql_call.ts";
import { DEFAULT_SQL_LIMITS } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { pipelineOf, StandIn } from "../../../stores/sql/simulation/stand_in.ts";
import { TlsWorld, WITNESS } from "./tls_world.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";

const LIST = encodeOperatorCall({ action: "list_sql" });
const killOf = (id: OperatorCall[string]) => encodeOperatorCall({ action: "kill_sql", id });

async function open() {
  const world = await TlsWorld.open((id, runtime) => {
    if (id === WITNESS) return {};
    const { start } = new StandIn(runtime);
    return { stateMachine: new SqlWithKeys(start, DEFAULT_SQL_LIMITS), etcd: undefined };
  });
  world.logged.length = 0;
  const start = (client: RaftClient, request: Uint8Array) => client[sendCall](request, {});
  const send = async (client: RaftClient, request: Uint8Array) =>
    JSON.parse(new TextDecoder().decode(await world.settle(start(client, request))));
  const linesOf = (event: string) => world.logged.filter((line) => line.event === event);
  return { world, start, send, linesOf };
}

describe("the SQL store with TLS", () => {
  it("shows a forwarded transaction only to an operator, and audits its kill", async () => {
    const { world, send, linesOf } = await open();
    const { leader, follower } = world;
    await send(world.clientAt(follower, "app", "writer"), pipelineOf(["BEGIN"]));
    const operator = world.clientAt(follower, "alice", "operator");
    const { items: [{ id, client, address }] } = await send(operator, LIST);
    assert.equal(client, "app");
    assert.match(address, /^app:/);
    for (const node of [leader, follower]) {
      for (const role of ["reader", "writer"] as const) {
        const other = world.clientAt(node, `${role}-${node}`, role);
        for (const call of [LIST, killOf(id)]) {
          await assert.rejects(send(other, call), { code: "denied" });
        }
      }
    }
    assert.equal(await send(operator, killOf(id)), true);
    await assert.rejects(send(operator, killOf(id)), { code: "not_found" });
    assert.deepEqual(
      linesOf("audit").map(({ on, action, client }) => [on, action, client]),
      [leader, follower].map((on) => [on, "kill_sql", "alice"]),
    );
  });

  it("audits an import, and logs a denied one", async () => {
    const { world, send, linesOf } = await open();
    const pages = emptyDatabase();
    const upload = encodeImport({ importId: 7, firstPage: 1, pageCount: 1, replaces: true, pages });
    await send(world.clientAt(world.follower, "app", "writer"), upload);
    await send(world.clientAt(world.follower, "alice", "operator"), upload);
    const [denials, audits] = [linesOf("access_denied"), linesOf("audit")];
    assert.deepEqual(denials.map(({ client, lacks }) => [client, lacks]), [["app", "operate"]]);
    assert.deepEqual(audits.map(({ client, action }) => [client, action]), [[
      "alice",
      "import_sql",
    ]]);
  });

  it("keeps statements out of the status and the events, and reports its metrics", async () => {
    const { world, start, send, linesOf } = await open();
    const client = world.clientAt(world.follower, "app", "writer");
    await send(client, pipelineOf(["BEGIN", "SELECT slow 1500"]));
    start(client, pipelineOf(["INSERT 1", "close"])).catch(() => {});
    await world.pass(6_000);
    const node = world.node(world.leader);
    const status = node.status();
    const viewer = world.clientAt(world.leader, "viewer", "reader");
    const events = await world.settle(viewer.events({ endpoint: node.address }));
    // The nodes of this world have `tlsOptional`.
    const codes = ["sql_waiting", "tls_optional"];
    assert.deepEqual([linesOf("sql_slow").length, status.noteCodes], [1, codes]);
    assert.doesNotMatch(JSON.stringify([status.notes, events]), /SELECT|INSERT|sql_slow/);
    const { statements, longestWaitMs, databaseBytes } = node.readings().sql!;
    assert.deepEqual([statements, Math.round(longestWaitMs / 1000), databaseBytes], [2, 6, 4096]);
  });
});
