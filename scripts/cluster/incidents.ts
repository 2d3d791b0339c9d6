/**
 * Records two incidents of each kind on real processes under light load, and replays each one.
 *
 * Usage: bun scripts/cluster/incidents.ts --out DIR [--only KIND] [--at-once N]
 *
 * The kinds are killed-leader, partition, stopped-disk, full-disk and clock-jump. Each run writes
 * KIND-N.incident, the node logs, and KIND-N.faults with a timeline of the injected faults. Disk
 * faults need root. A clock jump needs libfaketime and affects only one process. Kinds that cannot
 * run are reported as skipped. Exits with code 0 if every replay matches its recording. Runs
 * dist/raft; see tests/e2e/kit/run_raft.ts to use another binary.
 */
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { elapse, eventually } from "../../tests/e2e/kit/eventually.ts";
import { KeyWriter } from "../../tests/e2e/kit/key_writer.ts";
import { runRaft } from "../../tests/e2e/kit/run_raft.ts";
import { mountSkip, SmallDisk } from "../../tests/e2e/kit/small_disk.ts";
import { TestCluster } from "../../tests/e2e/kit/test_cluster.ts";
import type { TestNode } from "../../tests/e2e/kit/test_node.ts";
import { needsTool } from "../../tests/kit/tools.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { readOptions, readWholeNumber, refuse } from "../command_line.ts";

/** How long the cluster runs normally before and after the fault. */
const CALM_MS = 3_000;
const FAULT_MS = 5_000;

interface Context {
  readonly cluster: TestCluster;
  /** The node that gets the fault. */
  readonly node: TestNode;
  /** True for the second recording of this kind. */
  readonly isSecond: boolean;
  /** Writes a line of the fault log. */
  readonly note: (text: string) => void;
  /** Cleanup steps. They run in order after all nodes have stopped. */
  readonly undo: (() => void)[];
}

interface Kind {
  /** The reason why this kind cannot run on this machine, or false. */
  readonly skip: string | false;
  /** Called before the nodes start. Returns a function that injects and then ends the fault. */
  readonly prepare: (context: Context) => () => Promise<void>;
}

const faketime = ["/usr/lib", "/usr/local/lib"].filter((path) => existsSync(path))
  .flatMap((path) => [path, ...readdirSync(path).map((name) => join(path, name))])
  .map((path) => join(path, "faketime", "libfaketimeMT.so.1")).find((path) => existsSync(path));

/** Frozen file systems. They must be thawed on exit, because their writers cannot be killed. */
const frozen = new Set<string>();

function freeze(path: string, isFrozen: boolean): void {
  const { status, stderr } = spawnSync("fsfreeze", [isFrozen ? "--freeze" : "--unfreeze", path]);
  if (status !== 0) throw new Error(`Cannot freeze or thaw "${path}": ${stderr}`);
  if (isFrozen) frozen.add(path);
  else frozen.delete(path);
}

function mount({ undo }: Context, path: string, mebibytes: number): SmallDisk {
  const disk = SmallDisk.mount(path, { mebibytes, isOrdinary: true });
  undo.unshift(() => disk.unmount());
  return disk;
}

const kinds: Readonly<Record<string, Kind>> = {
  "killed-leader": {
    skip: false,
    prepare: ({ node, isSecond, note }) => async () => {
      note(`kill -9 of node ${node.id}`);
      await node.kill();
      await elapse(FAULT_MS);
      if (!isSecond) return;
      note(`node ${node.id} is started again`);
      await node.start();
    },
  },
  "partition": {
    skip: false,
    prepare: ({ cluster, node, note }) => async () => {
      note(`node ${node.id} is cut off from the other nodes; its messages are delayed`);
      cluster.isolate(node);
      await elapse(FAULT_MS);
      note("the partition ends");
      cluster.heal();
    },
  },
  "stopped-disk": {
    skip: mountSkip || needsTool("fsfreeze"),
    prepare(context) {
      const { cluster, node, note } = context;
      // The disk image is on a second file system. Freezing that blocks syncs, but not writes.
      const below = join(cluster.folder, "below");
      mount(context, below, 64);
      symlinkSync(join(below, "image"), `${node.dataPath}.image`);
      mount(context, node.dataPath, 32);
      return async () => {
        freeze(below, true);
        note(`the disk of node ${node.id} stalls`);
        await elapse(FAULT_MS);
        freeze(below, false);
        note(`the disk of node ${node.id} resumes`);
      };
    },
  },
  "full-disk": {
    skip: mountSkip,
    prepare(context) {
      const { cluster, node, note } = context;
      const disk = mount(context, node.dataPath, 32);
      return async () => {
        const { store } = await cluster.client();
        disk.fill();
        note(`the disk of node ${node.id} is filled; puts of 64 KiB use up the preallocated log`);
        const look = async (): Promise<true | null> => {
          await store.put("large", "v".repeat(64 * 1024)).catch(() => {});
          return node.log.includes("No space left for the log") || null;
        };
        await eventually({ what: `node ${node.id} to report a full disk`, look });
        note(`node ${node.id} logs that its disk is full`);
        await elapse(FAULT_MS);
        disk.free();
        note(`the disk of node ${node.id} has free space again`);
      };
    },
  },
  "clock-jump": {
    skip: faketime === undefined && "needs libfaketime",
    prepare({ cluster, node, isSecond, note }) {
      const path = join(cluster.folder, "clock");
      writeFileSync(path, "+0");
      const variables = ["FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1"];
      const faking = [`LD_PRELOAD=${faketime}`, `FAKETIME_TIMESTAMP_FILE=${path}`, ...variables];
      node.command = ["env", ...faking, ...node.command];
      return async () => {
        const jump = isSecond ? "-10m" : "+1h";
        writeFileSync(`${path}.new`, jump);
        renameSync(`${path}.new`, path);
        note(`the wall clock of node ${node.id} jumps by ${jump}`);
        await elapse(FAULT_MS);
      };
    },
  },
};

