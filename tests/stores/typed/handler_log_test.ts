import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineStateMachine } from "../../../mod.ts";
import { testStateMachine } from "../../../src/tools/testing/test_state_machine.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";
import { ShopWorld } from "../../tools/rehearsal/shop_world.ts";

describe("a stored getter", () => {
  it("is read once, and each handler warns once with the path", async (t) => {
    const paths: unknown[] = [];
    t.mock.method(console, "warn", (text: string) => paths.push(/state\.[^,]+/.exec(text)?.[0]));
    let reads = 0;
    const line = () => ({
      get total() {
        // The test runs each handler twice.
        return Math.ceil(++reads / 2);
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

describe("a TypeError in a handler", () => {
  it("reaches the logger, but not the result, even if the logger throws", async () => {
    const bug = new TypeError("Text of the engine");
    const shop = defineStateMachine({}).command("order", () => assert.fail(bug));
    const logged: unknown[] = [];
    const machine = shop();
    const world = await ShopWorld.opened({}, machine);
    toStore(machine).handlers!.logTo!((_, { reason, stack }) => {
      logged.push(reason, stack);
      throw new Error("The logger fails");
    });
    const error = await world.settle(shop.client(world.node(1).raft!).order().catch((e) => e));
    assert.deepEqual([error.code, error.message.includes(bug.message)], ["handler_failed", false]);
    assert.deepEqual(logged, [bug.message, bug.stack]);
  });
});
