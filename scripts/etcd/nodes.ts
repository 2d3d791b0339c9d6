/**
 * Runs a cluster until it is interrupted. Each PORT gets one node, which serves etcd's API on it.
 *
 * Usage: npx bun scripts/etcd/nodes.ts FOLDER PORT…
 *
 * The nodes run dist/raft and store their data and logs in FOLDER.
 */
import process from "node:process";
import { readArgs, refuse } from "../command_line.ts";
import { startEtcdNodes } from "../../tests/e2e/kit/etcd_nodes.ts";

const [folder, ...ports] = readArgs(import.meta.url);
if (folder === undefined || ports.length === 0) refuse("expected FOLDER PORT…");

for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(0));
const nodes = await startEtcdNodes(folder, ports);
await Promise.all(nodes.map((node) => node.process.ended));
