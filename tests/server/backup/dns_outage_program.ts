/**
 * Syncs a file while S3 requests wait for a name server that never responds. It must run in a
 * network namespace whose resolv.conf names 127.0.0.1. The argument is the file to sync.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeSync } from "node:fs";
import process from "node:process";
import { s3Destination } from "../../../src/server/backup/s3/s3_destination.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { lookUpBySystem } from "../../../src/adapters/tcp/system_look_up.ts";

/** More than the number of file I/O threads in Node, or in Bun on one CPU. */
const BUCKETS = 8;

const { clock, random, files } = await detectRuntime();
const file = await files.open(process.argv[2]!, "create");
const nameServer = createSocket("udp4").bind(53, "127.0.0.1");
await once(nameServer, "listening");

let hasLookupEnded = false;
const onEnd = (): void => void (hasLookupEnded = true);
const sawS3Query = new Promise<void>((resolve) => {
  nameServer.on("message", (query) => query.includes("bucket") && resolve());
});
lookUpBySystem("peer.test").then(onEnd, onEnd);
for (let bucket = 0; bucket < BUCKETS; bucket += 1) {
  s3Destination({
    name: "s3://bucket",
    bucketUrl: `http://bucket${bucket}.test`,
    prefix: "",
    region: "here",
    credentials: () => Promise.resolve({ accessKeyId: "id", secretAccessKey: "secret" }),
    clock,
    random,
    streamsUploads: false,
    proxy: null,
  }).open(new AbortController().signal).list("").then(onEnd, onEnd);
}
await sawS3Query;
for (let round = 0; round < BUCKETS; round += 1) {
  file.write([Uint8Array.of(round)], 0);
  await new Promise((resolve) => file.sync(resolve));
}
writeSync(1, hasLookupEnded ? "blocked" : "synced");
// A normal exit would wait for the lookups.
process.kill(process.pid, "SIGKILL");
