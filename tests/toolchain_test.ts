/** Checks that Deno, Bun and Node run `node:test` files alike. All other tests rely on this. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";

describe("toolchain", () => {
  const events: string[] = [];

  before(() => {
    events.push("before");
  });

  after(() => {
    assert.deepEqual(events, ["before", "sync", "async"]);
  });

  it("runs a synchronous test after the before hook", () => {
    assert.deepEqual(events, ["before"]);
    events.push("sync");
  });

  it("runs asynchronous tests in the order of the file", async () => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    events.push("async");
  });
});
