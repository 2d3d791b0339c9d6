/** Checks that a node calls its state machine with the right version (see machine_checker.ts). */
import { MACHINE_VERSION_MIN } from "../../base/types.ts";
import type { VersionContext } from "../../core/state_machine/state_machine.ts";
import type { CheckedRun, Entry, NodeMachineInstance } from "./checked_run.ts";
import { describeBytes } from "./describe_bytes.ts";

/** Checks that the entry is applied in the version that the log has activated, and is valid in it. */
export function checkEntryVersion(
  run: CheckedRun,
  instance: NodeMachineInstance,
  { command, context: { index } }: Entry,
): void {
  const version = run.options.versionAt(instance.node, index) ?? instance.version;
  if (version !== instance.version) {
    const instanceText = run.describeInstance(instance);
    const what = `${instanceText} applies entry ${index} as version ${instance.version}`;
    run.reportViolation(`${what}, but the active version is ${version}`);
  }
  if (typeof command === "string" || run.newestRelease.requiredVersion(command) <= version) {
    return;
  }
  const requiredVersion = run.newestRelease.requiredVersion(command);
  run.reportViolation(
    `entry ${index}, ${describeBytes(command)}, needs version ${requiredVersion} ` +
      `but was accepted while version ${version} was active`,
  );
}

/** Checks that the machine is not stuck, and that a call passes the version of its state. */
export function checkCall(
  run: CheckedRun,
  instance: NodeMachineInstance,
  action: string,
  context: object | undefined,
): void {
  const { version = MACHINE_VERSION_MIN } = (context ?? {}) as Partial<VersionContext>;
  if (instance.stuckIndex > 0) {
    const instanceText = run.describeInstance(instance);
    run.reportViolation(
      `${instanceText} ${action}, though it is stuck at entry ${instance.stuckIndex}`,
    );
  } else if (version !== instance.version) {
    const state = `its state has version ${instance.version}`;
    run.reportViolation(
      `${run.describeInstance(instance)} ${action} as version ${version}, though ${state}`,
    );
  }
}
