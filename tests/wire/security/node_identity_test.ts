import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { PeerCertificate } from "../../../src/base/runtime/runtime.ts";
import {
  clusterProblem,
  dialerProblem,
  nameProblem,
} from "../../../src/wire/security/node_identity.ts";

function certificate(commonName: string, fields: Partial<PeerCertificate> = {}): PeerCertificate {
  return {
    commonName,
    organization: "",
    units: [],
    hosts: [],
    isForServers: true,
    expiresAtMs: 0,
    ...fields,
  };
}

describe("a node certificate", () => {
  it("is valid only for the node that it names, at any address", () => {
    const second = certificate("node-2", { hosts: ["10.0.0.3"] });
    assert.equal(nameProblem(second, 2), null);
    assert.equal(dialerProblem(second, { id: 2, address: "10.0.0.9:7238" }), null);
    assert.match(
      dialerProblem(second, { id: 3, address: "10.0.0.3:7238" })!,
      /does not belong to node 3/,
    );
  });

  it("is valid for any node at one of its hosts if it names no node", () => {
    const hosts = ["*.raft.example", "10.0.0.3", "2001:db8::3"];
    const other = certificate("web", { hosts });
    const isValidAt = (address: string): boolean =>
      dialerProblem(other, { id: 3, address }) === null;
    for (const host of ["c.raft.example", "C.Raft.Example.", "10.0.0.3", "[2001:DB8:0:0::0003]"]) {
      assert.ok(isValidAt(`${host}:7238`), host);
    }
    for (const host of ["raft.example", "a.c.raft.example", "10.0.0.30", "[2001:db8::4]"]) {
      assert.ok(!isValidAt(`${host}:7238`), host);
    }
    assert.ok(!isValidAt(""));
  });

  it("is rejected if it is for clients only", () => {
    const client = certificate("node-2", { isForServers: false });
    assert.match(nameProblem(client, 2)!, /is for clients/);
  });

  it("is rejected if it names a different cluster than the local node's certificate", () => {
    const own = certificate("node-1", { organization: "orders" });
    const accepts = (name: string, organization: string): boolean =>
      clusterProblem(own, certificate(name, { organization })) === null;
    assert.ok(accepts("node-2", "orders"));
    assert.ok(accepts("node-2", ""));
    assert.ok(accepts("alice", "billing"), "e.g. a company name");
    assert.ok(!accepts("node-2", "billing"));
  });
});
