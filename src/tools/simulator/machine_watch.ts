/**
 * Compares every node's state machine with a reference model, which applies the whole log and never
 * crashes.
 *
 * At each entry, a node must return the same command and query results as the model. A restored
 * snapshot must equal an earlier state. Together with the simulator's checks of the log and of
 * reads, this verifies linearizability without searching for a valid order of operations.
 *
 * The earliest release that supports a version defines its correct behavior. If no such release can
 * replay the log from the start, the first node that applies an entry defines the result.
 */
import { isSameBytes } from "../../base/bytes.ts";
import { beginSnapshot, type ToldMachine } from "../../core/state_machine/machine_snapshot.ts";
import type {
  ApplyContext,
  StateMachine,
  VersionContext,
} from "../../core/state_machine/state_machine.ts";
import { VersionInForce } from "../../core/state_machine/version_in_force.ts";
import {
  type VersionedStateMachine,
  versionsOf,
} from "../../core/state_machine/versioned_state_machine.ts";
import {
  type Index,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type NodeId,
} from "../../base/types.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import { describeBytes } from "./describe_bytes.ts";
import { answerBytes } from "./machine_checks.ts";
import type { Release } from "./releases.ts";

export interface MachineWatchOptions {
  /** Oldest first. The last release is the one under test. */
  readonly releases: readonly Release[];
  readonly createModel: (() => ModelMachine) | undefined;
  readonly queries: readonly Uint8Array[];
  readonly check: (machine: StateMachine) => void;
  /** If true, earlier releases may throw while they apply an entry. */
  readonly mendsThrows: boolean;
  /** Called when an earlier release throws such an allowed exception on a node. */
  readonly threw: (node: NodeId) => void;
  /** Returns the active version at an index according to the node's log, or null if unknown. */
  readonly versionAt: (node: NodeId, index: Index) => MachineVersion | null;
  readonly found: (error: unknown) => void;
}

/**
 * The methods of a reference model. A model never crashes, so it needs no snapshot methods. If it
 * declares `machineVersions`, it receives the active version, as a `VersionedStateMachine` does.
 */
export type ModelMachine = Pick<StateMachine, "apply" | "query" | "tick">;

/**
 * The result of an entry, followed by the result of each query after that entry. Null means that
 * the release or version does not support the query.
 */
type Answers = readonly (Uint8Array | null)[];

interface Entry {
  readonly context: ApplyContext & Partial<VersionContext>;
  readonly command: Uint8Array | "tick" | "upgrade";
}

interface Replica {
  readonly machine: ToldMachine & Partial<VersionedStateMachine>;
  /** Null for a model from `createModel`. */
  readonly release: Release | null;
  version: MachineVersion;
}

/** The state machine instance of one node process. */
interface Life extends Replica {
  readonly node: NodeId;
  readonly release: Release;
  hasRestored: boolean;
  /** Index of the entry at which the state machine threw, or 0 if it has not thrown. */
  stuckIndex: Index;
}

interface Known extends VersionContext {
  readonly answers: Answers;
  readonly release: Release | null;
}

/** A log time of 0 makes a query see the state as of the last entry. */
const AT_LAST_ENTRY = { logTimeMs: 0 };
const NO_ANSWER = new Uint8Array(0);

export class MachineWatch {
  readonly lines: string[] = [];
  /** The latest version that any node has applied. */
  version: MachineVersion;
  readonly #options: MachineWatchOptions;
  readonly #last: Release;
  /** A model is dropped if it throws or does not support the active version. */
  readonly #models = new Set<Replica & { readonly inForce: VersionInForce }>();
  /** Keyed by index and version, because one entry can upgrade through several versions. */
  readonly #known = new Map<string, Known>();

