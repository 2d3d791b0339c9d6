import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";
import { createBunLookUp } from "../../../src/adapters/bun/bun_look_up.ts";
import type { LookUp } from "../../../src/adapters/tcp/system_look_up.ts";
import { runningRuntime } from "../real_harness.ts";

/** Looks up a, b, a and c at once. Returns how many lookups ran in parallel, and their names. */
async function lookUpTogether(): Promise<[number, string[]]> {
  const asked: string[] = [];
  let running = 0;
  let runningMax = 0;
  const lookUp = createBunLookUp(async (host) => {
    asked.push(host);
    runningMax = Math.max(runningMax, running += 1);
    await Promise.resolve();
    running -= 1;
    return [host];
  });
  const hosts = ["a", "b", "a", "c"];
  assert.deepEqual((await Promise.all(hosts.map(lookUp))).flat(), hosts);
  return [runningMax, asked];
}

describe("createBunLookUp", () => {
  const skip = (runningRuntime !== "bun" || process.platform !== "linux") &&
    "only for Bun on Linux";

  it("runs lookups in parallel", async () => {
    assert.deepEqual(await lookUpTogether(), [3, ["a", "b", "c"]]);
  });

  it("prefers the system resolver to Bun's caching resolver", async () => {
    const lookUp = createBunLookUp(async () => ["10.0.0.1"]);
    assert.deepEqual(await lookUp("localhost"), ["10.0.0.1"]);
  });

  it("uses Bun's resolver if the system resolver hangs", { skip }, async () => {
    const hang: LookUp = () => new Promise(() => {});
    assert.ok((await createBunLookUp(hang)("localhost")).includes("127.0.0.1"));
  });

  it("the installed Bun release runs DNS lookups on dedicated threads", { skip }, () => {
    const program = `require("node:dns").lookup("localhost", () => {
      const fs = require("node:fs");
      for (const id of fs.readdirSync("/proc/self/task")) {
        console.log(fs.readFileSync("/proc/self/task/" + id + "/comm", "utf8"));
      }
    })`;
    const { stdout } = spawnSync(process.execPath, ["-e", program], { encoding: "utf8" });
    assert.match(stdout, /^Bun DNS/m);
  });
});
