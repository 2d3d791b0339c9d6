/**
 * The events that a node emits to the application.
 *
 * Components of the node only signal that something may have changed. `NodeEmitter` checks the state
 * at the end of the event loop iteration, and emits an event for each actual change. As a result,
 * listeners never see the node in the middle of an update, many applied entries produce a single
 * event, and events without listeners cost nothing.
 *
 * @module
 */
import { checkEnum, invalidArgument } from "../../../base/checks.ts";
import type { LeaderHint } from "../../../core/driver/requests/requests.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";
import {
  type Alarm,
  alarmFromWire,
  isStuckAlarm,
  type KnownLeader,
  knownLeader,
  type StatusMember,
  type WireStatus,
} from "../../../wire/messages/node_status.ts";

/** Emitted when the leader changes or becomes unknown. */
export class LeaderEvent extends Event {
  /** The current leader, or null if this node knows no leader. */
  readonly leader: KnownLeader | null;
  /** The leader's term. If no leader is known, the latest term that this node has seen. */
  readonly term: Term;
  /** True if this node is the leader. */
  readonly isOwn: boolean;

  /** Creates the event. */
  constructor({ leader, term, isOwn }: Pick<LeaderEvent, "leader" | "term" | "isOwn">) {
    super("leader");
    this.leader = leader;
    this.term = term;
    this.isOwn = isOwn;
  }
}

/** Emitted when a member is added or removed, changes its address, or gains or loses its vote. */
export class MembersEvent extends Event {
  /** The members, sorted by ascending id. */
  readonly members: readonly StatusMember[];

  /** Creates the event. */
  constructor(members: readonly StatusMember[]) {
    super("members");
    this.members = members;
  }
}

/** Emitted after the node's state machine has applied new entries. */
export class AppliedEvent extends Event {
  /** The index of the last applied entry. */
  readonly index: Index;

  /** Creates the event. */
  constructor(index: Index) {
    super("applied");
    this.index = index;
  }
}

/**
 * Emitted for a problem that needs an operator: a node is stuck at a log entry, or the states of
 * the nodes have diverged.
 */
export class AlarmEvent extends Event {
  /** The affected node and log index, with a description of the problem and how to fix it. */
  readonly alarm: Alarm;
  /** True if the alarm is about this node. In that case, this node has stopped serving clients. */
  readonly isOwn: boolean;
  /**
   * True if a state machine failed to apply an entry. False if the states of the nodes have
   * diverged.
   */
  readonly isStuck: boolean;

  /** Creates the event. */
  constructor({ alarm, isOwn, isStuck }: Pick<AlarmEvent, "alarm" | "isOwn" | "isStuck">) {
    super("alarm");
    this.alarm = alarm;
    this.isOwn = isOwn;
    this.isStuck = isStuck;
  }
}

/**
 * Emitted after the node was restarted with an empty data directory, because it was repaired or the
 * cluster had replaced it.
 */
export class RestartEvent extends Event {
  /** The id of the node. After a replacement, it differs from the earlier id. */
  readonly nodeId: NodeId;

  /** Creates the event. */
  constructor(nodeId: NodeId) {
    super("restart");
    this.nodeId = nodeId;
  }
}

/** Maps each event name of a `Raft` node to its event type. */
export interface RaftEvents {
  /** The leader has changed. */
  readonly leader: LeaderEvent;
  /** The cluster membership has changed. */
  readonly members: MembersEvent;
  /** Entries were applied. Emitted at most once per event loop iteration. */
  readonly applied: AppliedEvent;
  /** An alarm was raised. A new listener also receives the alarms that are already active. */
  readonly alarm: AlarmEvent;
  /** The node was restarted. This happens only with the options `discovery` and `selfRepair`. */
  readonly restart: RestartEvent;
}

/** The name of an event that a `Raft` node emits. */
export type RaftEventName = keyof RaftEvents;

/** The events that report a change in the state of a running node. */
type StateEventName = Exclude<RaftEventName, "restart">;

export interface ObservedNode {
  readonly nodeId: NodeId;
  readonly leader: LeaderHint | null;
  readonly appliedIndex: Index;
  afterApplied(emit: () => void): void;
  status(): Pick<WireStatus, "term" | "members" | "alarms" | "stuck">;
}

/** An event is emitted only if its key has changed since the last event of that name. */
const views: {
  readonly [Name in Exclude<StateEventName, "alarm">]: (
    node: ObservedNode,
  ) => { readonly key: string | number; readonly event: () => RaftEvents[Name] };
} = {
  leader: (node) => {
    const { leader, nodeId } = node;
    const { term } = node.status();
    const isOwn = leader?.id === nodeId;
    return {
      key: leader === null ? "" : `${leader.id} ${term}`,
      event: () => new LeaderEvent({ leader: knownLeader(leader), term, isOwn }),
    };
  },
  members: (node) => {
    const { members } = node.status();
    const key = JSON.stringify(members.map(({ id, address, voter }) => [id, address, voter]));
    return { key, event: () => new MembersEvent(members) };
  },
  applied: ({ appliedIndex }) => ({
    key: appliedIndex,
    event: () => new AppliedEvent(appliedIndex),
  }),
};

