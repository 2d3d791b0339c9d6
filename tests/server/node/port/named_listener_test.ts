/** Tests listening on `localhost`, and on a host name that resolves to loopback. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ROUTE_CACHE_MS, ROUTE_RETRY_MS } from "../../../../src/base/limits.ts";
import {
  NamedListener,
  type OpenListener,
} from "../../../../src/server/node/port/named_listener.ts";
import { TransportWorld } from "../../../core/transport/transport_world.ts";
import { FakeMachine } from "./fake_machine.ts";

class NameWorld extends TransportWorld {
  readonly machine = new FakeMachine();
  /** Warnings and errors. */
  readonly logged: string[] = [];
  readonly #clock = this.boot(1).clock;

  constructor() {
    super("names");
  }

  get listening(): string[] {
    return [...this.machine.listening];
  }

  /** The listening addresses that other machines can reach. */
  get exposed(): string[] {
    return this.listening.filter((address) => !/^(?:127\.|\[::1\])/.test(address));
  }

  /** Listens as the node that advertises `own`. `nodes` holds the addresses of its peers. */
  async listen(
    host: string,
    { nodes = [], own = `${host}:7`, port = 7 }: { nodes?: string[]; own?: string; port?: number },
  ): Promise<NamedListener<OpenListener>> {
    const log = (message: string): void => void this.logged.push(message);
    const logger = { debug: () => {}, info: () => {}, warn: log, error: log };
    const { open, routes } = this.machine;
    const options = { open, routes, clock: this.#clock, logger };
    const listener = await NamedListener.open({ host, port }, options);
    const following = listener.follow({ own, all: () => [own, ...nodes] });
    await this.pass(ROUTE_RETRY_MS + 1);
    await following;
    return listener;
  }
}

describe("NamedListener", () => {
  it("binds both loopback addresses for localhost on one port, if both exist", async () => {
    const world = new NameWorld();
    const listener = await world.listen("localhost", { port: 0, nodes: ["n2:7"] });
    assert.deepEqual(world.listening, ["127.0.0.1:40000", "[::1]:40000"]);
    assert.equal(listener.address, "localhost:40000");
    await listener.close();
    world.machine.addresses = ["127.0.0.1"];
    await world.listen("localhost", {});
    assert.deepEqual([world.listening, world.exposed, world.logged], [["127.0.0.1:7"], [], []]);
  });

  it("binds neither loopback address if one is in use", async () => {
    const world = new NameWorld();
    world.machine.listening.add("[::1]:7");
    await assert.rejects(world.listen("localhost", {}), { code: "EADDRINUSE" });
    assert.deepEqual(world.listening, ["[::1]:7"]);
  });

  it("listens only on the interfaces that route to its peers", async () => {
    const world = new NameWorld();
    const listener = await world.listen("n1", { nodes: ["n2:7", "n3:7", "10.0.0.4:7"] });
    assert.deepEqual(world.listening, ["127.0.1.1:7", "10.0.0.1:7", "[fd00::1]:7"]);
    assert.deepEqual([world.exposed, world.logged], [["10.0.0.1:7", "[fd00::1]:7"], []]);
    await listener.close();
    await world.pass(2 * ROUTE_CACHE_MS);
    assert.deepEqual(world.listening, []);
  });

  it("binds only the loopback address if the listen host is explicitly loopback, another host is advertised, or all peers are local", async () => {
    const far = { nodes: ["n2:7"] };
    for (
      const [host, options] of [
        ["127.0.1.1", far],
        ["ip6-localhost", far],
        ["n1", { ...far, own: "proxy:7" }],
        ["n1", { nodes: ["n1:8", "localhost:9"] }],
      ] as const
    ) {
      const world = new NameWorld();
      await world.listen(host, { ...options, nodes: [...options.nodes] });
      assert.deepEqual([world.listening.length, world.exposed, world.logged], [1, [], []], host);
    }
  });

  it("binds only the address that routes to its peers, even if its host name has other external addresses", async () => {
    for (const nodes of [[], ["n2:7"]]) {
      const world = new NameWorld();
      world.machine.names["n1"] = ["127.0.1.1", "10.9.0.1"];
      await world.listen("n1", { nodes });
      assert.deepEqual(world.exposed, nodes.map(() => "10.0.0.1:7"));
    }
  });

  it("does not listen on this machine's public address in order to serve a peer that also has a private address", async () => {
    const exposed = async (addresses: string[]): Promise<string[]> => {
      const world = new NameWorld();
      world.machine.addresses = [...world.machine.addresses, "203.0.113.5"];
      world.machine.names["far"] = addresses;
      world.machine.routes.sourceFor = () => Promise.resolve("203.0.113.5");
      await world.listen("n1", { nodes: ["far:7"] });
      return world.exposed;
    };
    for (const own of ["10.8.0.2", "172.31.0.2", "192.168.1.2", "100.64.0.2", "fd12::2"]) {
      assert.deepEqual(await exposed([own, "198.51.100.2"]), [], own);
    }
    assert.deepEqual(await exposed(["172.32.0.2"]), ["203.0.113.5:7"]);
  });

  it("does not move to another interface if the route to a peer is down", async () => {
    const world = new NameWorld();
    await world.listen("n1", { nodes: ["n2:7"] });
    world.machine.routes.sourceFor = () => Promise.resolve("10.9.0.1");
    await world.pass(2 * ROUTE_CACHE_MS);
    assert.deepEqual(world.exposed, ["10.0.0.1:7"]);
  });

  it("does not listen on an address that is returned only by the resolver used for outgoing connections", async () => {
    const world = new NameWorld();
    world.machine.routes.lookUp = () => Promise.resolve(["::1", "10.0.0.1"]);
    await world.listen("ip6-localhost", {});
    assert.deepEqual(world.listening, ["[::1]:7"]);
  });

  it("waits for peer names, survives DNS failures and follows route changes", async () => {
    const world = new NameWorld();
    const { names } = world.machine;
    await world.listen("n1", { nodes: ["late:7"] });
    assert.match(world.logged.join(), /^Other machines cannot reach this node/);
    assert.deepEqual(world.exposed, []);
    names["late"] = ["10.0.0.5"];
    await world.pass(2 * ROUTE_RETRY_MS);
    delete names["late"];
    await world.pass(2 * ROUTE_CACHE_MS);
    assert.deepEqual(world.listening, ["127.0.1.1:7", "10.0.0.1:7"]);
    names["late"] = ["10.9.0.5"];
    await world.pass(2 * ROUTE_CACHE_MS);
    assert.deepEqual(world.listening, ["127.0.1.1:7", "10.9.0.1:7"]);
  });

  it("is not blocked by a DNS lookup that hangs", async () => {
    const world = new NameWorld();
    const { routes } = world.machine;
    const { lookUp } = routes;
    routes.lookUp = (host) => host === "n3" ? new Promise(() => {}) : lookUp(host);
    await world.listen("n1", { nodes: ["n3:7", "n2:7"] });
    assert.deepEqual(world.exposed, ["10.0.0.1:7"]);
  });

  it("logs an address in use once, and binds it when it becomes free", async () => {
    const world = new NameWorld();
    world.machine.listening.add("10.0.0.1:7");
    await world.listen("n1", { nodes: ["n2:7"] });
    await world.pass(2 * ROUTE_CACHE_MS);
    world.machine.listening.delete("10.0.0.1:7");
    await world.pass(2 * ROUTE_CACHE_MS);
    assert.deepEqual([world.logged.length, world.exposed], [1, ["10.0.0.1:7"]]);
  });
});
