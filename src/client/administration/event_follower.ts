/**
 * The follower of a cluster's events: it asks the members for what they remember and for what
 * happens next, and makes one story of it.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import type { EventsAnswer } from "../../core/wire/messages/client_messages.ts";
import type { RequestOptions } from "../proposer.ts";
import { type ClusterEvent, EventMerger } from "./event_merger.ts";

/** How long a node waits for an event before it answers that there is none, in milliseconds. */
const WAIT_MS = 10_000;

/** How long after that its answer is waited for, in milliseconds. */
const ANSWER_MS = 5_000;

/** How long an event is to be held back, for what another node saw before it, in milliseconds. */
export const EVENT_HOLD_MS = 300;

/** Asks one node for what has happened behind an event. */
interface EventSource {
  events(
    options: RequestOptions & {
      readonly endpoint: Address;
      readonly after: number;
      readonly waitMs: number;
    },
  ): Promise<EventsAnswer>;
}

/** What it is made of. */
export interface EventFollowerOptions {
  readonly client: EventSource;
  readonly clock: Clock;
  /** Called where a node has told of something. */
  readonly heard?: (() => void) | undefined;
}

export class EventFollower {
  readonly #options: EventFollowerOptions;
  readonly #merger = new EventMerger();
  /** The number of the last event that each node has told. */
  readonly #last = new Map<Address, number>();
  /** The nodes that are being asked, or tell nothing at all. */
  readonly #asked = new Set<Address>();

  /** Asks nobody yet. */
  constructor(options: EventFollowerOptions) {
    this.#options = options;
  }

  /** Asks a node for what it has not told yet; it waits so long for something to happen. */
  async ask(
    endpoint: Address,
    times: RequestOptions & { readonly waitMs: number },
  ): Promise<void> {
    const { client, clock, heard } = this.#options;
    const after = this.#last.get(endpoint) ?? 0;
    const answer = await client.events({ endpoint, after, ...times });
    this.#merger.add(answer, clock.wallMs());
    this.#last.set(endpoint, answer.events.at(-1)?.number ?? after);
    if (answer.events.length > 0) heard?.();
  }

  /** Asks a node again and again, until it does not answer; nothing where that is done already. */
  async follow(endpoint: Address, signal: AbortSignal): Promise<void> {
    if (this.#asked.has(endpoint)) return;
    this.#asked.add(endpoint);
    try {
      while (!signal.aborted) {
        await this.ask(endpoint, { waitMs: WAIT_MS, timeoutMs: WAIT_MS + ANSWER_MS, signal });
      }
      this.#asked.delete(endpoint);
    } catch (error) {
      // One that is too old stays so; others may come back.
      if (!(error instanceof InvalidRequestError)) this.#asked.delete(endpoint);
    }
  }

  /** What has happened up to this time of day and was not taken before, in order. */
  take(untilMs: number): ClusterEvent[] {
    return this.#merger.take(untilMs);
  }
}
