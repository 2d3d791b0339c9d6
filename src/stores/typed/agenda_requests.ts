/**
 * Implements `schedule`, `cancel` and `effects` on the context of a command. They only collect
 * changes, which the state machine commits if the handler succeeds.
 *
 * @module
 */
import { checkNumber, checkText, invalidArgument } from "../../base/checks.ts";
import type { LogTimeMs, MachineVersion } from "../../base/types.ts";
import type { Agenda, AgendaChanges, StoredRequest, Timer } from "./state/agenda.ts";
import { CONTEXT_PROTOTYPE, refuseUnstamped } from "./logged_globals.ts";
import { checkOptionNames, type Operation, type OperationTable } from "./operations.ts";
import { SeededRandom } from "./seeded_random.ts";
import { decodeValue, encodeValue, kindOf } from "./state/values.ts";

/** The due time of a timer, as either `afterMs` or `at`, and its key. */
export type TimerOptions =
  & {
    /** Replaces the pending timer with this key, whatever its command. Default: a new UUID. */
    readonly key?: string;
  }
  & (
    | { readonly afterMs: number; readonly at?: never }
    | { readonly at: Date | number; readonly afterMs?: never }
  );

/** The cause of a handler's run. The ids of the handler's timers and effects derive from it. */
export interface Origin {
  /** The seed of a command, or the id of the timer or of the finished effect. */
  readonly id: string;
  readonly logTimeMs: LogTimeMs;
  /** The due date, if the origin is a timer. */
  readonly dueMs?: number | undefined;
}

/** The requests of one handler. */
export interface RunningHandler extends AgendaChanges {
  readonly version: MachineVersion;
  /** The version for which the handler was written. */
  readonly since: MachineVersion;
  /** Null if the entry has no stamp. */
  readonly timeMs: number | null;
  /** Null before format 11, in which ids are random. */
  readonly origin: Origin | null;
  /** How often the handler has made each request. */
  requestCounts?: Map<string, number>;
}

/** The range of a `Date`. A time in the past is allowed, and is due immediately. */
const DATE_RANGE = { min: -8.64e15, max: 8.64e15 };

const LATE_REQUEST = "A change to the timers or effects was discarded, because its handler had " +
  "already returned. Call schedule, cancel and effects synchronously, in a command";

function timerDeadlineMs({ afterMs, at }: TimerOptions, nowMs: number): number {
  if ((afterMs === undefined) === (at === undefined)) {
    throw invalidArgument(
      "the options of a timer",
      { afterMs, at },
      'exactly one of "afterMs" and "at"',
    );
  }
  const isDelay = at === undefined;
  const valueMs = isDelay ? afterMs : kindOf(at) === "date" ? Number(at) : at;
  checkNumber(`"${isDelay ? "afterMs" : "at"}" of a timer`, valueMs, DATE_RANGE);
  return Math.ceil(valueMs as number) + (isDelay ? nowMs : 0);
}

export function decodeStoredInput({ input }: StoredRequest): unknown {
  return decodeValue(JSON.parse(input), ["input"]);
}

export class AgendaRequests {
  /** Null unless a handler that may change the state is running. */
  runningHandler: RunningHandler | null = null;
  readonly #agenda: Agenda;
  readonly #operations: OperationTable;

  constructor(agenda: Agenda, operations: OperationTable) {
    this.#agenda = agenda;
    this.#operations = operations;
  }

