/**
 * Runs CLI commands against a simulated cluster on virtual time, so that tests can assert exact
 * timings.
 *
 * @example
 * ```ts ignore
 * const world = await LineWorld.withLeader(1);
 * for (const { machine } of world.cluster.nodes) machine.runtime!.process.pause();
 * const { exit, tookMs } = await world.run("get key --timeout 500ms");
 * ```
 *
 * @module
 */
import assert from "node:assert/strict";
import { checkClientDates } from "../../src/cli/certificate_dates.ts";
import { runSupervisor } from "../../src/cli/child/supervisor.ts";
import { connectCluster } from "../../src/cli/cluster_client.ts";
import { LineSession } from "../../src/cli/line_session.ts";
import type {
  GroupOptions,
  HelperProcess,
  NamedProcess,
  ProcessGroup,
  SignalName,
} from "../../src/base/runtime/process.ts";
import {
  machineName,
  type SimulatedClusterOptions,
} from "../../src/tools/simulator/cluster/simulated_cluster.ts";
import type {
  SimulatedMachine,
  SimulatedRuntime,
} from "../../src/tools/simulator/world/simulated_runtime.ts";
import { ClusterWorld } from "../kit/cluster_world.ts";
import { FakeHost } from "./fake_host.ts";
import { LinePair } from "./line_pair.ts";
import { loadedCatalogue } from "./loaded_catalogue.ts";

/** The exit code of a program that is killed by each signal. */
const codes: Partial<Record<SignalName, number>> = { SIGKILL: 137, SIGTERM: 143 };

/** A fake child program (the command after `--`). It runs until a signal or the test ends it. */
export class Program implements ProcessGroup {
  readonly id: string;
  readonly ended: Promise<number>;
  readonly environment: GroupOptions["environment"];
  readonly received: { readonly signal: SignalName; readonly atMs: number }[] = [];
  readonly startedAtMs: number;
  endedAtMs = Infinity;
  /** If true, signals do not reach the program. */
  isOfOtherUser = false;
  readonly #world: LineWorld;
  #end: (code: number) => void = () => {};

