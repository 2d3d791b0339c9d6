/**
 * Cleans up if the `raft demo` process is killed.
 *
 * A node exits by itself when its standard input closes, but a paused node cannot do that, and the
 * temporary directory would remain. A watchdog process therefore waits for the demo to exit. The
 * watchdog is a shell script, because `sh` is small and available on every POSIX host.
 *
 * @module
 */
import type { ChildProcess, HostProcess } from "../../../base/runtime/process.ts";

/**
 * The watchdog script. `$1` is the directory to remove, or empty.
 *
 * Each input line lists the process ids of all nodes. End of input means that the demo has exited.
 * The script then resumes the nodes and waits for them to exit, because they write files until
 * then.
 *
 * A node that has just started may be missing from the last line, and may create its directory
 * again. The script therefore repeats the removal for a few seconds.
 */
const SCRIPT = `trap '' INT TERM HUP QUIT
while read -r line; do nodes=$line; done
for node in $nodes; do kill -CONT "$node"; done
for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
  alive=
  for node in $nodes; do kill -0 "$node" && alive=$node; done
  [ -n "$alive" ] || break
  sleep 0.3
done
[ -z "$1" ] && exit
for seconds in 0.3 1 3 0; do
  rm -rf "$1"
  sleep "$seconds"
done`;

export class DemoWatchdog {
  readonly #cleanupShell: ChildProcess;

  /** If `folder` is null, the watchdog removes no files. */
  constructor(host: HostProcess, folder: string | null) {
    this.#cleanupShell = host.spawn({
      command: ["sh", "-c", SCRIPT, "raft-demo-guard", folder ?? ""],
      environment: host.environment,
      logPath: "/dev/null",
    });
  }

  watch(pids: readonly number[]): void {
    this.#cleanupShell.send(`${pids.join(" ")}\n`);
  }

  /** Call this when the demo cleans up by itself. */
  async disarm(): Promise<void> {
    this.#cleanupShell.kill("SIGKILL");
    await this.#cleanupShell.ended;
  }
}
