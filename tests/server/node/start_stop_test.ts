/** Repeatedly starting and stopping a node must not leak files, listeners or memory. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { it } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { KeyValueClient, Raft } from "../../../mod.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

const CYCLES = 10;

/** Runs several GC rounds, because objects held by a just-settled promise need more than one. */
async function collectGarbage(): Promise<void> {
  const { Bun } = globalThis as { Bun?: { gc(isSync: boolean): void } };
  setFlagsFromString("--expose-gc");
  const collect = Bun === undefined ? runInNewContext("gc") as () => void : () => Bun.gc(true);
  for (let round = 0; round < 5; round += 1) {
    await new Promise((resolve) => setTimeout(resolve));
    collect();
  }
}

/** An AbortSignal that counts its listeners. */
function countedSignal(): { readonly signal: AbortSignal; count: number } {
  const { signal } = new AbortController();
  const counted = { signal, count: 0 };
  const { addEventListener, removeEventListener } = AbortSignal.prototype;
  signal.addEventListener = (...listening: Parameters<typeof addEventListener>) => {
    counted.count += 1;
    addEventListener.apply(signal, listening);
  };
  signal.removeEventListener = (...listening: Parameters<typeof removeEventListener>) => {
    counted.count -= 1;
    removeEventListener.apply(signal, listening);
  };
  return counted;
}

/** Polls every 10 ms, so a leaked file is reported after one minute. */
const POLLS_MAX = 6_000;

const skip = process.platform === "linux" ? false : "needs /proc/self/fd";

it("ten start and stop cycles leak nothing", { skip }, async () => {
  using folder = temporaryFolder();
  const waits = countedSignal();
  const nodes: WeakRef<Raft>[] = [];
  const cycle = async (): Promise<void> => {
    await using raft = await Raft.start({
      nodeId: 1,
      dataPath: join(folder.path, "data"),
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 64 * 1024,
    });
    nodes.push(new WeakRef(raft));
    raft.addEventListener("applied", () => {});
    await raft.ready("leader", { signal: waits.signal, timeoutMs: 30_000 });
    await new KeyValueClient(raft).put("greeting", "hello", { signal: waits.signal });
  };
  const count = () => ({
    files: readdirSync("/proc/self/fd").length,
    listeners: process.eventNames().reduce((sum, name) => sum + process.listenerCount(name), 0),
  });
  // The first cycle loads shared resources.
  await cycle();
  const before = count();
  for (let done = 0; done < CYCLES; done += 1) await cycle();
  // The operating system may take a while to close a file.
  for (let polls = 0; count().files > before.files && polls < POLLS_MAX; polls += 1) {
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  const after = count();
  assert.ok(after.files <= before.files, `${before.files} open files became ${after.files}`);
  assert.ok(after.listeners <= before.listeners, "the process has more listeners");
  assert.equal(waits.count, 0);
  await collectGarbage();
  const kept = nodes.filter((node) => node.deref() !== undefined).length;
  // The engine may still hold the last nodes for the function that just returned.
  assert.ok(kept <= 2, `${kept} nodes are still in memory`);
});
