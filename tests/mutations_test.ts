/**
 * Checks that every mutation still applies to the source. scripts/mutations/mutate.ts runs them
 * against the simulator. One fast mutation also runs here, to test the tooling.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { catalogue } from "../scripts/mutations/catalogue.ts";
import { runMutant } from "../scripts/mutations/mutant.ts";
import { mutate, partsOf } from "../scripts/mutations/mutation.ts";

const root = fileURLToPath(new URL("..", import.meta.url));

describe("the catalogue of source mutations", () => {
  it("has at least 20 mutations, each with a unique name", () => {
    const names = new Set(catalogue.map(({ name }) => name));
    assert.equal(names.size, catalogue.length);
    assert.ok(names.size >= 20, `there are ${names.size}`);
  });

  for (const mutation of catalogue) {
    it(`has a search text for ${mutation.name} that matches the source exactly once`, () => {
      for (const part of partsOf(mutation)) {
        const text = readFileSync(`${root}/${part.file}`, "utf8");
        assert.notEqual(mutate(part, text), text);
      }
    });
  }

  it("has a sample mutation that the simulator detects when it is applied to a copy of the source", async () => {
    const mutation = catalogue.find(({ name }) => name === "session_ignored")!;
    const none = { first: 1, count: 0 };
    const results = await runMutant(root, mutation, {
      seeds: {
        clusters: none,
        releases: none,
        files: none,
        replay: none,
        hashEntries: none,
        revocations: none,
        deployments: none,
        hastyDeployments: none,
        sql: none,
        liveSql: none,
        sqlImport: none,
        sqlLeases: none,
        sqlDisks: none,
        sqlSpace: none,
        keysSpace: none,
        followerReads: none,
        billing: none,
        priorities: none,
        cores: { first: 1, count: 1_000 },
        decoders: none,
        disasters: none,
        health: none,
      },
      seconds: 0,
      inputs: 0,
      timeoutMs: 60_000,
      stopsAtFirst: true,
    });
    const isCaught = results.at(-1)?.fault?.includes("match rule");
    assert.ok(isCaught, `not detected in ${results.length} seeds`);
    assert.equal(results.findIndex(({ fault }) => fault !== null), results.length - 1);
  });

  it("cannot apply a mutation unless its search text occurs exactly once", () => {
    const mutation = { ...catalogue[0]!, find: "a" };
    assert.throws(() => mutate(mutation, "aa"), /occurs 2 times/);
    assert.throws(() => mutate(mutation, "b"), /occurs 0 times/);
  });
});
