import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeCluster } from "../fake_cluster.ts";
import { runLine } from "../run_line.ts";

describe("raft access", () => {
  it("adds, lists and removes rules; removing the last one needs --force", async () => {
    const cluster = new FakeCluster();
    const run = async (...words: string[]): Promise<string> => {
      const { exit, output, errors } = await runLine(["access", ...words], { cluster });
      return `${exit}: ${output}${errors}`;
    };
    assert.match(await run("ls"), /^0: there are no access rules/);
    assert.match(await run("allow", "web", "read", "web/"), /access control is now on/);
    assert.equal(await run("allow", "web", "write", "web/"), "0: web  write  web/\n");
    assert.equal(await run("allow", "*", "read", ""), '0: web  write  web/\n*    read  ""\n');
    const listed = JSON.parse((await run("ls", "-o", "json")).slice(3));
    assert.deepEqual(listed.rules, [
      { name: "web", may: "write", prefix: "web/" },
      { name: "*", may: "read", prefix: "" },
    ]);
    assert.match(await run("forbid", "web", "we"), /^3: .*no matching access rule for "web"/);
    assert.equal(await run("forbid", "web"), '0: *  read  ""\n');
    assert.match(await run("forbid", "*"), /^10: .*the last access rule was not removed/);
    assert.match(await run("forbid", "*", "--force"), /^0: there are no access rules/);
  });
});
