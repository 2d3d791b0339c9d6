/**
 * Measures the peak memory and duration of `raft rehearse` for a large state. Needs Linux.
 *
 * Usage: bun scripts/bench/measure_rehearsal.ts [--megabytes 100] [--value-bytes 1000] [--cli cli.ts]
 *
 * The state machine is the simplest kind: a Map in memory, whose snapshot is one chunk of JSON. The
 * data directory has a snapshot and 1,000 later commands. The new release adds a version, so that
 * the rehearsal performs all of its runs. `--cli` selects another checkout to measure.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { Raft } from "../../mod.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { readOptions, readPositive, readWholeNumber } from "../command_line.ts";

const values = readOptions(import.meta.url, {
  megabytes: { type: "string", default: "100" },
  "value-bytes": { type: "string", default: "1000" },
  cli: { type: "string", default: fileURLToPath(new URL("../../cli.ts", import.meta.url)) },
});
const stateBytes = readPositive(values, "megabytes") * 1e6;
const valueBytes = readWholeNumber(values, "value-bytes");

const LATER_COMMANDS = 1_000;
/** The key, the quotes and the brackets of one item in the snapshot. */
const ITEM_OVERHEAD_BYTES = 14;

/** The command `FIRST COUNT` sets COUNT keys. */
const source = (newest: number): string => `
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
export default class {
  machineVersions = { oldest: 1, newest: ${newest} };
  items = new Map();
  apply(command, { index }) {
    const [first, count] = decoder.decode(command).split(" ").map(Number);
    for (let key = first; key < first + count; key += 1) {
      this.items.set("k" + key, (index + " " + key).padEnd(${valueBytes}, "x"));
    }
    return this.query();
  }
  query() {
    return encoder.encode(String(this.items.size));
  }
  *takeSnapshot() {
    yield encoder.encode(JSON.stringify([...this.items]));
  }
  async restoreSnapshot(chunks) {
    const parts = [];
    for await (const chunk of chunks) parts.push(chunk);
    this.items = new Map(JSON.parse(decoder.decode(Buffer.concat(parts))));
  }
}`;

async function fill(dataPath: string, file: string): Promise<number> {
  const raft = await Raft.start({
    nodeId: 1,
    dataPath,
    listen: "127.0.0.1:0",
    formation: { kind: "bootstrap" },
    stateMachine: new (await import(file)).default(),
    logger: silentLogger,
    trailingEntries: 0,
    segmentBytes: 64 * 1024,
  });
  try {
    const set = (first: number, count: number) =>
      raft.client.propose(new TextEncoder().encode(`${first} ${count}`), { timeoutMs: Infinity });
    const keyCount = stateBytes / (valueBytes + ITEM_OVERHEAD_BYTES);
    for (let first = 0; first < keyCount; first += 25) await set(first, 25);
    const { totalBytes } = await raft.triggerSnapshot();
    await Promise.all(Array.from({ length: LATER_COMMANDS }, (_, key) => set(key, 1)));
    return totalBytes;
  } finally {
    await raft.stop();
  }
}

/** Returns the peak resident memory of a process, or 0 if the process has ended. */
function peakMebibytes(pid: number): number {
  try {
    return Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) / 1024;
  } catch {
    return 0;
  }
}

const folder = mkdtempSync(join(tmpdir(), "raft-rehearsal-"));
try {
  const [data, old, next] = [join(folder, "data"), join(folder, "old.js"), join(folder, "next.js")];
  writeFileSync(old, source(1));
  writeFileSync(next, source(2));
  const snapshotBytes = await fill(data, old);
  const startMs = performance.now();
  const line = [values.cli, "rehearse", next, "--old", old, "--data", data, "--heartbeat", "10s"];
  const child = spawn(process.execPath, line, { stdio: ["ignore", "inherit", "inherit"] });
  let peak = 0;
  const timer = setInterval(() => peak = Math.max(peak, peakMebibytes(child.pid!)), 20);
  const [code] = await once(child, "exit");
  clearInterval(timer);
  console.log(
    `snapshot ${(snapshotBytes / 1e6).toFixed(0)} MB, peak memory ${peak.toFixed(0)} MiB, ` +
      `${((performance.now() - startMs) / 1000).toFixed(0)} s, load ${loadavg()[0]!.toFixed(1)}`,
  );
  process.exitCode = code === 0 ? 0 : 1;
} finally {
  rmSync(folder, { recursive: true });
}
