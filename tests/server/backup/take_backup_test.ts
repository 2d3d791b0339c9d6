/** Tests the check for foreign backups that runs after a backup is written. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BackupKeeper } from "../../../src/server/backup/schedule/backup_keeper.ts";
import type { Destination } from "../../../src/server/backup/destination/destination.ts";
import { FolderDestination } from "../../../src/server/backup/destination/folder_destination.ts";
import { type LogFields, silentLogger } from "../../../src/base/logger.ts";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import { nodeAddress } from "../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "./backup_world.ts";

const LISTED = `--peers 1=${nodeAddress(1)},2=${nodeAddress(2)} --heartbeat 1s ` +
  "--election-timeout 3s";

/** Starts a cluster whose id comes from its list of peers, and takes backups 2 s apart. */
async function backUpListed(world: BackupWorld, data: string, count: number): Promise<void> {
  for (const id of [1, 2]) world.startNode(id, `${LISTED} --data ${data}`);
  await world.document("wait leader --timeout 25s");
  for (let at = 0; at < count; at += 1) {
    await world.document(`backup run ${SHARE}`);
    await world.pass(2_000);
  }
}

describe("takeBackup", () => {
  it("skips retention and logs a warning if backups of another cluster appear during the write", async () => {
    const world = await BackupWorld.create(1);
    await backUpListed(world, "real", 4);
    world.stopAll();
    const { names } = world;
    await world.unmount();
    await backUpListed(world, "empty", 1);
    const { file, clusterId, index } = world.backups[0]!;
    const runtime = world.store.runtime!;
    const { files } = runtime;
    const stopping = new AbortController();
    const folder = new FolderDestination(runtime, SHARE).open(stopping.signal);
    const bytes = await world.settle(folder.read(file, { offset: 0, bytes: 100_000 }));
    const destination: Destination = {
      name: SHARE,
      open: () => ({
        ...folder,
        write: async (name, content) => {
          await folder.write(name, content);
          if (!name.endsWith(".verified")) return;
          for (const one of names) await files.rename(`/share/${one}`, `${SHARE}/${one}`);
        },
      }),
    };
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield bytes;
    }
    const snapshot = { origin: "a test", index, totalBytes: bytes.length, chunks, close() {} };
    const warnings: LogFields[] = [];
    const keeper = new BackupKeeper({
      runtime,
      destination,
      everyMs: 1_000,
      keep: [{ count: 1, unitMs: 1_000 }],
      logger: { ...silentLogger, warn: (_, fields = {}) => void warnings.push(fields) },
      isWriter: () => true,
      source: () =>
        Promise.resolve({
          clusterName: "raft",
          clusterId,
          openSnapshot: () => Promise.resolve(snapshot),
        }),
    });
    const running = keeper.run(stopping.signal);
    await world.pass(3_000);
    stopping.abort();
    await world.settle(running);
    assert.deepEqual([file, ...names].filter((name) => !world.names.includes(name)), []);
    assert.equal(warnings[0]?.["event"], "backup_not_removed");
    assert.ok(String(warnings[0]["reason"]).includes(clusterId));
  });

  it("lets `raft backup run` succeed with a warning if the destination cannot be listed after the write", async () => {
    const world = await BackupWorld.create(2);
    await backUpListed(world, "real", 4);
    let isWritten = false;
    world.store.disk.faults.onCall = ({ kind, path }) => {
      isWritten ||= kind === "rename" && path.includes(".verified");
      const fails = isWritten && kind === "readDirectory";
      return fails ? new FileError("EIO", path, "injected fault") : "ok";
    };
    const { exit, errors } = await world.run(`backup run ${SHARE} --keep 3s -q`);
    assert.deepEqual([exit, errors.includes("injected fault"), world.backups.length], [0, true, 5]);
  });
});
