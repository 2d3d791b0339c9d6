/**
 * Measures two servers and a witness that run as processes on loopback. Needs Linux.
 *
 * Usage: bun scripts/measure_witness.ts [--binary BIN] [--only PART,…] [--for DURATION] [--runs N]
 *                                       [--round-trips MS,…]
 *
 *   failures  longest put latency when a node is destroyed under full load, compared with three
 *             servers; the median of --runs (1) for each of --round-trips to node 3 (1,30)
 *   rest      disk, memory and traffic of an idle witness at 100 puts per second, for --for (10s)
 *   called    the same while a server is down, plus memory during and after full load
 *   election  the witness's disk writes for a leader change, and for a new log base alone
 *   full      a server stays down until the witness's storage is full
 *
 * The script fails if a put fails or an acknowledged write is lost. As root, the witness gets its
 * own ext4 loop device, whose counters include the journal. Otherwise only the process's writes are
 * counted. Client traffic is never delayed. The default binary is dist/raft.
 */
import { statSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { elapse, eventually } from "../tests/e2e/kit/eventually.ts";
import { findFreePorts } from "../tests/e2e/kit/free_ports.ts";
import { raftCommand } from "../tests/e2e/kit/run_raft.ts";
import { exitOnSignal } from "./bench/exit_on_signal.ts";
import { median } from "./bench/figures.ts";
import { anonMebibytes, trafficBytes, writtenBytes } from "./bench/processes.ts";
import { printRow } from "./bench/print_row.ts";
import { Trio, TRIO_PORTS, type TrioOptions } from "./bench/trio.ts";
import { readDuration, readOptions, readWholeNumber, refuse } from "./command_line.ts";

const DAY_MS = 86_400_000;
const WITNESS = ["--witness"];
const STEADY = ["--rate", "100"];
/** Use many keys, so that an overwrite rarely hides a lost write. */
const FULL_SPEED = ["--keys", "100000000"];
/** How long a load runs before and after a failure. */
const AROUND_MS = 400;
/** The witness stays active for at least an election timeout, so polling misses no activation. */
const POLL_MS = 250;
/** Time for the witness to release its memory. */
const RELEASE_MS = 15_000;

const values = readOptions(import.meta.url, {
  "binary": { type: "string", default: raftCommand[0]! },
  "only": { type: "string", default: "failures,rest,called,election,full" },
  "for": { type: "string", default: "10s" },
  "runs": { type: "string", default: "1" },
  "round-trips": { type: "string", default: "1,30" },
});
const binary = resolve(values.binary);
const forMs = readDuration(values, "for");
const runs = readWholeNumber(values, "runs");
const roundTrips = values["round-trips"].split(",")
  .map((one) => readWholeNumber({ "round-trips": one }, "round-trips", 0));
const ports = await findFreePorts(2 * roundTrips.length * TRIO_PORTS);

/** Waits for the next acknowledged put, and then for `AROUND_MS`. */
async function awaitWrites({ acknowledgedPath }: Trio): Promise<void> {
  const size = (): number => statSync(acknowledgedPath, { throwIfNoEntry: false })?.size ?? 0;
  const before = size();
  await eventually({ what: "a write", look: () => size() > before || null });
  await elapse(AROUND_MS);
}

const failureCases: Readonly<Record<string, (trio: Trio) => Promise<void>>> = {
  "the leader": (trio) => trio.destroy(trio.nodes[0]),
  "the other server": (trio) => trio.destroy(trio.nodes[1]),
  "the third node": (trio) => trio.destroy(trio.nodes[2]),
  "the leader, before the other has caught up": async (trio) => {
    const [leader, other] = trio.nodes;
    await trio.kill(other);
    await awaitWrites(trio);
    // The delay lets the server learn who the leader is, but not catch up.
    trio.serverDelayMs = 100;
    await trio.startNode(other);
    const look = async () =>
      (await trio.client.status({ endpoint: other.address })).leaderId === leader.id || null;
    await eventually({ what: "the server to be back", look });
    trio.serverDelayMs = 0;
    await trio.destroy(leader);
  },
};

async function failures(): Promise<void> {
  const kinds = roundTrips.flatMap((roundTripMs) =>
    [WITNESS, []].map((thirdFlags) => ({ binary, roundTripMs, thirdFlags }))
  );
  const titles = roundTrips.flatMap((ms) => [`2+1, ${ms} ms`, `3, ${ms} ms`]);
  printRow("destroyed: longest wait of a put, ms", ...titles, "verified");
  for (const [name, fail] of Object.entries(failureCases)) {
    const waits = kinds.map((): number[] => []);
    let verified = 0;
    for (let run = 0; run < runs; run += 1) {
      // Start the clusters in parallel. Each stays idle until it is measured.
      const trios = await Promise.all(
        kinds.map((kind, at) => Trio.start({ ...kind, ports: ports.slice(at * TRIO_PORTS) })),
      );
      // A node that has just started does not grant votes yet.
      await elapse(1_000);
      for (const [at, trio] of trios.entries()) {
        const stop = trio.load([...FULL_SPEED, "--warm-up", `${AROUND_MS / 2}ms`]);
        await awaitWrites(trio);
        await fail(trio);
        // Ignore responses that were already in flight.
        await elapse(50);
        await awaitWrites(trio);
        waits[at]!.push((await stop()).maxMicros / 1000);
        verified += await trio.verify();
        await trio.dispose();
      }
    }
    printRow(name, ...waits.map((all) => Math.round(median(all))), verified);
  }
}

/** Runs `body` with two servers and a witness, and verifies what its loads have written. */
async function withWitness(
  body: (trio: Trio) => Promise<void>,
  options: Partial<TrioOptions> = {},
): Promise<void> {
  const trio = await Trio.start({
    binary,
    ports,
    thirdFlags: WITNESS,
    hasOwnDisk: true,
    ...options,
  });
  try {
    await body(trio);
    printRow("keys verified, no put failed", await trio.verify());
  } finally {
    await trio.dispose();
  }
}

/** The witness's resource usage in an interval. */
interface Cost {
  readonly ms: number;
  readonly processBytes: number;
  readonly diskBytes: number;
  readonly flushes: number;
  readonly traffic: number;
  readonly calls: number;
  readonly mostMebibytes: number;
}

/** Does not query the witness itself, because requests would add to its memory and traffic. */
async function costOf(trio: Trio, during: () => Promise<unknown>): Promise<Cost> {
  const { pid } = trio.nodes[2].process;
  const count = () => ({
    ms: performance.now(),
    processBytes: writtenBytes(pid),
    diskBytes: trio.disk?.counters.writtenBytes ?? NaN,
    flushes: trio.disk?.counters.flushes ?? NaN,
    traffic: trafficBytes(pid),
  });
  const before = count();
  const seen = { calls: 0, mostMebibytes: 0 };
  const ended = during().then(() => true);
  let wasCalled = false;
  do {
    const isCalled = (await trio.status()).witness?.isCalled === true;
    if (isCalled && !wasCalled) seen.calls += 1;
    wasCalled = isCalled;
    seen.mostMebibytes = Math.max(seen.mostMebibytes, anonMebibytes(pid));
  } while (!await Promise.race([ended, elapse(POLL_MS)]));
  const after = count();
  const names = Object.keys(after) as (keyof typeof after)[];
  for (const name of names) after[name] -= before[name];
  return { ...after, ...seen };
}

/** Prints what 100 puts a second cost the witness. */
async function printSteadyCost(trio: Trio, title: string): Promise<void> {
  const stop = trio.load(STEADY);
  await awaitWrites(trio);
  const cost = await costOf(trio, () => elapse(forMs));
  await stop();
  const days = cost.ms / DAY_MS;
  const bytes = (name: string, count: number) => printRow(name, count / 1e6, count / 1e6 / days);
  printRow(`${title}, 100 puts a second`, `in ${values.for}`, "a day");
  bytes("MB written by the process, with its log", cost.processBytes);
  bytes("MB written to its disk", cost.diskBytes);
  printRow("flushes of its disk", cost.flushes, cost.flushes / days);
  bytes("MB of traffic, with headers of TCP and IP", cost.traffic);
  printRow("times called", cost.calls);
  printRow(
    "RssAnon in MiB: now, most",
    anonMebibytes(trio.nodes[2].process.pid),
    cost.mostMebibytes,
  );
}

async function rest(trio: Trio): Promise<void> {
  // The file system flushes the writes from startup within five seconds.
  await elapse(6_000);
  await printSteadyCost(trio, "at rest");
}

async function called(trio: Trio): Promise<void> {
  const [, other, witness] = trio.nodes;
  await trio.kill(other);
  await printSteadyCost(trio, "called");
  const stop = trio.load([]);
  const { mostMebibytes } = await costOf(trio, () => elapse(3_000));
  printRow(
    "at full speed: puts a second, most RssAnon",
    (await stop()).opsPerSecond,
    mostMebibytes,
  );
  await trio.startNode(other);
  await trio.settled();
  await elapse(RELEASE_MS);
  printRow(`RssAnon after ${RELEASE_MS / 1000} s of rest`, anonMebibytes(witness.process.pid));
}

async function election(trio: Trio): Promise<void> {
  const { client, nodes: [, other] } = trio;
  const row = async (name: string, step: () => Promise<unknown>): Promise<void> => {
    const { processBytes, diskBytes, flushes } = await costOf(trio, async () => {
      await step();
      await elapse(AROUND_MS);
      await trio.settled();
      await elapse(AROUND_MS);
    });
    printRow(name, processBytes / 1024, diskBytes / 1024, flushes);
  };
  // First grow the witness's log files, as a long active period would.
  await trio.kill(other);
  const stopFilling = trio.load(["--size", "16KiB", "--keys", "100"]);
  const look = async () =>
    (await client.status({ endpoint: trio.nodes[2].address })).witness!.storedBytes > 2 ** 25 ||
    null;
  await eventually({ what: "the witness to store 32 MiB", look });
  await stopFilling();
  // The log only reserves its files after large writes, but pre-fills them after small ones.
  const stopSmall = trio.load(STEADY);
  await awaitWrites(trio);
  await stopSmall();
  await trio.startNode(other);
  await trio.settled();
  await elapse(AROUND_MS);
  printRow("after a long call", "process KiB", "disk KiB", "flushes");
  const learner = { id: 9, address: `127.0.0.1:${ports[TRIO_PORTS - 1]}` };
  await row("a base", () => client.changeMembership([{ action: "addLearner", ...learner }]));
  await row("an election", () => client.transferLeadership({ target: 2 }));
  const stop = trio.load(STEADY);
  await awaitWrites(trio);
  await row("an election at 100 puts a second", () => client.transferLeadership({ target: 1 }));
  await stop();
}

async function full(trio: Trio): Promise<void> {
  const [, other] = trio.nodes;
  const stop = trio.load([...FULL_SPEED, "--rate", "5000"]);
  const timed = async (name: string, steps: () => Promise<void>): Promise<void> => {
    const startMs = performance.now();
    await steps();
    printRow(name, Math.round(performance.now() - startMs));
    await awaitWrites(trio);
  };
  await awaitWrites(trio);
  printRow("a room of 2 MiB, 5,000 puts a second", "ms");
  await timed(
    "from a server's death to one voter",
    () => trio.kill(other).then(() => trio.awaitVoters(1)),
  );
  await timed(
    "from its start to three voters",
    () => trio.startNode(other).then(() => trio.awaitVoters(3)),
  );
  await trio.settled();
  printRow("longest wait of a put", Math.round((await stop()).maxMicros / 1000));
}

const parts: Readonly<Record<string, () => Promise<void>>> = {
  failures,
  rest: () => withWitness(rest),
  called: () => withWitness(called),
  election: () => withWitness(election),
  full: () => withWitness(full, { thirdFlags: [...WITNESS, "--witness-store", "2MiB"] }),
};
const chosen = values.only.split(",").map((name) =>
  parts[name] ?? refuse(`--only: expected some of ${Object.keys(parts).join(", ")}, not "${name}"`)
);
exitOnSignal();
for (const part of chosen) {
  await part();
  console.log();
}
process.exit(0);
