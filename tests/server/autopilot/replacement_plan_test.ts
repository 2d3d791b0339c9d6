import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  forecastReplacements,
  planReplacement,
  type ReplacementFacts,
} from "../../../src/server/node/cluster/replacement_plan.ts";
import {
  type Configuration,
  configurationOf,
  FORMAT_MAX,
  type Member,
} from "../../../src/base/types.ts";

function membersOf(...ids: number[]): Member[] {
  return ids.map((id) => ({ id, address: `node-${id}:7238`, instanceId: `instance-${id}` }));
}

/** The plan as text, by default for 3 voters and spare 4. `silent` maps ids to downtime in ms. */
function planOf(
  silent: Readonly<Record<number, number>>,
  changed: Partial<Configuration> = {},
  facts: Partial<ReplacementFacts> = {},
): string {
  const first = configurationOf(membersOf(1, 2, 3), FORMAT_MAX);
  const { step, waitReason } = planReplacement({
    configuration: { ...first, learners: membersOf(4), spares: [4], ...changed },
    voters: 3,
    replaceAfterMs: 1_000,
    unreachableMs: (id) => silent[id] ?? null,
    mayBlockUpgrade: () => false,
    newWitnessAddress: null,
    isPromotable: () => true,
    isStarting: () => false,
    ...facts,
  });
  const changes = step?.changes.map(({ action, id }) => `${action} ${id}`) ?? [];
  return [...changes, ...waitReason === null ? [] : [waitReason]].join(", ");
}

const TWO = { voters: membersOf(1, 2), learners: membersOf(3, 4) };

describe("forecastReplacements", () => {
  /** For five voters and the spare 6. The keys of `dueInMs` are the unreachable members. */
  const forecast = (dueInMs: Readonly<Record<number, number>>, isPromotable = true) =>
    forecastReplacements({
      configuration: {
        ...configurationOf(membersOf(1, 2, 3, 4, 5), FORMAT_MAX),
        learners: membersOf(6),
        spares: [6],
      },
      unreachableMs: (id) => id in dueInMs ? 0 : null,
      isPromotable: () => isPromotable,
    }, (id) => dueInMs[id]!).map(({ id, hasSpare }) => [id, hasSpare]);

  it("gives the only spare to the voter that is replaced first", () => {
    assert.deepEqual(forecast({ 2: 900, 3: 100 }), [[3, true], [2, false]]);
    assert.deepEqual(forecast({ 2: 0, 3: 0 }), [[2, true], [3, false]]);
  });

  it("does not count a spare that is unreachable, lagging or unhealthy", () => {
    assert.deepEqual(forecast({ 2: 0, 6: 0 }), [[2, false]]);
    assert.deepEqual(forecast({ 2: 0 }, false), [[2, false]]);
  });

  it("is empty without a quorum", () => {
    assert.deepEqual(forecast({ 2: 0, 3: 0, 4: 0 }), []);
  });
});

