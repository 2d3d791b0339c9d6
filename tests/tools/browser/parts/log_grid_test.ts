import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { buildLogGrid } from "../../../../src/tools/browser/parts/log_grid.ts";
import { pictures } from "../samples/pictures.ts";

/** Renders the grid as one string per node, with one letter per cell. */
function read(name: string, columnsMax = 40): string[] {
  const letters = {
    committed: "C",
    uncommitted: "u",
    different: "D",
    missing: "m",
    snapshot: "s",
    none: ".",
  };
  return buildLogGrid(pictures[name]!.nodes, columnsMax).rows
    .map(({ cells }) => cells.map(({ state }) => letters[state]).join(""));
}

describe("buildLogGrid()", () => {
  it("marks the leader's entries that followers are missing", () => {
    assert.deepEqual(read("healthy"), ["CCCCCCum", "CCCCCCum", "CCCCCCCu", "CCCCCCmm", "CCCCCmmm"]);
  });

  it("marks entries of an old leader that conflict with the new leader's log", () => {
    assert.deepEqual(read("split"), ["CCCCDDm", "CCCCDDm", "CCCCCCu", "CCCCCCC", "CCCCCCu"]);
  });

  it("shows only the last entries of long logs", () => {
    const { indexes, commitIndex } = buildLogGrid(pictures["nine with long logs"]!.nodes, 6);
    assert.deepEqual([indexes[0], indexes.at(-1), commitIndex], [1_234_579, 1_234_584, 1_234_580]);
  });

  it("has no columns if there are no entries", () => {
    assert.deepEqual(buildLogGrid([], 40), { indexes: [], commitIndex: 0, rows: [] });
  });
});
