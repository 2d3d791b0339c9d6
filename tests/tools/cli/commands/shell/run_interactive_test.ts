import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { CommandContext } from "../../../../../src/tools/cli/command.ts";
import { runInteractive } from "../../../../../src/tools/cli/commands/shell/run_interactive.ts";
import type { LineEditorOptions } from "../../../../../src/base/runtime/process.ts";
import { FakeHost } from "../../fake_host.ts";

describe("runInteractive", () => {
  it("exits if the terminal is closed", async () => {
    const host = new FakeHost();
    let isClosed = false;
    const terminal = {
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
