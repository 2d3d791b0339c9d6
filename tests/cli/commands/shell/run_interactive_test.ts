import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LineEditorOptions } from "../../../../src/base/runtime/process.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine } from "../../run_line.ts";

describe("runInteractive", () => {
  it("names the cluster in its prompt, and exits if the terminal is closed", async () => {
    const host = new FakeHost();
    let isClosed = false;
    const terminal = {
      openLineEditor: ({ onClose, prompt }: LineEditorOptions) => {
        assert.equal(prompt, "(test) raft> ");
        const close = (): void => {
          isClosed = true;
          onClose();
        };
        return Promise.resolve({ close, prompt: () => host.unread.forEach((gone) => gone()) });
      },
    };
    host.standardInput.isTerminal = true;
    assert.equal((await runLine("shell", { host: Object.assign(host, terminal) })).exit, 0);
    assert.ok(isClosed);
    assert.equal(host.unread.size, 0);
  });
});
