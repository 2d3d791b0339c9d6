import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineStateMachine } from "../../../mod.ts";
import { testStateMachine } from "../../../src/tools/testing/test_state_machine.ts";

describe("a stored getter", () => {
  it("is read once, and each handler warns once with the path", async (t) => {
    const paths: unknown[] = [];
    t.mock.method(console, "warn", (text: string) => paths.push(/state\.[^,]+/.exec(text)?.[0]));
    let reads = 0;
    const line = () => ({
      get total() {
        return ++reads;
      },
    });
    const shop = defineStateMachine({ lines: [] as { total: number }[] })
      .command("order", ({ lines }) => lines.push(line()));
    const test = testStateMachine(shop);
    await test.client.order();
    await test.restart();
    await test.client.order();
    const next = await test.deploy(shop.version(2, (state) => ({ ...state, fee: line() })));
    assert.deepEqual(next.state, { lines: [{ total: 1 }, { total: 2 }], fee: { total: 3 } });
    assert.deepEqual(paths, ["state.lines[0].total", "state.fee.total"]);
  });
});
