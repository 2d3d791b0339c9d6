/**
 * Lets Ctrl-C end a rehearsal without leaving a state machine's temporary directory behind.
 *
 * The signal handler is installed only for a state machine that has such a directory. With a
 * handler, Ctrl-C cannot interrupt code that is stuck in an endless loop.
 *
 * @module
 */
import type { SignalName } from "../../../base/runtime/process.ts";
import { isPersistent } from "../../../core/state_machine/persistent_state_machine.ts";
import type { MachineMaker } from "../../../tools/rehearsal/machine_code.ts";
import type { RehearsalReport } from "../../../tools/rehearsal/rehearsal_report.ts";
import { type RehearsalOptions, rehearse } from "../../../tools/rehearsal/rehearse.ts";
import type { CommandContext } from "../../command.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";

export async function rehearseUntilSignal(
  context: CommandContext,
  options: RehearsalOptions,
): Promise<RehearsalReport> {
  const stopping = new AbortController();
  let release: (() => void) | undefined;
  const watched = (make: MachineMaker): MachineMaker => async () => {
    const machine = await make();
    if (machine.openState !== undefined || isPersistent(machine)) {
      release ??= onStopSignals(context, (signal) => stopping.abort(signal));
    }
    return machine;
  };
  try {
    return await rehearse({
      ...options,
      createMachine: watched(options.createMachine),
      createOldMachine: options.createOldMachine && watched(options.createOldMachine),
      signal: stopping.signal,
    });
  } finally {
    release?.();
    const { aborted, reason } = stopping.signal;
    if (aborted && !context.isInShell) context.host.exitNow(signalExitCode(reason as SignalName));
  }
}