  constructor(options: MachineWatchOptions) {
    this.#options = options;
    const { releases, createModel } = options;
    this.#last = releases.at(-1)!;
    const version = this.version = releases[0]!.oldest;
    const able = createModel ? [null] : releases.filter(({ oldest }) => oldest <= version);
    for (const release of able) {
      const machine = (release?.create ?? createModel!)() as StateMachine;
      this.#models.add({ machine, release, version, inForce: new VersionInForce(machine) });
    }
    const [first] = this.#models;
    const answers = [NO_ANSWER, ...this.#ask(first!)];
    this.#known.set("first", { answers, version, release: first!.release });
  }

  create(node: NodeId, release: Release): StateMachine {
    const machine: Replica["machine"] = release.create();
    const version = release.oldest;
    const life: Life = { machine, release, version, node, hasRestored: false, stuckIndex: 0 };
    const watched: ToldMachine = {
      apply: (command, context) => this.#apply(life, { command, context }),
      tick: (context) => void this.#apply(life, { command: "tick", context }),
      query: (query, context) => {
        this.#checkCall(life, "answers a query", context);
        return machine.query(query, context);
      },
      takeSnapshot: (...told) => {
        this.#checkCall(life, "takes a snapshot", told[0]);
        // No other check detects a failed snapshot, because the node just keeps a longer log.
        const what = () => "taking a snapshot failed";
        const chunks = this.#call(what, () => beginSnapshot(machine, ...told as []));
        return {
          next: () => this.#call(what, () => chunks.next()),
          return: () => chunks.return!(),
        };
      },
      restoreSnapshot: async (chunks, ...told) => {
        life.version = told[0]?.version ?? MACHINE_VERSION_MIN;
        this.#checkCall(life, "restores a snapshot", told[0]);
        await this.#restore(life, chunks);
        life.hasRestored = true;
        this.#recognize(life);
        this.#check(life, "after restoring a snapshot");
      },
    };
    const { refusal, nextDeadlineMs, stateHash, versionOf } = machine;
    if (refusal !== undefined) watched.refusal = refusal.bind(machine);
    if (nextDeadlineMs !== undefined) watched.nextDeadlineMs = nextDeadlineMs.bind(machine);
    if (stateHash !== undefined) watched.stateHash = stateHash.bind(machine);
    const machineVersions = versionsOf(machine);
    return machineVersions === null ? watched : Object.assign(watched, {
      machineVersions,
      versionOf: versionOf?.bind(machine),
      upgrade: (context: ApplyContext) => void this.#apply(life, { command: "upgrade", context }),
    });
  }

  #apply(life: Life, entry: Entry): Uint8Array {
    const { command, context: { index, version = MACHINE_VERSION_MIN } } = entry;
    if (command === "upgrade") life.version = version;
    else this.#checkVersion(life, entry);
    this.#checkCall(life, `applies entry ${index}`, entry.context);
    this.version = Math.max(this.version, version);
    let answer: Uint8Array;
    try {
      answer = feed(life.machine, entry);
    } catch (cause) {
      const what = typeof command === "string"
        ? `${command} threw`
        : `apply failed on ${describeBytes(command)}`;
      if (this.#mayThrow(life)) this.#options.threw(life.node);
      else this.#failed(what + this.#within(life.release), cause);
      life.stuckIndex = index;
      throw cause;
    }
    this.#compare(life, entry, [answer, ...this.#ask(life)]);
    this.#check(life, `entry ${index}`);
    return answer;
  }

  #checkVersion(life: Life, { command, context: { index } }: Entry): void {
    const version = this.#options.versionAt(life.node, index) ?? life.version;
    if (version !== life.version) {
      const told = `${this.#nameOf(life)} applies entry ${index} as version ${life.version}`;
      this.#found(`${told}, but the active version is ${version}`);
    }
    if (typeof command === "string" || this.#last.neededBy(command) <= version) return;
    this.#found(
      `entry ${index}, ${describeBytes(command)}, needs version ${this.#last.neededBy(command)} ` +
        `but was accepted while version ${version} was active`,
    );
  }

