import assert from "node:assert/strict";
import { type KeyValueClient, RaftError } from "../../../mod.ts";
import { elapse, eventually, WAIT_MAX_MS } from "./eventually.ts";

interface Acknowledged {
  readonly value: string;
  readonly revision: number;
}

export interface KeyWriterOptions {
  readonly prefix: string;
  /** The number of concurrent writers. */
  readonly count: number;
  /** Each writer's pause between writes, which leaves CPU time for the code under test. */
  readonly pauseMs?: number;
}

const decoder = new TextDecoder();

/**
 * Writes unique keys and values until it is stopped, and records each outcome. `assertKept` then
 * compares the outcomes with the stored data.
 */
export class KeyWriter {
  readonly acknowledged = new Map<string, Acknowledged>();
  /** The keys of writes that were refused as not applied. */
  readonly refused = new Set<string>();
  /** The keys of writes of unknown outcome. */
  readonly unknown = new Set<string>();
  readonly #store: KeyValueClient;
  readonly #prefix: string;
  readonly #pauseMs: number;
  #workers: Promise<void>[] = [];
  #isStopping = false;

  /** Starts writing immediately. */
  constructor(store: KeyValueClient, { prefix, count, pauseMs = 0 }: KeyWriterOptions) {
    this.#store = store;
    this.#prefix = prefix;
    this.#pauseMs = pauseMs;
    this.#workers = Array.from({ length: count }, (_, worker) => this.#work(worker));
  }

  /** Stops writing and waits for the writes in flight. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#workers);
  }

  /**
   * Asserts that acknowledged writes exist and refused writes do not.
   *
   * @param endpoint The node to read from. Default: the leader.
   */
  async assertKept(store: KeyValueClient, endpoint?: string): Promise<void> {
    const found = new Map<string, Acknowledged>();
    const options = endpoint === undefined ? {} : { endpoint };
    for await (const { key, value, revision } of store.items(this.#prefix, options)) {
      found.set(decoder.decode(key), { value: decoder.decode(value), revision });
    }
    for (const [key, expected] of this.acknowledged) {
      assert.deepEqual(found.get(key), expected, `The acknowledged write of ${key} is lost`);
    }
    for (const key of this.refused) {
      assert.equal(found.has(key), false, `${key} exists but was reported as not applied`);
    }
    const known = this.acknowledged.size + this.unknown.size;
    assert(found.size <= known, `Found ${found.size} keys, expected at most ${known}`);
  }

  async #work(worker: number): Promise<void> {
    for (let number = 0; !this.#isStopping; number += 1) {
      const key = `${this.#prefix}${worker}/${number}`;
      const value = `${key} ${crypto.randomUUID()}`;
      try {
        const { revision } = await this.#store.put(key, value, { timeoutMs: WAIT_MAX_MS });
        this.acknowledged.set(key, { value, revision });
      } catch (error) {
        if (!(error instanceof RaftError)) throw error;
        // The test has finished and closed the client.
        if (error.code === "shutdown") return;
        (error.applied === "no" ? this.refused : this.unknown).add(key);
      }
      if (this.#pauseMs > 0) await elapse(this.#pauseMs);
    }
  }
}

/** Waits until `count` more writes are acknowledged. */
export async function awaitAcks(writer: KeyWriter, count: number): Promise<void> {
  const goal = writer.acknowledged.size + count;
  await eventually({
    what: `${count} more acknowledged writes`,
    look: () => writer.acknowledged.size >= goal || null,
  });
}
