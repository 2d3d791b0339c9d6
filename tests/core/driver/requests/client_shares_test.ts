/** Tests the per-client limits on shared resources. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ClientShares } from "../../../../src/core/driver/requests/client_shares.ts";
import type { Authorizer, ProposalSink } from "../../../../src/core/driver/requests/requests.ts";
import { OverloadedError, RaftError } from "../../../../src/base/errors.ts";
import { LimitReports, NO_REFUSALS } from "../../../../src/core/driver/limit_reports.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { SimulatedWorld } from "../../../../src/tools/simulator/world/simulated_runtime.ts";

const sink: ProposalSink = { proposalApplied: () => {}, proposalFailed: () => {} };

/** Creates a limit of two leases per client. `leases` holds the ids of the live leases. */
function start() {
  const { clock } = new SimulatedWorld({ seed: 1 }).addMachine("node").boot();
  const limitReports = new LimitReports(clock, silentLogger);
  const leases = new Set<number>();
  const isThere = (_: string, id: number): boolean => leases.has(id);
  const shares = new ClientShares({ clock, limitReports, exists: isThere, leasesPerClient: 2 });
  const ask = (client: string) => shares.reserve("lease", client, sink);
  let index = 0;
  const grant = (client: string): number | null => {
    const outcome = ask(client);
    if (outcome instanceof RaftError) return null;
    leases.add(index += 1);
    const result = new Uint8Array(0);
    outcome.proposalApplied(1, { index, term: 1, duplicate: false, result });
    return index;
  };
  return { ask, grant, leases, limitReports, shares };
}

describe("ClientShares", () => {
  it("limits the number of live leases separately for each client", () => {
    const { grant, leases, limitReports } = start();
    assert.deepEqual([grant("a"), grant("a"), grant("a"), grant("b")], [1, 2, null, 3]);
    leases.delete(1);
    assert.deepEqual([grant("a"), grant("a")], [4, null]);
    assert.deepEqual(limitReports.rejectionCounts, { ...NO_REFUSALS, ["leases_per_client"]: 2 });
  });

  it("counts pending requests toward the limit", () => {
    const { ask } = start();
    const [first] = [ask("a"), ask("a")];
    assert.ok(ask("a") instanceof RaftError);
    assert.ok(!(first instanceof RaftError));
    first.proposalFailed(1, new OverloadedError("not now"));
    assert.ok(!(ask("a") instanceof RaftError));
  });

  it("keeps the identity of the client in the counting sink", () => {
    const authorizer = { isByRules: true } as Authorizer;
    const counting = start().shares.reserve("lease", "a", { ...sink, authorizer, clientName: "a" });
    assert.ok(!(counting instanceof RaftError));
    assert.deepEqual([counting.authorizer, counting.clientName], [authorizer, "a"]);
  });

  it("keeps enforcing the limit for a client that holds leases while thousands of other clients come and go", () => {
    const { grant, shares } = start();
    assert.deepEqual([grant("a"), grant("a")], [1, 2]);
    for (let i = 0; i < 3_000; i += 1) {
      assert.equal(shares.beginWatch(`passer-by ${i}`), null);
      shares.endWatch(`passer-by ${i}`);
    }
    assert.equal(grant("a"), null);
  });
});
