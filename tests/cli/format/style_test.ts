import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errorDocument, formatErrorText } from "../../../src/cli/errors/error_report.ts";
import { ExitCode } from "../../../src/cli/errors/exit_codes.ts";
import {
  createStyle,
  labeledLines,
  wrapCommand,
  wrapMessage,
  wrapText,
} from "../../../src/cli/format/style.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

describe("wrapText", () => {
  it("breaks between words and accounts for columns already used", () => {
    const text = "one two three four";
    assert.equal(wrapText(text, { width: 18, indent: 2 }), text);
    assert.equal(wrapText(text, { width: 17, indent: 2 }), "one two three\n  four");
    assert.equal(wrapText(text, { width: 17, used: 5, indent: 5 }), "one two\n     three four");
  });

  it("does not treat an apostrophe as a quote", () => {
    assert.equal(
      wrapText("a node's or a peer's", { width: 10, indent: 0 }),
      "a node's\nor a\npeer's",
    );
  });

  it("does not split a word that is longer than a line", () => {
    const address = "a".repeat(30);
    assert.equal(wrapText(`see ${address} now`, { width: 20, indent: 0 }), `see\n${address}\nnow`);
  });
});

describe("wrapCommand", () => {
  it("continues lines with a backslash and does not split quoted words", () => {
    assert.equal(
      wrapCommand("raft put 'a key' 'a value' --if-absent", { width: 22, indent: 2 }),
      "raft put 'a key' \\\n    'a value' \\\n    --if-absent",
    );
  });
});

describe("wrapMessage", () => {
  it("wraps a shell command that follows a colon with backslash continuations, and wraps other text with plain line breaks", () => {
    assert.equal(
      wrapMessage("create it: raft put 'job2' VALUE", { width: 24, indent: 0 }),
      "create it: raft put \\\n  'job2' VALUE",
    );
    assert.equal(
      wrapMessage("raft status shows who leads", { width: 20, indent: 0 }),
      "raft status shows\nwho leads",
    );
    assert.equal(
      wrapMessage("as root: chown -R 7:7 '/srv/a b'", { width: 24, indent: 0 }),
      "as root: chown -R 7:7 \\\n  '/srv/a b'",
    );
  });
});

describe("a command on a narrow terminal", () => {
  it("wraps its help and its notes", async () => {
    const host = new FakeHost();
    for (const output of [host.standardOutput, host.standardError]) {
      output.isTerminal = true;
      output.columns = 50;
    }
    host.environment = { NO_COLOR: "1" };
    await runLine("help leader", { host });
    const help = host.standardOutput.lines;
    await runLine("member add 4 127.0.0.1:7268", { host });
    const { standardError } = host;
    assert.match(
      standardError.text,
      /next, run this on the new node's machine:\n {2}raft start --id 4 .*\\\n/,
    );
    const wide = [...help, ...standardError.lines].filter((line) =>
      line.length > 50 && line.trim().includes(" ")
    );
    assert.deepEqual(wide, []);
  });

  it("wraps the sentences of its result, but not tables", async () => {
    const host = new FakeHost();
    Object.assign(host.standardOutput, { isTerminal: true, columns: 50 });
    await runLine("member replace 3 4 127.0.0.1:7268", { host });
    assert.deepEqual(host.standardOutput.lines, [
      "node 3 is no longer a member; node 4 at",
      "  127.0.0.1:7268 is now a learner, and becomes a",
      "  voter once it has caught up",
    ]);
    await runLine("status", { host });
    assert.match(host.standardOutput.text, /^ID {2}ADDRESS .{50,}VERSION$/m);
  });
});

describe("labeledLines", () => {
  it("aligns wrapped text with its column", () => {
    const text = labeledLines([["node", "a bb ccc dddd eeeee"]], createStyle(false, 20));
    assert.equal(text, "node      a bb ccc\n          dddd eeeee");
  });
});

describe("formatErrorText", () => {
  const report = {
    exit: ExitCode.refused,
    code: "refused",
    applied: "no" as const,
    message: "the quorum would be lost: nothing was changed",
    why: ["of the 2 voters afterwards 1 would be up, and 2 are needed; down: node 2"],
    fix: ["do it all the same: raft member remove 4 --force --endpoints 127.0.0.1:7238"],
    retryable: false,
  };

  it("wraps to the width of the terminal", () => {
    for (const width of [40, 66, 80, 100]) {
      const lines = formatErrorText(report, createStyle(false, width)).split("\n");
      assert.deepEqual(lines.filter((line) => line.length > width), [], `${width} columns`);
    }
  });

  it("does not wrap without a terminal or in JSON", () => {
    const text = formatErrorText(report, createStyle(false));
    assert.equal(text.split("\n").length, 4);
    assert.deepEqual(errorDocument(report).error["fix"], report.fix);
  });
});
