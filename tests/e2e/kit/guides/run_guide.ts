/**
 * Runs a scenario of the manual exactly as the page prints it, and checks what the commands print.
 *
 * A command must exit with code 0, unless the page shows its exit code: in an error's `exit N]`, or
 * with a following `echo $?`.
 *
 * @module
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCommand as runOnHost } from "../../../../scripts/test_runner/run_command.ts";
import { elapse } from "../eventually.ts";
import { createProject } from "../installed_package.ts";
import { matchesInAnyOrder, matchesInOrder, withoutLine } from "./expected_output.ts";
import { COMMAND_LIMIT_MS, GuideMachines, isDraft } from "./guide_machines.ts";
import { type CommandStep, type Scenario, WORKSTATION } from "./guide_page.ts";

/** Commands that report a state which takes time to settle. They are polled until they match. */
const REPORTS_STATE = /^(?:(?:sudo )?raft (?:status|health|doctor|member ls|backup ls)\b|curl )/;
const CLUSTER_SCRIPT = /\b(?:configure|start)_cluster\b/;
const CLUSTER_MACHINES = ["node1", "node2", "node3"];
const POLL_MS = 200;
const DRAFT_POLL_LIMIT_MS = 5_000;

function expectedExit(
  { output }: CommandStep,
  next: Scenario["steps"][number] | undefined,
): number {
  if (next?.kind === "command" && next.command === "echo $?") return Number(next.output);
  return Number(/, exit (\d+)\]/.exec(output ?? "")?.[1] ?? 0);
}

async function runCommand(machines: GuideMachines, step: CommandStep, exit: number): Promise<void> {
  const { machine, command } = step;
  // The output of a background job arrives at an arbitrary time.
  const shown = /(?<!&)&(?: +#.*)?$/.test(command) ? null : step.output;
  const isPolled = shown !== null && REPORTS_STATE.test(command) && !/ -(?:X|d) /.test(command);
  const matches = isPolled ? matchesInAnyOrder : matchesInOrder;
  const deadlineMs = performance.now() + (isDraft ? DRAFT_POLL_LIMIT_MS : COMMAND_LIMIT_MS);
  for (;;) {
    const outcome = await machines.run(machine, command, { stopsAtFailure: step.output === null });
    const output = withoutLine(outcome.output, step.optionalLine);
    const isExpected = outcome.exit === exit && (shown === null || matches(output, shown));
    if (!isExpected && isPolled && performance.now() < deadlineMs) {
      await elapse(POLL_MS);
      continue;
    }
    const actual = `${machine}$ ${command}\n${outcome.output}`;
    if (isDraft) console.log(`${actual}${isExpected ? "" : `*** DIFFERS (exit ${outcome.exit})`}`);
    else assert.ok(isExpected, `${actual}\nexit ${outcome.exit}; expected ${exit} and:\n${shown}`);
    return;
  }
}

/** The machines that a scenario uses: in prompts, by name in commands, or in a cluster script. */
function machinesOf({ steps }: Scenario): string[] {
  const named = steps.flatMap((step) => [
    step.machine,
    ...step.kind === "command" ? step.command.match(/\bnode\d\b/g) ?? [] : [],
    ...step.kind === "command" && CLUSTER_SCRIPT.test(step.command) ? CLUSTER_MACHINES : [],
  ]);
  return [...new Set([WORKSTATION, ...named])];
}

/** Performs all steps of a scenario on new machines. */
export async function runScenario(scenario: Scenario): Promise<void> {
  const project = scenario.usesPackage ? await createProject() : null;
  const world = mkdtempSync(join(project?.path ?? tmpdir(), "guide-"));
  const machines = new GuideMachines(world, machinesOf(scenario), scenario.store);
  try {
    if (scenario.installs.length > 0) {
      // The machines have no internet access.
      writeFileSync(join(world, "package.json"), `{ "private": true, "type": "module" }`);
      const install = ["npm", "install", "--prefer-offline", ...scenario.installs];
      const { code, output } = await runOnHost(install, { cwd: world });
      assert.equal(code, 0, output);
    }
    for (const [index, step] of scenario.steps.entries()) {
      if (step.kind === "file") await machines.save(step.machine, step.path, step.text);
      else await runCommand(machines, step, expectedExit(step, scenario.steps[index + 1]));
    }
  } finally {
    await machines.close();
    rmSync(world, { recursive: true, force: true });
    project?.remove();
  }
}
