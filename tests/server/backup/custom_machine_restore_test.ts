import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { StateMachine } from "../../../mod.ts";
import { BackupWorld, SHARE } from "./backup_world.ts";

const machine: StateMachine = {
  apply: () => new Uint8Array(),
  query: () => new Uint8Array(),
  *takeSnapshot() {
    yield new TextEncoder().encode("the state of a custom machine");
  },
  restoreSnapshot: async () => {},
};

describe("restoring the data of a custom state machine", () => {
  for (const [seed, kind] of ["backup", "snapshot"].entries()) {
    it(`prints a hint about --state-machine after ${kind} restore, and again if the node is started without that flag`, async () => {
      const world = await BackupWorld.create(seed);
      const { host } = world.startNode(1, "--bootstrap --state-machine m.ts");
      host.files.contents.set("m.ts", new Uint8Array());
      host.modules.set("m.ts", () => Promise.resolve({ default: () => ({ ...machine }) }));
      await world.document("wait leader");
      const { file } = await world.document(`backup run ${SHARE}`);
      world.stopAll();
      const source = kind === "backup" ? SHARE : `${SHARE}/${file}`;
      const { output } = await world.run(`${kind} restore ${source} --data ${SHARE}-data --id 2`);
      assert.ok(output.includes("--state-machine"), output);
      const { exit, errors } = await world.outcome(world.startNode(2, `--data ${SHARE}-data`));
      assert.equal(exit, 2);
      assert.ok(errors.includes("--state-machine"), errors);
    });
  }
});
