/**
 * The events that a node tells its program as they happen. The parts of the node say only that
 * something may have changed; this looks at the end of the turn of the event loop, and tells what
 * has. So a listener sees the node between its turns, hears of many entries at once, and costs
 * nothing where there is none.
 *
 * @module
 */
import { checkWord, invalid } from "../../../base/checks.ts";
import type { LeaderHint } from "../../../core/driver/requests/requests.ts";
import type { Logger } from "../../../core/observability/logger.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index, NodeId, Term } from "../../../base/types.ts";
import {
  type Alarm,
  alarmOf,
  isStuckAlarm,
  type KnownLeader,
  knownLeader,
  type StatusMember,
  type ToldStatus,
} from "../../../core/wire/messages/node_status.ts";

/** Another node leads, or nobody is known to. */
export class LeaderEvent extends Event {
  /** Who leads; null where this node knows of nobody. */
  readonly leader: KnownLeader | null;
  /** The term in which it leads; the latest that the node knows of where nobody does. */
  readonly term: Term;
  /** Whether it is the node that tells it. */
  readonly isOwn: boolean;

  /** Creates the event. */
  constructor({ leader, term, isOwn }: Pick<LeaderEvent, "leader" | "term" | "isOwn">) {
    super("leader");
    this.leader = leader;
    this.term = term;
    this.isOwn = isOwn;
  }
}

/** The cluster has other members, or one has another address, or a vote that it had not. */
export class MembersEvent extends Event {
  /** The members, by ascending id. */
  readonly members: readonly StatusMember[];

  /** Creates the event. */
  constructor(members: readonly StatusMember[]) {
    super("members");
    this.members = members;
  }
}

/** The state machine of the node has applied further entries. */
export class AppliedEvent extends Event {
  /** The last of them. */
  readonly index: Index;

  /** Creates the event. */
  constructor(index: Index) {
    super("applied");
    this.index = index;
  }
}

/** Somebody must act: a node is stuck at an entry, or states differ. */
export class AlarmEvent extends Event {
  /** What is wrong where, and how to mend it. */
  readonly alarm: Alarm;
  /** Whether it is about the node that tells it, which serves nobody any more. */
  readonly isOwn: boolean;
  /** Whether a state machine has failed at an entry; else states differ. */
  readonly isStuck: boolean;

  /** Creates the event. */
  constructor({ alarm, isOwn, isStuck }: Pick<AlarmEvent, "alarm" | "isOwn" | "isStuck">) {
    super("alarm");
    this.alarm = alarm;
    this.isOwn = isOwn;
    this.isStuck = isStuck;
  }
}

/** The events of a `Raft`, by name. */
export interface RaftEvents {
  /** Who leads has changed. */
  readonly leader: LeaderEvent;
  /** The members have changed. */
  readonly members: MembersEvent;
  /** Entries were applied; at most one event a turn of the event loop. */
  readonly applied: AppliedEvent;
  /** There is another alarm; a new listener hears of those that there are, too. */
  readonly alarm: AlarmEvent;
}

/** The name of an event. */
export type RaftEventName = keyof RaftEvents;

/** A node, as its events tell of it. */
export interface ToldNode {
  readonly nodeId: NodeId;
  readonly leader: LeaderHint | null;
  readonly appliedIndex: Index;
  afterApplied(tell: () => void): void;
  status(): Pick<ToldStatus, "term" | "members" | "alarms" | "stuck">;
}

