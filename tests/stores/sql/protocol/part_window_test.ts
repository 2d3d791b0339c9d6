import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sleep } from "../../../../src/base/runtime/next_turn.ts";
import { PartWindow } from "../../../../src/stores/sql/protocol/part_window.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { PageHost } from "../pages/page_host.ts";

/** Sends 40 parts to a receiver that accepts only the next one. `isLost` fails an attempt. */
async function sendParts(delayMs: (part: number) => number, isLost = () => false) {
  const host = new PageHost();
  const { clock } = host.runtime;
  const inFlightCounts: number[] = [];
  let [inFlight, nextPart] = [0, 0];
  const window = new PartWindow<number>(clock, {
    async attempt(part) {
      inFlightCounts.push(++inFlight);
      const outcome = isLost() ? "failed" : part === nextPart ? "applied" : "void";
      if (outcome === "applied") nextPart += 1;
      await sleep(clock, delayMs(part));
      inFlight -= 1;
      return outcome;
    },
    async repeat(part) {
      assert.deepEqual({ inFlight, part }, { inFlight: 0, part: nextPart++ });
      await sleep(clock, delayMs(part));
    },
  });
  const sendAll = async () => {
    for (let part = 0; part < 40; part += 1) await window.add(part);
    await window.drain();
  };
  await host.run(sendAll());
  assert.equal(nextPart, 40);
  return inFlightCounts;
}

describe("PartWindow", () => {
  it("sends the first part alone, grows to eight parts, and shrinks after slow ones", async () => {
    const counts = await sendParts((part) => part < 24 ? 20 : 300);
    assert.deepEqual([counts[1], Math.max(...counts), counts.at(-1)], [1, 8, 1]);
  });

  it("repeats the unsuccessful parts in order, after all parts in flight have ended", async () => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const prng = new Prng(seed);
      await sendParts(() => prng.range(1, 100), () => prng.chance(0.1));
    }
  });
});