  #checkCall(life: Life, does: string, context: object | undefined): void {
    const { version = MACHINE_VERSION_MIN } = (context ?? {}) as Partial<VersionContext>;
    if (life.stuckIndex > 0) {
      this.#found(`${this.#nameOf(life)} ${does}, though it is stuck at entry ${life.stuckIndex}`);
    } else if (version !== life.version) {
      const state = `its state has version ${life.version}`;
      this.#found(`${this.#nameOf(life)} ${does} as version ${version}, though ${state}`);
    }
  }

  /**
   * A state machine must be able to read every snapshot of a version that it supports, so any
   * failure other than a disk error is a defect.
   */
  async #restore(life: Life, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let isRead = true;
    const read = async function* (): AsyncGenerator<Uint8Array> {
      try {
        yield* chunks;
      } catch (error) {
        isRead = false;
        throw error;
      }
    };
    const { machine, version } = life;
    try {
      await machine.restoreSnapshot(read(), ...versionsOf(machine) ? [{ version }] : []);
    } catch (cause) {
      const hint = this.#options.releases.length === 1 ? "" : ` of version ${version}, which ` +
        "must have the same format in every release that supports this version";
      if (isRead) this.#failed(`${this.#nameOf(life)} cannot read a snapshot${hint}`, cause);
      throw cause;
    }
  }

  #compare(life: Life, entry: Entry, found: Answers): void {
    const { answers: wanted, release } = this.#knownAt(entry, { ...life, answers: found });
    const at = found.findIndex((answer, place) => !agrees(answer, wanted[place]!));
    if (at < 0) return;
    const { command, context } = entry;
    const what = command === "tick" ? "a tick" : describeEntry(entry);
    const query = this.#options.queries[at - 1];
    const asked = query === undefined
      ? "returned"
      : `answers the query ${describeBytes(query)} with`;
    const past = life.hasRestored ? "restored a snapshot earlier" : "also applied the whole log";
    const hint = release === null || release === life.release ? "" : `. Version ${life.version} ` +
      `is defined by ${release.name}: any change to a result or to the state needs a new version`;
    this.#found(
      `${this.#nameOf(life)} diverged at entry ${context.index}, ${what}: it ${asked} ` +
        `${describeBytes(found[at]!)}, but a machine that applied the whole log returns ` +
        `${describeBytes(wanted[at]!)}. Node ${life.node} ${past}${hint}`,
    );
  }

  /** The models apply an entry when the first node reaches it, and their results are cached. */
  #knownAt(entry: Entry, own: Known): Known {
    const { version } = own;
    const key = `${entry.context.index} ${version}`;
    const before = this.#known.get(key);
    if (before !== undefined) return before;
    let known: Known | undefined;
    for (const model of this.#models) {
      const answer = this.#feedModel(model, entry, version);
      if (answer === null) this.#models.delete(model);
      else known ??= { answers: [answer, ...this.#ask(model)], version, release: model.release };
    }
    known ??= { ...own, answers: own.answers.map((answer) => answer?.slice() ?? null) };
    this.#known.set(key, known);
    const answer = typeof entry.command === "string"
      ? ""
      : ` → ${describeBytes(known.answers[0]!)}`;
    this.lines.push(`entry ${entry.context.index}  ${describeEntry(entry)}${answer}`);
    return known;
  }

  /** Returns null if the model throws or does not support the version. */
  #feedModel(
    model: Replica & { readonly inForce: VersionInForce },
    { command, context: { index, term, logTimeMs } }: Entry,
    version: MachineVersion,
  ): Uint8Array | null {
    const { machine, inForce, release } = model;
    if (version > (release?.newest ?? Infinity)) return null;
    const context = { index, term, logTimeMs };
    model.version = version;
    try {
      if (inForce.isTold) inForce.raise(version, context);
      if (command === "upgrade") return NO_ANSWER;
      const own = typeof command === "string" ? command : command.slice();
      return feed(machine, { command: own, context: { ...context, ...inForce.told[0] } }).slice();
    } catch (cause) {
      const who = release === null ? "the model" : release.name;
      if (!this.#mayThrow(model)) this.#failed(`${who} threw at entry ${index}`, cause);
      return null;
    }
  }

  #recognize(life: Life): void {
    const found = this.#ask(life);
    for (const { answers: [, ...state], version } of this.#known.values()) {
      const isSame = state.every((answer, place) => agrees(answer, found[place]!));
      if (isSame && version === life.version) return;
    }
    const [, ...last] = [...this.#known.values()].at(-1)!.answers;
    const describe = (answers: Answers) => answers.map((one) => one ? describeBytes(one) : "none");
    this.#found(
      `${this.#nameOf(life)} has restored a snapshot to a state that the cluster never had: it ` +
        `answers the queries with ${describe(found)}, but after the last entry the results were ` +
        `${describe(last)}`,
    );
  }

  #check({ machine, release, node }: Life, where: string): void {
    if (release !== this.#last) return;
    const what = () => `the check failed at node ${node}, ${where}`;
    this.#call(what, () => this.#options.check(machine));
  }

  #ask({ machine, release, version }: Replica): Answers {
    const context = versionsOf(machine) ? { ...AT_LAST_ENTRY, version } : AT_LAST_ENTRY;
    return this.#options.queries.map((query) => {
      try {
        return answerBytes("query", machine.query(query, context)).slice();
      } catch (cause) {
        // An earlier release or version may not support this query.
        const isEarlier = (release ?? this.#last) !== this.#last || version < this.#last.newest;
        if (isEarlier) return null;
        this.#failed(`query failed on ${describeBytes(query)}`, cause);
        throw cause;
      }
    });
  }

  #mayThrow({ release }: Replica): boolean {
    return this.#options.mendsThrows && release !== null && release !== this.#last;
  }

  #nameOf({ node, release }: Life): string {
    return `node ${node}${this.#within(release)}`;
  }

  #within({ name }: Release): string {
    return this.#options.releases.length === 1 ? "" : ` (${name})`;
  }

  #call<Result>(what: () => string, call: () => Result): Result {
    try {
      return call();
    } catch (cause) {
      this.#failed(what(), cause);
      throw cause;
    }
  }

  #failed(what: string, cause: unknown): void {
    this.#found(`${what}: ${cause instanceof Error ? cause.message : cause}`, cause);
  }

  #found(message: string, cause?: unknown): void {
    const violation = new PropertyViolation("State machine", message);
    this.#options.found(Object.assign(violation, { cause }));
  }
}

function feed(machine: Replica["machine"], { command, context }: Entry): Uint8Array {
  if (typeof command !== "string") return answerBytes("apply", machine.apply(command, context));
  machine[command]?.(context as ApplyContext & VersionContext);
  return NO_ANSWER;
}

function describeEntry({ command, context }: Entry): string {
  if (command === "upgrade") return `the upgrade to version ${context.version}`;
  return command === "tick" ? command : describeBytes(command);
}

function agrees(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one === null || other === null || isSameBytes(one, other);
}
