/**
 * Large ranges that many clients read at once. Each is in memory as a whole, and so is its answer
 * until the client has read that. So:
 *
 * - Who asks for what is being read, or was just now, gets the same object, whose answer has its
 *   bytes once.
 * - Others have their turn, a few at a time and in order: side by side all would be late.
 * - None is answered while clients have much to read, unless they do not.
 *
 * @module
 */
import { RANGES_HELD_BYTES_MAX, RANGES_TOGETHER_MAX } from "../../../../base/limits.ts";
import { nextTurn } from "../../../../base/runtime/next_turn.ts";
import { toByteString } from "../../../../core/state_machine/byte_string.ts";
import type { KvRange } from "../../../../core/wire/messages/kv_messages.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import type { FoundRange } from "./key_value_requests.ts";

/** How often is looked whether clients have read, in milliseconds. */
const CHECK_MS = 10;
/**
 * They have to read so much between so many looks: those who do not must not keep others from it.
 * A node that is busy looks less often, and they have more time.
 */
const READ_BYTES = 64 * 1024;
const IDLE_LOOKS_MAX = 50;
/** How long a range is kept for others who want the same, in milliseconds. */
const KEPT_MS = 1_000;

/** Lets so many pass at a time, in the order in which they came. */
class Gate {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  async pass<Result>(through: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    try {
      return await through();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free += 1;
      else next();
    }
  }
}

const NOTHING = (): void => {};

export class RangeTurns {
  static readonly #ofNodes = new WeakMap<EtcdNode, RangeTurns>();
  readonly #node: EtcdNode;
  /** What is being read, and what was read last, by what was asked for. */
  readonly #readings = new Map<string, Promise<FoundRange>>();
  /** Keeps what was read last no more: each is large, and one client may read many. */
  #forgetLast = NOTHING;
  readonly #toRead = new Gate(RANGES_TOGETHER_MAX);
  readonly #toAnswer = new Gate(1);
  /** What clients had to read when that changed last, and how often it was found the same since. */
  #seenBytes = 0;
  #idleLooks = 0;

  private constructor(node: EtcdNode) {
    this.#node = node;
  }

  /** Those at a node. */
  static at(node: EtcdNode): RangeTurns {
    let turns = this.#ofNodes.get(node);
    if (turns === undefined) this.#ofNodes.set(node, turns = new RangeTurns(node));
    return turns;
  }

  /**
   * Returns what `read` finds, or somebody else's who reads the same, once it may be answered. Keys
   * that are yet to be sorted are no answer to others.
   */
  async read(
    range: KvRange,
    { revision, isSorted }: { readonly revision: number; readonly isSorted: boolean },
    read: () => Promise<FoundRange>,
  ): Promise<FoundRange> {
    const { key, end } = range.keys;
    const name = JSON.stringify([
      { ...range, keys: [key, end].map(toByteString) },
      revision,
      isSorted,
    ]);
    for (let theirs = this.#readings.get(name);; theirs = this.#readings.get(name)) {
      if (theirs === undefined) return await this.#begin(name, read);
      // Where that fails, its client may be gone, and others have to read for themselves.
      const result = await theirs.catch(() => null);
      if (result === null) continue;
      await this.#toAnswer.pass(async () => {
        // The answer before this one counts as soon as it is sent.
        await nextTurn(this.#node.clock);
        await this.#untilRead();
      });
      return result;
    }
  }

  /** Reads when it may, for one client alone. */
  async pass<Result>(read: () => Promise<Result>): Promise<Result> {
    return await this.#toRead.pass(async () => {
      await this.#untilRead();
      return await read();
    });
  }

  async #begin(name: string, read: () => Promise<FoundRange>): Promise<FoundRange> {
    const reading = this.pass(read);
    this.#readings.set(name, reading);
    try {
      return await reading;
    } catch (error) {
      this.#readings.delete(name);
      throw error;
    } finally {
      this.#keep(name, reading);
    }
  }

  #keep(name: string, reading: Promise<FoundRange>): void {
    this.#forgetLast();
    const { clock } = this.#node;
    const timer = clock.setTimer(() => this.#forgetLast(), KEPT_MS);
    this.#forgetLast = () => {
      this.#forgetLast = NOTHING;
      clock.clearTimer(timer);
      if (this.#readings.get(name) === reading) this.#readings.delete(name);
    };
  }

  async #untilRead(): Promise<void> {
    const { clock } = this.#node;
    for (;;) {
      const { heldBytes } = this.#node;
      const isRead = heldBytes <= this.#seenBytes - READ_BYTES;
      if (isRead) this.#idleLooks = 0;
      if (isRead || heldBytes > this.#seenBytes) this.#seenBytes = heldBytes;
      if (heldBytes <= RANGES_HELD_BYTES_MAX || this.#idleLooks >= IDLE_LOOKS_MAX) return;
      this.#idleLooks += 1;
      await new Promise<void>((resolve) => void clock.setTimer(resolve, CHECK_MS));
    }
  }
}
