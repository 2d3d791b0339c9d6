import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import { RetryRule } from "../../../../src/tools/simulator/checkers/retry_rule.ts";

describe("RetryRule", () => {
  it("detects a command that is applied after its retry was rejected", () => {
    const rule = new RetryRule();
    rule.onRejected({ payloadHash: "a", label: "put" });
    rule.onApplied({ payloadHash: "b" });
    assert.throws(() => rule.onApplied({ payloadHash: "a" }), PropertyViolation);
  });

  it("detects a rejected retry of a command that was applied before", () => {
    const rule = new RetryRule();
    rule.onApplied({ payloadHash: "a" });
    rule.onRejected({ payloadHash: "b", label: "put" });
    assert.throws(() => rule.onRejected({ payloadHash: "a", label: "put" }), PropertyViolation);
  });
});
