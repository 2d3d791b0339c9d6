/** Tests the `raft doctor` checks of host names that resolve to loopback. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinAddress } from "../../../../src/base/address.ts";
import { checkHostNames } from "../../../../src/cli/commands/doctor/name_checks.ts";
import {
  type ByteStream,
  type Network,
  NetworkError,
} from "../../../../src/base/runtime/runtime.ts";
import { FakeMachine } from "../../../server/node/port/fake_machine.ts";
import { TransportWorld } from "../../../core/transport/transport_world.ts";

/** Returns the checks of `nodes` as lines. Only the addresses in `open` accept connections. */
async function examine(nodes: readonly string[], open: readonly string[]): Promise<string> {
  const stream = { start: () => {}, close: () => {} } as unknown as ByteStream;
  const network: Network = {
    routes: new FakeMachine().routes,
    listen: () => assert.fail("doctor listens"),
    connect: (at) =>
      open.includes(joinAddress(at))
        ? Promise.resolve(stream)
        : Promise.reject(new NetworkError("ECONNREFUSED", "refused")),
  };
  const { clock } = new TransportWorld("names").boot(1);
  const checks = await checkHostNames({ network, clock }, nodes);
  return checks.map(({ status, name, message }) => `${status} ${name}: ${message}`).join("\n");
}

describe("checkHostNames", () => {
  it("checks that peers can reach a node whose name resolves to loopback", async () => {
    const nodes = ["n1:7", "n2:7"];
    assert.match(
      await examine(nodes, ["127.0.1.1:7"]),
      /^problem own name: n1 .*nothing listens on 10\.0\.0\.1:7,/,
    );
    assert.match(await examine(nodes, ["127.0.1.1:7", "10.0.0.1:7"]), /^ok own name: /);
    assert.match(await examine(["n1:7", "late:7"], []), /^warning own name: .*no route to late/);
    assert.match(await examine(["n1:7"], []), /^warning own name: .*no other machine can join/);
    assert.equal(await examine(["n2:7", "n3:7"], []), "");
  });

  it("warns if a node listens on ::1 but not on 127.0.0.1", async () => {
    assert.match(await examine(["127.0.0.1:7"], ["[::1]:7"]), /^warning localhost: .*\[::1\]:7$/);
    assert.match(await examine(["localhost:7"], ["[::1]:7"]), /^warning localhost: .*::1 only/);
    assert.match(await examine(["localhost:7"], ["[::1]:7", "127.0.0.1:7"]), /^ok localhost/);
    assert.equal(await examine(["127.0.0.1:7"], ["127.0.0.1:7"]), "");
  });
});
