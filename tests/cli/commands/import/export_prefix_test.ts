/** Tests `raft export --prefix` on a running cluster. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError } from "../../../../src/base/errors.ts";
import { LIST_ITEMS_MAX } from "../../../../src/base/limits.ts";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import type { ExportedItem } from "../../../../src/stores/key_value/export_key_values.ts";
import type { CommandContext } from "../../../../src/cli/command.ts";
import { exportPrefix } from "../../../../src/cli/commands/import/export_prefix.ts";
import { bytes, textOf } from "../../../stores/key_value/watched_replica.ts";
import { LineWorld } from "../../line_world.ts";
import { StoreProposer } from "../../store_proposer.ts";

const KEY_COUNT = LIST_ITEMS_MAX + 1;
const LAST_KEY = "p/last";

/** A store with two pages of keys. `betweenPages` runs before each read of the second page. */
async function twoPages(betweenPages: (store: KeyValueClient, leaseId: number) => Promise<void>) {
  const proposer = new StoreProposer();
  const store = new KeyValueClient(proposer);
  for (let i = 1; i < KEY_COUNT; i += 1) await store.put(`p/${i}`, "old");
  const { id: leaseId } = await store.grantLease(60_000);
  await store.put(LAST_KEY, "old", { lifetime: { type: "lease", leaseId } });
  const copy = store.copy.bind(store);
  store.copy = async (range, options) => {
    if (range.revision > 0) await betweenPages(store, leaseId);
    return await copy(range, options);
  };
  const context = {
    cluster: () => Promise.resolve({ keyValue: store }),
    globals: { timeoutMs: 1_000, consistency: { level: "linearizable", maxAgeMs: 0 } },
    remainingMs: () => 1_000,
  } as unknown as CommandContext;
  return (printSnapshot: (onOpened: () => void) => Promise<ExportedItem[]>) =>
    exportPrefix(context, bytes("p/"), {
      printSnapshot,
      printPages: async (pages) => {
        const items: ExportedItem[] = [];
        for await (const page of pages) items.push(...page.items);
        return items;
      },
    });
}

const denied = (): Promise<never> => Promise.reject(new DeniedError("Denied"));

async function overwriteAndCompact(store: KeyValueClient): Promise<void> {
  await store.put(LAST_KEY, "new");
  await store.compactHistory((await store.put(LAST_KEY, "newer")).revision);
}

describe("raft export --prefix", () => {
  it("prints the same lines as an export of a snapshot", async () => {
    const world = await LineWorld.withLeader(1, { nodeCount: 1 });
    const { id } = await world.document("lease grant 1h");
    const lines = ["o 1", "p/a 1", "p/a 2", "p/b 1 --ttl 10m", `p/c 1 --lease ${id}`, "q 1"];
    for (const line of lines) await world.exec(`put ${line}`);
    const exported = async (line: string): Promise<string[]> =>
      (await world.run(line)).output.trimEnd().split("\n").map((text) =>
        text.replace(/(?<="ttlMs":)\d+/, (ms) => `${Math.round(Number(ms) / 60_000)}`)
      );
    assert.deepEqual(await exported("export --prefix p/"), (await exported("export")).slice(1, -1));
    assert.equal((await world.run("export --prefix none")).output, "");
  });

  it("shows no write that follows its first page", async () => {
    const run = await twoPages(async (store) => {
      await store.put(LAST_KEY, "new");
      await store.put("p/more", "new");
    });
    const items = await run(denied);
    const { key, value, version, remainingMs } = items.at(-1)!;
    assert.deepEqual(
      [items.length, textOf(key), textOf(value), version, remainingMs],
      [KEY_COUNT, LAST_KEY, "old", 1, 60_000],
    );
  });

  it("starts again if a lease of its keys has ended", async () => {
    const run = await twoPages(async (store, leaseId) => void await store.revokeLease(leaseId));
    assert.equal((await run(() => Promise.resolve([]))).length, KEY_COUNT - 1);
  });

  it("uses the snapshot if its revision is always compacted, and fails if that is denied", async () => {
    const run = await twoPages(overwriteAndCompact);
    const fromSnapshot: ExportedItem[] = [];
    assert.equal(await run(() => Promise.resolve(fromSnapshot)), fromSnapshot);
    await assert.rejects(run(denied), { exit: 3 });
    const deniedAfterOutput = (onOpened: () => void): Promise<never> => {
      onOpened();
      return denied();
    };
    await assert.rejects(run(deniedAfterOutput), DeniedError);
  });
});
