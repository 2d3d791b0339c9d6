/**
 * The last events of a cluster, while somebody looks. They tell whoever watches it that it is time
 * to ask, and those who may see them what has happened.
 *
 * @module
 */
import {
  EVENT_HOLD_MS,
  EventFollower,
  type EventFollowerOptions,
} from "../../../client/administration/event_follower.ts";
import type { ClusterEvent } from "../../../client/administration/event_merger.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import type { LiveEvent } from "../../../core/wire/messages/live_view.ts";

/** How many are shown. */
const EVENTS_MAX = 100;

/** What belongs to an event and is a node. */
const NODE_FIELDS = ["leader", "node", "member", "peer"];

export class EventFeed {
  readonly #clock: Clock;
  readonly #follower: EventFollower;
  #stop: AbortController | null = null;
  #events: LiveEvent[] = [];

  /** Asks nobody yet. */
  constructor({ client, clock, heard }: EventFollowerOptions) {
    this.#clock = clock;
    this.#follower = new EventFollower({ client, clock, heard });
  }

  /** The last events, newest last. */
  get events(): readonly LiveEvent[] {
    const told = this.#follower.take(this.#clock.wallMs() - EVENT_HOLD_MS);
    if (told.length > 0) {
      // What a node tells late has happened before what is there already.
      const all = [...this.#events, ...told.map(liveEventOf)].sort((a, b) => a.atMs - b.atMs);
      this.#events = all.slice(-EVENTS_MAX);
    }
    return this.#events;
  }

  /** From now on hears of what happens to the nodes there. */
  follow(nodes: readonly Address[]): void {
    this.#stop ??= new AbortController();
    for (const address of nodes) void this.#follower.follow(address, this.#stop.signal);
  }

  /** Asks nobody any more; what it knows it keeps. */
  rest(): void {
    this.#stop?.abort();
    this.#stop = null;
  }
}

function liveEventOf({ timeMs, event, message, fields }: ClusterEvent): LiveEvent {
  const nodes = NODE_FIELDS.map((name) => fields[name]).filter((id) => typeof id === "number");
  return {
    key: `${timeMs} ${message}`,
    atMs: timeMs,
    nodes: [...new Set(nodes)],
    name: event,
    message,
  };
}
