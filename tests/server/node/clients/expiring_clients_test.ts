import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Clock, PeerCertificate } from "../../../../src/base/runtime/runtime.ts";
import { ExpiringClients } from "../../../../src/server/node/clients/expiring_clients.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

function setUp() {
  const state = { nowMs: 0, open: [] as PeerCertificate[], revoked: "" };
  const clock = { nowMs: () => state.nowMs, wallMs: () => state.nowMs } as Clock;
  const clients = new ExpiringClients({
    clock,
    openCertificates: () => state.open,
    isRevoked: (id) => id === state.revoked,
  });
  const useToken = (name: string, lifetimeMs: number, leftMs: number): void => {
    const expiresAtMs = state.nowMs + leftMs;
    const dates = { startsAtMs: expiresAtMs - lifetimeMs, expiresAtMs };
    clients.record({ kind: "token", name, ids: [name], ...dates });
  };
  const names = () => clients.notes.map(({ message }) => /"(.*)"/.exec(message)![1]);
  return { state, useToken, names };
}

describe("ExpiringClients", () => {
  it("reports a credential near its expiry, unless its lifetime is short", () => {
    const { useToken, names } = setUp();
    useToken("due", 30 * DAY_MS, HOUR_MS);
    useToken("new", 30 * DAY_MS, 29 * DAY_MS);
    useToken("short", 8 * HOUR_MS, 60_000);
    assert.deepEqual(names(), ["due"]);
  });

  it("ends the report after a renewal, a revocation, the expiry or a time without use", () => {
    const { state, useToken, names } = setUp();
    for (const name of ["renewed", "revoked", "unused"]) useToken(name, 30 * DAY_MS, 5 * DAY_MS);
    useToken("expired", 30 * DAY_MS, HOUR_MS);
    useToken("renewed", 30 * DAY_MS, 30 * DAY_MS);
    Object.assign(state, { revoked: "revoked", nowMs: DAY_MS });
    assert.deepEqual(names(), ["unused"]);
    state.nowMs = 2 * DAY_MS;
    assert.deepEqual(names(), []);
  });

  it("reports a connection that was opened long before, but not that of a node", () => {
    const { state, names } = setUp();
    const certificate = (commonName: string, lifetimeDays: number): PeerCertificate => ({
      ...{ commonName, organization: "", units: [], hosts: [], isForServers: true },
      ...{ startsAtMs: 0, expiresAtMs: lifetimeDays * DAY_MS },
    });
    state.open = [certificate("web", 365), certificate("web", 730), certificate("node-2", 365)];
    assert.deepEqual(names(), []);
    state.nowMs = 360 * DAY_MS;
    assert.deepEqual(names(), ["web"]);
  });
});
