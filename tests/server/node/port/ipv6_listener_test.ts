import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Raft, type Runtime } from "../../../../mod.ts";
import { runAutopilot } from "../../../../src/server/autopilot/autopilot.ts";
import { createDiscovery } from "../../../../src/server/autopilot/discovery.ts";
import { ROUTE_CACHE_MS, ROUTE_RETRY_MS } from "../../../../src/base/limits.ts";
import { Ipv6Listener } from "../../../../src/server/node/port/ipv6_listener.ts";
import { declarationOf } from "../../../../src/server/node/options/derived_options.ts";
import { WaitingWorld } from "../../../kit/waiting_world.ts";
import { FakeMachine } from "./fake_machine.ts";

class Ipv6World extends WaitingWorld {
  readonly machine = new FakeMachine();
  readonly logged: string[] = [];
  readonly #log = (message: string): void => void this.logged.push(message);
  readonly listener = new Ipv6Listener({
    open: this.machine.open,
    routes: this.machine.routes,
    clock: this.world.addMachine("host").boot().clock,
    logger: { debug: () => {}, info: () => {}, warn: this.#log, error: this.#log },
    port: 7,
  });

  constructor() {
    super("ipv6");
    this.listener.advertise("own:7");
  }

  /** Points the advertised name at these addresses, and returns the resulting listeners. */
  async resolveTo(addresses: readonly string[] | null): Promise<string[]> {
    if (addresses === null) delete this.machine.names["own"];
    else this.machine.names["own"] = addresses;
    await this.pass(ROUTE_CACHE_MS + ROUTE_RETRY_MS);
    return [...this.machine.listening];
  }
}

describe("Ipv6Listener", () => {
  it("listens on this machine's addresses of an IPv6-only name, until it is closed", async () => {
    const world = new Ipv6World();
    assert.deepEqual(await world.resolveTo(["fd00::9", "fd00::1"]), ["[fd00::1]:7"]);
    assert.deepEqual(world.logged, []);
    await world.listener.close();
    assert.deepEqual(await world.resolveTo(["fd00::1"]), []);
  });

  it("opens no IPv6 listener if the host name also resolves to an IPv4 address", async () => {
    assert.deepEqual(await new Ipv6World().resolveTo(["fd00::1", "10.0.0.1"]), []);
  });

  it("keeps listening during a DNS outage, and follows a new address", async () => {
    const world = new Ipv6World();
    await world.resolveTo(["fd00::1"]);
    assert.deepEqual(await world.resolveTo(null), ["[fd00::1]:7"]);
    world.machine.addresses.push("fd00::2");
    assert.deepEqual(await world.resolveTo(["fd00::2"]), ["[fd00::2]:7"]);
  });

  it("logs a port that is in use once, and retries", async () => {
    const world = new Ipv6World();
    world.machine.listening.add("[fd00::1]:7");
    await world.resolveTo(["fd00::1"]);
    assert.equal(world.logged.length, 1);
    world.machine.listening.clear();
    assert.deepEqual(await world.resolveTo(["fd00::1"]), ["[fd00::1]:7"]);
  });
});

/** A machine with both IP versions, whose name `own` has only IPv6. */
function dualStack(): { world: WaitingWorld; machine: FakeMachine; runtime: Runtime } {
  const world = new WaitingWorld("dual stack");
  const machine = new FakeMachine();
  machine.addresses.push("0.0.0.0");
  machine.names["own"] = ["fd00::1"];
  machine.names["fd00::1"] = ["fd00::1"];
  const booted = world.world.addMachine("host").boot();
  const network: Runtime["network"] = {
    routes: machine.routes,
    listen: async (at) => ({ ...await machine.open(at), openFilesMax: null }),
    connect: (options) => booted.network.connect(options),
  };
  return { world, machine, runtime: { ...booted, network } };
}

describe("a node that listens on 0.0.0.0", () => {
  it("also listens on the IPv6 address of its advertised host name if that name has no IPv4 address", async () => {
    const { world, machine, runtime } = dualStack();
    const node = await world.settle(Raft.start({
      runtime,
      nodeId: 1,
      dataPath: "/data",
      listen: "0.0.0.0:7",
      advertise: "own:7",
      formation: { kind: "bootstrap" },
    }));
    await world.until(() => machine.listening.has("[fd00::1]:7"));
    await world.settle(node.stop());
    assert.deepEqual([...machine.listening], []);
  });

  it("listens on its IPv6 address during discovery", async () => {
    const { world, machine, runtime } = dualStack();
    const stopping = new AbortController();
    const listen = { host: "0.0.0.0", port: 7 };
    const discovery = createDiscovery("own", {
      listen,
      advertise: undefined,
      routes: machine.routes,
      readText: () => Promise.reject(new Error("no file")),
    });
    const running = runAutopilot({
      runtime,
      logger: { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} },
      dataPath: "/data",
      clusterName: "shop",
      listen,
      signal: stopping.signal,
      canSelfRepair: false,
      program: declarationOf({}),
      discovery: {
        resolver: discovery,
        expect: 3,
        voters: 3,
        replaceAfterMs: null,
        joinsAs: "addSpare",
      },
      onWaiting: () => {},
      runNode: () => Promise.reject(new Error("no cluster can form")),
    });
    await world.until(() => machine.listening.has("[fd00::1]:7"));
    stopping.abort();
    await world.settle(running);
    assert.deepEqual([...machine.listening], []);
  });
});
