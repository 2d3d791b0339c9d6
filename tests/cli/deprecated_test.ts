/** Settings of the previous release's manual that still work, but that the help no longer shows. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeHost } from "./fake_host.ts";
import { runLine } from "./run_line.ts";

it("--sql-quoted-strings accepts guard, but its help and its error do not list it", async () => {
  const check = (value: string) => {
    const host = new FakeHost();
    host.files.set("raft.json", JSON.stringify({ sqlQuotedStrings: value }));
    return runLine("config check raft.json", { host });
  };
  const [accepted, refused] = [await check("guard"), await check("other")];
  assert.deepEqual([accepted.exit, refused.exit], [0, 2]);
  const help = await runLine(["help", "start"]);
  assert.match(help.output, /--sql-quoted-strings/);
  assert.doesNotMatch(help.output + refused.errors, /\bguard\b/);
});
