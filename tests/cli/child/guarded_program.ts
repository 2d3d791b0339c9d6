// Runs the command after `--` under a supervisor, like `raft lock NAME -- CMD` without a cluster.
import { SystemProcess } from "../../../src/cli/host/system_process.ts";
import { startGuardedChild } from "../../../src/cli/child/guarded_child.ts";
import { runSupervisor } from "../../../src/cli/child/supervisor.ts";
import { SUPERVISOR_FLAG } from "../../../src/cli/child/supervisor_messages.ts";

const host = new SystemProcess();
if (host.arguments[0] === SUPERVISOR_FLAG) await runSupervisor(host);
else {
  const lease = { ttlMs: 600_000, remainingMs: 600_000 };
  const child = startGuardedChild(host, {
    command: host.arguments.slice(host.arguments.indexOf("--") + 1),
    environment: { MAIN_PID: String(host.pid) },
    lease,
    resourceLabel: "the test's lock",
    onUnstoppable: () => {},
    onDescendantsLeft: () => {},
  });
  const renewals = setInterval(() => child.reportRenewal(lease), 50);
  host.setExitCode(await child.ended ?? 125);
  clearInterval(renewals);
}
