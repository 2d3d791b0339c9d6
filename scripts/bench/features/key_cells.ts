/**
 * Cells that send the same calls to raft's etcd port and to etcd.
 *
 * @module
 */
import assert from "node:assert/strict";
import { LeaseGrantRequest, LeaseLeasesRequest } from "../../../src/wire/etcd/lease_messages.ts";
import { elapse } from "../../../tests/e2e/kit/eventually.ts";
import { EtcdWatcher } from "../against/etcd_watcher.ts";
import { type Cell, numberedKey, runMany, type Side, SMALL_VALUE_BYTES } from "./cell.ts";
import { EtcdCalls, randomValue, sideOf } from "./etcd_calls.ts";
import type { Target, Testbed } from "./testbed.ts";

const TRANSACTIONS = { count: 64, inFlight: 16 };
const TRANSACTION_KEYS = 10_000;
const WATCH_STREAMS = 10;
/** The time that a server gets to remove the watches of the previous round. */
const WATCH_REMOVAL_MS = 300;
const PODS = "/registry/pods/";
const POD_BYTES = 3_072;
const PAGE_KEYS = 500;

type Job = Pick<Side, "prepare" | "run">;

/** Returns one side for raft and one for etcd. */
async function onBoth(
  testbed: Testbed,
  setUp: (calls: EtcdCalls, target: Target) => Job | Promise<Job>,
): Promise<Side[]> {
  const sides = [];
  for (const target of await testbed.startBoth()) {
    sides.push({ ...sideOf(target), ...await setUp(new EtcdCalls(testbed, target), target) });
  }
  return sides;
}

const transactions: Cell = {
  name: "txn/put",
  size: 100,
  // The default limit of etcd.
  sizeMax: 128,
  summary: (size) => `${TRANSACTIONS.count} transactions of ${size} puts each`,
  setUp: (testbed, size) =>
    onBoth(testbed, (calls) => {
      const value = randomValue(SMALL_VALUE_BYTES);
      let next = 0;
      const nextKey = (): string => numberedKey("t/", next++ % TRANSACTION_KEYS);
      const transact = () => calls.putAll(Array.from({ length: size }, nextKey), value);
      return { run: () => runMany(TRANSACTIONS, transact) };
    }),
};

const leaseList: Cell = {
  name: "lease/list",
  size: 100_000,
  // A node limits the leases of one client to slightly more than this.
  sizeMax: 190_000,
  summary: (size) => `list ${size} leases`,
  setUp: (testbed, size) =>
    onBoth(testbed, async (calls) => {
      await runMany(
        { count: size, inFlight: 256 },
        () => calls.call("/etcdserverpb.Lease/LeaseGrant", LeaseGrantRequest, { ttl: 3_600 }),
      );
      return { run: () => calls.call("/etcdserverpb.Lease/LeaseLeases", LeaseLeasesRequest, {}) };
    }),
};

const watchOpen: Cell = {
  name: "watch/open",
  size: 10_000,
  summary: (size) => `open ${size} watches on ${WATCH_STREAMS} streams`,
  setUp: (testbed, size) =>
    onBoth(testbed, (_, { address }) => {
      const keys = Array.from({ length: size }, (_, at) => new TextEncoder().encode(`w${at}`));
      const length = Math.min(WATCH_STREAMS, size);
      const shares = Array.from(
        { length },
        (_, at) => keys.filter((_, key) => key % length === at),
      );
      let watchers: EtcdWatcher[] = [];
      const close = (): void => watchers.forEach((watcher) => watcher.close());
      testbed.defer(close);
      return {
        async prepare() {
          close();
          await elapse(WATCH_REMOVAL_MS);
          watchers = await Promise.all(shares.map(() => EtcdWatcher.connect(address)));
        },
        run: () => Promise.all(watchers.map((watcher, at) => watcher.watch(shares[at]!))),
      };
    }),
};

/** Reads all pages at one revision, as a Kubernetes API server does. Returns the number of keys. */
async function listPods(calls: EtcdCalls): Promise<number> {
  let page = await calls.range(PODS, { limit: PAGE_KEYS });
  const { revision } = page.header!;
  let count = page.kvs.length;
  while (page.more) {
    const key = Uint8Array.of(...page.kvs.at(-1)!.key, 0);
    page = await calls.range(PODS, { key, limit: PAGE_KEYS, revision });
    count += page.kvs.length;
  }
  return count;
}

const listPages: Cell = {
  name: "k8s/list-pages",
  size: 10_000,
  summary: (size) => `list ${size} values of 3 KiB in pages of ${PAGE_KEYS}`,
  setUp: (testbed, size) =>
    onBoth(testbed, async (calls) => {
      await calls.fill(PODS, size, POD_BYTES);
      return { run: async () => assert.equal(await listPods(calls), size) };
    }),
};

export const keyCells: readonly Cell[] = [transactions, leaseList, watchOpen, listPages];
