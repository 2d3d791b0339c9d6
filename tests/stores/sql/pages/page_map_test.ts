import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { JournalPage } from "../../../../src/stores/sql/pages/page_journal.ts";
import { PageMap } from "../../../../src/stores/sql/pages/page_map.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";

describe("PageMap", () => {
  it("behaves like a sorted Map, and a change never affects a copy", () => {
    const prng = new Prng(1);
    const pairs = [{ map: new PageMap(), model: new Map<number, JournalPage>() }];
    for (let step = 0; step < 2_000; step += 1) {
      const { map, model } = prng.pick(pairs);
      const number = prng.pick([1, 63, 64, 65, 128, 1_000, 2 ** 32 - 1]);
      const page = { checksum: 0, content: step };
      if (prng.chance(0.05)) pairs.push({ map: map.copy(), model: new Map(model) });
      else if (prng.chance(0.02)) [map, model].forEach((one) => one.clear());
      else if (prng.chance(0.4)) [map, model].forEach((one) => one.delete(number));
      else [map, model].forEach((one) => one.set(number, page));
      assert.equal(map.get(number), model.get(number));
    }
    for (const { map, model } of pairs) {
      const visited = new Map<number, JournalPage>();
      map.forEach((page, number) => visited.set(number, page));
      assert.deepEqual([visited, map.size], [model, model.size]);
      assert.deepEqual([...map.keys()], [...model.keys()].sort((a, b) => a - b));
    }
  });
});