/** An event listener: a function, or an object with a `handleEvent` method. */
export type RaftListener<Told extends Event> =
  | ((event: Told) => unknown)
  | { handleEvent(event: Told): unknown };

/** Takes only a part of `Event`, because the types of Deno and Node declare different members. */
type GuardedListener = (event: Pick<Event, "type">) => void;

/** Options for adding a listener. They are the same as for `EventTarget.addEventListener`. */
export type ListenerOptions = boolean | {
  readonly capture?: boolean;
  /** If true, the listener is removed after the first event. */
  readonly once?: boolean;
  readonly passive?: boolean;
  /** Aborting this signal removes the listener. */
  readonly signal?: AbortSignal;
};

type Deps = { readonly clock: Clock; readonly logger: Logger };

export class NodeEmitter {
  #node: ObservedNode;
  readonly #deps: Deps;
  readonly #emit: (event: Event) => void;
  /** The last key (see `views`) of each event name that has ever had a listener. */
  readonly #lastStateKeys = new Map<StateEventName, string | number>();
  readonly #pendingEventNames = new Set<StateEventName>();
  readonly #guardedListeners = new WeakMap<object, GuardedListener>();

  constructor(node: ObservedNode, deps: Deps, emit: (event: Event) => void) {
    this.#node = node;
    this.#deps = deps;
    this.#emit = emit;
  }

  /** Starts tracking an event. Throws an InvalidRequestError if the name is unknown. */
  watch(name: RaftEventName): void {
    checkEnum("the event", name, [...Object.keys(views), "alarm", "restart"]);
    if (name === "restart") return;
    if (name === "alarm") {
      // Emit the existing alarms too, because a node may get stuck before a listener is added.
      this.#lastStateKeys.set(name, "");
      return this.scheduleCheck(name);
    }
    if (this.#lastStateKeys.has(name)) return;
    this.#lastStateKeys.set(name, views[name](this.#node).key);
    if (name === "applied") this.#node.afterApplied(() => this.scheduleCheck(name));
  }

  /** Observes the node that was started in place of the previous one. */
  restarted(node: ObservedNode): void {
    this.#node = node;
    if (this.#lastStateKeys.has("applied")) node.afterApplied(() => this.scheduleCheck("applied"));
    for (const name of this.#lastStateKeys.keys()) this.scheduleCheck(name);
    this.#emit(new RestartEvent(node.nodeId));
  }

  /** Schedules a check for this event at the end of the event loop iteration. */
  scheduleCheck(name: StateEventName): void {
    if (!this.#lastStateKeys.has(name) || this.#pendingEventNames.has(name)) return;
    this.#pendingEventNames.add(name);
    if (this.#pendingEventNames.size === 1) this.#deps.clock.defer(() => this.#emitPendingEvents());
  }

  /**
   * Wraps a listener so that its errors are logged instead of thrown. All nodes emit an event such
   * as a leader change at the same time, so a bug in a listener would otherwise crash all of them.
   */
  wrapListener(listener: RaftListener<never>): GuardedListener {
    if (typeof listener !== "function" && typeof listener.handleEvent !== "function") {
      throw invalidArgument("the listener", listener, "a function");
    }
    let guard = this.#guardedListeners.get(listener);
    if (guard === undefined) {
      const seenAlarms = new Set<string>();
      guard = async (event) => {
        if (event instanceof AlarmEvent) {
          const key = `${event.alarm.node} ${event.alarm.index}`;
          if (seenAlarms.has(key)) return;
          seenAlarms.add(key);
        }
        try {
          const item = event as never;
          await (typeof listener === "function" ? listener(item) : listener.handleEvent(item));
        } catch (error) {
          const reason = error instanceof Error ? error.stack ?? error.message : String(error);
          this.#deps.logger.error("An event listener threw an error", {
            event: "listener_failed",
            type: event.type,
            reason,
          });
        }
      };
      this.#guardedListeners.set(listener, guard);
      // When an abort signal removes the listener, the runtime passes the wrapper to
      // `removeEventListener`.
      this.#guardedListeners.set(guard, guard);
    }
    return guard;
  }

  #emitAlarms(): void {
    const status = this.#node.status();
    for (const item of status.alarms) {
      const isOwn = item.nodeId === this.#node.nodeId;
      const isStuck = isStuckAlarm(status, item);
      this.#emit(new AlarmEvent({ alarm: alarmFromWire(item), isOwn, isStuck }));
    }
  }

  #emitPendingEvents(): void {
    const due = [...this.#pendingEventNames];
    this.#pendingEventNames.clear();
    for (const name of due) {
      if (name === "alarm") {
        this.#emitAlarms();
        continue;
      }
      const { key, event } = views[name](this.#node);
      if (this.#lastStateKeys.get(name) === key) continue;
      this.#lastStateKeys.set(name, key);
      this.#emit(event());
    }
  }
}