/** What an event tells, and what has to differ for it to be told again. */
const views: {
  readonly [Name in Exclude<RaftEventName, "alarm">]: (
    node: ToldNode,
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

/** Who is told events: a function, or an object that has it. */
export type RaftListener<Told extends Event> =
  | ((event: Told) => unknown)
  | { handleEvent(event: Told): unknown };

/** How a listener is added, as everywhere. */
export type ListenerOptions = boolean | {
  readonly capture?: boolean;
  /** Whether it is told one event only. */
  readonly once?: boolean;
  readonly passive?: boolean;
  /** Ends the listening when it is aborted. */
  readonly signal?: AbortSignal;
};

/** Tells the listeners of a node what has changed since they were told last. */
export class NodeNews {
  readonly #node: ToldNode;
  readonly #world: { readonly clock: Clock; readonly logger: Logger };
  readonly #tell: (event: Event) => void;
  /** What was told last of all that somebody has listened to. */
  readonly #told = new Map<RaftEventName, string | number>();
  readonly #due = new Set<RaftEventName>();
  readonly #guards = new WeakMap<object, (event: Event) => void>();
  /** The alarms that each listener knows of. */
  readonly #alarmsHeard = new WeakMap<object, Set<string>>();

  /** Nobody listens yet; `tell` reaches those who will. */
  constructor(
    node: ToldNode,
    world: { readonly clock: Clock; readonly logger: Logger },
    tell: (event: Event) => void,
  ) {
    this.#node = node;
    this.#world = world;
    this.#tell = tell;
  }

  /**
   * Somebody listens from now on.
   *
   * @throws {InvalidRequestError} If there is no such event.
   */
  watch(name: RaftEventName): void {
    checkWord("the event", name, [...Object.keys(views), "alarm"]);
    if (name === "alarm") {
      // A node may be stuck before its program listens, and stays so.
      this.#told.set(name, "");
      return this.changed(name);
    }
    if (this.#told.has(name)) return;
    this.#told.set(name, views[name](this.#node).key);
    if (name === "applied") this.#node.afterApplied(() => this.changed(name));
  }

  /** Something may have changed. */
  changed(name: RaftEventName): void {
    if (!this.#told.has(name) || this.#due.has(name)) return;
    this.#due.add(name);
    if (this.#due.size === 1) this.#world.clock.defer(() => this.#tellDue());
  }

  /**
   * A listener whose errors are logged: all nodes hear of a new leader, and a mistake in a listener
   * would end them all at once.
   */
  guarded(listener: RaftListener<never>): (event: Event) => void {
    if (typeof listener !== "function" && typeof listener.handleEvent !== "function") {
      throw invalid("the listener", listener, "a function");
    }
    let guard = this.#guards.get(listener);
    if (guard === undefined) {
      guard = async (event) => {
        if (event instanceof AlarmEvent && !this.#isNews(listener, event.alarm)) return;
        try {
          const told = event as never;
          await (typeof listener === "function" ? listener(told) : listener.handleEvent(told));
        } catch (error) {
          const reason = error instanceof Error ? error.stack ?? error.message : String(error);
          this.#world.logger.error("An event listener threw an error", {
            event: event.type,
            reason,
          });
        }
      };
      this.#guards.set(listener, guard);
      // The platform removes by what it was given, where a signal ends the listening.
      this.#guards.set(guard, guard);
    }
    return guard;
  }

  #isNews(listener: object, { node, index }: Alarm): boolean {
    const heard = this.#alarmsHeard.get(listener) ?? new Set();
    const isNews = !heard.has(`${node} ${index}`);
    this.#alarmsHeard.set(listener, heard.add(`${node} ${index}`));
    return isNews;
  }

  #tellAlarms(): void {
    const status = this.#node.status();
    for (const told of status.alarms) {
      const isOwn = told.nodeId === this.#node.nodeId;
      const isStuck = isStuckAlarm(status, told);
      this.#tell(new AlarmEvent({ alarm: alarmOf(told), isOwn, isStuck }));
    }
  }

  #tellDue(): void {
    const due = [...this.#due];
    this.#due.clear();
    for (const name of due) {
      if (name === "alarm") {
        this.#tellAlarms();
        continue;
      }
      const { key, event } = views[name](this.#node);
      if (this.#told.get(name) === key) continue;
      this.#told.set(name, key);
      this.#tell(event());
    }
  }
}
