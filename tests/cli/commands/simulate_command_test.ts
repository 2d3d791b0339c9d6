import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { seedsOf } from "../../kit/slice.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";

/** A small cluster is enough, because these tests cover the command and not the simulation. */
const SMALL = ["--nodes", "3", "--clients", "1"];

describe("raft simulate", () => {
  it("runs several seeds and summarizes the results", async () => {
    const words = ["simulate", "--seed", "1", "--seeds", "2", "--for", "1s", "-o", "json"];
    const { exit, output, errors } = await runLine([...words, ...SMALL]);
    assert.equal(exit, 0);
    const document = JSON.parse(output);
    assert.equal(document.ok, true);
    assert.equal(document.seeds, 2);
    assert.deepEqual(document.violations, []);
    assert.deepEqual(document.results.map(({ seed }: { seed: number }) => seed), [1, 2]);
    assert.equal(errors, "", "progress is shown only on a terminal");
  });

  it("produces the same trace twice for the same seed, and a different trace with other --clients and --faults values", async () => {
    const words = ["simulate", "--seed", "5", "--for", "3s", "--nodes", "3", "-o", "json"];
    const restricted = [...words, "--clients", "1", "--faults", "1-2"];
    const hashes = [];
    for (const line of [words, words, restricted]) {
      hashes.push(JSON.parse((await runLine(line)).output).results[0].traceHash);
    }
    assert.equal(hashes[0], hashes[1]);
    assert.notEqual(hashes[0], hashes[2]);
  });

  it("traces a single seed to a file, which it overwrites", async () => {
    using folder = temporaryFolder();
    const path = join(folder.path, "trace.ndjson");
    const line = ["simulate", "--seed", "1", "--for", "1s", ...SMALL, "--trace", path];
    const traces = [];
    for (let time = 0; time < 2; time += 1) {
      assert.equal((await runLine(line)).exit, 0);
      traces.push(readFileSync(path, "utf8"));
    }
    assert.equal(traces[0], traces[1]);
    const [first] = traces[0]!.split("\n");
    assert.equal(JSON.parse(first!).event.name, "InitState");
    const several = await runLine([...line, "--seeds", "2"]);
    assert.equal(several.exit, 2);
    assert.match(several.errors, /Cannot trace 2 seeds into one file/);
  });

  for (const seed of seedsOf({ whole: 1, slice: 0 })) {
    it("simulates a deployment with --deployments, and prints the scenario that the seed selected", async () => {
      const line = ["simulate", "--deployments", "--hasty", "--seed", String(seed)];
      const { exit, output } = await runLine(line);
      assert.equal(exit, 0);
      assert.match(output, /voters are replaced, without waiting[^]*no violations/);
    });
  }

  it("rejects --hasty without --deployments, and rejects --for together with --deployments", async () => {
    for (const flags of [["--hasty"], ["--deployments", "--for", "1s"]]) {
      const { exit, errors } = await runLine(["simulate", ...flags]);
      assert.equal(exit, 2);
      assert.match(errors, /Cannot use --(hasty without|for with) --deployments/);
    }
  });

  it("shows progress on a terminal", async () => {
    const host = new FakeHost();
    host.standardError.isTerminal = true;
    const { errors } = await runLine(["simulate", "--seed", "1", "--for", "1s", ...SMALL], {
      host,
    });
    assert.match(errors, /seed 1: ok/);
  });

  it("rejects invalid values for --faults and --kinds", async () => {
    const { exit, errors } = await runLine("simulate --faults 3-1");
    assert.equal(exit, 2);
    assert.match(errors, /Cannot use "3-1" as a list of fault numbers/);
    const unknown = await runLine("simulate --kinds kill,locusts");
    assert.equal(unknown.exit, 2);
    assert.match(unknown.errors, /Unknown kind of fault "locusts"/);
  });
});
