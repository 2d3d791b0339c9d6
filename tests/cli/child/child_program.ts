// Runs its arguments as a command, like `raft … -- CMD`, and exits with the same code.
import { EXIT_SIGNALS, startChild } from "../../../src/cli/child/child.ts";
import { SystemProcess } from "../../../src/cli/host/system_process.ts";

const host = new SystemProcess();
// Keep signal listeners until exit, as real callers do. Deno delivers signals late, so a pending
// signal would kill this process after its last listener is removed.
for (const name of EXIT_SIGNALS) host.onSignal(name, () => {});
const child = startChild(host, {
  command: host.arguments,
  environment: { RAFT_WATCH_KEY: "a" },
  input: "inherit",
});
host.setExitCode(await child.ended);
