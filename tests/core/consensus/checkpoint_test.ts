/** The incident replay tests verify that a resumed core behaves like the original. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { optionsFromCheckpoint, saveState } from "../../../src/core/consensus/checkpoint.ts";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import { Progress } from "../../../src/core/consensus/progress.ts";
import { ConsensusState } from "../../../src/core/consensus/state.ts";
import { WitnessProgress } from "../../../src/core/consensus/witness_progress.ts";
import { loneLeader } from "../../kit/core_lone_node.ts";

const FOLDER = new URL("../../../src/core/consensus/", import.meta.url);

/** Private fields that a checkpoint omits because they are derived or are not state. */
const LEFT_OUT = {
  Consensus: ["state", "formatReported"],
  Inflights: ["messages", "head", "bytes"],
  Outbox: ["tracing"],
};

const PLAIN = [undefined, "Object", "Array"];

const copyOf = (value: unknown) => JSON.parse(JSON.stringify(value));

describe("Consensus.checkpoint", () => {
  it("stores every private field of the core's classes", () => {
    const files = readdirSync(FOLDER).filter((name) =>
      name.endsWith(".ts") && name !== "tracing.ts"
    );
    const leftOut: Record<string, string[]> = {};
    for (const name of files) {
      const text = readFileSync(new URL(name, FOLDER), "utf8");
      for (const [, title, body] of text.matchAll(/^(?:export )?class (\w+) \{\n([^]*?)^\}/gm)) {
        const saved = /^ {2}save\([^]*?^ {2}\}/m.exec(body!)?.[0] ?? "";
        const missing = [...body!.matchAll(/^ {2}(?:readonly )?#(\w+)(?::| =)/gm)]
          .map(([, field]) => field!).filter((field) => !saved.includes(`#${field}`));
        if (missing.length > 0) leftOut[title!] = missing;
      }
    }
    assert.deepEqual(leftOut, LEFT_OUT);
  });

  it("stores every public field of the state", () => {
    const state = new ConsensusState(optionsFromCheckpoint(loneLeader().core.checkpoint()));
    const progress = new Progress(1, 0, new WitnessProgress(1, true));
    state.leader.progress.set(2, progress);
    const markers: string[] = [];
    const mark = (owner: object): void => {
      for (const [name, value] of Object.entries(owner)) {
        if (["log", "membership", "outbox", "tracing", "inflights"].includes(name)) continue;
        const marker = `<${owner.constructor.name}.${name}>`;
        if (value instanceof Set) value.add(marker);
        else if (value === state.leader.progress) continue;
        else if (value instanceof Map) value.set(0, marker);
        else if (typeof value === "object" && !PLAIN.includes(value?.constructor.name)) {
          mark(value);
          continue;
        } else Reflect.set(owner, name, { target: marker });
        markers.push(marker);
      }
    };
    mark(state);
    mark(progress);
    const stored = JSON.stringify(saveState(state));
    assert.deepEqual(markers.filter((marker) => !stored.includes(marker)), []);
  });

  it("contains only plain data, because JSON drops the contents of maps and sets", () => {
    JSON.stringify(loneLeader().core.checkpoint(), (name, value) => {
      const maker = typeof value === "object" ? value?.constructor.name : undefined;
      assert.ok(PLAIN.includes(maker), `${name} is a ${maker}`);
      return value;
    });
  });
});

describe("Consensus.resume", () => {
  it("restores the state, the status and the witness flag", () => {
    const { core } = loneLeader({ terms: [1, 1, 2] });
    const resumed = Consensus.resume(copyOf(core.checkpoint()));
    assert.deepEqual(copyOf(resumed.checkpoint()), copyOf(core.checkpoint()));
    assert.deepEqual(resumed.status(), core.status());
    const fields = { ...core.checkpoint().fields, isWitness: true };
    assert.equal(Consensus.resume({ ...core.checkpoint(), fields }).isWitness, true);
  });

  it("accepts a checkpoint with missing or unknown fields", () => {
    const checkpoint = copyOf(loneLeader().core.checkpoint());
    delete checkpoint.fields.waitHeartbeats;
    Object.assign(checkpoint.fields, { gone: 7, mayCampaign: false });
    const { fields } = Consensus.resume(checkpoint).checkpoint();
    assert.deepEqual([fields.role, fields.waitHeartbeats, "gone" in fields], ["leader", 1, false]);
  });
});
