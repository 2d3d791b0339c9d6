/**
 * Sends random mixes of requests through every port to three nodes of 256 MiB. The seed selects the
 * kinds, sizes and concurrencies. The nodes may reject any request during a burst, so no assertion
 * depends on the speed of the machine.
 */
import assert from "node:assert/strict";
import { setMaxListeners } from "node:events";
import { writeFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { KeyValueClient, type RaftClient, RaftError, UnknownOutcomeError } from "../../mod.ts";
import { sqlFetch } from "../../src/server/sql/mod.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { IS_FULL_RUN, IS_LONG, LOAD_MS_PER_STORE, SEED, shardOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import {
  type Burst,
  PAGE_TOKEN,
  pipelineOf,
  putRow,
  Refusal,
  REQUEST_KINDS,
  SIZES,
  type StoreName,
} from "./kit/load_requests.ts";
import { MemoryGroup, memoryGroupSkip, untilEndOrKill } from "./kit/memory_group.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import { assertExit, describeRun, raftCommand, resultOf, startRaft } from "./kit/run_raft.ts";
import { TestCluster } from "./kit/test_cluster.ts";

const LIMIT_BYTES = 256 * 2 ** 20;
const MACHINE_PATH = fileURLToPath(new URL("kit/rows_machine.ts", import.meta.url));

const FILL_VALUE_BYTES = 16_384;
/** The bursts use higher row numbers. */
const FILL_ROWS_BELOW = -999;

const ROUND_MS = 2_500;
const CONCURRENCIES = [30, 300, 3_000];
/** These two limits protect the process of the test. */
const CONNECTIONS_MAX = 300;
const BURST_BYTES_MAX = 300_000_000;

const UPLOADS = /write|grow|values/i;

/** The long load uses the default TTL. The short load shares the machine with unit tests. */
const LOCK_ARGS = ["lock", "job", "--wait", "5m", ...IS_LONG ? [] : ["--ttl", "60s"]];

/** The codes of errors that no load may cause. */
const FAULTS = ["internal", "invalid_request", "protocol", "bad_data", "denied"];

interface BurstPlan {
  readonly kind: string;
  readonly bytes: number;
  readonly concurrency: number;
  readonly nodeId: number;
  readonly isReading: boolean;
}

/** Yields all items in random order, again and again, so that a short run covers each of them. */
function* shuffledForever<Item>(items: readonly Item[], prng: Prng): Generator<Item, never> {
  for (;;) yield* prng.shuffle([...items]);
}

/** The bursts of a round use the same item, so that the watches receive the writes. */
function* planRounds(store: StoreName, prng: Prng): Generator<BurstPlan[], never> {
  const kinds = Object.keys(REQUEST_KINDS[store]);
  const writes = shuffledForever(kinds.filter((kind) => UPLOADS.test(kind)), prng);
  const others = shuffledForever(kinds.filter((kind) => !UPLOADS.test(kind)), prng);
  const sizes = shuffledForever(SIZES, prng);
  for (;;) {
    const bytes = sizes.next().value;
    yield [writes, others, others].map((kinds) => planBurst(kinds.next().value, bytes, prng));
  }
}

function planBurst(kind: string, bytes: number, prng: Prng): BurstPlan {
  const concurrency = Math.min(
    prng.pick(CONCURRENCIES),
    /^http|Json|page/.test(kind) ? CONNECTIONS_MAX : Infinity,
    UPLOADS.test(kind) || kind === "watch" ? Math.ceil(BURST_BYTES_MAX / bytes) : Infinity,
  );
  return { kind, bytes, concurrency, nodeId: prng.range(1, 3), isReading: prng.chance(0.75) };
}

class LoadedCluster {
  readonly #store: StoreName;
  readonly #cluster: TestCluster;
  /** By node id. */
  readonly #ports = new Map<number, Burst["ports"]>();

  constructor(store: StoreName, cluster: TestCluster) {
    this.#store = store;
    this.#cluster = cluster;
  }

