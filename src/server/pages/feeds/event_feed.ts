/**
 * Collects the latest cluster events while the live page is open. A new event makes
 * `ClusterWatcher` poll early. The events themselves are shown only to authorized viewers.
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
import type { LiveEvent } from "../../../wire/pages/live_view.ts";
import { hasErrorText, HIDDEN_DETAILS } from "../../gateways/public_status.ts";

/** The maximum number of events shown on the page. */
const EVENTS_MAX = 100;

/** The event fields that contain a node id. */
const NODE_FIELDS = ["leader", "node", "member", "peer"];

export class EventFeed {
  readonly #clock: Clock;
  readonly #eventFollower: EventFollower;
  #stopController: AbortController | null = null;
  #events: LiveEvent[] = [];

  constructor({ client, clock, onEvents }: EventFollowerOptions) {
    this.#clock = clock;
    this.#eventFollower = new EventFollower({ client, clock, onEvents });
  }

  /** The latest events, oldest first. */
  get events(): readonly LiveEvent[] {
    const taken = this.#eventFollower.takeEvents(this.#clock.wallMs() - EVENT_HOLD_MS);
    if (taken.length > 0) {
      // An event that arrives late can be older than events already in the list.
      const all = [...this.#events, ...taken.map(toLiveEvent)].sort((a, b) => a.atMs - b.atMs);
      this.#events = all.slice(-EVENTS_MAX);
    }
    return this.#events;
  }

  follow(nodes: readonly Address[]): void {
    this.#stopController ??= new AbortController();
    for (const address of nodes) {
      void this.#eventFollower.follow(address, this.#stopController.signal);
    }
  }

  /** Cancels all subscriptions, but keeps the events received so far. */
  pause(): void {
    this.#stopController?.abort();
    this.#stopController = null;
  }
}

function toLiveEvent({ timeMs, event, message, fields }: ClusterEvent): LiveEvent {
  const nodes = NODE_FIELDS.map((name) => fields[name]).filter((id) => typeof id === "number");
  const isElection = event === "leader" && fields["follower"] === undefined;
  return {
    key: `${timeMs} ${message}`,
    atMs: timeMs,
    nodes: [...new Set(nodes)],
    name: event,
    message,
    ...(isElection && { electedTerm: Number(fields["term"]) }),
    ...(hasErrorText(event, fields) && { errorText: String(fields["reason"]) }),
  };
}

export function withoutErrorText({ errorText, ...event }: LiveEvent): LiveEvent {
  if (!errorText) return event;
  const message = event.message.replaceAll(errorText, `(${HIDDEN_DETAILS})`);
  return { ...event, key: `${event.atMs} ${message}`, message };
}
