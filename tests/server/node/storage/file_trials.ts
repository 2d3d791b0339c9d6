/**
 * Simulations in which a node must not resume from its state machine's files. The mutation tests
 * run them too.
 *
 * @module
 */
import assert from "node:assert/strict";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { decodeMark, encodeMark } from "../../../../src/core/driver/persistent/state_mark.ts";
import {
  readIdentity,
  writeIdentity,
} from "../../../../src/core/storage/directory/identity_file.ts";
import { replaceFile } from "../../../../src/core/storage/directory/replace_file.ts";
import type { SnapshotMeta } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import { FileLedger } from "../../../kit/file_ledger.ts";
import { FILES, LedgerWorld } from "./ledger_world.ts";

/** The offset of the mark in the ledger's file. */
const MARK_AT = 8;

type Trial = (seed: number) => Promise<void>;

/** `edit` receives the last save, and one from before the snapshot. */
function withSave(edit: (last: Uint8Array, old: Uint8Array) => Uint8Array): Trial {
  return async (seed) => {
    const world = new LedgerWorld({ seed });
    const save = async (): Promise<Uint8Array> => {
      await world.write(2);
      await world.save();
      return world.node(1).machine.disk.content(`${FILES}/saved`)!;
    };
    const old = await save();
    await world.write(1);
    await world.snapshot();
    const bytes = edit(await save(), old);
    await world.restart(
      undefined,
      ({ files }) => replaceFile(files, FILES, { name: "saved", bytes }),
    );
    assert.equal(world.ledger().counts.restored, 1, "the node has resumed from the files");
    await world.check();
  };
}

function withPosition(change: Partial<SnapshotMeta>): Trial {
  return withSave((last) => {
    const mark = decodeMark(last.subarray(MARK_AT));
    const meta = { ...mark.meta, ...change };
    return joinBytes([last.subarray(0, MARK_AT), encodeMark({ ...mark, meta })]);
  });
}

export const FILE_TRIALS: Readonly<Record<string, Trial>> = {
  "with a damaged mark": withSave((last) =>
    last.map((byte, at) => at === MARK_AT + 32 ? ~byte : byte)
  ),
  "of another cluster": withPosition({ clusterId: "c".repeat(32) }),
  "of another data directory": withPosition({ snapshotId: "d".repeat(32) }),
  "that are older than the snapshot": withSave((_, old) => old),
  "that are ahead of the log": withPosition({ lastIncludedIndex: 100 }),
  "with another term": withPosition({ lastIncludedTerm: 100 }),
  "of a diverged state": async (seed) => {
    const world = new LedgerWorld({ seed, mustAgree: false });
    await world.write(2);
    await world.save();
    await world.restart(undefined, async (runtime) => {
      const identity = await readIdentity(runtime, "data");
      await writeIdentity(runtime, "data", { ...identity, deviatesSince: 2 });
    });
    assert.equal(world.ledger().counts.opened, 2, "the node has resumed from the files");
  },
  "after a kill or a power cut at any disk call of a rebuild": async (seed) => {
    for (let call = 1;; call += 1) {
      const create = () => Object.assign(new FileLedger(), { verifyFiles: async () => {} });
      const world = new LedgerWorld({ seed: 1_000 * seed + call, create });
      const node = world.node(1);
      const { disk } = node.machine;
      await world.write(2);
      await world.snapshot();
      await world.write(2);
      await world.save();
      const { counts, context } = world.ledger();
      const { saved } = counts;
      let left = Math.ceil(call / 2);
      disk.faults.onCall = ({ path }) => {
        if (!path.includes("machine_state") || --left !== 0) return "ok";
        if (call % 2 === 0) return "crash-after";
        world.world.scheduler.schedule(() => node.machine.crash("kill"), 0);
        return "ok";
      };
      context.reportDamage(new Error("a bad disk"));
      await world.until(() => !node.up || counts.saved > saved, { what: "a crash or a save" });
      // The node creates its marker after the save.
      await world.pass(100);
      const isLast = node.up;
      disk.faults.onCall = null;
      await world.restart();
      // This throws if the files are incomplete.
      world.ledger().query();
      await world.check();
      if (isLast) return;
    }
  },
};
