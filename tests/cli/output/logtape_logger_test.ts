import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LOG_CHARACTERS_WAITING_MAX } from "../../../src/base/limits.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { createLogtapeLogger, LogOutput } from "../../../src/cli/output/logtape_logger.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";

type Options = Parameters<typeof createLogtapeLogger>[0];

function recordingLogger(options: Pick<Options, "level" | "format"> & Partial<Options>) {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  return { lines, logger: createLogtapeLogger({ isColored: false, write, ...options }) };
}

describe("createLogtapeLogger", () => {
  it("writes text with the fields after the message", () => {
    const { logger, lines } = recordingLogger({ level: "info", format: "text" });
    logger.info("Connected", { peer: 2, address: "a:1", reason: "two words", list: [1, 2] });
    logger.warn("Slow", { event: "slow" });
    assert.match(
      lines[0] ?? "",
      /^[\d:.]{12} INFO {2}Connected {2}peer=2 address=a:1 reason="two words" list=\[1,2\]\n$/,
    );
    assert.match(lines[1] ?? "", /^[\d:.]{12} WARN {2}Slow\n$/);
  });

  it("escapes the control characters in the fields of a text line", () => {
    const { logger, lines } = recordingLogger({ level: "info", format: "text" });
    logger.warn("Slow", { address: "\x1b[2J", statement: "SELECT \x9b2J" });
    assert.ok(lines[0]!.endsWith('address="\\u001b[2J" statement="SELECT \\u009b2J"\n'), lines[0]);
  });

  it("writes one JSON object per line", () => {
    const { logger, lines } = recordingLogger({ level: "debug", format: "json", isColored: true });
    logger.error("Braces {are} text", { reason: new Error("broken\nline"), peer: 3 });
    assert.equal(lines.length, 1);
    assert.equal(lines[0]?.indexOf("\n"), (lines[0]?.length ?? 0) - 1);
    const { time, ...line } = JSON.parse(lines[0] ?? "");
    assert.ok(Date.parse(time) > 0);
    assert.deepEqual(line, {
      level: "error",
      message: "Braces {are} text",
      reason: "broken\nline",
      peer: 3,
    });
  });

  it("keeps the record's own time, level and message if fields have these names", () => {
    const { logger, lines } = recordingLogger({ level: "info", format: "json" });
    logger.warn("Own", { time: "then", level: 3, message: "other" });
    const { time, ...line } = JSON.parse(lines[0] ?? "");
    assert.ok(Date.parse(time) > 0);
    assert.deepEqual(line, {
      level: "warn",
      message: "Own",
      "fields.time": "then",
      "fields.level": 3,
      "fields.message": "other",
    });
  });

  it("drops messages below the current level, which can be changed", () => {
    const { logger, lines } = recordingLogger({ level: "warn", format: "text" });
    logger.info("one");
    logger.setLevel("debug");
    logger.debug("two");
    logger.setLevel("error");
    logger.warn("three");
    assert.deepEqual(lines.map((line) => line.trim().split(" ").at(-1)), ["two"]);
  });
});

describe("silentLogger", () => {
  it("accepts a message without throwing", () => {
    silentLogger.error("nobody hears this", { peer: 1 });
  });
});

it("LogOutput drops lines while the output is blocked, and reports the count", async () => {
  const written: string[] = [];
  const takers: (() => void)[] = [];
  const lost: number[] = [];
  const output = new LogOutput({
    write: (line) => {
      written.push(line);
      return new Promise((resolve) => takers.push(resolve));
    },
    onLinesDropped: (count) => {
      lost.push(count);
      output.write("some are missing");
    },
  });
  const half = "x".repeat(LOG_CHARACTERS_WAITING_MAX / 2);
  for (const line of [half, half, "a", "b", "c"]) output.write(line);
  assert.deepEqual(written, [half, half]);

  takers.shift()?.();
  await drainMicrotasks();
  output.write("d");
  assert.deepEqual([written.length, lost], [2, []], "the loss must be reported first");

  takers.shift()?.();
  await new Promise((resolve) => setImmediate(resolve));
  output.write("e");
  assert.deepEqual(lost, [4]);
  assert.deepEqual(written.slice(2), ["some are missing", "e"]);
});
