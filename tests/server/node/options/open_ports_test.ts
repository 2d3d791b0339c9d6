/** Tests that a node without credentials opens no port to the network unless it has `insecure`. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Raft, RaftMonitor, RaftPort } from "../../../../mod.ts";
import { isLoopbackHost, splitAddress } from "../../../../src/base/address.ts";
import { detectProcessUsage } from "../../../../src/adapters/detect.ts";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import { loadSupervisor } from "../../../../src/server/library/optional_parts.ts";
import { loadPages } from "../../../../src/server/library/raft_monitor.ts";
import { saveTlsFlags } from "../../../../src/core/storage/directory/tls_settings_file.ts";
import { WaitingWorld } from "../../../kit/waiting_world.ts";
import { loadedCatalogue } from "../../../cli/loaded_catalogue.ts";
import { runLine } from "../../../cli/run_line.ts";

// Load all code first, because an import takes real time.
const [usage] = await Promise.all([detectProcessUsage(), loadSupervisor(), loadPages()]);

const REFUSAL = { code: "invalid_request", message: /^Cannot listen on/ };
const ANYWHERE = { host: "0.0.0.0", port: 8238 };

/** A simulated machine whose runtime passes for a real one, so that no test opens a real port. */
class PortsWorld extends WaitingWorld {
  readonly runtime: Runtime;

  constructor() {
    super("ports");
    const { version, network, files, clock, random } = this.world.addMachine("host").boot();
    this.runtime = { name: "bun", version, network, files, clock, random };
  }

  start(options: object): Promise<Raft> {
    const { runtime } = this;
    const formation = { kind: "bootstrap" } as const;
    const node = { runtime, nodeId: 1, dataPath: "data", listen: "127.0.0.1:7238", formation };
    return this.settle(Raft.start({ ...node, ...options }));
  }

  async assertNoFiles(): Promise<void> {
    assert.deepEqual(await this.settle(this.runtime.files.readDirectory(".")), []);
  }
}

describe("a node without credentials", () => {
  it("refuses each port on a network address, and creates no file", async () => {
    const world = new PortsWorld();
    for (
      const options of [
        { listen: "host:7238" },
        { listen: "127.rack.example:7238" },
        { listen: "[::]:7238", advertise: "host:7238" },
        { api: ANYWHERE },
        { etcd: ANYWHERE },
        { listen: "host:7238", selfRepair: true },
        { listen: "host:7238", tls: { directory: "tls" }, tlsOptional: true },
      ]
    ) await assert.rejects(world.start(options), REFUSAL, JSON.stringify(options));
    const { runtime } = world;
    const shared = RaftPort.open({ runtime, nodeId: 1, listen: "host:7238" });
    await assert.rejects(world.settle(shared), REFUSAL);
    await world.assertNoFiles();
  });

  it("starts on a network address with insecure", async () => {
    const node = await new PortsWorld().start({ listen: "host:7238", insecure: true });
    assert.equal(node.address, "host:7238");
  });

  it("asks for its certificate instead of a new secret if it last ran with one", async () => {
    const world = new PortsWorld();
    await world.settle(world.runtime.files.makeDirectory("data"));
    await world.settle(saveTlsFlags(world.runtime.files, "data", ["--tls-dir", "/tls"]));
    await assert.rejects(world.start({ listen: "host:7238" }), { code: "denied" });
  });

  it("makes raft start exit with code 2, and name both ways forward", async () => {
    const world = new PortsWorld();
    for (
      const flags of [
        "--id 1 --bootstrap --listen host:7238 --trace trace.bin",
        "--id 1 --peers 1=host:7238,2=other:7238",
        "--id 1 --bootstrap --api 0.0.0.0:8238",
        "--id 3 --witness --listen host:7238 --join other:7238",
        "--find host,other --voters 3",
      ]
    ) {
      const { exit, errors } = await world.settle(
        runLine(`start ${flags}`, { runtime: world.runtime, catalogue: loadedCatalogue }),
      );
      assert.equal(exit, 2, flags);
      assert.match(errors, /raft secret new.*RAFT_SECRET.*--insecure/s, flags);
    }
    await world.assertNoFiles();
  });
});

it("a monitor takes a token over plain HTTP only on loopback, or with insecure", async () => {
  const world = new PortsWorld();
  const open = (options: object): Promise<RaftMonitor> =>
    world.settle(RaftMonitor.open({ runtime: world.runtime, usage, ...options }));
  const token = "a token of sixteen characters";
  await assert.rejects(open({ listen: "0.0.0.0:1", token }), { code: "invalid_request" });
  await open({ listen: "0.0.0.0:1", token, insecure: true });
  await open({ listen: "127.0.0.1:2", token });
  await open({ listen: "0.0.0.0:3" });
});

it("an IPv6 address can name its interface", () => {
  assert.deepEqual(splitAddress("[fe80::1%eth0]:7238"), { host: "fe80::1%eth0", port: 7238 });
});

it("only IP addresses and localhost count as loopback", () => {
  const own = ["localhost", "127.0.0.1", "127.255.1.0", "::1", "0:0:0:0:0:0:0:1"];
  const others = ["127.example", "127.0.0.1.example", "127.0.0.256", "127.0.0.08", "::", "1::1"];
  assert.deepEqual([...own, ...others].filter(isLoopbackHost), own);
});
