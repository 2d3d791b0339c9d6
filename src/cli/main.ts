/**
 * The entry point of the CLI.
 *
 * @module
 */
import type { HostProcess } from "../base/runtime/process.ts";
import { DEV_NODE_FLAG, SUPERVISOR_FLAG } from "./child/supervisor_messages.ts";
import type { ProgramVersion } from "./command.ts";

/**
 * Runs the command line and sets the exit code. Does not force the process to exit, so that a slow
 * reader receives all the output.
 */
export async function main(host: HostProcess, program: ProgramVersion): Promise<void> {
  if (host.arguments[0] === SUPERVISOR_FLAG) {
    const { runSupervisor } = await import("./child/supervisor.ts");
    return await runSupervisor(host);
  }
  if (host.arguments[0] === DEV_NODE_FLAG) {
    const { runDevNode } = await import("./commands/dev/dev_node.ts");
    return await runDevNode({ host, program });
  }
  // Import this late, because a supervisor needs none of it.
  const { runCommandLine } = await import("./run_command_line.ts");
  await runCommandLine(host, program);
}