  /** Returns the properties to add to the context. */
  contextFunctions(all: readonly Operation[]): object {
    const methods = (kind: string, call: (one: Operation, args: unknown[]) => string): object =>
      Object.freeze(Object.fromEntries(
        all.filter((one) => one.kind === kind).map((one) => [
          one.name,
          (...args: unknown[]) => this.#checkInsideHandler() ? call(one, args) : "",
        ]),
      ));
    return {
      schedule: methods("command", (command, args) => this.#scheduleTimer(command, args)),
      cancel: (key: string) => this.#checkInsideHandler() && this.#cancelTimer(key),
      effects: methods("effect", (effect, [input]) => this.#requestEffect(effect, input)),
    };
  }

  /** Does not throw in a promise, because that would end the process on every node. */
  #checkInsideHandler(): boolean {
    if (this.runningHandler === null) console.error(new Error(LATE_REQUEST));
    else if (this.runningHandler.timeMs === null) refuseUnstamped();
    return this.runningHandler !== null;
  }

  #scheduleTimer(command: Operation, args: unknown[]): string {
    const request = this.#buildValidatedRequest(
      command,
      command.schema === null ? null : args.shift(),
    );
    const options = args[0] as TimerOptions;
    checkOptionNames("a timer", options, ["key", "afterMs", "at"]);
    const deadlineMs = timerDeadlineMs(options, request.timeMs);
    const { key = CONTEXT_PROTOTYPE.randomUUID() } = options;
    checkText("the key of a timer", key);
    const timers = this.runningHandler!.timers ??= new Map();
    // A replacement runs after the timers with the same deadline that were scheduled before it.
    timers.delete(key);
    timers.set(key, this.#completeTimer({ ...request, key, deadlineMs }, options));
    return key;
  }

  /** Adds the fields of format 11. */
  #completeTimer(timer: Timer, { at }: TimerOptions): Timer {
    const { origin } = this.runningHandler!;
    if (origin === null) return timer;
    const { timeMs, deadlineMs } = timer;
    // A timer fires at another date after a restore, so only the delay to its successor is stable.
    const id = this.#nextId(timer, at === undefined ? `+${deadlineMs - timeMs}` : `@${deadlineMs}`);
    // Such a timer would stay the first one, and no other timer would ever fire.
    const isStalling = deadlineMs <= (origin.dueMs ?? -Infinity);
    if (at !== undefined && !isStalling) return { ...timer, id };
    return {
      ...timer,
      id,
      deadlineMs: isStalling ? timeMs : deadlineMs,
      delayStartMs: timeMs,
      delayStartLogMs: origin.logTimeMs,
    };
  }

  /** The same run of a handler gets the same ids, whichever entry carries it. */
  #nextId({ name, input }: StoredRequest, due: string | null): string {
    const handler = this.runningHandler!;
    const request = JSON.stringify([handler.origin!.id, name, due]) + input;
    const counts = handler.requestCounts ??= new Map();
    const count = counts.get(request) ?? 0;
    counts.set(request, count + 1);
    return new SeededRandom(`${count}${request}`).uuid();
  }

  #cancelTimer(key: string): boolean {
    checkText("the key of a timer", key);
    const timers = this.runningHandler!.timers ??= new Map();
    const isPending = timers.has(key) ? timers.get(key) !== null : this.#agenda.timers.has(key);
    if (isPending) timers.set(key, null);
    return isPending;
  }

  #requestEffect(effect: Operation, input: unknown): string {
    const request = this.#buildValidatedRequest(effect, input);
    const isRandom = this.runningHandler!.origin === null;
    const id = isRandom ? CONTEXT_PROTOTYPE.randomUUID() : this.#nextId(request, null);
    const seed = CONTEXT_PROTOTYPE.randomUUID();
    (this.runningHandler!.effects ??= new Map()).set(id, { ...request, id, seed });
    return id;
  }

  /** An invalid input fails the requesting command, whose caller can still see the error. */
  #buildValidatedRequest({ kind, name }: Operation, input: unknown): StoredRequest {
    const { version, since, timeMs } = this.runningHandler!;
    const request = { name, input: JSON.stringify(encodeValue(input, ["input"])), timeMs: timeMs! };
    // An unchanged handler of an older version passes the input of an older definition.
    const oldestVersion = Math.max(since, this.#agenda.reshapedIn);
    this.#operations.revalidate({ name, input: decodeStoredInput(request) }, {
      kind,
      version,
      values: null,
      oldestVersion,
    });
    return request;
  }
}
