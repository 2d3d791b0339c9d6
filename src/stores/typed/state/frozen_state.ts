/**
 * A copy-on-write view of the state, which one snapshot reads in breadth-first order.
 *
 * Creating the view copies nothing. A container is frozen when the snapshot reaches it, or before
 * a command modifies it, whichever comes first.
 *
 * @module
 */
import {
  type ContainerItems,
  freezeContainer,
  type FrozenContainer,
  type OverwrittenEntries,
} from "./frozen_container.ts";
import { hiddenField } from "./hidden_field.ts";
import { PagedList } from "./paged_list.ts";
import type { Container } from "./values.ts";

const SHARD_ENTRIES = 4_096;

const shardNumbers = hiddenField<number>();
let shardedCount = 0;

/** A Map in small shards, because one large Map blocks the event loop when it is rehashed. */
class ContainerMap<Value> {
  readonly #shards = new Map<number | undefined, Map<Container, Value>>();

  get(container: Container): Value | undefined {
    return this.#shards.get(shardNumbers.get(container))?.get(container);
  }

  set(container: Container, value: Value): void {
    let number = shardNumbers.get(container);
    if (number === undefined) {
      number = Math.floor(shardedCount++ / SHARD_ENTRIES);
      shardNumbers.set(container, number);
    }
    const shard = this.#shards.get(number);
    if (shard === undefined) this.#shards.set(number, new Map([[container, value]]));
    else shard.set(container, value);
  }
}

export class FrozenState {
  /** The containers that the snapshot has found. The number of a container is its index here. */
  readonly #discoveredContainers = new PagedList<Container>();
  readonly #containerNumbers = new ContainerMap<number>();
  readonly #frozenContainers = new ContainerMap<FrozenContainer>();
  /** The number of the container that is being read. Earlier ones are no longer needed. */
  #currentContainerNumber = -1;

  /** Must be called before every modification of a stored container. */
  beforeWrite(container: Container, overwritten: OverwrittenEntries): void {
    if ((this.#containerNumbers.get(container) ?? Infinity) < this.#currentContainerNumber) return;
    const frozen = this.#frozenContainers.get(container) ?? freezeContainer(container);
    this.#frozenContainers.set(container, frozen);
    if (!Array.isArray(frozen)) frozen.saveOriginals(overwritten);
  }

  /** Returns the number of a known container. Queues any other container, and returns null. */
  findOrEnqueue(container: Container): number | null {
    const number = this.#containerNumbers.get(container);
    if (number !== undefined) return number;
    this.#containerNumbers.set(container, this.#discoveredContainers.length);
    this.#discoveredContainers.push(container);
    return null;
  }

  /** Returns the pages of the next queued container, or null after the last one. */
  readNextContainer(): Iterable<ContainerItems> | null {
    this.#currentContainerNumber += 1;
    if (this.#currentContainerNumber === this.#discoveredContainers.length) return null;
    const container = this.#discoveredContainers.get(this.#currentContainerNumber);
    const frozen = this.#frozenContainers.get(container) ?? freezeContainer(container);
    if (Array.isArray(frozen)) return [frozen];
    this.#frozenContainers.set(container, frozen);
    return frozen.pages();
  }
}
