/**
 * Cells that run `raft` and `etcdctl` as processes.
 *
 * @module
 */
import {
  LockRequest,
  LockResponse,
  UnlockRequest,
} from "../../../src/wire/etcd/recipe_messages.ts";
import { decodeMessage } from "../../../src/wire/protobuf/binary.ts";
import { elapse, eventually } from "../../../tests/e2e/kit/eventually.ts";
import { type Cell, numberedKey, runMany, type Side, SMALL_VALUE_BYTES } from "./cell.ts";
import { EtcdCalls, sideOf } from "./etcd_calls.ts";
import type { Target, Testbed } from "./testbed.ts";

/**
 * A waiting command may still load code after it has joined the queue, and it restores its JIT
 * thresholds after one second.
 */
const WAITER_START_MS = 1_500;

function securityText(isSecured: boolean): string {
  return isSecured ? "with a secret, or with TLS for etcd" : "without TLS";
}

function getCell(name: string, isSecured: boolean): Cell {
  return {
    name,
    size: SMALL_VALUE_BYTES,
    summary: (size) => `get a value of ${size} bytes, ${securityText(isSecured)}`,
    async setUp(testbed, size) {
      const targets = await testbed.startBoth({ isSecured });
      for (const target of targets) await target.command("put", "key", "v".repeat(size));
      return targets.map((target) => ({
        ...sideOf(target),
        run: () => target.command("get", "key"),
      }));
    },
  };
}

function runLocked(target: Target): Promise<void> {
  return target.command("lock", "job", "--", "true");
}

function lockCell(name: string, isSecured: boolean): Cell {
  return {
    name,
    size: 1,
    sizeMax: 1,
    summary: () => `run \`true\` under a free lock, ${securityText(isSecured)}`,
    setUp: async (testbed) =>
      (await testbed.startBoth({ isSecured })).map((target) => ({
        ...sideOf(target),
        run: () => runLocked(target),
      })),
  };
}

function handoverSide(testbed: Testbed, target: Target, count: number): Side {
  const calls = new EtcdCalls(testbed, target);
  let key: Uint8Array;
  let waiters: Promise<void>;
  return {
    ...sideOf(target),
    async prepare() {
      const name = new TextEncoder().encode("job");
      const response = await calls.call("/v3lockpb.Lock/Lock", LockRequest, { name });
      key = decodeMessage(LockResponse, response).key;
      waiters = runMany({ count, inFlight: count }, () => runLocked(target));
      await eventually({
        what: "a full queue",
        look: async () => (await calls.range("job/", { countOnly: true })).count > count || null,
      });
      await elapse(WAITER_START_MS);
    },
    run: () => Promise.all([calls.call("/v3lockpb.Lock/Unlock", UnlockRequest, { key }), waiters]),
  };
}

const lockHandover: Cell = {
  name: "cmd/lock-handover",
  size: 8,
  sizeMax: 64,
  summary: (size) => `pass a lock through ${size} waiting commands; only the wall time is useful`,
  setUp: async (testbed, size) =>
    (await testbed.startBoth()).map((target) => handoverSide(testbed, target, size)),
};

const exportFew: Cell = {
  name: "bulk/export-few",
  size: 100_000,
  summary: (size) => `export 10 of ${size} keys by their prefix`,
  async setUp(testbed, size) {
    const [raft, etcd] = await testbed.startBoth();
    for (const target of [raft, etcd]) {
      await new EtcdCalls(testbed, target).fill("b/", size, SMALL_VALUE_BYTES);
    }
    const prefix = numberedKey("b/", 0).slice(0, -1);
    return [
      { ...sideOf(raft), run: () => raft.command("export", "--prefix", prefix) },
      { ...sideOf(etcd), run: () => etcd.command("get", "--prefix", prefix, "-w", "json") },
    ];
  },
};

export const commandCells: readonly Cell[] = [
  getCell("cmd/get", false),
  getCell("tls/get", true),
  lockCell("cmd/lock", false),
  lockCell("tls/lock", true),
  lockHandover,
  exportFew,
];
