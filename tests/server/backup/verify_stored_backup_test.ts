import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import { BackupWorld, PLACE } from "./backup_world.ts";

async function withBackups(seed: number, count: number): Promise<[BackupWorld, string[]]> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, "--bootstrap --heartbeat 1s --election-timeout 3s");
  for (let at = 0; at < count; at += 1) {
    await world.document("incr count");
    await world.document(`backup run ${PLACE}`);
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
    assert.equal((await world.document(`backup verify ${PLACE}`)).backups.length, 5);
    const { disk } = world.store;
    disk.corrupt({ path: `${PLACE}/${files[0]}`, offset: 300, mask: 1 });
    const mark = files[1]!.replace(/snapshot$/, "verified");
    disk.corrupt({ path: `${PLACE}/${mark}`, offset: 3, mask: 1 });
    failToOpen(world, files[2]!, "EACCES");
    const renamed = files[3]!.replace(/\.\d+(\.\w+\.snapshot)$/, ".1$1");
    await world.result(world.storeFiles.rename(`${PLACE}/${files[3]}`, `${PLACE}/${renamed}`));
    const { names } = world;
    const { exit, output } = await world.run(`backup verify ${PLACE} -o json`);
    const problems: { file: string; kind: string }[] = JSON.parse(output).problems;
    assert.deepEqual(problems.map(({ file, kind }) => [file, kind]), [
      [files[0], "bad_snapshot"],
      [files[1], "bad_checksum"],
      [files[2], "unreadable"],
      [renamed, "bad_snapshot"],
    ]);
    assert.deepEqual([exit, world.names], [9, names]);
    assert.equal((await world.run(`backup verify ${PLACE} --file ${files[0]}`)).exit, 9);
    const { backups } = await world.document(`backup verify ${PLACE} --latest`);
    assert.deepEqual(backups, [{ file: files[4], ok: true }]);
  });

  it("skips a concurrently deleted backup, but fails if none is left", async () => {
    const [world, files] = await withBackups(2, 2);
    failToOpen(world, files[0]!, "ENOENT");
    const { backups } = await world.document(`backup verify ${PLACE}`);
    assert.deepEqual(backups, [{ file: files[1], ok: true }]);
    for (const flags of [`--file ${files[0]}`, "--cluster other"]) {
      assert.equal((await world.run(`backup verify ${PLACE} ${flags}`)).exit, 3);
    }
  });
});
