/** Checks timers, effects and live queries in three real processes that are repeatedly killed. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { HandlerError, type RaftError } from "../../mod.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { IS_FULL_RUN, SEED } from "../kit/slice.ts";
import { parseEvents } from "../server/gateways/api/api_messages.ts";
import { checkEffects, checkTimers, readAttempts } from "./kit/agenda_checks.ts";
import machine from "./kit/agenda_machine.ts";
import { elapse, eventually } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { itWithCluster, type TestCluster } from "./kit/test_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";
import { tlsOption } from "./kit/tls_everywhere.ts";

const ROUNDS = 30;
const WRITERS = 3;
const PAUSE_MS = 50;
const FLAGS = [
  ...["--state-machine", fileURLToPath(new URL("kit/agenda_machine.ts", import.meta.url))],
  ...["--snapshot-every", "100", "--trailing-entries", "10", "--segment-bytes", "256KiB"],
  ...["--election-timeout", "2s"],
];

type Client = ReturnType<typeof machine.client>;

const byText = (a: string, b: string) => a.localeCompare(b);

/** Yields the revisions from server-sent events. Reconnects to the next node after a failure. */
async function* revisionsOf(apis: readonly string[], signal: AbortSignal) {
  const read = (name: string) => readFileSync(join(tlsOption.tls!.directory, name), "utf8");
  const tls = tlsOption.tls &&
    { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
  const options = {
    signal,
    tls,
    headers: { accept: "text/event-stream" } as Record<string, string>,
  };
  for (let turn = 0; !signal.aborted; turn += 1, await elapse(PAUSE_MS)) {
    const url = `${tls ? "https" : "http"}://${apis[turn % apis.length]}/v1/subscribe/revision`;
    const response = await fetch(url, options).catch(() => null);
    if (response === null || response.status === 503) continue;
    assert.equal(response.status, 200);
    const reader = response.body!.getReader();
    for (let text = "";; text = text.split("\n\n").at(-1)!) {
      const { value } = await reader.read().catch(() => ({ value: undefined }));
      if (value === undefined) break;
      text += new TextDecoder().decode(value);
      for (const { id, data } of parseEvents(text)) {
        if (id !== undefined) options.headers["last-event-id"] = id;
        if ("result" in data) yield data.result as number;
      }
    }
  }
}

/** Starts jobs, and records which ones were committed. */
class Writers {
  readonly committed: string[] = [];
  rolledBack = 0;
  isStopping = false;
  #count = 0;
  readonly #prng = new Prng(`writers ${SEED}`);

  async run(client: Client): Promise<void> {
    for (; !this.isStopping; await elapse(PAUSE_MS)) {
      const job = {
        name: `job ${this.#count += 1}`,
        afterMs: this.#prng.range(0, 3_000),
        cancels: this.#prng.chance(0.2) ? `job ${this.#count - 5}` : "none",
        throws: this.#prng.chance(0.1),
      };
      const started = client.start(job, { idempotencyKey: job.name });
      await (job.throws ? assert.rejects(started, HandlerError) : started);
      if (job.throws) this.rolledBack += 1;
      else this.committed.push(job.name);
    }
  }
}

class Killer {
  readonly counts = { kills: 0, uncommitted: 0 };
  readonly #cluster: TestCluster;
  readonly #apis: readonly string[];

  constructor(cluster: TestCluster, apis: readonly string[]) {
    this.#cluster = cluster;
    this.#apis = apis;
  }

  async start(nodes: readonly TestNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => node.start(["--api", this.#apis[node.id - 1]!])));
  }

  /** Of ten rounds, seven kill the leader, one a follower, and two all nodes. */
  async run(round: number): Promise<void> {
    const { raft } = await this.#cluster.client();
    const client = machine.client(raft);
    await client.revision();
    const leader = this.#cluster.node((await raft.leader()).id);
    const followers = this.#cluster.others(leader);
    const kind = round % 10;
    const victims = kind === 2 ? [followers[0]!] : kind === 4 ? this.#cluster.nodes : [leader];
    if (kind !== 8) await this.#kill(victims);
    else {
      // Only the leader receives this command, and the next leader overwrites it.
      await this.#kill(followers);
      const lost = client.start({ name: "uncommitted", afterMs: 0 }, { timeoutMs: 500 });
      await assert.rejects(lost, ({ applied }: RaftError) => {
        if (applied === "unknown") this.counts.uncommitted += 1;
        return true;
      });
      await this.#kill([leader]);
      await this.start(followers);
      await client.revision();
    }
    raft.close();
    await this.start(victims);
  }

  async #kill(nodes: readonly TestNode[]): Promise<void> {
    for (const { id, isRunning } of nodes) assert.ok(isRunning, `node ${id} has exited`);
    this.counts.kills += nodes.length;
    await Promise.all(nodes.map((node) => node.kill()));
  }
}

itWithCluster({
  name: `timers, effects and live queries keep their guarantees in ${ROUNDS} rounds of SIGKILL`,
  flags: FLAGS,
  // On a busy machine, each restart can take many seconds.
  timeoutMs: ROUNDS * 50_000,
  skip: !IS_FULL_RUN && "runs only in the full tier",
}, async (cluster) => {
  const attemptsPath = join(cluster.folder, "attempts");
  for (const node of cluster.nodes) {
    node.command = ["env", `ATTEMPTS_PATH=${attemptsPath}`, ...node.command];
  }
  const apis = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const killer = new Killer(cluster, apis);
  await killer.start(cluster.nodes);
  const client = machine.client((await cluster.client()).raft);

  // A failure of a writer or subscriber ends the next wait.
  const ended = new AbortController();
  const { signal } = ended;
  const fail = (error: unknown) => ended.abort(error);
  const until = (what: string, isDone: () => boolean | Promise<boolean>) =>
    eventually({
      what,
      look: async () => {
        signal.throwIfAborted();
        return await isDone() || null;
      },
    });
  const subscribers = [
    client.revision.subscribe({ signal }),
    client.revision.subscribe({ signal, spread: true }),
    client.revision.subscribe({ signal, spread: true, consistency: "stale" }),
    ...apis.map((_, at) => revisionsOf([...apis.slice(at), ...apis.slice(0, at)], signal)),
  ];
  const seen = subscribers.map((): number[] => []);
  const reading = Promise.all(subscribers.map(async (subscriber, at) => {
    for await (const revision of subscriber) {
      const last = seen[at]!.at(-1) ?? 0;
      assert.ok(revision >= last, `subscriber ${at} received ${revision} after ${last}`);
      seen[at]!.push(revision);
    }
  })).catch(fail);
  const writers = new Writers();
  const writing = Promise.all(Array.from({ length: WRITERS }, () => writers.run(client))).catch(
    fail,
  );
  try {
    const prng = new Prng(`kills ${SEED}`);
    for (let round = 0; round < ROUNDS; round += 1) {
      const enough = writers.committed.length + prng.range(5, 40);
      await until("more commands", () => writers.committed.length >= enough);
      await killer.run(round);
    }
    writers.isStopping = true;
    await writing;
    await until("all timers and effects", () => client.isIdle());
    const state = await client.all();
    await until("the final result", () => seen.every((one) => one.at(-1) === state.revision));

    for (const endpoint of cluster.endpoints) {
      assert.deepEqual(await client.all({ endpoint }), state);
    }
    assert.deepEqual(
      state.started.map(({ name }) => name).sort(byText),
      writers.committed.sort(byText),
    );
    const attempts = readAttempts(attemptsPath);
    checkTimers(state, attempts);
    checkEffects(state, attempts);
    const logs = cluster.nodes.map(({ log }) => log).join();
    const counts = {
      ...killer.counts,
      committed: state.started.length,
      rolledBack: writers.rolledBack,
      fired: state.fired.length,
      cancelled: state.cancelled.size,
      effects: state.requested.size,
      repeated: attempts.filter(({ fails }) => !fails).length - state.requested.size,
      snapshots: logs.split("Took a snapshot").length - 1,
      installed: logs.split("Installed a snapshot").length - 1,
      results: seen.map(({ length }) => length),
    };
    console.log(JSON.stringify(counts));
    assert.ok(counts.snapshots > 0 && counts.uncommitted > 0);
  } finally {
    writers.isStopping = true;
    ended.abort();
    await reading;
  }
});
