/**
 * Several clusters (multi-Raft) on three nodes, with one port for each node. Each cluster has its
 * own leader and log, so together they can handle more writes than a single cluster.
 *
 * Usage: node groups.ts 1 users,orders 127.0.0.1:7401 127.0.0.1:7402 127.0.0.1:7403
 *
 * The first argument is the node id. Run the same command with the ids 2 and 3 in two more
 * terminals. Then:
 *
 *   export RAFT_ENDPOINTS=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
 *   npx raft put alice 1 --cluster users
 *   npx raft status --cluster orders
 */
import process from "node:process";
import { Raft, RaftPort } from "raft";

const [id = "1", names = "", ...nodes] = process.argv.slice(2);
const nodeId = Number(id);
const peers = nodes.map((address, i) => ({ id: i + 1, address }));

// On a network address, the nodes need the result of `raft secret new`.
const secret = process.env["RAFT_SECRET"];
const tls = secret ? { secret } : undefined;
const port = await RaftPort.open({ nodeId, listen: nodes[nodeId - 1] ?? "", tls });
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => port.stop());

for (const clusterName of names.split(",")) {
  Raft.start({
    port,
    clusterName,
    dataPath: `groups-data/${id}/${clusterName}`,
    formation: { kind: "peers", peers },
  })
    .then((raft) => raft.ready())
    .then(() => console.log(`${clusterName} is ready`))
    // If one cluster fails to start, the other clusters keep running.
    .catch((error) => console.error(`${clusterName} failed to start:`, error));
}
console.log("waiting for the other nodes");
