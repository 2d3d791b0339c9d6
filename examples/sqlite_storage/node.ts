/**
 * A node that stores its data in one SQLite file, and increments a counter as fast as the disk
 * allows. After `kill -9` or a power failure, start it again and it continues from the last value.
 *
 * Usage: node sqlite_storage/node.ts [DATA_FOLDER]
 */
import process from "node:process";
import { KeyValueClient, Raft } from "raft";
import { sqliteStorage } from "./storage.ts";

const raft = await Raft.start({
  nodeId: 1,
  dataPath: process.argv[2] ?? "sqlite-data",
  listen: { host: "127.0.0.1", port: 0 },
  formation: { kind: "bootstrap" },
  // These values are unusually low, so that snapshots appear in the file soon after the start.
  snapshotEvery: 100,
  trailingEntries: 10,
  ...sqliteStorage(),
});
await raft.ready("leader");
let isStopping = false;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => isStopping = true);

const store = new KeyValueClient(raft);
// Disable the request timeout, so that a slow disk does not end the program.
const options = { timeoutMs: Infinity };
while (!isStopping) console.log((await store.increment("count", options)).value);
await raft.stop();
