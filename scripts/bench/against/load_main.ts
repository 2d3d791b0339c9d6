/**
 * Runs a load with a client other than `raft bench` and prints the results. PLAN is JSON.
 *
 * Usage: bun scripts/bench/against/load_main.ts etcd|etcd-json|framed|raft|raft-api PLAN
 *
 * @module
 */
import process from "node:process";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { type KeyValueConnection, runLoad } from "../own_load.ts";
import { BoundClient } from "./bound_client.ts";
import { EtcdClient } from "./etcd_client.ts";
import { FramedClient } from "./framed_client.ts";
import { ETCD_DIALECT, HttpClient, RAFT_DIALECT } from "./http_client.ts";

const [protocol, plan] = process.argv.slice(2);
const runtime = await detectRuntime();

const connects: Readonly<Record<string, (address: string) => KeyValueConnection>> = {
  etcd: (address) => new EtcdClient(address),
  "etcd-json": (address) => new HttpClient(address, ETCD_DIALECT),
  "raft-api": (address) => new HttpClient(address, RAFT_DIALECT),
  framed: (address) => new FramedClient(address),
  raft: (address) => new BoundClient(runtime, address),
};

await runLoad(JSON.parse(plan!), connects[protocol!]!);
