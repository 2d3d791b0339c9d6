import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Requests } from "../../../../src/core/driver/requests/requests.ts";
import {
  InvalidRequestError,
  NoQuorumError,
  NotFoundError,
  OverloadedError,
} from "../../../../src/base/errors.ts";
import { BACKUP_READS_MAX, SNAPSHOT_SEND_BYTES_MAX } from "../../../../src/base/limits.ts";
import { BackupSession } from "../../../../src/server/node/clients/backup_session.ts";
import type { SnapshotReader } from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import type { Consistency } from "../../../../src/wire/messages/client_messages.ts";
import { metaOf } from "../../../core/storage/snapshots/snapshot_world.ts";

const TOTAL_BYTES = 1_000;

/** A reader whose reads block until the test releases them. */
class HeldReader implements SnapshotReader {
  readonly snapshot;
  readonly lengths: number[] = [];
  readonly #held: (() => void)[] = [];
  closedCount = 0;

  constructor(index: number) {
    this.snapshot = { meta: metaOf(index), totalBytes: TOTAL_BYTES };
  }

  read(offset: number, bytesMax: number): Promise<Uint8Array> {
    assert.equal(this.closedCount, 0, "a closed reader must not be read");
    this.lengths.push(bytesMax);
    return new Promise((resolve) => this.#held.push(() => resolve(Uint8Array.of(offset & 255))));
  }

  release(): void {
    for (const finish of this.#held.splice(0)) finish();
  }

  async close(): Promise<void> {
    this.closedCount += 1;
  }
}

/** Creates a session whose node opens these readers in order. A null makes the open fail. */
function sessionOf(readers: readonly (HeldReader | null)[]) {
  const asked: Consistency[] = [];
  const left = [...readers];
  const node: Pick<Requests, "nodeId" | "logTimeMs" | "openSnapshot" | "openRecording"> = {
    logTimeMs: 0,
    openRecording: () => Promise.reject(new Error("Nothing is kept")),
    openSnapshot: async (consistency) => {
      asked.push(consistency);
      return left.shift() ?? Promise.reject(new NoQuorumError("nobody answers"));
    },
    nodeId: 7,
  };
  const session = new BackupSession(node);
  return { asked, session };
}

const open = { type: "openSnapshot", correlationId: 3, consistency: "linearizable" } as const;
const read = (offset: number) => ({ type: "readSnapshot", correlationId: 4, offset }) as const;

describe("BackupSession", () => {
  it("opens a snapshot with the requested consistency, and describes it", async () => {
    const { session, asked } = sessionOf([new HeldReader(30)]);
    assert.deepEqual(await session.open(open), {
      type: "snapshotOpened",
      correlationId: 3,
      nodeId: 7,
      snapshotId: "a".repeat(32),
      clusterId: "c".repeat(32),
      index: 30,
      term: 3,
      totalBytes: TOTAL_BYTES,
    });
    assert.deepEqual(asked, ["linearizable"]);
  });

  it("reads chunks of the size that the client expects, even at the end", async () => {
    const reader = new HeldReader(30);
    const { session } = sessionOf([reader]);
    await session.open(open);
    const answers = Promise.all([session.read(read(5)), session.read(read(TOTAL_BYTES))]);
    reader.release();
    const [piece, end] = await answers;
    assert.deepEqual(piece, {
      type: "snapshotData",
      correlationId: 4,
      offset: 5,
      data: Uint8Array.of(5),
    });
    assert.equal(end.offset, TOTAL_BYTES);
    assert.deepEqual(reader.lengths, [SNAPSHOT_SEND_BYTES_MAX, SNAPSHOT_SEND_BYTES_MAX]);
  });

  it("rejects a read if no snapshot is open or the offset is past the end", async () => {
    const { session } = sessionOf([new HeldReader(30)]);
    await assert.rejects(session.read(read(0)), NotFoundError);
    await session.open(open);
    await assert.rejects(session.read(read(TOTAL_BYTES + 1)), InvalidRequestError);
    session.close();
    await assert.rejects(session.read(read(0)), NotFoundError);
  });

  it("rejects reads above the concurrency limit, and counts pending reads of a previously opened snapshot toward that limit", async () => {
    const readers = [new HeldReader(10), new HeldReader(20)];
    const { session } = sessionOf(readers);
    await session.open(open);
    const reads = Array.from({ length: BACKUP_READS_MAX }, (_, i) => session.read(read(i)));
    await assert.rejects(session.read(read(9)), OverloadedError);
    await session.open(open);
    await assert.rejects(session.read(read(9)), OverloadedError, "the old reads count");
    readers[0]!.release();
    await Promise.all(reads);
    const last = session.read(read(9));
    readers[1]!.release();
    assert.equal((await last).offset, 9);
  });

  it("rejects concurrent opens, and allows another open after a failure", async () => {
    const { session } = sessionOf([null, new HeldReader(10)]);
    const first = session.open(open);
    await assert.rejects(session.open(open), OverloadedError);
    await assert.rejects(first, NoQuorumError);
    assert.equal((await session.open(open)).index, 10);
  });

  it("closes the previous snapshot exactly once, after its pending reads finish, if the client opens a new one", async () => {
    const readers = [new HeldReader(10), new HeldReader(20)];
    const { session } = sessionOf(readers);
    await session.open(open);
    const reads = [session.read(read(1)), session.read(read(2))];
    await session.open(open);
    assert.equal(readers[0]!.closedCount, 0, "it is being read");
    readers[0]!.release();
    await Promise.all(reads);
    session.close();
    assert.deepEqual(readers.map(({ closedCount }) => closedCount), [1, 1]);
  });

  it("closes a snapshot that finishes opening after the session is closed", async () => {
    const reader = new HeldReader(10);
    const { session } = sessionOf([reader]);
    const opening = session.open(open);
    session.close();
    await opening;
    assert.equal(reader.closedCount, 1);
    await assert.rejects(session.read(read(0)), NotFoundError);
  });

  it("waits for pending reads before it closes the snapshot", async () => {
    const reader = new HeldReader(10);
    const { session } = sessionOf([reader]);
    await session.open(open);
    const last = session.read(read(1));
    session.close();
    assert.equal(reader.closedCount, 0);
    reader.release();
    await last;
    assert.equal(reader.closedCount, 1);
  });
});
