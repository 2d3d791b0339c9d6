/**
 * The clients of a chaos run. They write continuously, record each outcome and finally compare the
 * outcomes with the stored data. Any outcome other than applied, not applied or unknown fails the
 * run.
 *
 * @module
 */
import assert from "node:assert/strict";
import { type KeyValueClient, RaftError } from "../../../mod.ts";
import type { ChangingNodes } from "./changing_nodes.ts";
import { elapse } from "./eventually.ts";
import { KeyWriter } from "./key_writer.ts";
import { describeRun } from "./run_raft.ts";

const WRITER_PREFIX = "writer/";
const COMMAND_PREFIX = "command/";
const COUNTER_PREFIX = "counter/";
const COUNTERS = 2;
const OVERWRITTEN_KEY = "overwritten";
/** A CLI process costs as much as many writes, so its pause is this many times longer. */
const COMMAND_PAUSES = 50;
/** Allowed exit codes: 0 applied, 5 and 6 not applied (unreachable, no quorum), 7 unknown. */
const PUT_EXITS = [0, 5, 6, 7];

export interface Outcomes {
  readonly applied: number;
  readonly notApplied: number;
  readonly unknown: number;
}

/** A key that one client increments. Each applied increment must count exactly once. */
interface Counter {
  readonly key: string;
  /** The last value that the client received. */
  value: number;
  applied: number;
  notApplied: number;
  unknown: number;
}

export class ChaosClients {
  /** The number of `raft put` commands for each exit code. */
  readonly exits: Record<number, number> = {};
  readonly #cluster: ChangingNodes;
  readonly #store: KeyValueClient;
  readonly #pauseMs: number;
  readonly #writer: KeyWriter;
  readonly #counters: Counter[] = [];
  /** The revision of each key that `raft put` wrote. */
  readonly #put = new Map<string, number>();
  readonly #refused = new Set<string>();
  readonly #work: Promise<void>[] = [];
  #isStopping = false;
  #failure: unknown = null;

  /** Starts all clients. `writes` is the number of concurrent library writes. */
  constructor(
    cluster: ChangingNodes,
    store: KeyValueClient,
    { writes, pauseMs }: { readonly writes: number; readonly pauseMs: number },
  ) {
    this.#cluster = cluster;
    this.#store = store;
    this.#pauseMs = pauseMs;
    this.#writer = new KeyWriter(store, { prefix: WRITER_PREFIX, count: writes, pauseMs });
    for (let number = 0; number < COUNTERS; number += 1) {
      const key = `${COUNTER_PREFIX}${number}`;
      this.#counters.push({ key, value: 0, applied: 0, notApplied: 0, unknown: 0 });
    }
    const loops = [
      this.#runCommands(),
      this.#overwrite(),
      ...this.#counters.map((each) => this.#increment(each)),
    ];
    for (const loop of loops) {
      this.#work.push(loop.catch((error) => void (this.#failure ??= error)));
    }
  }

  get acknowledged(): number {
    return this.#writer.acknowledged.size;
  }

  get outcomes(): { readonly writes: Outcomes; readonly increments: Outcomes } {
    const { acknowledged, refused, unknown } = this.#writer;
    const sum = (name: "applied" | "notApplied" | "unknown") =>
      this.#counters.reduce((total, counter) => total + counter[name], 0);
    return {
      writes: {
        applied: acknowledged.size,
        notApplied: refused.size,
        unknown: unknown.size,
      },
      increments: {
        applied: sum("applied"),
        notApplied: sum("notApplied"),
        unknown: sum("unknown"),
      },
    };
  }

  /** Stops writing and waits for the writes in flight. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all([this.#writer.stop(), ...this.#work]);
    if (this.#failure !== null) throw this.#failure;
  }

  /** Asserts that linearizable reads through this node match the recorded outcomes. */
  async assertKept(endpoint: string): Promise<void> {
    await this.#writer.assertKept(this.#store, endpoint);
    const found = new Map<string, number>();
    const decoder = new TextDecoder();
    for await (const { key, revision } of this.#store.items(COMMAND_PREFIX, { endpoint })) {
      found.set(decoder.decode(key), revision);
    }
    for (const [key, revision] of this.#put) {
      assert.equal(found.get(key), revision, `acknowledged key ${key} at ${endpoint}`);
    }
    for (const key of this.#refused) {
      assert.equal(found.has(key), false, `${key} exists but was reported as not applied`);
    }
    for (const counter of this.#counters) await this.#assertCounted(counter, endpoint);
  }

  async #assertCounted(counter: Counter, endpoint: string): Promise<void> {
    const { key, value, applied, unknown } = counter;
    const read = await this.#store.get(key, { endpoint });
    const counted = read.found ? Number(new TextDecoder().decode(read.value)) : 0;
    assert(counted >= value, `${key} is ${counted} at ${endpoint}, and was ${value}`);
    assert(
      counted >= applied && counted <= applied + unknown,
      `${key} is ${counted} at ${endpoint}, after ${applied} increments and ${unknown} unknown`,
    );
  }

  /** Runs `raft put` in a loop. The exit code gives the outcome. */
  async #runCommands(): Promise<void> {
    for (let number = 0; !this.#isStopping; number += 1) {
      const key = `${COMMAND_PREFIX}${number}`;
      const answer = await this.#cluster.run(["put", key, key]);
      const exit = answer.exit ?? -1;
      assert(PUT_EXITS.includes(exit), describeRun(answer));
      this.exits[exit] = (this.exits[exit] ?? 0) + 1;
      if (exit === 0) this.#put.set(key, JSON.parse(answer.stdout).revision);
      else if (exit !== 7) this.#refused.add(key);
      await elapse(COMMAND_PAUSES * this.#pauseMs);
    }
  }

  /**
   * Overwrites one key in a loop, with values of equal length. Each put must return the last
   * acknowledged value, or a later value whose outcome was unknown.
   */
  async #overwrite(): Promise<void> {
    let possible = [""];
    for (let number = 0; !this.#isStopping; number += 1) {
      const value = String(number).padStart(40, "0");
      try {
        const { previous } = await this.#store.put(OVERWRITTEN_KEY, value, {
          returnPrevious: true,
          timeoutMs: 20_000,
        });
        const held = previous === null ? "" : new TextDecoder().decode(previous.value);
        assert(
          possible.includes(held),
          `${OVERWRITTEN_KEY} held "${held}", not one of ${possible}`,
        );
        possible = [value];
      } catch (error) {
        if (!(error instanceof RaftError)) throw error;
        if (error.code === "shutdown") return;
        if (error.applied !== "no") possible.push(value);
      }
      await elapse(this.#pauseMs);
    }
  }

  async #increment(counter: Counter): Promise<void> {
    while (!this.#isStopping) {
      try {
        const { value } = await this.#store.increment(counter.key, { timeoutMs: 20_000 });
        assert(value > counter.value, `${counter.key} went from ${counter.value} to ${value}`);
        counter.value = value;
        counter.applied += 1;
      } catch (error) {
        if (!(error instanceof RaftError)) throw error;
        if (error.code === "shutdown") return;
        counter[error.applied === "no" ? "notApplied" : "unknown"] += 1;
      }
      await elapse(this.#pauseMs);
    }
  }
}
