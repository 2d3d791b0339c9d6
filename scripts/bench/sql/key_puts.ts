/**
 * Compares the puts of several binaries on key-value clusters. The clients run in this process, so
 * they also stay warm between rounds.
 *
 * @module
 */
import type { KeyValueClient } from "../../../mod.ts";
import { TestCluster } from "../../../tests/e2e/kit/test_cluster.ts";
import { KEYS } from "./sql_systems.ts";
import { compareWarm, type Contender, type Schedule } from "./warm_rounds.ts";

const VALUE = new Uint8Array(128);

async function putFor(store: KeyValueClient, seconds: number, inFlight: number): Promise<number[]> {
  const startMs = performance.now();
  const elapsed = (): number => (performance.now() - startMs) / 1000;
  let count = 0;
  await Promise.all(Array.from({ length: inFlight }, async () => {
    while (elapsed() < seconds) await store.put(`key/${count++ % KEYS}`, VALUE);
  }));
  return [count, elapsed()];
}

export async function comparePuts(
  binaries: Readonly<Record<string, string>>,
  options: Schedule & { readonly inFlight: number },
): Promise<void> {
  const clusters: TestCluster[] = [];
  const contenders: Contender[] = [];
  try {
    for (const [name, binary] of Object.entries(binaries)) {
      const cluster = await TestCluster.create({ flags: ["--election-timeout", "1s"] });
      clusters.push(cluster);
      for (const node of cluster.nodes) node.command = [binary];
      await cluster.start();
      const { store } = await cluster.client();
      const pids = async (): Promise<number[]> => {
        const leader = await cluster.leader();
        return [leader, ...cluster.others(leader)].map((node) => node.process.pid);
      };
      contenders.push({ name, pids, run: (seconds) => putFor(store, seconds, options.inFlight) });
    }
    await compareWarm("put", contenders, options);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.dispose()));
  }
}
