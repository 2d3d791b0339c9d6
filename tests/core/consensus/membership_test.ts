import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Membership } from "../../../src/core/consensus/membership.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";

const first = { index: 0, configuration: configurationOf([1, 2, 3]) };
const second = { index: 5, configuration: configurationOf([1, 2, 3, 4]) };
const third = { index: 8, configuration: configurationOf([2, 3, 4]) };

describe("membership", () => {
  it("a configuration takes effect when it is appended (bug: configuration applied late)", () => {
    const membership = new Membership([first]);
    membership.append(second);
    assert.equal(membership.latest, second);
    membership.append(third);
    assert.equal(membership.latest, third);
  });

  it("truncation restores the previous configuration (bug: configuration not rolled back)", () => {
    const membership = new Membership([first]);
    membership.append(second);
    membership.append(third);
    membership.truncateSuffix(7);
    assert.equal(membership.latest, second);
    membership.truncateSuffix(4);
    assert.equal(membership.latest, first);
  });

  it("retains the committed configuration as a fallback for truncation (bug: configuration not rolled back)", () => {
    const membership = new Membership([first]);
    membership.append(second);
    membership.append(third);
    membership.committed(6);
    assert.equal(membership.latest, third);
    membership.truncateSuffix(6);
    assert.equal(membership.latest, second);
    membership.committed(4);
    assert.equal(membership.latest, second);
  });

  it("truncateSuffix keeps the configurations at or before the index", () => {
    const membership = new Membership([first, second]);
    membership.truncateSuffix(5);
    assert.equal(membership.latest, second);
  });

  it("throws if created without a configuration, if truncation would remove the last one, or if one is appended at a lower index", () => {
    assert.throws(() => new Membership([]), /has no configuration/);
    assert.throws(() => new Membership([second]).append(first), /is not after the latest/);
    assert.throws(() => new Membership([second]).truncateSuffix(4), /no configuration is left/);
  });
});
