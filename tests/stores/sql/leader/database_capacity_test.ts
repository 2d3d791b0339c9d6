import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { capacityOf, changePagesMax } from "../../../../src/stores/sql/leader/database_capacity.ts";
import {
  changeExceedsDisks,
  importExceedsDisks,
  migrationExceedsDisks,
} from "../../../../src/stores/sql/leader/service_advice.ts";

const MIB = 2 ** 20;

describe("the disk space of a SQL change", () => {
  it("suffices to shrink a full database to a fifth", () => {
    for (const diskBytes of [400 * MIB, 100_000 * MIB]) {
      const before = Math.floor(capacityOf(diskBytes) / 4096);
      const after = Math.floor(before / 5);
      assert.ok(changePagesMax(diskBytes, { before, after }) >= after);
      assert.ok(changePagesMax(diskBytes, { before, after: before }) < after);
    }
  });

  it("is named to the MiB in each failure", () => {
    for (const before of [12_000, 30_000, 3_000_000]) {
      const [half, double] = [{ before, after: before / 2 }, { before, after: 2 * before }];
      for (
        const [{ message }, pages, counts] of [
          [changeExceedsDisks(half.after, half), half.after, half],
          [changeExceedsDisks(before, double), before, double],
          [importExceedsDisks(half), half.after, half],
          [migrationExceedsDisks(half.after, half), half.after, half],
        ] as const
      ) {
        const named = Number(/(\d+)MiB/.exec(message)![1]);
        const fits = (mebibytes: number) => changePagesMax(mebibytes * MIB, counts) >= pages;
        assert.deepEqual([fits(named - 1), fits(named)], [false, true], message);
      }
    }
  });
});