  constructor(world: LineWorld, { environment }: GroupOptions) {
    this.#world = world;
    this.id = String(world.programs.length);
    this.environment = environment;
    this.startedAtMs = world.nowMs;
    this.ended = new Promise((resolve) => this.#end = resolve);
  }

  isAlive(): boolean {
    return this.endedAtMs === Infinity;
  }

  signal(signal: SignalName): void {
    if (!this.isAlive() || this.isOfOtherUser) return;
    this.received.push({ signal, atMs: this.#world.nowMs });
    if (signal === "SIGTERM" && this.#world.ignoresSigterm) return;
    const code = codes[signal];
    if (code !== undefined) this.end(code);
  }

  otherUserProcesses(): NamedProcess[] {
    return this.isAlive() && this.isOfOtherUser ? [{ pid: 77, name: "sudo" }] : [];
  }

  end(code: number): void {
    this.endedAtMs = this.#world.nowMs;
    this.#end(code);
  }
}

class VirtualHost extends FakeHost {
  override readonly hostname: string;
  /** Resolves if the process calls `exitNow`. */
  readonly endedAtOnce: Promise<number>;
  readonly #world: LineWorld;
  readonly #runtime: SimulatedRuntime;
  #helperCount = 0;
  #end: (code: number) => void = () => {};

  constructor(world: LineWorld, { name, runtime }: SimulatedMachine) {
    super();
    this.#world = world;
    this.#runtime = runtime!;
    this.hostname = name;
    this.endedAtOnce = new Promise((resolve) => this.#end = resolve);
  }

  override nowMs(): number {
    return this.#runtime.clock.nowMs();
  }

  override uptimeMs(): number {
    return this.#world.nowMs;
  }

  override exitNow(code: number): void {
    super.exitNow(code);
    this.#end(code);
    this.#runtime.process.crash("kill");
  }

  override signal(name: SignalName): void {
    this.#runtime.process.deliver(() => super.signal(name));
  }

  override startGroup(options: GroupOptions): ProcessGroup {
    const program = new Program(this.#world, options);
    this.#world.programs.push(program);
    return program;
  }

  override killGroup(id: string): void {
    this.#world.programs[Number(id)]?.signal("SIGKILL");
  }

  override startHelper(): HelperProcess {
    this.#helperCount += 1;
    const machine = this.#world.world.addMachine(`${this.hostname} ${this.#helperCount} partner`);
    const { process, clock } = machine.boot();
    const host = new VirtualHost(this.#world, machine);
    const pair = new LinePair(this.#runtime.process, process);
    host.parentPipe = () => pair.second;
    host.standardError.write = (bytes) => this.standardError.write(bytes);
    const ended = new Promise<void>((resolve) =>
      process.onCrash(() => this.#runtime.process.schedule(resolve, 0))
    );
    void runSupervisor(host, clock);
    return { pipe: pair.first, ended, kill: () => machine.crash("kill") };
  }
}

export interface RanLine {
  readonly exit: number;
  readonly output: string;
  readonly errors: string;
  /** Virtual milliseconds. */
  readonly tookMs: number;
}

/** Asserts the exit code, and returns standard output followed by standard error. */
export function textOf({ exit, output, errors }: RanLine, expectedExit: number): string {
  assert.equal(exit, expectedExit, output + errors);
  return output + errors;
}

export interface RunningLine {
  readonly host: FakeHost;
  readonly machine: SimulatedMachine;
  readonly ended: Promise<RanLine>;
}

export class LineWorld extends ClusterWorld {
  /** The child programs that commands have started, oldest first. */
  readonly programs: Program[] = [];
  /** With format 1, nodes that start from now on hold old formats, as release 0.11.0 does. */
  formatFloor: number | undefined;
  ignoresSigterm = false;
  /** The endpoints that commands use. The default is all nodes. */
  endpoints: readonly string[] = this.cluster.addresses;
  /** Additional environment variables for commands. */
  environment: Readonly<Record<string, string>> = {};
  #lineCount = 0;

  constructor(seed: number, options: Partial<SimulatedClusterOptions> = {}) {
    super(seed, { nodeCount: 3, ...options });
  }

  /** Creates a world and waits until its cluster has a leader. */
  static async withLeader(...args: ConstructorParameters<typeof LineWorld>): Promise<LineWorld> {
    const world = new LineWorld(...args);
    await world.formed();
    return world;
  }

  /** Resolves when the cluster has formed and has a leader. */
  async formed(): Promise<void> {
    await this.until(() => this.cluster.hasFormed && this.cluster.leader !== null, {
      what: "a cluster",
    });
  }

  /** Starts a command, by default on a new machine. */
  start(line: string | readonly string[], machine = this.#newMachine()): RunningLine {
    const runtime = machine.boot();
    const host = new VirtualHost(this, machine);
    host.environment = { ...this.environment, RAFT_ENDPOINTS: this.endpoints.join(",") };
    const session = new LineSession({
      host,
      catalogue: loadedCatalogue,
      program: {
        version: "1.2.3",
        commit: "abc",
        library: () => Promise.resolve({}),
        formatFloor: this.formatFloor,
      },
      detectRuntime: () => Promise.resolve(runtime),
      detectDialingRuntime: () => Promise.resolve(runtime),
      connect: connectCluster,
      checkClientDates,
    });
    const startMs = this.nowMs;
    const words = typeof line === "string" ? line.split(" ") : line;
    const ran = session.run(words, { print: true }).then(({ exit }) => exit);
    const ended = Promise.race([ran, host.endedAtOnce]).then((exit) => {
      // Close the connections of the exited process, as the operating system would.
      runtime.process.crash("kill");
      const { standardOutput: { text: output }, standardError: { text: errors } } = host;
      return { exit, output, errors, tookMs: this.nowMs - startMs };
    });
    return { host, machine, ended };
  }

  #newMachine(): SimulatedMachine {
    this.#lineCount += 1;
    return this.world.addMachine(`line-${this.#lineCount}`);
  }

  outcome({ ended }: RunningLine): Promise<RanLine> {
    return this.settle(ended);
  }

  /** Like `outcome`, for a command that also needs real time, such as for compression. */
  async outcomeInSteps({ ended }: RunningLine): Promise<RanLine> {
    let ran: RanLine | undefined;
    void ended.then((outcome) => ran = outcome);
    while (ran === undefined) {
      await this.pass(50);
      await new Promise((resolve) => setTimeout(resolve, 0));
    }
    return ran;
  }

  run(line: string | readonly string[]): Promise<RanLine> {
    return this.outcome(this.start(line));
  }

  /** Runs a line, asserts its exit code, and returns everything that it printed. */
  async exec(line: string, exit = 0): Promise<string> {
    return textOf(await this.run(line), exit);
  }

  /** Runs a line that must succeed, and parses its JSON output. */
  // deno-lint-ignore no-explicit-any
  async document(line: string): Promise<any> {
    const { exit, output, errors } = await this.run(`${line} -o json`);
    assert.equal(exit, 0, `raft ${line}: ${errors}`);
    return JSON.parse(output);
  }

  /** Partitions the command's machine from all nodes. */
  cutOff({ machine }: RunningLine): void {
    const nodes = this.cluster.nodes.map(({ id }) => machineName(id));
    this.world.network.cut({ from: [machine.name], to: nodes, bothWays: true });
  }
}
