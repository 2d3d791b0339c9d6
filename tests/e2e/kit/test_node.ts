import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./eventually.ts";
import { type Ending, OwnProcess, type SignalName } from "./own_process.ts";
import { cleanEnvironment, raftCommand } from "./run_raft.ts";
import { tlsVariablesOf } from "./tls_everywhere.ts";
import { overrideFlags } from "../../kit/override_flags.ts";

/** Asserts that a node exited cleanly after SIGTERM or SIGINT. */
export function assertStopped(ending: Ending, log: string): void {
  assert.deepEqual(ending, { code: 0, signal: null }, log);
}

export interface TestNodeOptions {
  readonly id: number;
  readonly address: string;
  /** Contains the node's files: `ID`, `ID.log` and `ID.ready`. */
  readonly folder: string;
  /** Flags for `raft start`, other than the id, data directory and listen address. */
  readonly flags: readonly string[];
  /** A wrapper command, for example one that sets resource limits. */
  readonly prefix?: readonly string[];
  /** Variables added to the clean environment. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** A `raft start` process that a test can stop, kill and restart. */
export class TestNode {
  readonly id: number;
  readonly address: string;
  readonly dataPath: string;
  readonly logPath: string;
  /** The program to use for future starts. */
  command: readonly string[] = raftCommand;
  readonly #readyPath: string;
  readonly #flags: readonly string[];
  readonly #prefix: readonly string[];
  readonly #variables: Readonly<Record<string, string>>;
  #process: OwnProcess | null = null;

  constructor({ id, address, folder, flags, prefix = [], variables = {} }: TestNodeOptions) {
    this.id = id;
    this.address = address;
    this.dataPath = join(folder, String(id));
    this.logPath = join(folder, `${id}.log`);
    this.#readyPath = join(folder, `${id}.ready`);
    this.#flags = flags;
    this.#prefix = prefix;
    this.#variables = variables;
  }

  /** The most recently started process. */
  get process(): OwnProcess {
    assert(this.#process !== null, `node ${this.id} was never started`);
    return this.#process;
  }

  /** True until the process exits, even while it is paused by SIGSTOP. */
  get isRunning(): boolean {
    return this.#process?.isRunning ?? false;
  }

  /** The log of all runs of this node. */
  get log(): string {
    return existsSync(this.logPath) ? readFileSync(this.logPath, "utf8") : "";
  }

  /** Starts the node with these extra flags, without waiting. */
  spawn(flags: readonly string[] = []): OwnProcess {
    return this.#spawn(["--listen", this.address, ...this.#flags, ...flags]);
  }

  #spawn(flags: readonly string[]): OwnProcess {
    assert(!this.isRunning, `node ${this.id} is already running`);
    rmSync(this.#readyPath, { force: true });
    this.#process = new OwnProcess({
      command: [
        ...this.#prefix,
        ...this.command,
        ...overrideFlags([
          ...["start", "--id", String(this.id), "--data", this.dataPath],
          ...["--ready-file", this.#readyPath, "--log-format", "text", "--stop-with-input"],
          ...flags,
        ]),
      ],
      logPath: this.logPath,
      environment: { ...cleanEnvironment(), ...tlsVariablesOf(this.id), ...this.#variables },
    });
    return this.#process;
  }

  /** Waits until the node listens. Fails if it exits first. */
  async ready(): Promise<void> {
    await eventually({
      what: `node ${this.id} to be ready`,
      look: () => {
        assert(this.isRunning, `Node ${this.id} exited before it was ready`);
        return existsSync(this.#readyPath) || null;
      },
    });
  }

  /** Starts the node and waits until it listens. */
  async start(flags: readonly string[] = []): Promise<void> {
    this.spawn(flags);
    await this.ready();
  }

  /** Like `start`, but omits the listen address and the flags given to the constructor. */
  async startAgain(flags: readonly string[] = []): Promise<void> {
    this.#spawn(flags);
    await this.ready();
  }

  async kill(): Promise<void> {
    await this.process.kill();
  }

  signal(name: SignalName): void {
    this.process.signal(name);
  }

  /** Stops the node gracefully. */
  stop(): Promise<Ending> {
    this.signal("SIGTERM");
    return this.process.ended;
  }
}
