/** Reads through `sqlFetch` on three real nodes, which pass such reads to themselves directly. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { Raft } from "../../../mod.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { sqlFetch } from "../../../src/server/sql/sql_fetch.ts";
import { sqlStore } from "../../../src/server/sql/sql_store.ts";
import { eventually } from "../../e2e/kit/eventually.ts";
import "../../kit/current_sqlite.ts";
import { CLOSE, execute, type Json, skip } from "../../stores/sql/sqlite/child_kit.ts";
import { CallObserver } from "./call_observer.ts";

const WAIT = { timeoutMs: 60_000 };
const options = { skip, timeout: 120_000 };
const READ = "SELECT value FROM counter";
const NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n";

interface ReadOptions {
  readonly consistency?: "linearizable" | "lease" | "stale";
  readonly signal?: AbortSignal | null;
}

/** One code has several causes, so a failed assertion also shows the message. */
let lastFailure = "";

/** Returns the first value of the result, or the code of the failure. */
async function run(
  node: Raft,
  sql: string,
  { consistency = "linearizable", signal = null }: ReadOptions = {},
): Promise<number | string> {
  const body = JSON.stringify({ requests: [execute(sql), CLOSE] });
  const fetch = sqlFetch(node, { consistency });
  const response = await fetch("http://raft/v2/pipeline", { method: "POST", body, signal });
  const { code, message, results }: Json = await response.json();
  if (code !== undefined) lastFailure = message;
  return code ?? results[0].error?.code ?? Number(results[0].response.result.rows[0]?.[0].value);
}

// The tests run in order, and the last two each stop a node.
describe("an embedded SQL read", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-embedded-"));
  const nodes: Raft[] = [];
  const calls = new CallObserver();
  const leader = (): Raft => nodes.find(({ isLeader }) => isLeader)!;

  before(async () => {
    if (skip) return;
    for (const nodeId of [1, 2, 3]) {
      const endpoints = nodes.map(({ address }) => address);
      const node = await Raft.start({
        nodeId,
        dataPath: join(folder, `${nodeId}`),
        listen: "127.0.0.1:0",
        formation: nodeId === 1
          ? { kind: "bootstrap" }
          : { kind: "join", endpoints, learner: false },
        stateMachine: calls.observe(sqlStore()),
        segmentBytes: 64 * 1024,
        electionTimeoutMs: 20_000,
        leaseReads: true,
        logger: silentLogger,
      });
      nodes.push(node);
      await node.ready("leader", WAIT);
    }
    const look = (): true | null => leader().status().members.every(({ voter }) => voter) || null;
    await eventually({ what: "three voters", look });
    await run(leader(), "CREATE TABLE counter AS SELECT 0 AS value");
  }, options);

  after(async () => {
    await Promise.all(nodes.map((node) => node.stop({ handOver: false })));
    rmSync(folder, { recursive: true });
  }, options);

  it("neither fails nor misses a commit during leadership transfers", options, async () => {
    let committed = 0;
    let isDone = false;
    const readers = nodes.flatMap((node) =>
      (["linearizable", "lease"] as const).map((consistency) => ({ node, consistency, seen: -1 }))
    );
    const keepReading = async (reader: typeof readers[number]): Promise<void> => {
      const { node, consistency } = reader;
      while (!isDone) {
        const least = committed;
        const value = await run(node, READ, { consistency });
        const report = `node ${node.nodeId} read ${value} after ${least}. ${lastFailure}`;
        assert.ok(Number(value) >= least, report);
        reader.seen = Number(value);
      }
    };
    const look = (): true | null =>
      isDone || readers.every(({ seen }) => seen === committed) || null;
    const writeAndTransfer = async (): Promise<void> => {
      for (const target of [2, 3, 1]) {
        // A read that meets several transfers in a row could use up its time to find a leader.
        await eventually({ what: "every reader to see the last commit", look });
        await nodes[0]!.client.transferLeadership({ target, ...WAIT });
        for (const node of nodes) {
          const value = await run(node, "UPDATE counter SET value = value + 1 RETURNING value");
          assert.equal(value, ++committed);
        }
      }
    };
    const tasks = [writeAndTransfer(), ...readers.map(keepReading)];
    await Promise.all(tasks.map((task) => task.finally(() => isDone = true)));
  });

  it("is rejected and cancelled after an abort", options, async () => {
    const controller = new AbortController();
    const arrived = calls.next("count(*)");
    const read = run(leader(), `SELECT count(*) FROM (${NUMBERS})`, { signal: controller.signal });
    const { settled } = await arrived;
    controller.abort();
    await assert.rejects(read, { name: "AbortError" });
    // Without the cancellation, the endless query would reach its time limit instead.
    const reply = JSON.parse(new TextDecoder().decode(await settled as Uint8Array));
    assert.equal(reply.code, "UNAVAILABLE");
  });

  it("finishes while its node stops, and fails afterwards", options, async () => {
    const node = leader();
    const arrived = calls.next("count(*)");
    const read = run(node, `SELECT count(*) FROM (${NUMBERS} LIMIT 300000)`);
    await arrived;
    await node.stop(WAIT);
    assert.equal(await read, 300_000);
    assert.equal(await run(node, READ), "UNAVAILABLE");
  });

  it("fails without a quorum, unless it may be stale", options, async () => {
    const { id } = await nodes[1]!.client.leader(WAIT);
    const survivor = nodes.slice(1).find(({ nodeId }) => nodeId !== id)!;
    const value = await run(survivor, READ);
    assert.equal(typeof value, "number");
    await nodes[id - 1]!.stop({ handOver: false });
    const reads = [run(survivor, READ), run(survivor, READ, { consistency: "lease" })];
    assert.deepEqual(await Promise.all(reads), ["UNAVAILABLE", "UNAVAILABLE"]);
    assert.equal(await run(survivor, READ, { consistency: "stale" }), value);
  });
});
