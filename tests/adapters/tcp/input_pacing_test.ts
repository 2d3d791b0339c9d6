/** The pacing of input, with a manual clock, and with HTTP connections on real sockets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { describe, it } from "node:test";
import * as tls from "node:tls";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { InputPacing, SocketInput, TURN_INPUT_MS } from "../../../src/adapters/tcp/input_pacing.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { ByteStream } from "../../../src/base/runtime/runtime.ts";
import { LimitReports } from "../../../src/core/driver/limit_reports.ts";
import { HttpConnection } from "../../../src/server/gateways/http/connection.ts";
import { TestAuthority } from "../../e2e/kit/certificates.ts";

class PacedWorld {
  readonly #paused = new Set<string>();
  readonly #inputs = new Map<string, SocketInput>();
  #deferred: (() => void)[] = [];
  #nowMs = 0;
  readonly #pacing = new InputPacing({
    nowMs: () => this.#nowMs,
    defer: (callback) => void this.#deferred.push(callback),
  });

  constructor(...names: string[]) {
    for (const name of names) this.input(name).setPaced(true);
  }

  get paused(): string[] {
    return [...this.#paused].toSorted((a, b) => a.localeCompare(b));
  }

  get isIdle(): boolean {
    return this.#deferred.length === 0;
  }

  input(name: string): SocketInput {
    const socket = { pause: () => this.#paused.add(name), resume: () => this.#paused.delete(name) };
    return this.#inputs.getOrInsertComputed(name, () => new SocketInput(socket, this.#pacing));
  }

  /** Delivers one chunk from each of these sockets that is not paused, and returns their names. */
  read(names: readonly string[], costMs = TURN_INPUT_MS): string[] {
    return names.filter((name) => {
      if (this.#paused.has(name)) return false;
      this.deliver(name, costMs);
      return true;
    });
  }

  deliver(name: string, costMs = TURN_INPUT_MS): void {
    this.input(name).onInput();
    this.#nowMs += costMs;
  }

  endTurn(): void {
    for (const callback of this.#deferred.splice(0)) callback();
  }
}

describe("InputPacing", () => {
  it("holds no socket while each turn stays within the limit", () => {
    const world = new PacedWorld("a", "b");
    for (let turn = 0; turn < 3; turn += 1) {
      assert.deepEqual(world.read(["a", "b"], TURN_INPUT_MS - 1), ["a", "b"]);
      assert.deepEqual(world.paused, []);
      world.endTurn();
    }
    assert.ok(world.isIdle);
  });

  it("reads every busy socket once in a round, and the others in each turn", () => {
    const world = new PacedWorld("a", "b", "c", "d", "e");
    const turns = Array.from({ length: 4 }, () => {
      const names = world.read(["a", "b", "c", "d", "e", "peer"]);
      world.endTurn();
      return names.join(" ");
    });
    assert.deepEqual(turns, ["a b peer", "c d peer", "e peer", "a b peer"]);
  });

  it("lets a new socket wait for the next round", () => {
    const world = new PacedWorld("a", "b", "silent");
    world.read(["a", "b"]);
    world.endTurn();
    world.input("new").setPaced(true);
    assert.deepEqual(world.paused, ["a", "b", "new"]);
    world.endTurn();
    assert.deepEqual([world.paused, world.isIdle], [[], true]);
  });

  it("ends the round although held sockets deliver input", () => {
    const world = new PacedWorld("a", "b");
    world.read(["a", "b"]);
    world.endTurn();
    for (const name of ["new", "newer"]) {
      world.input(name).setPaced(true);
      world.deliver(name);
    }
    world.endTurn();
    assert.deepEqual(world.paused, []);
  });

  it("counts every turn in which it delays a socket", () => {
    const world = new PacedWorld("a", "b", "c", "d");
    const counts = Array.from({ length: 4 }, (_, turn) => {
      if (turn < 2) world.read(["a", "b", "c", "d"]);
      world.endTurn();
      return world.input("a").heldTurnCount;
    });
    assert.deepEqual(counts, [2, 4, 5, 5]);
  });

  it("resumes a socket only if neither its stream nor the round stops it", () => {
    const world = new PacedWorld("a", "b");
    world.read(["a", "b"]);
    world.input("a").pause();
    world.input("b").resume();
    assert.deepEqual(world.paused, ["a", "b"]);
    world.endTurn();
    world.endTurn();
    assert.deepEqual(world.paused, ["a"]);
  });

  it("releases a socket that is no longer paced, and ignores one that has ended", () => {
    const world = new PacedWorld("a", "b", "ended");
    world.input("ended").onEnd();
    world.input("ended").setPaced(true);
    world.read(["a", "b"]);
    world.input("a").setPaced(false);
    assert.deepEqual(world.paused, ["b"]);
  });
});

const host = "127.0.0.1";
const { network, clock } = await detectRuntime();
const own = await (await TestAuthority.create()).issue({ name: "node-1", isForServers: true });
const CLIENT_COUNT = 8;

async function connect(port: number, isSecure: boolean): Promise<net.Socket> {
  const to = { host, port, allowHalfOpen: true };
  const socket = isSecure
    ? tls.connect({ ...to, ca: own.ca, cert: own.certificate, key: own.key })
    : net.connect(to);
  await once(socket, isSecure ? "secureConnect" : "connect");
  socket.write("GET /quick HTTP/1.1\r\nHost: node\r\n\r\n");
  await once(socket, "data");
  return socket;
}

describe("HTTP/1.1 connections with slow requests", () => {
  for (const isSecure of [false, true]) {
    it(`are spread over turns, and get all responses ${isSecure ? "with" : "without"} TLS`, async () => {
      let [turnCount, peakCount] = [0, 0];
      const blockTurn = (): void => {
        if (turnCount === 0) clock.defer(() => turnCount = 0);
        peakCount = Math.max(peakCount, ++turnCount);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TURN_INPUT_MS + 5);
      };
      const onConnection = (stream: ByteStream): void =>
        void new HttpConnection(stream, {
          clock,
          limitReports: new LimitReports(clock, silentLogger),
          handler: {
            grpc: () => {},
            http: (exchange) => {
              if (exchange.path === "/slow") blockTurn();
              exchange.respond(200, "text/plain", "");
            },
          },
          closed: () => {},
        });
      const listener = await network.listen({
        host,
        port: 0,
        onConnection,
        ...isSecure && { tls: own },
      });
      const sockets = await Promise.all(
        Array.from({ length: CLIENT_COUNT }, () => connect(listener.port, isSecure)),
      );
      const statuses = await Promise.all(sockets.map(async (socket, at) => {
        const request = "GET /slow HTTP/1.1\r\nHost: node\r\n\r\n";
        // A held socket must not report the client's FIN before its request.
        if (at % 2 === 0) socket.end(request);
        else socket.write(request);
        const [response] = await once(socket, "data");
        return String(response).split(" ")[1];
      }));
      for (const socket of sockets) socket.destroy();
      await listener.close();
      assert.deepEqual(statuses, Array(CLIENT_COUNT).fill("200"));
      assert.ok(peakCount <= CLIENT_COUNT / 2, `one turn handled ${peakCount} requests`);
    });
  }
});
