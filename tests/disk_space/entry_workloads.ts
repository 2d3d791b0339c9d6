/** The workloads of keys and of typed state. Each has numbered entries of 1 MiB. */
import { z } from "zod";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { KeyValueStore } from "../../src/stores/key_value/key_value_store.ts";
import { defineStateMachine } from "../../src/stores/typed/define_state_machine.ts";
import { MIB } from "./scale.ts";
import type { SmallCluster } from "./small_cluster.ts";
import { type Workload, WRITE_BYTES } from "./workload.ts";

const ENTRIES_PER_WRITE = WRITE_BYTES / MIB;

const documents = defineStateMachine({ texts: new Map<number, string>() })
  .command("put", z.object({ id: z.int(), text: z.string() }), ({ texts }, { id, text }) => {
    texts.set(id, text);
  })
  .command("remove", z.int(), ({ texts }, id) => texts.delete(id))
  .command("clear", ({ texts }) => texts.clear());

/** The entries that outgrow the disk have ids from this one on. */
const FIRST_EXCESS_ID = 900_000;

abstract class EntryWorkload implements Workload {
  protected readonly cluster: SmallCluster;
  repeatShrink = null;
  readonly #countMax: number;
  #count = 0;
  #nextExcessId = FIRST_EXCESS_ID;

  constructor(cluster: SmallCluster) {
    this.cluster = cluster;
    // The advised disk has twice the size of the state, plus 128 MiB.
    const limit = (cluster.diskBytes / MIB - 128) / 2;
    this.#countMax = Math.floor(limit * cluster.prng.pick([0.8, 0.99]));
  }

  abstract prepare(): Promise<unknown>;
  protected abstract put(id: number, text: string): Promise<unknown>;
  protected abstract remove(id: number): Promise<unknown>;

  get fullness(): number {
    return this.#count / this.#countMax;
  }

  async grow(): Promise<string | null> {
    const length = Math.min(ENTRIES_PER_WRITE, this.#countMax - this.#count);
    const failure = await this.#putAll(Array.from({ length }, (_, at) => this.#count + at));
    if (failure === null) this.#count += length;
    return failure;
  }

  update(): Promise<string | null> {
    const pick = () => this.cluster.prng.range(0, this.#count - 1);
    return this.#putAll(Array.from({ length: ENTRIES_PER_WRITE }, pick));
  }

  async delete(): Promise<string | null> {
    const kept = Math.ceil(this.#count / 2);
    const ids = Array.from({ length: this.#count - kept }, (_, at) => kept + at);
    const failure = await firstFailure(ids.map((id) => this.remove(id)));
    if (failure === null) this.#count = kept;
    return failure;
  }

  protected growExcess(): Promise<string | null> {
    return this.#putAll(Array.from({ length: ENTRIES_PER_WRITE }, () => this.#nextExcessId++));
  }

  neededBytes(): number {
    return this.#count * MIB;
  }

  #putAll(ids: readonly number[]): Promise<string | null> {
    const text = this.cluster.prng.pick(["a", "b", "c"]).repeat(MIB);
    return firstFailure(ids.map((id) => this.put(id, text)));
  }
}

async function firstFailure(writes: readonly Promise<unknown>[]): Promise<string | null> {
  const outcomes = await Promise.allSettled(writes);
  return outcomes.find((one) => one.status === "rejected")?.reason.message ?? null;
}

export class KeysWorkload extends EntryWorkload {
  readonly canAlwaysDelete = true;
  readonly #keys = new KeyValueClient(this.cluster.client);
  /** One revision deletes every key, and the history has space for all of their values. */
  readonly overflow = {
    prepare: () => this.#keys.keepHistory({ changesMax: 100_000, bytesMax: 4_000 * MIB }),
    grow: () => this.growExcess(),
    delete: () => firstFailure([this.#keys.deletePrefix("k")]),
  };

  constructor(cluster: SmallCluster) {
    super(cluster);
    cluster.createMachine = () => new KeyValueStore();
  }

  /** The history is part of each snapshot. */
  prepare(): Promise<unknown> {
    return this.#keys.keepHistory({ changesMax: 100, bytesMax: 4 * MIB });
  }

  protected put(id: number, text: string): Promise<unknown> {
    return this.#keys.put(`k${id}`, text);
  }

  protected remove(id: number): Promise<unknown> {
    return this.#keys.delete(`k${id}`);
  }
}

export class TypedWorkload extends EntryWorkload {
  readonly hasUnknownSize = true;
  readonly #documents = documents.client(this.cluster.client);
  readonly overflow = {
    grow: () => this.growExcess(),
    delete: () => firstFailure([this.#documents.clear()]),
  };

  constructor(cluster: SmallCluster) {
    super(cluster);
    cluster.createMachine = () => documents();
  }

  prepare(): Promise<unknown> {
    return Promise.resolve();
  }

  protected put(id: number, text: string): Promise<unknown> {
    return this.#documents.put({ id, text });
  }

  protected remove(id: number): Promise<unknown> {
    return this.#documents.remove(id);
  }
}
