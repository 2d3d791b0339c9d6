/**
 * Long-polls the members of a cluster for past and new events, and merges them into one timeline.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import type { EventsResponse } from "../../wire/messages/client_messages.ts";
import type { RequestOptions } from "../proposer.ts";
import { type ClusterEvent, EventMerger } from "./event_merger.ts";

/** How long a node waits for a new event before it sends an empty response. */
const WAIT_MS = 10_000;

/** How much longer than `WAIT_MS` the client waits for the response. */
const RESPONSE_MS = 5_000;

/** How long callers should buffer an event, so that earlier events can arrive first. */
export const EVENT_HOLD_MS = 300;

interface EventSource {
  events(
    options: RequestOptions & {
      readonly endpoint: Address;
      readonly after: number;
      readonly waitMs: number;
    },
  ): Promise<Pick<EventsResponse, "nodeId" | "events">>;
}

export interface EventFollowerOptions {
  readonly client: EventSource;
  readonly clock: Clock;
  /** Called after a node has returned at least one event. */
  readonly onEvents?: (() => void) | undefined;
}

export class EventFollower {
  readonly #options: EventFollowerOptions;
  readonly #merger = new EventMerger();
  /** The number of the last event received from each node. */
  readonly #lastEventNumbers = new Map<Address, number>();
  /** The nodes that are being polled, and those that are too old to support events. */
  readonly #polledAddresses = new Set<Address>();

  constructor(options: EventFollowerOptions) {
    this.#options = options;
  }

  /** If the node has no new events, it waits up to `waitMs` for one. */
  async poll(
    endpoint: Address,
    times: RequestOptions & { readonly waitMs: number },
  ): Promise<void> {
    const { client, clock, onEvents } = this.#options;
    const after = this.#lastEventNumbers.get(endpoint) ?? 0;
    const answer = await client.events({ endpoint, after, ...times });
    this.#merger.add(answer, clock.wallMs());
    this.#lastEventNumbers.set(endpoint, answer.events.at(-1)?.number ?? after);
    if (answer.events.length > 0) onEvents?.();
  }

  /** Polls a node until a request fails or `signal` aborts, unless it is already being polled. */
  async follow(endpoint: Address, signal: AbortSignal): Promise<void> {
    if (this.#polledAddresses.has(endpoint)) return;
    this.#polledAddresses.add(endpoint);
    try {
      while (!signal.aborted) {
        await this.poll(endpoint, { waitMs: WAIT_MS, timeoutMs: WAIT_MS + RESPONSE_MS, signal });
      }
      this.#polledAddresses.delete(endpoint);
    } catch (error) {
      // Never retry a node that is too old to support events.
      if (!(error instanceof InvalidRequestError)) this.#polledAddresses.delete(endpoint);
    }
  }

  takeEvents(untilMs: number): ClusterEvent[] {
    return this.#merger.take(untilMs);
  }
}
