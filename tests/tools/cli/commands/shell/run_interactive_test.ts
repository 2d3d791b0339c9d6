import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { CommandContext } from "../../../../../src/tools/cli/command.ts";
import {
  openCommandLoop,
  runInteractive,
} from "../../../../../src/tools/cli/commands/shell/run_interactive.ts";
import type { LineEditorOptions } from "../../../../../src/base/runtime/process.ts";
import { openSystemLinePipe } from "../../../../../src/base/runtime/shared/line_editor.ts";
import { FakeHost } from "../../fake_host.ts";

describe("openCommandLoop", () => {
  it("passes the arguments of each line through unchanged and in order", async () => {
    const seen: (readonly string[])[] = [];
    const loop = openCommandLoop(openSystemLinePipe(), (words) => {
      seen.push(words);
      return Promise.resolve();
    });
    const lines = [
      ["put", "a/b:c", "two words"],
      ["help", "get"],
      // Arguments that look like numbers must remain strings.
      ["put", "007", "1e3"],
      ["0x10", "-0", "1_000", "Infinity", "true"],
      ["put", "clé", "日本 🚀", "", "@file", '"', "'"],
      ["put", "big", "x".repeat(100_000)],
    ];
    for (const words of lines) await loop.run(words);
    loop.close();
    assert.deepEqual(seen, lines);
  });
});

describe("runInteractive", () => {
  it("exits if the terminal is closed", async () => {
    const host = new FakeHost();
    let isClosed = false;
    const terminal = {
      openLinePipe: () => Promise.resolve(openSystemLinePipe()),
      openLineEditor: ({ onClose }: LineEditorOptions) => {
        const close = (): void => {
          isClosed = true;
          onClose();
        };
        return Promise.resolve({ close, prompt: () => host.unread.forEach((gone) => gone()) });
      },
    };
    const context = { host: Object.assign(host, terminal), style: { cyan: String }, info() {} };
    await runInteractive(context as unknown as CommandContext, { greeting: [] });
    assert.ok(isClosed);
    assert.equal(host.unread.size, 0);
  });
});
