import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { RELEASES } from "./release_messages.ts";
import { ShapeReader } from "./shape_reader.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const current = new ShapeReader(ROOT);

const nameOf = (part: string): string => part.replace(/\?$/, "");

function incompatibilitiesOf(line: string): string[] {
  const [path = "", list = ""] = line.split(": ");
  const released = list.split(" ");
  const parts = current.partsAt(path.split(" "));
  const removed = released.filter((part) => !parts.map(nameOf).includes(nameOf(part)));
  const required = parts.filter((part) => !part.endsWith("?") && !released.includes(part));
  return [
    ...removed.map((part) => `${path}: ${part} was removed`),
    ...required.map((part) => `${path}: ${part} must be optional`),
  ];
}

describe("the shapes that copies of the library share", () => {
  it("are listed for every symbol in the source", () => {
    const symbols = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
      .filter((path) => /\.tsx?$/.test(path))
      .map((path) => readFileSync(join(ROOT, "src", path), "utf8"))
      .flatMap((text) => text.match(/(?<=Symbol\.for\(\s*")raft\.[^"]+/g) ?? []);
    assert.deepEqual(new Set(symbols), new Set(current.partsAt([])));
  });

  for (const release of readdirSync(RELEASES)) {
    const file = new URL(`${release}/shapes.txt`, RELEASES);
    // The stored shapes begin with release 0.7.0.
    if (!existsSync(file)) continue;
    it(`fit those of release ${release}`, () => {
      const lines = readFileSync(file, "utf8").trim().split(/\r?\n/);
      assert.deepEqual(lines.flatMap(incompatibilitiesOf), []);
    });
  }
});
