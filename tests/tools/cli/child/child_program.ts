// Runs the words behind it as `raft … -- CMD` does, and ends with the same code.
import { EXIT_SIGNALS, startChild } from "../../../../src/tools/cli/child/child.ts";
import { SystemProcess } from "../../../../src/base/runtime/shared/system_process.ts";

const host = new SystemProcess();
// As all who start one, this program hears signals to its own end. Deno tells of them with a delay:
// one that has come before the last listener leaves would end it.
for (const name of EXIT_SIGNALS) host.onSignal(name, () => {});
const child = startChild(host, {
  command: host.arguments,
  environment: { RAFT_WATCH_KEY: "a" },
  input: "inherit",
});
host.setExitCode(await child.ended);
