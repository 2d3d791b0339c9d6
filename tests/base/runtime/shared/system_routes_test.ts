/** Uses the real machine's routes, but only those that every machine has. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { systemRoutes } from "../../../../src/base/runtime/shared/system_routes.ts";

describe("systemRoutes", () => {
  const routes = systemRoutes(() => Promise.resolve(["::1"]));

  it("knows both loopbacks for localhost, whatever the system says", async () => {
    assert.deepEqual(await routes.lookUp("LocalHost"), ["127.0.0.1", "::1"]);
  });

  it("finds the address from which another one is reached", async () => {
    assert.equal(await routes.sourceFor("127.0.0.1"), "127.0.0.1");
  });
});
