/**
 * Runs the three stores on XFS, btrfs, a quota and a thin volume while these run out of space, and
 * checks every acknowledged write.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { type HealthVerdict, KeyValueClient, RaftError } from "../../mod.ts";
import { IS_FULL_RUN } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { PrivateVolume, type VolumeKind, volumeSkip } from "./kit/private_volume.ts";
import machine from "./kit/rows_machine.ts";
import { raftCommand } from "./kit/run_raft.ts";
import { HranaError, SqlCluster } from "./kit/sql_cluster.ts";
import type { TestNode } from "./kit/test_node.ts";

const ROW_BYTES = 128 * 1024;
/** The exit code for a full disk, after which the shipped systemd unit restarts a node. */
const EXIT_REFUSED = 10;
/** The timeout of a write that may fail. It could otherwise wait for a node that has stopped. */
const FAULTY_WRITE_MS = 1_000;
const MACHINE_PATH = fileURLToPath(new URL("kit/rows_machine.ts", import.meta.url));

interface Rows {
  put(id: number, text: string, options: { timeoutMs: number }): Promise<unknown>;
  get(id: number): Promise<string | null | undefined>;
}

interface Store {
  readonly name: string;
  readonly flags: readonly string[];
  open(cluster: SqlCluster): Promise<Rows>;
}

const KEYS: Store = {
  name: "keys",
  flags: [],
  async open({ client }) {
    const store = new KeyValueClient(client);
    return {
      put: (id, text, options) => store.put(`row/${id}`, text, options),
      get: async (id) =>
        new TextDecoder().decode((await store.get(`row/${id}`)).value ?? undefined),
    };
  },
};

const TYPED: Store = {
  name: "typed state",
  flags: ["--state-machine", MACHINE_PATH],
  async open({ client }) {
    const typed = machine.client(client);
    return {
      put: (id, text, options) => typed.put({ id, text }, options),
      get: (id) => typed.get(id),
    };
  },
};

const SQL: Store = {
  name: "SQL",
  // The leader starts a checkpoint after this much WAL.
  flags: ["--sql-transaction-size", "2MiB"],
  async open(cluster) {
    await cluster.execute("CREATE TABLE rows (id INTEGER PRIMARY KEY, text TEXT)");
    return {
      put: (id, text) => cluster.execute(`INSERT INTO rows VALUES (${id}, '${text}')`),
      get: async (id) => (await cluster.execute(`SELECT text FROM rows WHERE id = ${id}`))[0]?.[0],
    };
  },
};

function databasePathOf({ dataPath }: TestNode): string {
  return join(dataPath, "machine_state", "files", "database");
}

/** A cluster whose nodes share one volume, and the writes that it has acknowledged. */
class Trial {
  readonly volume: PrivateVolume;
  readonly cluster: SqlCluster;
  readonly #store: Store;
  readonly #acknowledged = new Map<number, string>();
  #rows: Rows | null = null;
  #lastId = 0;

  constructor(store: Store, cluster: SqlCluster, volume: PrivateVolume) {
    this.#store = store;
    this.cluster = cluster;
    this.volume = volume;
  }

  get nodes(): readonly TestNode[] {
    return this.cluster.base.nodes;
  }

  async start(): Promise<void> {
    for (const node of this.nodes) {
      const path = join(this.volume.path, String(node.id));
      this.volume.run(`mkdir -m 700 "${path}"`);
      symlinkSync(path, node.dataPath);
      node.command = [...this.volume.prefix, ...raftCommand];
    }
    await this.#startStoppedNodes();
    this.#rows = await this.#store.open(this.cluster);
    for (let count = 0; count < 12; count += 1) assert.equal(await this.write(), null);
  }

  /** Writes a new row. Returns the error, or null if the write was acknowledged. */
  async write(timeoutMs = WAIT_MAX_MS): Promise<Error | null> {
    const id = this.#lastId += 1;
    const text = randomBytes(ROW_BYTES / 2).toString("hex");
    try {
      await this.#rows!.put(id, text, { timeoutMs });
    } catch (error) {
      assert.ok(error instanceof Error);
      assert.doesNotMatch(error.message, /panic|crashed/);
      return error;
    }
    this.#acknowledged.set(id, text);
    return null;
  }