/** Records and replays one incident. Returns true if the replay matches. */
async function record(kind: string, number: number): Promise<boolean> {
  const stem = join(out, `${kind}-${number}`);
  const flags = ["--election-timeout", "1s", "--segment-bytes", "1MiB"];
  const cluster = await TestCluster.create({ flags, isProxied: kind === "partition" });
  const notes: { readonly atMs: number; readonly text: string }[] = [];
  const note = (text: string): void => void notes.push({ atMs: Date.now(), text });
  const isSecond = number === 2;
  const node = cluster.node(1 + Math.floor(3 * Math.random()));
  const context: Context = { cluster, node, isSecond, note, undo: [] };
  try {
    const inject = kinds[kind]!.prepare(context);
    await cluster.start();
    // The second recording targets a follower, except for killed-leader.
    const leader = isSecond && kind !== "killed-leader" ? cluster.others(node)[0]! : node;
    await cluster.lead(leader);
    note(`node ${leader.id} is the leader; two clients begin to write`);
    const { store } = await cluster.client();
    const writer = new KeyWriter(store, { prefix: "key/", count: 2, pauseMs: 40 });
    await elapse(CALM_MS);
    await inject();
    await elapse(CALM_MS);
    await writer.stop();
    const { acknowledged, refused, unknown } = writer;
    note(
      `node ${
        (await cluster.leader()).id
      } is the leader; ${acknowledged.size} writes were acknowledged, ` +
        `${refused.size} refused, ${unknown.size} of unknown outcome`,
    );
    const data = node.isRunning ? [] : ["--data", node.dataPath];
    const save = ["incident", "save", `${stem}.incident`, "--overwrite", ...data];
    const fromMs = Date.parse((await cluster.document(save)).from);
    const lines = notes.map(({ atMs, text }) =>
      `${new Date(atMs).toISOString()} ${
        ((atMs - fromMs) / 1000).toFixed(3).padStart(7)
      }s ${text}\n`
    );
    writeFileSync(`${stem}.faults`, lines.join(""));
  } finally {
    await Promise.all(cluster.nodes.filter((one) => one.isRunning).map((one) => one.kill()));
    for (const { id, log } of cluster.nodes) writeFileSync(`${stem}.node-${id}.log`, log);
    for (const undo of context.undo) undo();
    await cluster.dispose();
  }
  const { exit, stdout, stderr } = await runRaft(["simulate", "--incident", `${stem}.incident`]);
  console.log(`${kind}-${number}: ${stdout}${stderr}`.trimEnd());
  return exit === 0;
}

const values = readOptions(import.meta.url, {
  "out": { type: "string" },
  "only": { type: "string" },
  "at-once": { type: "string", default: "1" },
});
const out = values.out ?? refuse("--out: expected the directory for the files");
const wanted = Object.keys(kinds).filter((kind) => (values.only ?? kind) === kind);
if (wanted.length === 0) refuse(`--only: expected one of ${Object.keys(kinds).join(", ")}`);
const atOnce = readWholeNumber(values, "at-once");
mkdirSync(out, { recursive: true });
exitOnSignal();
process.on("exit", () => {
  for (const path of [...frozen]) freeze(path, false);
});

const todo = wanted.flatMap((kind) => {
  const { skip } = kinds[kind]!;
  if (skip !== false) console.log(`${kind}: skipped because it ${skip}`);
  return skip === false ? [1, 2].map((number) => ({ kind, number })) : [];
});
await Promise.all(Array.from({ length: atOnce }, async () => {
  for (let next = todo.shift(); next !== undefined; next = todo.shift()) {
    const { kind, number } = next;
    const isSame = await record(kind, number).catch((error) => {
      console.log(`${kind}-${number}: ${error}`);
      return false;
    });
    if (!isSame) process.exitCode = 1;
  }
}));
