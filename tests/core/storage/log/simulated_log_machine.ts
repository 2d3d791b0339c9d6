/** One simulated machine with a data directory, for crash tests of the log. */
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { DiskFaults } from "../../../../src/tools/simulator/world/simulated_disk.ts";
import {
  type SimulatedMachine,
  SimulatedWorld,
} from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../../kit/microtask_drain.ts";

export const DATA_PATH = "/data";

/** A power loss before or after a disk call, or a kill that preserves the page cache. */
export type CrashKind = "crash-before" | "crash-after" | "kill";

export class LogMachine {
  readonly #world: SimulatedWorld;
  readonly #machine: SimulatedMachine;

  /** Creates the machine without a process. */
  constructor(seed: number | string, disk: Partial<DiskFaults> = {}) {
    this.#world = new SimulatedWorld({ seed, drain });
    this.#machine = this.#world.addMachine("one", disk);
  }

  /** Creates a machine with a running process and a data directory. */
  static async started(seed: number | string, disk?: Partial<DiskFaults>): Promise<LogMachine> {
    const machine = new LogMachine(seed, disk);
    await machine.start();
    return machine;
  }

  get disk(): SimulatedMachine["disk"] {
    return this.#machine.disk;
  }

  /** The runtime of the running process, or null. */
  get runtime(): Runtime | null {
    return this.#machine.runtime;
  }

  /** Makes the next sync of a segment fail. */
  failNextSync(): void {
    this.disk.faults.onCall = ({ kind, path }) => {
      if (kind !== "sync" || !path.endsWith(".segment")) return "ok";
      this.disk.faults.onCall = null;
      return new FileError("EIO", path, `Cannot sync "${path}": broken by a test`);
    };
  }

  /** Starts the first process and makes the data directory. */
  async start(): Promise<void> {
    const { files } = this.reboot();
    await this.run(async () => {
      await files.makeDirectory(DATA_PATH);
      await files.syncDirectory("/");
    });
  }

  /** Cuts the power, if it is on, and starts a process again. */
  reboot(): Runtime {
    this.#machine.crash("power_loss");
    return this.#machine.boot();
  }

  /** Kills the process at disk call `number`. That call takes effect only if it is a write. */
  killAtCall(number: number): void {
    this.disk.faults.onCall = (call) => {
      if (call.number === number) this.#machine.crash("kill");
      return "ok";
    };
  }

  /** Kills the process and starts a new one. The page cache survives. */
  restartProcess(): Runtime {
    this.#machine.crash("kill");
    return this.#machine.boot();
  }

  /** Runs `body`. Returns true if it finished, or false if the machine crashed first. */
  async run(body: (runtime: Runtime) => Promise<void>): Promise<boolean> {
    let isDone = false;
    const result = body(this.runtime!);
    const finish = () => void (isDone = true);
    result.then(finish, finish);
    const isOver = () => isDone || (this.#machine.runtime === null);
    const end = await this.#world.scheduler.run({ until: isOver });
    if (this.#machine.runtime === null) return false;
    if (!isDone) throw new Error(`The body waits for something that never happens: ${end}`);
    await result;
    return true;
  }

  /** Cuts the power, then runs `body` in a new process. */
  rebootAndRun(body: (runtime: Runtime) => Promise<void>): Promise<boolean> {
    this.reboot();
    return this.run(body);
  }

  /**
   * Runs `body` with a crash at disk call number `call`, counted from now, then starts a new process.
   *
   * @returns Whether `body` finished before the crash.
   */
  async runWithCrash(
    { call, kind }: { readonly call: number; readonly kind: CrashKind },
    body: (runtime: Runtime) => Promise<void>,
  ): Promise<boolean> {
    const at = this.disk.callCount + call;
    if (kind === "kill") this.killAtCall(at);
    else this.disk.faults.onCall = ({ number }) => number === at ? kind : "ok";
    const isComplete = await this.run(body);
    this.disk.faults.onCall = null;
    if (kind === "kill") this.restartProcess();
    else this.reboot();
    return isComplete;
  }
}
