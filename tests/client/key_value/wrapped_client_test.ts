/** Programs wrap a client, for example to add tracing or retries. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import { ShutdownError } from "../../../src/base/errors.ts";

describe("KeyValueClient on a wrapped client", () => {
  it("calls only propose and query on the wrapper", async () => {
    const client = new RaftClient({ endpoints: ["127.0.0.1:1"] });
    client.close();
    const own = { propose: client.propose.bind(client), query: client.query.bind(client) };
    const derived = Object.assign(Object.create(client), own);
    const proxy = new Proxy(client, {
      get: (target, name) => Reflect.get(name in own ? own : target, name),
    });
    for (const wrapped of [derived, proxy]) {
      await assert.rejects(new KeyValueClient(wrapped).put("a", "b"), ShutdownError);
      await assert.rejects(new KeyValueClient(wrapped).getItem("a"), ShutdownError);
    }
  });
});
