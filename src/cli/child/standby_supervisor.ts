/**
 * Starts the supervisor process ahead of its command, so that a lock is not held while that process
 * starts. A supervisor runs nothing until it receives a lease. See guarded_child.ts.
 *
 * @module
 */
import type { HelperProcess, HostProcess } from "../../base/runtime/process.ts";
import { SUPERVISOR_FLAG } from "./supervisor_messages.ts";

export class StandbySupervisor {
  #unused: HelperProcess | undefined;

  constructor(host: HostProcess) {
    this.#unused = host.startHelper([SUPERVISOR_FLAG]);
    // The wait for a lock can take hours, and somebody may kill the idle process meanwhile.
    void this.#unused.ended.then(() => this.#unused = undefined);
  }

  /** Hands over the process. Returns undefined if it has been taken before, or has exited. */
  take(): HelperProcess | undefined {
    const supervisor = this.#unused;
    this.#unused = undefined;
    return supervisor;
  }

  /** Ends the process, unless it has been taken. */
  discard(): void {
    const supervisor = this.take();
    supervisor?.kill();
    supervisor?.pipe.close();
  }
}
