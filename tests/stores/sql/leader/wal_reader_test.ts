import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { putUint32, putUint32BigEndian } from "../../../../src/base/bytes.ts";
import { EMPTY_WAL, WalReader } from "../../../../src/stores/sql/leader/wal_reader.ts";
import { PageMachine } from "../../../../src/stores/sql/pages/page_machine.ts";
import {
  FRAME_BYTES,
  FRAME_HEADER_BYTES,
  WAL_HEADER_BYTES,
  type WalChecksum,
  walChecksum,
} from "../../../../src/stores/sql/pages/wal_format.ts";
import { PageHost } from "../pages/page_host.ts";

const END = { commits: 1, frames: 100, salt: 7 };

/** A valid WAL with one transaction, whose pages consist of the byte `fill`. */
function walOf(fill: number): Uint8Array {
  const wal = new Uint8Array(WAL_HEADER_BYTES + END.frames * FRAME_BYTES);
  let checksum: WalChecksum = [0, 0];
  for (let number = 1; number <= END.frames; number += 1) {
    const frame = wal.subarray(WAL_HEADER_BYTES + (number - 1) * FRAME_BYTES);
    const page = frame.subarray(FRAME_HEADER_BYTES, FRAME_BYTES).fill(fill);
    putUint32BigEndian(frame, 0, number);
    putUint32BigEndian(frame, 4, number === END.frames ? END.frames : 0);
    putUint32(frame, 12, END.salt);
    checksum = walChecksum(page, walChecksum(frame.subarray(0, 8), checksum));
    checksum.forEach((word, at) => putUint32BigEndian(frame, 16 + 4 * at, word));
  }
  return wal;
}

describe("WalReader", () => {
  it("rejects frames of a rolled-back transaction that reappear during the read", async () => {
    const [host, machine] = [new PageHost(), new PageMachine()];
    await host.open(machine);
    const file = await host.run(
      host.runtime.files.open(`${machine.files.databasePath}-wal`, "create"),
    );
    const readWhileReplacing = (replacement: Uint8Array) => {
      file.write([walOf(1)], 0);
      const replace = () => void file.write([replacement], 0);
      return host.run(new WalReader(machine.files).read(EMPTY_WAL, END, replace));
    };
    assert.equal(await readWhileReplacing(walOf(1)), END.frames);
    await assert.rejects(readWhileReplacing(walOf(2)));
  });
});
