import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Tape, tapeFromText } from "../../../src/tools/browser/learn/tape.ts";
import type { Action, Scenario } from "../../../src/tools/browser/learn/world.ts";
import { figure8 } from "../../../src/tools/browser/learn/world_scenarios.ts";
import { valuesOf } from "../../kit/slice.ts";
import { sharedText } from "./shared_text.ts";
import { fc } from "../../kit/fast_check.ts";
import { unicodeCharacter } from "../../kit/unicode_text.ts";

const five: Scenario = { seed: 7, voters: 5, spares: 1, before: [], startMs: 0 };

function leaderOf(tape: Tape): number {
  const leader = tape.facts().picture.nodes.find(({ role }) => role === "leader");
  assert(leader !== undefined, `no leader at ${tape.nowMs}`);
  return leader.id;
}

/** The target of an action. 0 means the current leader. */
const node = fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 6 }));
const anyAction: fc.Arbitrary<Action> = fc.oneof(
  fc.record({ type: fc.constantFrom("kill", "restart", "restart", "isolate", "expire"), node }),
  fc.record({ type: fc.constantFrom("add", "remove"), node }),
  fc.record({ type: fc.constant("propose"), node, text: fc.string({ unit: unicodeCharacter }) }),
  fc.record({ type: fc.constant("split"), nodes: fc.uniqueArray(fc.integer({ min: 1, max: 6 })) }),
  fc.record({ type: fc.constant("slow"), node, factor: fc.integer({ min: 1, max: 8 }) }),
  fc.constant({ type: "heal" }),
);
/** The time since the previous action. A negative value seeks backwards. */
const delayMs = fc.oneof(
  { weight: 5, arbitrary: fc.nat(3_000) },
  { weight: 1, arbitrary: fc.integer({ min: -4_000, max: -1 }) },
);

/** Performs the action, after resolving target 0 to the leader. */
function act(tape: Tape, action: Action): void {
  if (!("node" in action) || action.node > 0) return tape.act(action);
  const leader = tape.facts().picture.nodes.find(({ role }) => role === "leader");
  tape.act({ ...action, node: leader?.id ?? 1 });
}

describe("Tape (the replayable simulation behind the lessons)", () => {
  it("elects a leader, replicates, and survives the leader's crash", () => {
    const tape = new Tape(five);
    tape.seek(5_000);
    const first = leaderOf(tape);
    tape.act({ type: "propose", node: first, text: "x" });
    tape.seek(6_000);
    assert.deepEqual(tape.facts().committed, ["x"]);
    tape.act({ type: "kill", node: first });
    tape.seek(12_000);
    const second = leaderOf(tape);
    assert.notEqual(second, first);
    tape.act({ type: "propose", node: second, text: "y" });
    tape.act({ type: "restart", node: first });
    tape.seek(14_000);
    assert.deepEqual(tape.facts().committed, ["x", "y"]);
    const { entries, role } = tape.facts().picture.nodes[first - 1]!;
    assert.deepEqual([role, entries.at(-1)?.text], ["follower", "y"]);
  });

  it("adds a node and removes the leader", () => {
    const tape = new Tape(five);
    tape.seek(5_000);
    tape.act({ type: "add", node: 6 });
    tape.seek(8_000);
    assert.deepEqual(tape.facts().voters, [1, 2, 3, 4, 5, 6]);
    const gone = leaderOf(tape);
    tape.act({ type: "remove", node: gone });
    tape.seek(12_000);
    assert(!tape.facts().voters.includes(gone) && leaderOf(tape) !== gone);
  });

  it("Figure 8: an old-term entry on a majority can still be lost", () => {
    const tape = new Tape(figure8());
    const holders = () =>
      tape.facts().picture.nodes.filter(({ entries }) =>
        entries.some(({ text }) => text === "blue")
      )
        .map(({ id }) => id);
    assert.deepEqual([holders(), tape.facts().committed], [[1, 2, 3], []]);
    for (const id of [1, 2]) tape.act({ type: "kill", node: id });
    tape.act({ type: "restart", node: 5 });
    tape.seek(tape.nowMs + 10_000);
    assert.deepEqual([holders(), tape.facts().committed], [[1, 2], ["red"]]);
  });

  it("commits an old-term entry together with the first entry of the new term", () => {
    const tape = new Tape(figure8());
    tape.seek(tape.nowMs + 1_000);
    assert.deepEqual(tape.facts().committed, ["blue"]);
  });

  it("steps back through every event, and forward again", () => {
    const tape = new Tape(five);
    tape.seek(4_000);
    const seen = [JSON.stringify(tape.facts())];
    while (tape.nowMs > 0) {
      tape.step(-1);
      seen.push(JSON.stringify(tape.facts()));
    }
    const again = new Tape(five);
    // Skip the final state: `seek` reached it between two events, so no step lands on it.
    while (seen.length > 1) {
      assert.equal(JSON.stringify(again.facts()), seen.pop());
      again.step(1);
    }
  });

  it("writes and parses the same shared link on every runtime", () => {
    const tape = new Tape(five);
    const steps: readonly (readonly [number, Action])[] = [
      [5_000, { type: "propose", node: 5, text: "x=ü" }],
      [5_500, { type: "kill", node: 5 }],
      [11_000, { type: "add", node: 6 }],
      [14_000, { type: "split", nodes: [1, 2] }],
      [14_000, { type: "slow", node: 4, factor: 3 }],
      [20_000, { type: "heal" }],
      [21_000, { type: "restart", node: 5 }],
    ];
    for (const [atMs, action] of steps) {
      tape.seek(atMs);
      tape.act(action);
    }
    tape.seek(30_000);
    assert.equal(tape.toText(), sharedText);
    assert.equal(tapeFromText(sharedText).toText(), sharedText);
  });

  it("rejects a truncated or altered link", () => {
    const wrong = ["", "1", "2".concat(sharedText.slice(1)), sharedText.slice(0, -1)];
    const other = [sharedText.replace("-5-1-", "-3-1-"), sharedText.replace("k", "r")];
    for (const text of [...wrong, ...other, `${sharedText}.`, sharedText.toUpperCase()]) {
      assert.throws(() => tapeFromText(text), { name: "LinkError" }, text);
    }
  });

  it("stays safe under random actions, and replays deterministically", async () => {
    await fc.assert(
      fc.property(
        fc.nat(),
        fc.array(fc.tuple(delayMs, anyAction), { minLength: 20, maxLength: 40 }),
        (seed, script) => {
          const tape = new Tape({ ...five, seed });
          tape.seek(3_000);
          for (const [delay, action] of script) {
            tape.seek(tape.nowMs + delay);
            act(tape, action);
          }
          const { endMs } = tape;
          tape.seek(endMs + 3_000);
          assert.equal(tape.facts().violation, null);
          for (const atMs of [tape.endMs, endMs, endMs >> 1]) {
            tape.seek(atMs);
            const copy = tapeFromText(tape.toText());
            assert.equal(JSON.stringify(copy.facts()), JSON.stringify(tape.facts()));
          }
        },
      ),
      valuesOf({ whole: 100, slice: 2 }),
    );
  });
});
