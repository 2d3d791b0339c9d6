/**
 * An application that fills 90% of its memory limit, and then writes keys to an embedded node. It
 * prints the node's note codes. Arguments: the data directory and the port.
 */
import process from "node:process";
import { detectRuntime, KeyValueClient, Raft } from "../../../mod.ts";
import { eventually, WAIT_MAX_MS } from "./eventually.ts";

const MIB = 2 ** 20;
const [dataPath, port] = process.argv.slice(2);
const raft = await Raft.start({
  nodeId: 1,
  dataPath: dataPath!,
  listen: { host: "127.0.0.1", port: Number(port) },
  formation: { kind: "bootstrap" },
});
const store = new KeyValueClient(raft);
const put = (key: string, bytes: number) =>
  store.put(key, new Uint8Array(bytes), { timeoutMs: WAIT_MAX_MS });
// Under `raft start`, a store of this size would count as the cause of the shortage.
for (let count = 0; count < 140; count += 1) await put(`large/${count}`, MIB);
const memory = (await detectRuntime()).memory!;
memory.collectGarbage();
const { limitBytes, usedBytes } = memory.read()!;
const ballast = new Uint8Array(Math.ceil(0.9 * limitBytes - usedBytes)).fill(1);
const look = () => raft.status().noteCodes?.includes("memory_low") || null;
await eventually({ what: "the note", look });
for (let count = 0; count < 100; count += 1) await put(`small/${count}`, 4096);
console.log(`stored all keys beside ${ballast.length} bytes`);
await raft.stop();
