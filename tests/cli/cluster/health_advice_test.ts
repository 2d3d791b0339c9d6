/** Causes each finding of the health report, follows its advice, and expects a healthy cluster. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { canCommit } from "../../../src/client/health/finding.ts";
import type { FindingCode, HealthVerdict } from "../../../src/wire/messages/health_verdict.ts";
import { textOf } from "../line_world.ts";
import { sliceOf } from "../../kit/slice.ts";
import { type Scenario, scenarios } from "./advice_scenarios.ts";
import { AdviceWorld, PEERS } from "./advice_world.ts";

const NEEDS_QUORUM =
  /raft (?:member (?:add|remove|replace|set)|leave|undrain|quota set|recover rejoin|snapshot save FILE(?! --consistency stale))/;

function countOf({ findings }: HealthVerdict, codes: readonly FindingCode[]): number {
  return codes.filter((code) => findings.some((one) => one.code === code)).length;
}

/** Returns the advised command without `raft`, or "" if the advice has none. */
async function commandOf(world: AdviceWorld, verdict: HealthVerdict, { advice }: Scenario) {
  if (advice instanceof RegExp) {
    const text = await world.exec("status");
    return (advice.exec(text) ?? assert.fail(`expected the advice ${advice} in: ${text}`))[1] ?? "";
  }
  const { command } = verdict.findings.flatMap(({ actions }) => actions)
    .find(({ code }) => code === advice) ??
    assert.fail(`no ${advice} in ${JSON.stringify(verdict)}`);
  return command?.replace(/^raft /, "") ?? "";
}

async function assertNoQuorumAdvice(world: AdviceWorld): Promise<void> {
  for (const line of ["health", "status", "doctor", "put a 1 -t 1s"]) {
    const { output, errors } = await world.run(line);
    assert.doesNotMatch(output + errors, NEEDS_QUORUM, line);
  }
}

describe("the advice of the health report", () => {
  for (const [title, scenario] of sliceOf(Object.entries(scenarios), { oneIn: 3 })) {
    it(`works if ${title}`, async () => {
      const { findings } = scenario;
      const world = new AdviceWorld();
      await scenario.cause(world);
      const verdict = await world.healthUntil(
        (one) => countOf(one, findings) === findings.length,
        findings.join(" and "),
      );
      const command = await commandOf(world, verdict, scenario);
      // The states that end by waiting are too short for more commands.
      if (!canCommit(verdict.findings) && scenario.advice !== "wait") {
        await assertNoQuorumAdvice(world);
      }
      await scenario.follow(world, command);
      await world.healthUntil(
        (one) => one.status === "healthy" && countOf(one, findings) === 0,
        "a healthy cluster",
      );
    });
  }

  it("does not call a node without data unreachable, or tell the user to start it", async () => {
    const world = new AdviceWorld();
    await world.form();
    await world.wipe(2, 3);
    await world.pass(3_000);
    for (const line of ["health", "status", "doctor", "put a 1 -t 2s"]) {
      const { output, errors } = await world.run(line);
      assert.doesNotMatch(output + errors, /unreachable|network| NO |start node 2 or 3/, line);
      assert.match(output + errors, /no data|without data/, line);
    }
  });

  it("suggests replacing a node that lost its disk only if the others have a quorum", async () => {
    const world = new AdviceWorld();
    for (const id of [1, 2, 3]) world.up(id, `--id ${id} ${PEERS}`);
    await world.ready(3);
    const refusal = async (data: string): Promise<string> =>
      textOf(await world.outcome(world.up(2, `--id 2 ${PEERS} --data ${data}`)), 8);
    assert.match(await refusal("empty"), /raft member replace 2/);
    world.kill(3);
    assert.doesNotMatch(await refusal("other"), NEEDS_QUORUM);
  });
});
