import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  layOutRing,
  type RingLayout,
} from "../../../../../src/tools/browser/parts/ring/ring_layout.ts";
import { pictures } from "../../samples/pictures.ts";

const widths = [100, 260, 328, 640];

/** The smallest edge-to-edge distance between a node in `ones` and a node in `others`. */
function gap({ centers, radius }: RingLayout, ones: number[], others: number[]): number {
  const distances = ones.flatMap((one) =>
    others.filter((other) => other !== one).map((other) => {
      const [a, b] = [centers.get(one)!, centers.get(other)!];
      return Math.hypot(a.x - b.x, a.y - b.y) - 2 * radius;
    })
  );
  return Math.min(...distances);
}

describe("layOutRing()", () => {
  for (const [name, { nodes }] of Object.entries(pictures)) {
    it(`draws all nodes without overlap or clipping: ${name}`, () => {
      for (const width of widths) {
        const layout = layOutRing(nodes, width);
        const ids = nodes.map(({ id }) => id);
        assert(layout.radius > 0 && gap(layout, ids, ids) > 0);
        for (const { x, y } of layout.centers.values()) {
          assert(x >= layout.radius && x <= layout.width - layout.radius);
          assert(y >= layout.radius && y <= layout.height - layout.radius);
        }
      }
    });
  }

  it("separates the sides of a partition, and counts the votes of each", () => {
    const layout = layOutRing(pictures.split!.nodes, 328);
    assert.deepEqual(layout.sides, [
      { nodes: [1, 2], voterCount: 2, totalVoterCount: 5 },
      { nodes: [3, 4, 5], voterCount: 3, totalVoterCount: 5 },
    ]);
    assert(gap(layout, [1, 2], [3, 4, 5]) > 2 * gap(layout, [3, 4, 5], [3, 4, 5]));
  });

  it("keeps the layout if a node is unreachable", () => {
    const [healthy, election] = [pictures.healthy!, pictures.election!];
    assert.deepEqual(layOutRing(election.nodes, 328), layOutRing(healthy.nodes, 328));
  });
});
