/**
 * The guard that cleans up after a demo that is killed. Its nodes end by themselves as their input
 * ends, but one that is paused cannot, and nobody would remove the folder. So a shell waits for the
 * end of the demo beside it: nothing smaller is on every machine.
 *
 * @module
 */
import type { ChildProcess, HostProcess } from "../../../../base/runtime/process.ts";

/**
 * Each line that it reads has the process ids of all nodes; the end of its input is that of the
 * demo. Nodes write until they have ended, so the folder has to wait for them. One that had only
 * just been started may not have been told of, and makes its folder once more: so it is removed
 * until none can come any more.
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

/** Waits beside a demo for the case that it is killed. */
export class DemoGuard {
  readonly #shell: ChildProcess;

  /** Starts it; with `folder` null it removes nothing. */
  constructor(host: HostProcess, folder: string | null) {
    this.#shell = host.spawn({
      command: ["sh", "-c", SCRIPT, "raft-demo-guard", folder ?? ""],
      environment: host.environment,
      logPath: "/dev/null",
    });
  }

  /** These processes are the nodes by now. */
  watch(pids: readonly number[]): void {
    this.#shell.tell(`${pids.join(" ")}\n`);
  }

  /** Everything is cleared up: there is nothing left to wait for. */
  async end(): Promise<void> {
    this.#shell.kill("SIGKILL");
    await this.#shell.ended;
  }
}
