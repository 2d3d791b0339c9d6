import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { CommandContext } from "../../../src/cli/command.ts";
import { withProgress } from "../../../src/cli/output/progress_bar.ts";
import { FakeHost } from "../fake_host.ts";

describe("withProgress", () => {
  it("estimates the remaining time from the rate of the current phase", async () => {
    const host = new FakeHost();
    let nowMs = 0;
    host.nowMs = () => nowMs;
    host.standardError.isTerminal = true;
    const globals = { quiet: false } as CommandContext["globals"];
    await withProgress({ host, globals }, "reading", async (progress) => {
      progress(100, 1_000);
      nowMs += 2_000;
      progress(200, 1_000);
      progress(0, 500, "writing");
      nowMs += 4_000;
      progress(400, 500, "writing");
    });
    assert.match(host.standardError.text, /reading.* 200B .* 16s .*writing.* 400B .* 1s /s);
  });
});
