/** A node updates its own registered address only if no other node could. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Raft } from "../../../../mod.ts";
import type { Consensus } from "../../../../src/core/consensus/consensus.ts";
import { ChangeInProgressError, NotLeaderError } from "../../../../src/base/errors.ts";
import { AddressUpdater } from "../../../../src/server/node/cluster/address_updater.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";
import type { Configuration, Member } from "../../../../src/base/types.ts";
import { DriverClock } from "../../../core/driver/driver_world.ts";
import { SAMPLE_IDENTITY } from "../../../core/storage/sample_identity.ts";

const RETRY_MS = 50;

function memberAt(id: number, address: string): Member {
  return { id, address, instanceId: "ab".repeat(16) };
}

function configurationOf(...voters: readonly Member[]): Configuration {
  return { voters, votersOld: [], learners: [], promotions: [], drained: [], format: 1 };
}

/** Stubs node 1 at "n1:1" and records the membership changes that it requests. */
class Fixture {
  readonly clock = new DriverClock();
  isLeader = true;
  /** Errors for the next changes. A change succeeds if this list is empty. */
  readonly outcomes: Error[] = [];
  readonly asked: unknown[] = [];
  readonly lines: string[] = [];
  readonly own: AddressUpdater;
  configuration: Configuration;

  constructor(configuration: Configuration) {
    this.configuration = configuration;
    // deno-lint-ignore no-this-alias
    const world = this;
    const consensus: Pick<Consensus, "nodeId" | "isLeader" | "configuration"> = {
      nodeId: 1,
      get isLeader() {
        return world.isLeader;
      },
      get configuration() {
        return world.configuration;
      },
    };
    const driver = { changeMembership: (request: unknown) => this.#change(request) };
    const node = {
      clock: this.clock,
      // Dials never complete, so the addresses of other members do not change.
      runtime: { clock: this.clock, network: { connect: () => new Promise(() => {}) } },
      directory: { identity: SAMPLE_IDENTITY },
      driver: () => ({ ...driver, consensus }),
      ownAddress: () => "n1:1",
      members: {},
      peerAddresses: { movedIds: [] },
      timing: { heartbeatMs: RETRY_MS },
      logger: { info: (text: string) => void this.lines.push(text) },
    };
    this.own = new AddressUpdater(
      node as unknown as ConstructorParameters<typeof AddressUpdater>[0],
    );
  }

  async #change(request: unknown): Promise<void> {
    this.asked.push(request);
    const error = this.outcomes.shift();
    if (error !== undefined) throw error;
    this.configuration = configurationOf(memberAt(1, "n1:1"));
  }
}

describe("AddressUpdater", () => {
  it("updates the node's address in the configuration if it is the only member and that address is empty (after a restore) or outdated", async () => {
    for (const before of ["", "movedIds:9"]) {
      const world = new Fixture(configurationOf(memberAt(1, before)));
      world.own.updateNext();
      await world.clock.pass(0);
      const change = { action: "setAddress", id: 1, address: "n1:1", instanceId: "" };
      assert.deepEqual(world.asked, [{ changes: [change], force: false }]);
      assert.equal(world.lines.length, 1);
      world.own.updateNext();
      assert.equal(world.asked.length, 1, "it is correct now");
    }
  });

  it("requests no address change if the recorded address is correct, the node is a follower, or it moved and has peers", () => {
    const right = new Fixture(configurationOf(memberAt(1, "n1:1")));
    const other = new Fixture(configurationOf(memberAt(2, "")));
    const follower = new Fixture(configurationOf(memberAt(1, "")));
    follower.isLeader = false;
    const moved = new Fixture(configurationOf(memberAt(1, "movedIds:9"), memberAt(2, "n2:1")));
    for (const world of [right, other, follower, moved]) {
      world.own.updateNext();
      assert.deepEqual(world.asked, []);
    }
  });

  it("registers the leader's address in a multi-node cluster if none is registered", () => {
    const world = new Fixture(configurationOf(memberAt(1, ""), memberAt(2, "n2:1")));
    world.own.updateNext();
    assert.equal(world.asked.length, 1);
  });

  it("sends one request at a time to register the node's address, and retries if another membership change is in progress", async () => {
    const world = new Fixture(configurationOf(memberAt(1, "")));
    world.outcomes.push(new ChangeInProgressError("nothing is committed yet"));
    world.own.updateNext();
    world.own.updateNext();
    await world.clock.pass(0);
    assert.equal(world.asked.length, 1);
    await world.clock.pass(RETRY_MS - 1);
    assert.equal(world.asked.length, 1);
    await world.clock.pass(1);
    assert.equal(world.asked.length, 2);
    await world.clock.pass(0);
    assert.equal(world.lines.length, 1);
  });

  it("does not retry updating its address after a NotLeaderError until it is asked to check again after the next election", async () => {
    const world = new Fixture(configurationOf(memberAt(1, "")));
    world.outcomes.push(new NotLeaderError(null, null));
    world.own.updateNext();
    await world.clock.pass(0);
    await world.clock.pass(10 * RETRY_MS);
    assert.equal(world.asked.length, 1);
    world.own.updateNext();
    assert.equal(world.asked.length, 2);
  });
});

describe("checkAdvertised", () => {
  it("warns if the node is unreachable at its advertised port", async () => {
    const warnings: string[] = [];
    const check = async (listens: string): Promise<void> => {
      const node = {
        runtime: {
          clock: new DriverClock(),
          network: { connect: () => Promise.reject(new NetworkError("ECONNREFUSED", "refused")) },
        },
        directory: { identity: SAMPLE_IDENTITY },
        ownAddress: () => "n1:1",
        signal: new AbortController().signal,
        port: { address: listens },
        logger: { warn: (text: string) => void warnings.push(text) },
      };
      await new AddressUpdater(node as never).checkAdvertised();
    };
    // The ports are equal, so the node does not probe.
    await check("0.0.0.0:1");
    assert.deepEqual(warnings, []);
    await check("0.0.0.0:2");
    assert.deepEqual(warnings, ["This node is unreachable at its advertised address"]);
  });

  it("cancels its probe without a warning when the node stops", async () => {
    const folder = mkdtempSync(join(tmpdir(), "raft-advertised-"));
    // This server accepts connections but never responds.
    const silent = createServer().listen(0, "127.0.0.1");
    const taken = once(silent, "connection");
    await once(silent, "listening");
    const warnings: string[] = [];
    const raft = await Raft.start({
      nodeId: 1,
      dataPath: join(folder, "data"),
      listen: "127.0.0.1:0",
      advertise: `127.0.0.1:${(silent.address() as AddressInfo).port}`,
      formation: { kind: "bootstrap" },
      segmentBytes: 64 * 1024,
      logger: { ...silentLogger, warn: (text) => void warnings.push(text) },
    });
    const [connection] = await taken as [Socket];
    const closed = once(connection.resume(), "close");
    await raft.stop();
    await closed;
    silent.close();
    rmSync(folder, { recursive: true });
    assert.deepEqual(warnings.filter((text) => text.includes("is unreachable")), []);
  });
});
