import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";

async function withBackups(seed: number, count: number): Promise<[BackupWorld, string[]]> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, "--bootstrap --heartbeat 1s --election-timeout 3s");
  for (let at = 0; at < count; at += 1) {
    await world.document("incr count");
    await world.document(`backup run ${SHARE}`);
  }
  world.stopAll();
  return [world, world.backups.map(({ file }) => file)];
}

function failToOpen(world: BackupWorld, file: string, code: "EACCES" | "ENOENT"): void {
  world.store.disk.faults.onCall = ({ kind, path }) =>
    kind === "open" && path.endsWith(file) ? new FileError(code, path, "Cannot open it") : "ok";
}

describe("raft backup verify", () => {
  it("reports every backup that fails, and changes nothing", async () => {
    const [world, files] = await withBackups(1, 5);
    assert.equal((await world.document(`backup verify ${SHARE}`)).backups.length, 5);
    const { disk } = world.store;
    disk.corrupt({ path: `${SHARE}/${files[0]}`, offset: 300, mask: 1 });
    const mark = files[1]!.replace(/snapshot$/, "verified");
    disk.corrupt({ path: `${SHARE}/${mark}`, offset: 3, mask: 1 });
    failToOpen(world, files[2]!, "EACCES");
    const renamed = files[3]!.replace(/\.\d+(\.\w+\.snapshot)$/, ".1$1");
    await world.settle(world.storeFiles.rename(`${SHARE}/${files[3]}`, `${SHARE}/${renamed}`));
    const { names } = world;
    const { exit, output } = await world.run(`backup verify ${SHARE} -o json`);
    const problems: { file: string; kind: string }[] = JSON.parse(output).problems;
    assert.deepEqual(problems.map(({ file, kind }) => [file, kind]), [
      [files[0], "bad_snapshot"],
      [files[1], "bad_checksum"],
      [files[2], "unreadable"],
      [renamed, "bad_snapshot"],
    ]);
    assert.deepEqual([exit, world.names], [9, names]);
    assert.equal((await world.run(`backup verify ${SHARE} --file ${files[0]}`)).exit, 9);
    const { backups } = await world.document(`backup verify ${SHARE} --latest`);
    assert.deepEqual(backups, [{ file: files[4], ok: true, keyId: null }]);
  });

  it("skips a backup that is deleted during verification, but fails if no backup matches --file or --cluster", async () => {
    const [world, files] = await withBackups(2, 2);
    failToOpen(world, files[0]!, "ENOENT");
    const { backups } = await world.document(`backup verify ${SHARE}`);
    assert.deepEqual(backups, [{ file: files[1], ok: true, keyId: null }]);
    assert.ok((await world.run(`backup verify ${SHARE}`)).errors.includes(files[0]!));
    for (const flags of [`--file ${files[0]}`, "--cluster other"]) {
      assert.equal((await world.run(`backup verify ${SHARE} ${flags}`)).exit, 3);
    }
  });
});
