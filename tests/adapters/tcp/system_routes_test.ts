/** Uses the real machine's routes, but only those that every machine has. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { systemRoutes } from "../../../src/adapters/tcp/system_routes.ts";

describe("systemRoutes", () => {
  const routes = systemRoutes(() => Promise.resolve(["::1"]));

  it("resolves localhost to both loopback addresses, ignoring the system", async () => {
    assert.deepEqual(await routes.lookUp("LocalHost"), ["127.0.0.1", "::1"]);
  });

  it("finds the source address for a destination", async () => {
    assert.equal(await routes.sourceFor("127.0.0.1"), "127.0.0.1");
  });
});
