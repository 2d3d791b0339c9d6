/**
 * The process that holds the subscriptions of the live SQL benchmark. live_subscribers.ts starts
 * it. It sends one message after every user has a first result, and one in response to each message.
 *
 * @module
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftClient } from "../../../mod.ts";
import { subscribeSql } from "../../../src/server/sql/mod.ts";
import { TaskTracker, type TrackerOptions } from "./task_tracker.ts";

/** Each client is one connection, like one application server. */
const USERS_PER_CLIENT = 1_000;
const CATCH_UP_MS_MAX = 120_000;

export interface SubscribersOptions extends TrackerOptions {
  readonly endpoint: string;
}

/** A write that a user must see. The response has the arrival time of each, or null. */
export type Expectation = readonly [user: number, time: number];

const options: SubscribersOptions = JSON.parse(process.argv[2]!);
const { endpoint } = options;
const tracker = new TaskTracker(options);
/** For each user, the latest write in each result, and the arrival of that result. */
const arrivals = new Map<number, { time: number; atMs: number }[]>();

async function follow(client: RaftClient, user: number, started: () => void): Promise<void> {
  const own: { time: number; atMs: number }[] = [];
  arrivals.set(user, own);
  const live = subscribeSql(client, tracker.queryOf(user), { endpoint, timeoutMs: 120_000 });
  for await (const { rows } of live) {
    const time = Math.max(0, ...rows.map(([updatedAt]) => Number(updatedAt)));
    own.push({ time, atMs: performance.timeOrigin + performance.now() });
    started();
  }
}

function arrivalOf([user, time]: Expectation): number | null {
  return arrivals.get(user)!.find((arrival) => arrival.time >= time)?.atMs ?? null;
}

process.on("disconnect", () => process.exit(0));
process.on("message", async (expected: Expectation[]) => {
  const endMs = performance.now() + CATCH_UP_MS_MAX;
  const isMissing = (one: Expectation): boolean => arrivalOf(one) === null;
  while (expected.some(isMissing) && performance.now() < endMs) await sleep(100);
  process.send!(expected.map(arrivalOf));
});

const clients: RaftClient[] = [];
const starts = Array.from({ length: options.subscribers }, (_, at) => {
  const client = clients[Math.floor(at / USERS_PER_CLIENT)] ??= new RaftClient({
    endpoints: [endpoint],
  });
  // A failed subscription is an unhandled rejection, which ends the process and the benchmark.
  return new Promise<void>((started) => void follow(client, at + 1, started));
});
await Promise.all(starts);
process.send!("started");
