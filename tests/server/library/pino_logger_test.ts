import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Raft } from "../../../src/server/library/raft.ts";
import { RaftPort } from "../../../src/server/library/raft_port.ts";
import { PORT, TransportWorld } from "../../core/transport/transport_world.ts";

/** Like a child logger of pino, it inherits pino's mark, and reads only its first argument's fields. */
function pinoLike() {
  const events: unknown[] = [];
  const write = (first: unknown): void => void events.push(Object(first).event);
  const parent = { [Symbol.for("pino.serializers")]: {} };
  const methods = { debug: write, info: write, warn: write, error: write };
  return { events, logger: Object.assign(Object.create(parent), methods) };
}

const NODE = { dataPath: "data", formation: { kind: "bootstrap" } } as const;

describe("a logger of pino", () => {
  for (const owner of ["node", "port"]) {
    it(`receives the fields of every line, as the option of a ${owner}`, async () => {
      const world = new TransportWorld("pino");
      const { events, logger } = pinoLike();
      const own = {
        runtime: world.boot(1),
        nodeId: 1,
        listen: `node-1:${PORT}`,
        insecure: true,
        logger,
      };
      const options = owner === "node" ? own : { port: await world.settle(RaftPort.open(own)) };
      const raft = await world.settle(Raft.start({ ...NODE, ...options }));
      await world.settle(raft.ready("leader"));
      await world.settle(raft.stop());
      assert.notDeepEqual(events, []);
      assert.ok(!events.includes(undefined), events.join());
    });
  }
});
