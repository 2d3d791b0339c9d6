/**
 * Runs the examples of the documentation, which the gate has written to the folder EXAMPLES. Each
 * stands in an empty folder, and those of methods in a cluster of one node, which each of them has
 * for itself. The names are in globals.d.ts.
 *
 * Usage: npm test -- --only docs
 */
import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { KeyValueClient, Raft } from "../../mod.ts";
import { MemoryLog } from "../../src/core/storage/log/memory_log.ts";
import type { ListedExample } from "../../scripts/test_runner/write_examples.ts";
import { calls, type Exported } from "./calls.ts";

/** Runs an example in a folder of its own. */
async function inFolder(run: () => Promise<unknown>): Promise<void> {
  const home = process.cwd();
  const folder = await mkdtemp(join(tmpdir(), "raft-example-"));
  process.chdir(folder);
  try {
    await run();
  } finally {
    process.chdir(home);
    await rm(folder, { recursive: true });
  }
}

/** Runs one that begins with a `raft`, its `client` and its `store`. */
function inWorld(run: () => Promise<unknown>): Promise<void> {
  return inFolder(async () => {
    const raft = await Raft.start({
      nodeId: 1,
      dataPath: "world",
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      // Files would take most of the time.
      openLog: () => Promise.resolve(new MemoryLog()),
    });
    try {
      await raft.ready();
      const store = new KeyValueClient(raft);
      await store.put("user/1", "Ada");
      Object.assign(globalThis, { raft, client: raft.client, store });
      await run();
    } finally {
      Object.assign(globalThis, { raft: undefined, client: undefined, store: undefined });
      await raft.stop();
    }
  });
}

/** Runs an example, and then the functions that it exports. In a doc comment, all must run. */
async function runExample(name: string, path: string): Promise<void> {
  const exported = Object.entries<Exported>(await import(pathToFileURL(path).href));
  for (const [key, value] of exported.filter(([, value]) => typeof value === "function")) {
    const call = calls[key];
    if (call !== undefined) await inFolder(() => call(value));
    else assert.ok(!name.startsWith("src/"), `Add a call of ${key} to calls.ts`);
  }
}

const folder = process.env["EXAMPLES"]!;
const examples: readonly ListedExample[] = JSON.parse(
  await readFile(join(folder, "examples.json"), "utf8"),
);
for (const { name, file, usesWorld } of examples) {
  const run = () => runExample(name, join(folder, file));
  Deno.test(name, () => usesWorld ? inWorld(run) : inFolder(run));
}
