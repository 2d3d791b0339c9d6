import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import {
  checkRuntimeVersion,
  IS_TESTED_BUN,
  supportedRange,
} from "../../src/adapters/supported_versions.ts";

const onNode = (node: string) => ({ process: { versions: { node } } });
const onDeno = (deno: string) => ({ Deno: { version: { deno } }, ...onNode("20.11.1") });
const onBun = (version: string) => ({ Bun: { version }, ...onNode("22.1.0") });
const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

describe("checkRuntimeVersion", () => {
  it("rejects older versions", () => {
    const unsupported = [
      ...["20.20.2", "24.4.0", "25.9.0", "26.0.0", "26.10.0"].map(onNode),
      ...["1.46.3", "2.6.2", "2.9.8"].map(onDeno),
      ...["1.2.0", "1.4.5"].map(onBun),
    ];
    for (const globals of unsupported) {
      const expected = { code: "invalid_request", applied: "no" };
      assert.throws(() => checkRuntimeVersion(globals), expected, JSON.stringify(globals));
    }
  });

  it("accepts the minimum versions, later versions and unknown runtimes", () => {
    const supported = [
      ...["26.15.1", "26.16.0", "100.0.0-nightly"].map(onNode),
      ...["2.9.9", "2.10.0", "3.0.0+abc"].map(onDeno),
      ...["1.5.0", "1.10.0-canary.1", "unknown"].map(onBun),
      {},
      globalThis,
    ];
    for (const globals of supported) assert.doesNotThrow(() => checkRuntimeVersion(globals));
  });

  it("uses the versions that package.json and the installation guide state", () => {
    assert.deepEqual(JSON.parse(read("package.json")).engines, {
      node: supportedRange("Node"),
      deno: supportedRange("Deno"),
      bun: supportedRange("Bun"),
    });
    const guide = read("docs/guides/install.md");
    for (const name of ["Node", "Deno", "Bun"] as const) {
      const row = guide.split("\n").find((line) => line.startsWith(`| ${name} `)) ?? "";
      for (const version of supportedRange(name).match(/[\d.]+/g)!) {
        assert.ok(row.includes(version), `${name} ${version}`);
      }
    }
  });
});

describe("IS_TESTED_BUN", () => {
  it("keeps the fast paths on with the pinned Bun, and only there", () => {
    assert.equal(IS_TESTED_BUN, "Bun" in globalThis);
  });
});
