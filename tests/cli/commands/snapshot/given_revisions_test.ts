import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { INDEX_LEAP } from "../../../../src/base/limits.ts";
import { CommandGate } from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES } from "../../../../src/wire/messages/command_id.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import { Replica } from "../../../stores/key_value/watched_replica.ts";
import { runLine } from "../../run_line.ts";
import { DataWorld, putEntry } from "../log/data_world.ts";

const RAISE = { type: "raiseRevision", above: 3 * INDEX_LEAP, despiteKeys: true } as const;

function chunksOf({ store }: Replica): Uint8Array[] {
  const snapshot = new CommandGate(store).takeSnapshot();
  return Array.from({ [Symbol.iterator]: () => snapshot }, (chunk) => chunk.slice());
}

describe("the revision that a restore or recovery reports after an import raised revisions by a large amount", () => {
  for (const way of ["restore", "recovery from a snapshot", "recovery from the log"]) {
    it(`matches the revision of the new cluster after a ${way}`, async () => {
      const id = putEntry("k", "v").payload.subarray(0, COMMAND_ID_BYTES);
      const payload = Uint8Array.of(...id, ...encodeKvCommand(RAISE));
      await using world = await DataWorld.create([[{ kind: EntryKind.command, payload }]], 3);
      const replica = new Replica();
      replica.index = 1;
      replica.apply(RAISE);
      const file = way.endsWith("log") ? "" : await world.writeSnapshot(2, chunksOf(replica));
      const words = way === "restore"
        ? ["snapshot", "restore", file, "--data", `${world.path}/new`]
        : ["recover", "apply", "--confirm", "test", "--data", world.path];
      const { exit, output, errors } = await runLine([...words, "--id", "1", "-o", "json"]);
      assert.equal(exit, 0, errors);
      const { revision } = JSON.parse(output);
      replica.store.renumber(revision);
      assert.equal(replica.store.history.lastRevision, revision);
      assert.equal(revision, 4 * INDEX_LEAP + 2);
    });
  }
});
