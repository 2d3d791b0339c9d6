import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { visibleFields } from "../../../src/cli/flags/settings.ts";
import { startSettings } from "../../../src/cli/flags/start_settings.ts";
import { runLine } from "../run_line.ts";

async function help(topic: string): Promise<string> {
  return (await runLine(["help", ...topic.split(" ")])).output;
}

describe("the flags of raft start", () => {
  it("are each listed once after the ten common ones, with --config first", async () => {
    const page = await help("start");
    const listed = Array.from(page.matchAll(/^ {2}--([\w-]+)/gm), ([, flag]) => flag).slice(10);
    assert.equal(listed[0], "config");
    for (const { flag } of visibleFields(startSettings)) {
      assert.equal(listed.filter((other) => other === flag).length, 1, flag);
    }
  });

  it("are grouped by topic in help and in the man page", async () => {
    assert.match(await help("start"), /^Backup and restore\n {2}--backup /m);
    assert.match(
      (await runLine("man")).output,
      /^\.I "Backup and restore"\n\.TP\n\.B \\-\\-backup /m,
    );
  });
});

describe("a comparison of similar commands", () => {
  const families = [
    { topics: ["leave", "drain", "member remove", "member demote"], named: [] },
    {
      topics: ["backup", "snapshot", "export", "backup run", "snapshot save"],
      named: ["backup run", "snapshot save", "export"],
    },
  ];

  it("appears in the help page of each command that it compares", async () => {
    for (const { topics, named } of families) {
      for (const topic of topics) {
        const table = (await help(topic)).split("Which command do I use?")[1] ?? "";
        for (const name of named.length > 0 ? named : topics) {
          assert.ok(table.includes(`\n  raft ${name}`), `${name} in the help of ${topic}`);
        }
      }
    }
    assert.equal((await help("member add")).includes("Which command do I use?"), false);
  });

  it("is in the man page", async () => {
    assert.match((await runLine("man")).output, /WHICH COMMAND DO I USE[^]*^\.B raft drain/m);
  });
});
