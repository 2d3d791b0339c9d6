import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SyncedFile } from "../../../../src/stores/sql/pages/file_syncs.ts";
import { PageHost } from "./page_host.ts";

async function opened() {
  const host = new PageHost();
  const file = await host.run(host.runtime.files.open("file", "create"));
  const failures: string[] = [];
  const synced = new SyncedFile(file, {
    onFailure: ({ code }) => failures.push(code),
    onSuspectChanges: (sinceMs) => failures.push(`changes since ${sinceMs}`),
  });
  const sync = () => synced.sync().then(() => "synced", ({ code }) => code);
  return { host, disk: host.host.disk, synced, sync, failures };
}

describe("a synced file", () => {
  it("fails every concurrent and later sync, and reports the failure once", async () => {
    const { host, disk, sync, failures } = await opened();
    assert.equal(await host.run(sync()), "synced");
    disk.failWriteBack("file", "EDQUOT");
    assert.deepEqual(await host.run(Promise.all([sync(), sync()])), ["EDQUOT", "EDQUOT"]);
    assert.deepEqual([await host.run(sync()), failures], ["EDQUOT", ["EDQUOT"]]);
  });

  it("remembers a failure that its watch reports only once, and suspects no change", async () => {
    const { host, disk, synced, sync, failures } = await opened();
    await host.run(synced.startWatch());
    synced.noteProposal(1);
    disk.failWriteBack("file", "ENOSPC");
    synced.checkWatch();
    assert.deepEqual(failures, ["ENOSPC"]);
    synced.checkWatch();
    assert.deepEqual([await host.run(sync()), failures], ["ENOSPC", ["ENOSPC"]]);
  });

  it("without a watch, suspects the changes since the start of its last good sync", async () => {
    const { host, disk, synced, sync, failures } = await opened();
    synced.noteProposal(1);
    disk.stall(1_000);
    const good = sync();
    await host.advance(500);
    synced.noteProposal(2);
    await host.run(good);
    synced.noteProposal(3);
    disk.failWriteBack("file", "EIO");
    await host.run(sync());
    assert.deepEqual(failures, ["changes since 2", "EIO"]);
  });

  it("without a watch, syncs before it is closed if a change is unchecked", async () => {
    const { host, disk, synced, failures } = await opened();
    synced.noteProposal(1);
    disk.failWriteBack("file", "EIO");
    await host.run(synced.close());
    assert.deepEqual(failures, ["changes since 1"]);
  });

  it("is closed after its pending sync, whose failure is then no damage", async () => {
    const { host, disk, synced, sync, failures } = await opened();
    disk.failWriteBack("file", "EIO");
    disk.stall(1_000);
    const events: string[] = [];
    const ends = [sync(), synced.close().then(() => "closed")];
    await host.run(Promise.all(ends.map(async (end) => events.push(await end))));
    assert.deepEqual([events, failures], [["EIO", "closed"], []]);
  });
});
