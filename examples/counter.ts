/**
 * A counter that is replicated on three nodes. You can add to it on any node, and you can kill and
 * restart any one node without losing the total. It needs `npm install zod`.
 *
 * Usage: node counter.ts 1 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
 *
 * The first argument is the node id. Run the same command with the ids 2 and 3 in two more
 * terminals. Then type a number in any terminal to add it to the counter.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { defineStateMachine, Raft } from "raft";
import { z } from "zod";

const counter = defineStateMachine({ total: 0 })
  .command("add", z.int(), (state, amount) => state.total += amount);

/** Timeout for each request to the cluster. */
const timeoutMs = Number(process.env["TIMEOUT_MS"] ?? 5_000);
const [id = "1", ...nodes] = process.argv.slice(2);
const raft = await Raft.start({
  nodeId: Number(id),
  dataPath: `counter-data/${id}`,
  formation: { kind: "peers", peers: nodes.map((address, i) => ({ id: i + 1, address })) },
  stateMachine: counter,
});
console.log("waiting for the other nodes");
await raft.ready();
const client = counter.client(raft);
console.log("add:");
const lines = createInterface({ input: process.stdin });
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => lines.close());
for await (const line of lines) {
  await client.add(Number(line), { timeoutMs }).then(
    (total) => console.log("total:", total),
    (error) => console.error(`${error.message} (applied: ${error.applied})`),
  );
}
await raft.stop();