describe("planReplacement", () => {
  it("neither promotes nor removes a drained spare, and fills a vacant voter slot with another spare instead", () => {
    assert.match(planOf({ 3: 1_000 }, { drained: [4] }), /^node 3 .* no spare is available/);
    assert.equal(planOf({ 4: 1_000 }, { drained: [4] }), "");
    assert.equal(planOf({}, { ...TWO, spares: [3, 4], drained: [3] }), "promote 4");
  });

  it("replaces a voter in a single change after the timeout", () => {
    assert.equal(planOf({}), "");
    assert.equal(planOf({ 2: 999 }), "");
    assert.equal(planOf({ 2: 1_000 }), "promote 4, remove 2");
  });

  it("does not replace an unreachable voter while the cluster has no quorum", () => {
    assert.match(
      planOf({ 2: 1_000, 3: 0 }),
      /^node 2 .* cannot be replaced while node 3 is also unreachable/,
    );
  });

  it("promotes only a spare that is reachable, caught up and healthy", () => {
    assert.match(planOf({ 2: 1_000, 4: 0 }), /^node 2 .*: no spare is available/);
    assert.match(planOf({ 2: 1_000 }, { spares: [] }), /^node 2 .*: no spare is available/);
    assert.match(
      planOf({ 2: 1_000 }, {}, { isPromotable: () => false }),
      /until spare 4 can be promoted/,
    );
    const both = { learners: membersOf(4, 5), spares: [4, 5] };
    assert.equal(
      planOf({ 2: 1_000 }, both, { isPromotable: (id) => id === 5 }),
      "promote 5, remove 2",
    );
  });

  it("promotes a spare to fill a vacant voter slot only if all voters are up", () => {
    assert.equal(planOf({}, TWO), "promote 4");
    assert.equal(planOf({ 2: 0 }, TWO), "");
    assert.match(
      planOf({}, { ...TWO, spares: [] }),
      /^the cluster has 2 voters of 3: no spare is available/,
    );
  });

  it("does not promote a spare in place of a node that is drained or catching up, but does in place of a member that never joined", () => {
    assert.equal(planOf({ 3: 9_000 }, { ...TWO, drained: [3] }), "");
    assert.equal(planOf({}, { ...TWO, promotions: [3] }), "");
    const learners = [{ id: 3, address: "node-3:7238", instanceId: "" }, ...membersOf(4)];
    assert.equal(planOf({ 3: 9_000 }, { ...TWO, learners, promotions: [3] }), "promote 4");
  });

  it("removes an unreachable spare or pending voter, but no other learner", () => {
    assert.equal(planOf({ 4: 999 }), "");
    assert.equal(planOf({ 4: 1_000 }), "remove 4");
    assert.equal(planOf({ 3: 1_000 }, { ...TWO, promotions: [3] }), "remove 3");
    assert.equal(planOf({ 4: 9_000 }, { spares: [] }), "");
  });

  it("keeps a dead member as a spare instead of removing it if that member may be deliberately blocking an upgrade", () => {
    const mayBlockUpgrade = () => true;
    assert.equal(planOf({ 2: 1_000 }, {}, { mayBlockUpgrade }), "promote 4, demote 2, addSpare 2");
    assert.equal(planOf({ 4: 9_000 }, {}, { mayBlockUpgrade }), "");
    const coming = { ...TWO, promotions: [3] };
    assert.equal(planOf({ 3: 1_000 }, coming, { mayBlockUpgrade }), "demote 3, addSpare 3");
    const both = { learners: membersOf(4, 5), spares: [4, 5] };
    assert.equal(
      planOf({ 4: 1_000, 5: 1_000 }, both, { mayBlockUpgrade: (id) => id === 4 }),
      "remove 5",
    );
  });

  it("removes an unreachable witness only if a new witness is waiting to join and there is a quorum", () => {
    const elsewhere = { voters: 2, newWitnessAddress: "node-9:7238" };
    const same = { voters: 2, newWitnessAddress: "node-3:7238" };
    assert.equal(planOf({ 3: 999 }, { witness: 3 }, elsewhere), "");
    assert.equal(planOf({ 3: 1_000 }, { witness: 3 }, elsewhere), "remove 3");
    assert.equal(planOf({ 3: 0 }, { witness: 3 }, same), "remove 3");
    assert.equal(planOf({}, { witness: 3 }, same), "");
    assert.equal(planOf({ 2: 0, 3: 1_000 }, { witness: 3 }, same), "");
    assert.equal(
      planOf({ 3: 1_000 }, { witness: 3 }, { ...same, mayBlockUpgrade: () => true }),
      "",
    );
  });

  it("plans no demotion if the cluster has more voters than the configured target", () => {
    assert.equal(planOf({}, {}, { voters: 1 }), "");
  });

  it("replaces no member if no replacement timeout is set, and never replaces a witness with a spare", () => {
    assert.equal(planOf({ 2: 9_000, 4: 9_000 }, {}, { replaceAfterMs: null }), "");
    assert.equal(planOf({ 2: 9_000 }, { witness: 3 }), "promote 4, remove 2");
    assert.equal(planOf({ 3: 9_000 }, { witness: 3 }, { voters: 2 }), "");
    assert.equal(planOf({}, { witness: 3 }), "promote 4");
  });
});
