/** Searches exhaustively for forks. See docs/guides/disaster-recovery.md for the result. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { sliceOf } from "../../kit/slice.ts";
import { clearCaches, explore, type Scenario } from "./startup_model.ts";

function subsetsOf(count: number): number[][] {
  const numbers = Array.from({ length: count }, (_, at) => at + 1);
  return Array.from({ length: 2 ** count }, (_, bits) => numbers.filter((n) => bits >> n - 1 & 1));
}

function* scenariosOf(
  given: Pick<Scenario, "formation" | "machines" | "cutOff" | "names">,
): Generator<Scenario> {
  const isCut = given.cutOff.length > 0;
  for (const survivors of subsetsOf(given.machines)) {
    for (const hasBackup of [false, true]) {
      for (const mayExpire of isCut ? [false, true] : [false]) {
        for (const hasPartialDns of isCut && given.formation === "find" ? [false, true] : [false]) {
          yield { ...given, survivors, hasBackup, mayExpire, hasPartialDns, faults: 1 };
        }
      }
    }
  }
}

/** The only conditions under which a second cluster may be created. */
function mayFork({ hasBackup, mayExpire, hasPartialDns, names }: Scenario): boolean {
  return hasBackup ? mayExpire : hasPartialDns || names === "old process";
}

function check(scenario: Scenario): void {
  const { forks, startsEmpty, converges } = explore(scenario);
  const name = JSON.stringify(scenario);
  assert.ok(!forks || mayFork(scenario), `a fork: ${name}`);
  assert.ok(!startsEmpty || !scenario.hasBackup, `empty despite backup: ${name}`);
  assert.ok(converges, `no path to one cluster: ${name}`);
}

describe("the startup model", () => {
  after(clearCaches);

  for (const formation of ["peers", "find"] as const) {
    for (const machines of [3, 4, 5]) {
      // A partition and its complement are the same, so the last machine is never cut off.
      for (const cutOff of subsetsOf(machines - 1)) {
        const title = `--${formation}, ${machines} machines, cut off: [${cutOff}]`;
        it(`forms two separate clusters only in the scenarios that are documented to allow it: ${title}`, () => {
          const scenarios = [...scenariosOf({ formation, machines, cutOff })];
          sliceOf(scenarios, { oneIn: [1, 13, 127][machines - 3]! }).forEach(check);
        });
      }
    }

    for (const names of ["swapped", "old process"] as const) {
      it(`forms no further separate clusters if a host name leads to the wrong process: --${formation}, ${names}`, () => {
        const scenarios = subsetsOf(2)
          .flatMap((cutOff) => [...scenariosOf({ formation, machines: 3, cutOff, names })]);
        sliceOf(scenarios, { oneIn: 3 }).forEach(check);
      });
    }

    const second = { formation, machines: 3, survivors: [], hasBackup: true, faults: 1 };
    const partitions = subsetsOf(2)
      .map((cutOff) => ({ ...second, cutOff, mayExpire: false, hasPartialDns: false }));

    it(`lets a second installation with a copy of the backups neither join nor create a cluster: --${formation}`, () => {
      for (const secondWith of ["--restore latest --new", "--restore-after 0s", "--new"] as const) {
        for (const scenario of partitions) {
          const { hasOld, hasNew } = explore({ ...scenario, mayExpire: true, secondWith });
          assert.deepEqual([hasOld, hasNew], [false, false], `${secondWith} [${scenario.cutOff}]`);
        }
      }
    });

    it(`restores exactly one drill next to the running original: --${formation}`, () => {
      for (const scenario of partitions) {
        assert.deepEqual(
          explore({ ...scenario, secondWith: "--restore-from" }),
          { forks: false, startsEmpty: false, converges: true, hasOld: false, hasNew: true },
        );
      }
    });
  }

  it("never restores beside a cluster that keeps writing backups, however long a partition lasts", () => {
    for (const formation of ["peers", "find"] as const) {
      for (const cutOff of subsetsOf(2)) {
        for (const scenario of scenariosOf({ formation, machines: 3, cutOff })) {
          if (!scenario.hasBackup || scenario.survivors.length === 0) continue;
          const { forks, converges } = explore({ ...scenario, keepsBackingUp: true });
          assert.ok(!forks && converges, JSON.stringify(scenario));
        }
      }
    }
  });

  it("finds the known cases in which startup creates two clusters: a partition that outlasts --restore-after or hides nodes from DNS", () => {
    const split = { machines: 4, survivors: [4], cutOff: [1, 2, 3], faults: 0 };
    const expired = { ...split, hasBackup: true, mayExpire: true, hasPartialDns: false };
    const hidden = { ...split, hasBackup: false, mayExpire: false, hasPartialDns: true };
    assert.ok(explore({ ...expired, formation: "peers" }).forks);
    assert.ok(explore({ ...expired, formation: "find" }).forks);
    assert.ok(explore({ ...hidden, formation: "find" }).forks);
  });
});