  async start(): Promise<void> {
    const tokenPath = join(this.#cluster.folder, "token");
    writeFileSync(tokenPath, PAGE_TOKEN, { mode: 0o600 });
    const freePorts = await findFreePorts(9);
    await Promise.all(this.#cluster.nodes.map((node) => {
      const [api, etcd, page] = freePorts.splice(0, 3) as [number, number, number];
      this.#ports.set(node.id, { api, etcd, page });
      const storeFlags = {
        keys: ["--etcd", `127.0.0.1:${etcd}`],
        typed: ["--state-machine", MACHINE_PATH, "--http-data"],
        sql: ["--store", "sql", "--http-data"],
      }[this.#store];
      const pageFlags = ["--http", `127.0.0.1:${page}`, "--http-token", tokenPath];
      return node.start(["--api", `127.0.0.1:${api}`, ...pageFlags, ...storeFlags]);
    }));
    if (this.#store === "sql") {
      const body = pipelineOf("CREATE TABLE items (id INTEGER PRIMARY KEY, body TEXT)").toString();
      const { raft } = await this.#cluster.client();
      await sqlFetch(raft)("http://cluster/v2/pipeline", { method: "POST", body });
    }
    for (const bytes of SIZES) await this.untilAccepted("write", bytes, 1);
  }

  /** Repeats the requests until the time is over. */
  async runBurst(plan: BurstPlan): Promise<void> {
    await this.#withBurst(plan, async (burst) => {
      const send = REQUEST_KINDS[this.#store][plan.kind]!(burst);
      const signal = burst.signal;
      let count = 0;
      const repeat = async (): Promise<void> => {
        while (!signal.aborted) await send(count++);
      };
      await Promise.all(Array.from({ length: plan.concurrency }, () =>
        repeat().catch((error) => {
          if (!signal.aborted) throwUnlessRefusal(error);
        })));
    }, AbortSignal.timeout(ROUND_MS));
  }

  async untilAccepted(kind: string, bytes: number, nodeId: number): Promise<void> {
    const plan = { kind, bytes, nodeId, concurrency: 1, isReading: true };
    const sendOne = (burst: Burst) => REQUEST_KINDS[this.#store][kind]!(burst)(0);
    let refusal: unknown = null;
    const look = () =>
      this.#withBurst(plan, sendOne, new AbortController().signal).then(() => true, (error) => {
        throwUnlessRefusal(refusal = error);
        return null;
      });
    await eventually({ what: `node ${nodeId} to accept ${kind}`, look }).catch((error) => {
      throw new Error(`${error}; the last refusal was ${refusal}`);
    });
  }

  async #withBurst(
    { bytes, nodeId, isReading }: BurstPlan,
    run: (burst: Burst) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<void> {
    const ports = this.#ports.get(nodeId)!;
    const { raft } = await this.#cluster.client([this.#cluster.node(nodeId).address]);
    let session = null as ClientHttp2Session | null;
    const grpc = () => session ??= connect(`http://127.0.0.1:${ports.etcd}`).on("error", () => {});
    const close = (): void => {
      raft.close();
      session?.destroy();
    };
    setMaxListeners(0, signal);
    signal.addEventListener("abort", close);
    await run({ bytes, ports, raft, grpc, isReading, signal }).finally(close);
  }
}

function throwUnlessRefusal(error: unknown): void {
  const isClosedSession = /^ERR_HTTP2_/.test(Object(error).code);
  const isRefusal = error instanceof RaftError
    ? !FAULTS.includes(error.code)
    : error instanceof Refusal || isClosedSession;
  if (!isRefusal) throw error;
}

/** Fills the memory with keys or typed state, and returns the function that frees it again. */
async function fillMemory(store: StoreName, raft: RaftClient): Promise<() => Promise<unknown>> {
  if (store === "sql") return () => Promise.resolve();
  if (store === "keys") {
    const [keys, value] = [new KeyValueClient(raft), new Uint8Array(FILL_VALUE_BYTES)];
    await addUntilRefused((n) => keys.put(`filled/${n}`, value));
    return () => keys.deletePrefix("filled/");
  }
  await addUntilRefused((n) => raft.propose(putRow(FILL_ROWS_BELOW - 1 - n, FILL_VALUE_BYTES)));
  // A full node may refuse even a short `put`, because that command has added data.
  return () => raft.propose(Buffer.from(JSON.stringify({ deleteBelow: FILL_ROWS_BELOW })));
}

