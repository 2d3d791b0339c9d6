/**
 * The cluster benchmark of measure_typed_machine.ts: three processes take snapshots of a large
 * typed state under steady writes. Each process runs this file with the argument `--node`.
 *
 * A node prints the time between the ticks of a timer. Its engine logs garbage collections to the
 * same file, so the collections between two ticks belong to that pause.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { defineStateMachine, Raft } from "../../mod.ts";

export interface Item {
  id: number;
  name: string;
  count: number;
}

export function itemOf(id: number): Item {
  return { id, name: `the item with the number ${id}`, count: 0 };
}

type Phase = "load" | "writes" | "snapshot";

interface Report {
  readonly term: number;
  readonly writeCount: number;
  readonly seconds: number;
}

const IDS = [1, 2, 3];
const LOAD_BATCH = 2_000;
const WRITES_PER_NODE = 4;
const WAIT = { timeoutMs: 300_000 };

/** A pause in the log of JavaScriptCore or V8. */
const GC_PAUSE = /\bp=([\d.]+)ms|, ([\d.]+) \/ [\d.]+ ms/;

const definition = defineStateMachine({ items: new Map<number, Item>() })
  .command("load", z.tuple([z.int(), z.int()]), ({ items }, [start, end]) => {
    for (let id = start; id < end; id += 1) items.set(id, itemOf(id));
  })
  .command("write", z.int(), ({ items }, id) => {
    if (id % 4 > 0) items.get(id)!.count += 1;
    else if (items.delete(id)) items.set(id, itemOf(id));
  });

async function runNode([id, size, directory]: string[]): Promise<void> {
  process.on("disconnect", () => process.exit());
  const records = Number(size);
  const port = Number(process.env["PORT"] ?? 24_300);
  const peers = IDS.map((id) => ({ id, address: `127.0.0.1:${port + id}` }));
  const raft = await Raft.start({
    nodeId: Number(id),
    dataPath: join(directory!, id!),
    formation: { kind: "peers", peers },
    stateMachine: definition,
  });
  await raft.caughtUp(WAIT);
  const client = definition.client(raft);
  let phase: Phase = "load";
  let writeCount = 0;
  let tickMs = performance.now();
  setInterval(() => {
    const nowMs = performance.now();
    writeSync(2, `<${phase} ${(nowMs - tickMs).toFixed(1)}>\n`);
    tickMs = nowMs;
  }, 2);
  async function keepWriting(): Promise<never> {
    for (;; writeCount += 1) {
      await Promise.all([client.write(Math.floor(Math.random() * records), WAIT), sleep(10)]);
    }
  }
  process.on("message", async (next: Phase) => {
    // Loading triggers snapshots, which must end before the phase without snapshots.
    if (next === "writes") await raft.triggerSnapshot(WAIT);
    phase = next;
    writeCount = 0;
    const startMs = performance.now();
    if (phase === "snapshot") await raft.triggerSnapshot(WAIT);
    else if (phase === "writes") {
      for (let count = 0; count < WRITES_PER_NODE; count += 1) void keepWriting();
      await sleep(5_000);
    } else if (id === "1") {
      for (let start = 0; start < records; start += LOAD_BATCH) {
        await client.load([start, Math.min(records, start + LOAD_BATCH)], WAIT);
      }
    }
    const seconds = (performance.now() - startMs) / 1_000;
    process.send!({ term: raft.status().term, writeCount, seconds });
  });
  process.send!({ term: raft.status().term, writeCount, seconds: 0 });
}

function longestPauses(log: string, phase: Phase): Record<string, number> {
  let [totalMs, gcMs, restMs, pendingGcMs] = [0, 0, 0, 0];
  const events = new RegExp(`<(\\w+) ([\\d.]+)>|${GC_PAUSE.source}`, "g");
  for (const [, tickPhase, tickMs, jscMs, v8Ms] of log.matchAll(events)) {
    if (tickPhase === phase) {
      totalMs = Math.max(totalMs, Number(tickMs));
      gcMs = Math.max(gcMs, pendingGcMs);
      restMs = Math.max(restMs, Number(tickMs) - pendingGcMs);
    }
    pendingGcMs = tickPhase === undefined ? pendingGcMs + Number(jscMs ?? v8Ms) : 0;
  }
  return {
    "longest pause (ms)": Math.round(totalMs),
    "longest GC (ms)": Math.round(gcMs),
    "longest without GC (ms)": Math.round(restMs),
  };
}

/** Prints one row per phase. All nodes take their snapshots at the same time. */
export async function measureCluster(records: number): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "raft-typed-"));
  const logPaths = IDS.map((id) => join(directory, `${id}.log`));
  const flags = "bun" in process.versions ? [] : [...process.execArgv, "--trace-gc"];
  const nodes = IDS.map((id, at): ChildProcess => {
    const log = openSync(logPaths[at]!, "a");
    const args = [fileURLToPath(import.meta.url), "--node", `${id}`, `${records}`, directory];
    return spawn(process.execPath, [...flags, ...args], {
      stdio: ["ignore", log, log, "ipc"],
      env: { ...process.env, BUN_JSC_logGC: "1" },
    });
  });
  const exits = nodes.map((node) => once(node, "exit"));
  const nextReports = (): Promise<Report[]> =>
    Promise.all(nodes.map(async (node, at) => {
      const [report] = await Promise.race([once(node, "message"), exits[at]!.then(() => [])]);
      if (report !== undefined) return report;
      throw new Error(`A node exited:\n${readFileSync(logPaths[at]!, "utf8").slice(-2_000)}`);
    }));
  try {
    let term = Math.max(...(await nextReports()).map(({ term }) => term));
    const rows = [];
    for (const phase of ["load", "writes", "snapshot"] as const) {
      const offsets = logPaths.map((path) => readFileSync(path, "utf8").length);
      for (const node of nodes) node.send(phase);
      const reports = await nextReports();
      const logs = logPaths.map((path, at) => readFileSync(path, "utf8").slice(offsets[at]));
      const elections = Math.max(...reports.map(({ term }) => term)) - term;
      term += elections;
      const rate = reports.reduce((sum, { writeCount, seconds }) => sum + writeCount / seconds, 0);
      rows.push({
        phase,
        seconds: Math.round(Math.max(...reports.map(({ seconds }) => seconds))),
        "writes/s": Math.round(rate || 0),
        elections,
        ...longestPauses(logs.join("<end 0>"), phase),
      });
    }
    console.table(rows);
  } finally {
    for (const node of nodes) node.kill("SIGKILL");
    await Promise.all(exits);
    rmSync(directory, { recursive: true });
  }
}

if (process.argv[2] === "--node") await runNode(process.argv.slice(3));
