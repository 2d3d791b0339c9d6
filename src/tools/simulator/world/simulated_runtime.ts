/**
 * The simulated world: hosts with clocks and disks, the network between them, and the {@linkcode
 * Runtime} of each process. A host keeps its name, disk and clocks across restarts. Each host and
 * each process has its own random stream, derived from one seed.
 */
import { assert } from "../../../base/assert.ts";
import type {
  Clock,
  FileSystem,
  MemoryGauge,
  Network,
  Random,
  Runtime,
} from "../../../base/runtime/runtime.ts";
import { Prng } from "../prng.ts";
import { TraceHash } from "../trace_hash.ts";
import { ClockSettings, SimulatedClock } from "./simulated_clock.ts";
import { type DiskFaults, SimulatedDisk } from "./simulated_disk.ts";
import type { NetworkFaults } from "./simulated_link.ts";
import { SimulatedNetwork } from "./simulated_network.ts";
import type { CrashKind, SimulatedProcess } from "./simulated_process.ts";
import { SimulatedScheduler, type SimulatedSchedulerOptions } from "./simulated_scheduler.ts";

const CLOCK_ORIGIN_MS_MAX = 1_000_000;

/** The `Runtime` of one simulated process: its network, files, clock and random numbers. */
export class SimulatedRuntime implements Runtime {
  /** The name of the runtime. */
  readonly name = "simulated";
  /** The version of the simulation model. */
  readonly version = "1";
  /** The network of the simulated hosts. */
  readonly network: Network;
  /** The file system on the host's simulated disk. */
  readonly files: FileSystem;
  /** The host's clock, which runs on virtual time. */
  readonly clock: Clock;
  /** Random numbers that are derived from the seed. */
  readonly random: Random;
  /** The gauge that the host had when the process started. */
  readonly memory: MemoryGauge | undefined;
  /**
   * The restrictions that the host had when the process started.
   *
   * @ignore
   */
  readonly sandbox: Runtime["sandbox"];
  /** The process that this runtime belongs to. */
  readonly process: SimulatedProcess;

  /** Use {@linkcode SimulatedMachine.boot} instead of calling this directly. */
  constructor(parts: {
    process: SimulatedProcess;
    network: Network;
    files: FileSystem;
    clock: Clock;
    random: Random;
    memory?: MemoryGauge | undefined;
    /** @ignore */
    sandbox?: Runtime["sandbox"];
  }) {
    this.process = parts.process;
    this.network = parts.network;
    this.files = parts.files;
    this.clock = parts.clock;
    this.random = parts.random;
    this.memory = parts.memory;
    this.sandbox = parts.sandbox;
  }
}

/** A simulated host. It runs at most one process at a time. */
export class SimulatedMachine {
  /** The host name that other hosts connect to. */
  readonly name: string;
  /** The disk of the host. */
  readonly disk: SimulatedDisk;
  /** The clock settings of the host. */
  readonly clock: ClockSettings;
  /** Simulates a memory limit for the processes that start later. Default: no limit. */
  memory: MemoryGauge | undefined;
  /**
   * Restricts the processes that start later. Default: no restrictions.
   *
   * @ignore
   */
  sandbox: Runtime["sandbox"];
  readonly #world: SimulatedWorld;
  readonly #prng: Prng;
  #bootCount = 0;
  #runtime: SimulatedRuntime | null = null;

  /** Use {@linkcode SimulatedWorld.addMachine} instead of calling this directly. */
  constructor(options: { world: SimulatedWorld; name: string; disk?: Partial<DiskFaults> }) {
    const { world, name } = options;
    this.name = name;
    this.#world = world;
    this.#prng = world.prng.fork(`machine ${name}`);
    const originMs = this.#prng.range(0, CLOCK_ORIGIN_MS_MAX);
    this.clock = new ClockSettings(world.scheduler, originMs);
    this.disk = new SimulatedDisk({
      scheduler: world.scheduler,
      prng: this.#prng.fork("disk"),
      faults: options.disk ?? {},
    });
  }

  /** The runtime of the current process, or null if no process is running. */
  get runtime(): SimulatedRuntime | null {
    return this.#runtime?.process.alive === true ? this.#runtime : null;
  }

  /**
   * Starts a process and returns its runtime. The previous process must have crashed.
   *
   * @param hostName The network address of the process. Set it to simulate an address change.
   *   Default: `name`.
   */
  boot(hostName: string = this.name): SimulatedRuntime {
    assert(this.runtime === null, () => `machine "${this.name}" is already running`);
    this.#bootCount++;
    const { scheduler, network } = this.#world;
    const process = scheduler.createProcess(`${this.name} #${this.#bootCount}`);
    const random = this.#prng.fork(`process ${this.#bootCount}`);
    this.#runtime = new SimulatedRuntime({
      process,
      network: network.attach(hostName, process),
      files: this.disk.mount(process),
      clock: new SimulatedClock({ process, settings: this.clock, prng: random.fork("clock") }),
      random,
      memory: this.memory,
      sandbox: this.sandbox,
    });
    return this.#runtime;
  }

  /** Crashes the current process, if there is one. */
  crash(kind: CrashKind): void {
    this.runtime?.process.crash(kind);
    assert(this.runtime === null, () => `machine "${this.name}" is still running after a crash`);
  }
}

/** Options for {@linkcode SimulatedWorld}. */
export interface SimulatedWorldOptions extends Omit<SimulatedSchedulerOptions, "trace"> {
  /** The seed, which determines everything that happens in the world. */
  readonly seed: number | string;
  /** The initial latencies and fault settings of the network. */
  readonly network?: Partial<NetworkFaults>;
}

/** A deterministic simulation of hosts and their network. */
export class SimulatedWorld {
  /** The root random generator. Each component forks its own from it. */
  readonly prng: Prng;
  /** A hash of every event. */
  readonly trace: TraceHash = new TraceHash();
  /** The scheduler that runs all events on virtual time. */
  readonly scheduler: SimulatedScheduler;
  /** The network between the hosts. */
  readonly network: SimulatedNetwork;
  readonly #machines = new Map<string, SimulatedMachine>();

  /** Creates a world without hosts. */
  constructor(options: SimulatedWorldOptions) {
    this.prng = new Prng(options.seed);
    this.scheduler = new SimulatedScheduler({ ...options, trace: this.trace });
    this.network = new SimulatedNetwork({
      scheduler: this.scheduler,
      prng: this.prng.fork("network"),
      faults: options.network ?? {},
    });
  }

  /** The hosts, in the order in which they were added. */
  get machines(): readonly SimulatedMachine[] {
    return [...this.#machines.values()];
  }

  /** Adds a host with a unique name. Call `boot` on the result to start a process. */
  addMachine(name: string, disk?: Partial<DiskFaults>): SimulatedMachine {
    assert(!this.#machines.has(name), () => `machine "${name}" already exists`);
    const machine = new SimulatedMachine({ world: this, name, disk: disk ?? {} });
    this.#machines.set(name, machine);
    return machine;
  }
}
