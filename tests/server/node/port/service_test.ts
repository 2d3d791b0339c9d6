import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Port } from "../../../../src/server/node/port/port.ts";
import { silentLogger } from "../../../../src/core/observability/logger.ts";
import { PORT, TransportWorld } from "../../../core/transport/transport_world.ts";

describe("a port without TLS", () => {
  it("warns if other machines can reach it, unless insecure is set", async () => {
    const world = new TransportWorld("plain");
    const warningsOf = async (id: number, host: string, insecure: boolean): Promise<number> => {
      let count = 0;
      const logger = { ...silentLogger, warn: () => void (count += 1) };
      const port = new Port(world.boot(id), {
        nodeId: id,
        listen: { host, port: PORT },
        insecure,
        logger,
      });
      await world.settle(port.listen(() => assert.fail("nobody dials")));
      await world.settle(port.close());
      return count;
    };
    assert.equal(await warningsOf(1, "0.0.0.0", false), 1);
    assert.equal(await warningsOf(2, "0.0.0.0", true), 0);
    assert.equal(await warningsOf(3, "127.0.0.1", false), 0);
  });
});