async function addUntilRefused(add: (n: number) => Promise<unknown>): Promise<void> {
  let count = 0;
  // A full leader transfers its leadership, which can leave the outcome of a write unknown.
  const ignoreUnknown = (error: unknown): void => {
    if (!(error instanceof UnknownOutcomeError)) throw error;
  };
  const fill = async (): Promise<never> => {
    for (;;) await add(count++).catch(ignoreUnknown);
  };
  await Promise.all(Array.from({ length: 30 }, () => assert.rejects(fill, { code: "refused" })));
}

/**
 * Holds a lock until the input of the process ends. The holder needs its own process, because a burst
 * can block the event loop of this one for many seconds.
 */
async function holdLock(cluster: TestCluster): Promise<OwnProcess> {
  const args = [...LOCK_ARGS, "--endpoints", cluster.endpoints.join(",")];
  const holder = startRaft(args, { environment: cluster.variables });
  const look = () => holder.output.stdout.length > 0 || !holder.isRunning || null;
  await eventually({ what: "the lock's token", look });
  return holder;
}

async function runLoad(store: StoreName, cluster: TestCluster, rounds: string[]): Promise<void> {
  const loaded = new LoadedCluster(store, cluster);
  await loaded.start();
  const { raft, store: keys } = await cluster.client();
  const holder = store === "typed" ? null : await holdLock(cluster);
  await using _ = { [Symbol.asyncDispose]: async () => await holder?.kill() };
  // The state becomes largest if it grows first, while the nodes have compiled little code.
  const freeMemory = await fillMemory(store, raft);
  const plannedRounds = planRounds(store, new Prng(SEED).fork(store));
  const roundCount = LOAD_MS_PER_STORE / ROUND_MS;
  for (let round = 0; round < roundCount; round += 1) {
    // A full node rejects most writes, so the second half has room for them.
    if (round === roundCount / 2) await freeMemory();
    const plans = plannedRounds.next().value;
    rounds.push(JSON.stringify(plans));
    await Promise.all(plans.map((plan) => loaded.runBurst(plan)));
    if (holder?.isRunning === false) assert.fail(describeRun(await resultOf(holder, LOCK_ARGS)));
  }

  if (holder !== null) {
    assertExit(await cluster.run(["lock", "show", "job", "--timeout", "5m"]), 0);
    holder.endInput();
    assertExit(await resultOf(holder, LOCK_ARGS), 0);
  }
  if (store === "keys") await keys.deletePrefix("grown/");
  const kinds = Object.keys(REQUEST_KINDS[store]).filter((kind) => !/watch$/i.test(kind));
  for (const { id } of cluster.nodes) {
    for (const kind of kinds) await loaded.untilAccepted(kind, 100_000, id);
  }
}

describe("Nodes of 256 MiB under random load", () => {
  const skip = IS_FULL_RUN ? memoryGroupSkip() : "runs only in the full tier";
  for (const store of shardOf<StoreName>(["keys", "typed", "sql"])) {
    const name = `stay up, keep locks, and accept requests again, with the store ${store}`;
    it(name, { skip, timeout: TEST_TIMEOUT_MS }, async () => {
      const cluster = await TestCluster.create({ isPlain: true });
      const groups = cluster.nodes.map((node) => {
        const group = new MemoryGroup(LIMIT_BYTES);
        node.command = [...group.prefix, ...raftCommand];
        return group;
      });
      const rounds: string[] = [];
      try {
        await untilEndOrKill(runLoad(store, cluster, rounds), groups);
        assert.ok(cluster.nodes.every(({ isRunning }) => isRunning), "a node has exited");
      } catch (error) {
        cluster.showLogs();
        console.error(`Seed ${SEED}, round ${rounds.length}:\n${rounds.slice(-2).join("\n")}`);
        throw error;
      } finally {
        await cluster.dispose();
        for (const group of groups) await group.dispose();
      }
    });
  }
});