  /** Writes until a write fails for lack of space. A timeout alone can come from a busy machine. */
  async writeUntilFull(): Promise<void> {
    await eventually({
      what: "a lack of space",
      look: async () => {
        const error = await this.write(FAULTY_WRITE_MS);
        if (error === null) return null;
        if (error instanceof HranaError || !this.nodes[0]!.isRunning) return true;
        return (await this.#diskFullFindings()).length > 0 || null;
      },
    });
  }

  /** Waits until health has a `disk_full` finding that matches. */
  async awaitDiskFull(pattern: RegExp): Promise<void> {
    await eventually({
      what: `health to report ${pattern}`,
      look: async () => (await this.#diskFullFindings()).some((one) => pattern.test(one)) || null,
    });
  }

  async #diskFullFindings(): Promise<string[]> {
    const { stdout } = await this.cluster.base.run(["health", "-o", "json", "-t", "2s"]);
    // Without a running node, the command may print only an error.
    const { findings = [] }: Partial<HealthVerdict> = JSON.parse(stdout || "{}");
    return findings.filter(({ code }) => code === "disk_full").map(({ message }) => message);
  }

  /** Frees the space, and waits until writes succeed. Only systemd's restarts may help. */
  async recover(): Promise<void> {
    this.volume.evict();
    this.volume.free();
    await eventually({
      what: "a write after the space was freed",
      look: async () => {
        for (const node of this.nodes.filter(({ isRunning }) => !isRunning)) {
          assert.equal((await node.process.ended).code, EXIT_REFUSED);
          await this.#startStoppedNodes();
        }
        return await this.write(FAULTY_WRITE_MS) === null || null;
      },
    });
    await eventually({
      what: "the end of the shortage",
      look: async () => (await this.#diskFullFindings()).length === 0 || null,
    });
  }

  /** Reads every acknowledged write, with the files evicted from the cache. */
  async checkRows(): Promise<void> {
    this.volume.evict();
    for (const [id, text] of this.#acknowledged) {
      assert.ok(await this.#rows!.get(id) === text, `the acknowledged row ${id} is lost or wrong`);
    }
  }

  /** A rebuild creates the database file again. */
  databaseCreatedAt(): string {
    const time = this.volume.run(`stat -c %w "${databasePathOf(this.nodes[0]!)}"`);
    assert.match(time, /^\d{4}-/);
    return time;
  }

  async restart(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    this.volume.evict();
    await this.#startStoppedNodes();
  }

  async #startStoppedNodes(): Promise<void> {
    const { flags } = this.#store;
    const stopped = this.nodes.filter(({ isRunning }) => !isRunning);
    if (this.#store === SQL) await this.cluster.start(flags);
    else await Promise.all(stopped.map((node) => node.start(flags)));
    await this.cluster.leader();
  }
}

interface TrialOptions {
  readonly store: Store;
  readonly kind: VolumeKind;
  readonly nodeCount?: number;
}

/** Defines a test in which `meetFault` fills the volume. The test then checks the recovery. */
function itRecovers(
  name: string,
  { store, kind, nodeCount = 1 }: TrialOptions,
  meetFault: (trial: Trial) => Promise<void>,
): void {
  const skip = IS_FULL_RUN ? volumeSkip(kind) : "runs only in the full tier";
  it(name, { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    const flags = ["--segment-bytes", "1MiB", "--election-timeout", "2s"];
    const cluster = await SqlCluster.create({ nodeCount, flags });
    let volume: PrivateVolume | null = null;
    try {
      const folder = join(cluster.base.folder, "volume");
      mkdirSync(folder);
      volume = await PrivateVolume.mount(kind, folder);
      const trial = new Trial(store, cluster, volume);
      await trial.start();
      const createdAt = store === SQL && kind === "xfs" ? trial.databaseCreatedAt() : null;
      await meetFault(trial);
      await trial.recover();
      await trial.checkRows();
      if (createdAt !== null) assert.equal(trial.databaseCreatedAt(), createdAt, "a rebuild ran");
      await trial.restart();
      await trial.checkRows();
    } catch (error) {
      cluster.base.showLogs();
      throw error;
    } finally {
      await volume?.release();
      await cluster.base.dispose();
    }
  });
}

for (const store of [KEYS, TYPED, SQL]) {
  describe(`A node with ${store.name}`, () => {
    itRecovers("keeps running on a full XFS disk", { store, kind: "xfs" }, async (trial) => {
      trial.volume.fill();
      await trial.writeUntilFull();
      await trial.awaitDiskFull(/are free/);
      const error = await trial.write();
      assert.ok(error instanceof RaftError || error instanceof HranaError, String(error));
      // Without any space, a SQL leader may also be unable to open its database again.
      assert.match(error.code, store === SQL ? /^(SQLITE_FULL|UNAVAILABLE)$/ : /^refused$/);
    });

    itRecovers("names an exceeded quota", { store, kind: "quota" }, async (trial) => {
      trial.volume.fill();
      await trial.writeUntilFull();
      await trial.awaitDiskFull(/EDQUOT.*thin pool/);
    });

    for (const kind of ["btrfs", "thin"] as const) {
      itRecovers(`loses no write on a full ${kind} volume`, { store, kind }, async (trial) => {
        trial.volume.fill();
        await trial.writeUntilFull();
      });
    }
  });
}

describe("A failed sync of the SQL database file in a full thin pool", () => {
  for (const nodeCount of [1, 3]) {
    const options = { store: SQL, kind: "thin", nodeCount } as const;
    itRecovers(`loses no row in a cluster of ${nodeCount}`, options, async (trial) => {
      const { volume, nodes } = trial;
      volume.provisionExceptGrowthOf(nodes.map(databasePathOf));
      volume.fill();
      const hasFailedSync = ({ log }: TestNode): boolean => /files\/database\\?".*ENOSPC/.test(log);
      // A leader that rebuilds its database rejects writes, and the next leader takes over.
      await eventually({
        what: "a failed sync on every node",
        look: async () => nodes.every(hasFailedSync) || await trial.write().then(() => null),
      });
    });
  }
});
