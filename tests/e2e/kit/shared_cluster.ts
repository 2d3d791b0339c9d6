/**
 * A cluster shared by all tests in a process that only read and write keys, each under its own
 * prefix. The first test starts it, and it stops with the process. It has a single node, so the
 * leader never changes.
 *
 * @module
 */
import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { TEST_TIMEOUT_MS } from "./eventually.ts";
import { TestCluster } from "./test_cluster.ts";

/** The methods that are safe to call on a shared cluster. */
type SharedCluster = Pick<
  TestCluster,
  "client" | "document" | "endpoints" | "feed" | "run" | "shell" | "variables"
>;

export interface KeyContext {
  readonly cluster: SharedCluster;
  /** Keys and lock names with this prefix belong to this test only. */
  readonly prefix: string;
  /** An empty folder. */
  readonly folder: string;
  /** The node's data directory, for commands that read it while the node runs. */
  readonly dataPath: string;
}

/** Small segments, so that a few writes cause log compaction. */
const flags = ["--segment-bytes", "64KiB", "--trailing-entries", "10"];

let shared: Promise<TestCluster> | null = null;
let testCount = 0;

async function startCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.create({ nodeCount: 1, flags });
  removeAtEnd(cluster.folder);
  await cluster.start();
  return cluster;
}

/**
 * Removes a folder after this process exits for any reason, using a helper that waits for the end
 * of its input. The helper retries, because the nodes may still be writing.
 */
function removeAtEnd(folder: string): void {
  const script = 'cat; until rm -rf "$0"; do sleep 0.1; done';
  const stdio = ["pipe", "ignore", "ignore"] as const;
  // Use a separate process group, which Ctrl-C does not reach.
  spawn("sh", ["-c", script, folder], { stdio: [...stdio], detached: true }).unref();
}

/**
 * Defines a test on the shared cluster. The test may use keys, leases and locks, but must not
 * change nodes, membership or anything that affects all keys.
 */
export function itWithKeys(name: string, body: (context: KeyContext) => Promise<void>): void {
  it(name, { timeout: TEST_TIMEOUT_MS }, async () => {
    shared ??= startCluster();
    const cluster = await shared;
    testCount += 1;
    const folder = join(cluster.folder, `test-${testCount}`);
    mkdirSync(folder);
    try {
      const { dataPath } = cluster.node(1);
      await body({ cluster, prefix: `test-${testCount}/`, folder, dataPath });
    } catch (error) {
      cluster.showLogs();
      throw error;
    }
  });
}
