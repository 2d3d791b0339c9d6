/**
 * A SQL prompt on a SQLite database that is replicated on three nodes. You can type statements on
 * any node, and you can kill and restart any one node without losing a row.
 *
 * Usage: npx tsx sqlite_state/node.ts 1 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
 *
 * The first argument is the node id. Run the same command with the ids 2 and 3 in two more
 * terminals. It needs Node 22.16 or later, Deno or Bun.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { Raft } from "raft";
import SqliteMachine from "./machine.ts";
import { decodeResponse, encodeRequest } from "./request.ts";

const [id = "1", ...addresses] = process.argv.slice(2);
const peers = addresses.map((address, at) => ({ id: at + 1, address }));
const raft = await Raft.start({
  nodeId: Number(id),
  dataPath: `sqlite-state-${id}`,
  listen: addresses[Number(id) - 1] ?? "127.0.0.1:0",
  formation: peers.length > 0 ? { kind: "peers", peers } : { kind: "bootstrap" },
  stateMachine: new SqliteMachine(),
});
await raft.ready("leader");

for await (const sql of createInterface({ input: process.stdin })) {
  try {
    const request = encodeRequest([sql]);
    const isQuery = /^\s*SELECT\b/i.test(sql);
    const { result } = await (isQuery ? raft.client.query(request) : raft.client.propose(request));
    console.log(JSON.stringify(decodeResponse(result)));
  } catch (error) {
    console.log(JSON.stringify({ error: (error as Error).message }));
  }
}
await raft.stop();
