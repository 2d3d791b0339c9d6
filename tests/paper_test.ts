/** Every test that paper.ts names for a rule is there. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { paper } from "./paper.ts";

/** How many tests there are that a row of the table could mean. */
function countTests(test: string): number {
  const [file = "", words = ""] = test.split(": ");
  const isStory = file.endsWith(".txt");
  const folder = file.includes("/") ? "" : "consensus/";
  const url = new URL(isStory ? `testdata/${file}` : `${folder}${file}_test.ts`, import.meta.url);
  if (!existsSync(url)) return 0;
  if (isStory) return 1;
  const names = [...readFileSync(url, "utf8").matchAll(/\bit\(\s*(["`])(.*?)\1/g)];
  return names.filter(([, , name]) => name!.includes(words)).length;
}

describe("the rules of the paper", () => {
  it("each name one test that is there", () => {
    const rows = Object.values(paper).flatMap((rules) => Object.values(rules));
    assert.deepEqual(rows.filter((test) => countTests(test) !== 1), []);
  });
});
