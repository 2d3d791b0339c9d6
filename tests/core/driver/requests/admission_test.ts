/** Tests the reservation for the large results of pending commands. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { OverloadedError, RaftError } from "../../../../src/base/errors.ts";
import { MemoryBudgets } from "../../../../src/base/runtime/memory_budgets.ts";
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import { AdmissionControl } from "../../../../src/core/driver/requests/admission.ts";
import type { Authorizer, ProposalSink } from "../../../../src/core/driver/requests/requests.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";
import { ManualMemory, MIB } from "../../../kit/manual_memory.ts";

/** Returns the admission of a leader at which every command has a result of 20 MiB. */
function start(sink: Partial<ProposalSink> = {}) {
  const gate = {
    store: { stamping: null, memory: { resultBytesOf: () => 20 * MIB } },
    activeVersion: { isVersioned: false },
    refusalReason: () => null,
    capacityError: () => null,
  };
  const consensus = { isLeader: true, configuration: { format: FORMAT_MAX } };
  const budgets = new MemoryBudgets(new ManualClock(), new ManualMemory(256 * MIB));
  const admission = new AdmissionControl(
    { gate, consensus, budgets } as never,
    { isLeader: true } as never,
    { space: { isRestricted: false } } as never,
  );
  return () =>
    admission.check({
      commandId: new Uint8Array(16),
      command: new Uint8Array(16),
      sink: { proposalApplied() {}, proposalFailed() {}, ...sink },
      correlationId: 1,
    });
}

describe("A command with a large result", () => {
  it("keeps its client's authorizer, which checks the stored result of a repeated command", () => {
    const authorizer = { isByRules: false, commandError: () => null } as unknown as Authorizer;
    const admitted = start({ authorizer, clientName: "a" })();
    assert.ok(!(admitted instanceof RaftError));
    assert.deepEqual([admitted.sink.authorizer, admitted.sink.clientName], [authorizer, "a"]);
  });

  it("releases its reservation if it fails", () => {
    const check = start();
    const first = check();
    assert.ok(!(first instanceof RaftError));
    assert.ok(check() instanceof OverloadedError);
    first.sink.proposalFailed(1, new OverloadedError("not now"));
    assert.ok(!(check() instanceof RaftError));
  });
});
