/**
 * Runs the load generator of `raft bench` with any client, with the same loops, keys, values,
 * histogram and output. Used for other systems, and for loads that `raft bench` has no flags for.
 *
 * @module
 */
import process from "node:process";
import { benchKey, KeyPicker } from "../../src/cli/commands/bench/bench_keys.ts";
import {
  generateLoad,
  loadDocument,
  type LoadSlot,
} from "../../src/cli/commands/bench/load_generator.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import type { Clock } from "../../src/base/runtime/runtime.ts";
import type { LoadPlan } from "./load_plan.ts";

export interface KeyValueCallbacks {
  readonly succeeded: () => void;
  readonly failed: (error: Error) => void;
}

export interface KeyValueConnection {
  connected(): Promise<void>;
  /** On success, the write is durable on a majority. */
  put(key: Uint8Array, value: Uint8Array, answer: KeyValueCallbacks): void;
  /** Reads an existing key linearizably. `valueBytes` is the expected size of its value. */
  get(key: Uint8Array, valueBytes: number, answer: KeyValueCallbacks): void;
  close(): void;
}

type Operation = (keyNumber: number, slot: LoadSlot) => void;

const LETTER_V = 118;
const PRELOAD_IN_FLIGHT = 256;
const PRELOAD_MS_MAX = 600_000;

/** Writes every key once, so that each get finds a value. */
async function preload(clock: Clock, keys: number, put: Operation): Promise<void> {
  let next = 0;
  const report = await generateLoad({
    clock,
    startOperation: (slot) => put(next++ % keys, slot),
    inFlight: Math.min(PRELOAD_IN_FLIGHT, keys),
    durationMs: PRELOAD_MS_MAX,
    operationsMax: keys,
    rate: null,
  });
  if (report.firstError !== null) throw report.firstError;
}

/** Returns a function that picks the key number for each operation. */
function keysOf({ keys, eachKeyOnce = false }: LoadPlan): () => number {
  if (eachKeyOnce) {
    let next = 0;
    return () => next++ % keys;
  }
  const picker = new KeyPicker(keys, 1 + Math.floor(Math.random() * 2 ** 31));
  return () => picker.next();
}

/** Runs a load to completion and prints the results as JSON. */
export async function runLoad(
  plan: LoadPlan,
  connect: (address: string) => KeyValueConnection,
): Promise<void> {
  const { clock } = await detectRuntime();
  const endpoints = plan.boundTo ?? [plan.endpoint];
  const connections = Array.from(
    { length: plan.clients },
    (_, number) => connect(endpoints[number % endpoints.length]!),
  );
  await Promise.all(connections.map((connection) => connection.connected()));
  const value = new Uint8Array(plan.valueBytes).fill(LETTER_V);
  const connectionOf = ({ number }: LoadSlot) => connections[number % connections.length]!;
  const put: Operation = (key, slot) => connectionOf(slot).put(benchKey(key), value, slot);
  const get: Operation = (key, slot) => connectionOf(slot).get(benchKey(key), value.length, slot);
  if (plan.operation === "get" && !plan.skipPreload) await preload(clock, plan.keys, put);
  const operate = plan.operation === "put" ? put : get;
  const nextKey = keysOf(plan);
  const report = await generateLoad({
    clock,
    startOperation: (slot) => operate(nextKey(), slot),
    inFlight: plan.inFlight,
    warmUpMs: plan.warmUpMs,
    durationMs: plan.durationMs,
    ...(plan.count === null ? {} : { operationsMax: plan.count }),
    rate: plan.rate,
    onWarmedUp: () => console.error("measuring"),
  });
  const { rate, ...load } = plan;
  const document = loadDocument({ ...load, ...(rate === null ? {} : { rate }) }, report);
  console.log(JSON.stringify(document));
  for (const connection of connections) connection.close();
  process.exitCode = report.operations === 0 ? 1 : 0;
}
