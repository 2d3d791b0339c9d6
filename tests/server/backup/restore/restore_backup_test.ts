import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { backupFileName } from "../../../../src/server/backup/destination/backup_names.ts";
import { FolderDestination } from "../../../../src/server/backup/destination/folder_destination.ts";
import { restoreBackup } from "../../../../src/server/backup/restore/restore_backup.ts";
import { BadDataError } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

describe("restoreBackup", () => {
  it("fails on a backup with a damaged header or state, and names the `verified` marker file to remove so that the backup is skipped", async () => {
    const world = await BackupWorld.create(1);
    world.startNode(1, `--bootstrap --backup ${SHARE}`);
    await world.nextBackup();
    world.stopAll();
    const backup = world.backups.at(-1)!;
    const runtime = world.store.runtime!;
    const target = {
      runtime,
      destination: new FolderDestination(runtime, SHARE),
      dataPath: "/restored",
      logger: silentLogger,
      signal: new AbortController().signal,
    };
    const { length } = world.store.disk.content(`${SHARE}/${backup.file}`)!;
    for (const offset of [40, length - 100]) {
      const flip = { path: `${SHARE}/${backup.file}`, offset, mask: 1 };
      world.store.disk.corrupt(flip);
      const error = await rejectionOf(
        world.settle(restoreBackup(target, { backup, nodeId: 1 })),
        BadDataError,
      );
      assert.ok(error.fix.join().includes(backupFileName(backup, "verified")), error.fix.join());
      // The second flip repairs the byte.
      world.store.disk.corrupt(flip);
    }
  });
});
