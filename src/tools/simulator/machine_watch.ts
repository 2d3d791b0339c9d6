/**
 * The comparison of the state machines of all nodes with one that applies the whole log without a
 * crash: at the same entry each must give the same answer and have the same state, as far as
 * queries show it, and what a snapshot restores must be a state that there was. With what the
 * simulator checks of the log and of reads, that is linearizability, without a search.
 *
 * Of several releases the earliest one that has a version says what its rules are. Where only such
 * have it as cannot begin with the first entry, the first node that comes to an entry does.
 *
 * @module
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

/** What {@linkcode MachineWatch} works with. */
export interface MachineWatchOptions {
  /** Oldest first; the last one is that which is tried. */
  readonly releases: readonly Release[];
  /** Makes the machine that the others are compared with, in the place of those of the releases. */
  readonly createModel: (() => ModelMachine) | undefined;
  readonly queries: readonly Uint8Array[];
  /** Throws where something is wrong with a state of the last release. */
  readonly check: (machine: StateMachine) => void;
  /** Whether earlier releases may throw at an entry. */
  readonly mendsThrows: boolean;
  /** Is told where one has. */
  readonly threw: (node: NodeId) => void;
  /** The version in force at an entry, by the log of a node; null where that does not tell. */
  readonly versionAt: (node: NodeId, index: Index) => MachineVersion | null;
  /** Takes what was found. */
  readonly found: (error: unknown) => void;
}

/**
 * What a model needs to have: it is never crashed, and takes no snapshots. One that says its
 * `machineVersions` is told the version in force, as a `VersionedStateMachine` is.
 */
export type ModelMachine = Pick<StateMachine, "apply" | "query" | "tick">;

/** What a machine answered at an entry, and then to the queries; null for a query it lacks. */
type Answers = readonly (Uint8Array | null)[];

/** An entry as a machine gets it. */
interface Entry {
  readonly context: ApplyContext & Partial<VersionContext>;
  readonly command: Uint8Array | "tick" | "upgrade";
}

/** A machine, and what is known of it. */
interface Replica {
  readonly machine: ToldMachine & Partial<VersionedStateMachine>;
  /** Null for a model that was given. */
  readonly release: Release | null;
  /** The version of its state. */
  version: MachineVersion;
}

/** That of a node, from one start to its end. */
interface Life extends Replica {
  readonly node: NodeId;
  readonly release: Release;
  hasRestored: boolean;
  /** The entry at which it has thrown; 0 for none. */
  stuckIndex: Index;
}

/** What is right after an entry, and which release says so. */
interface Known extends VersionContext {
  readonly answers: Answers;
  readonly release: Release | null;
}

/** Queries are asked at no time of their own. */
const AT_LAST_ENTRY = { logTimeMs: 0 };
const NO_ANSWER = new Uint8Array(0);

export class MachineWatch {
  /** The entries that were applied, a line each. */
  readonly lines: string[] = [];
  /** The latest version that any node has applied. */
  version: MachineVersion;
  readonly #options: MachineWatchOptions;
  readonly #last: Release;
  /** Those that have come as far as any node. */
  readonly #models = new Set<Replica & { readonly inForce: VersionInForce }>();
  /** By the index of the entry and the version: one entry may raise several. */
  readonly #known = new Map<string, Known>();

  /** Begins with the first state. */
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

  /** Makes the machine of a node, which is watched from its first state on. */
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
        // A node that cannot take one goes on with a longer log, so nothing else would tell.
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

  /** An entry is applied by the version that the log gives it, which has to know its command. */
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

  /** A machine is told the version of its state, and nothing at all once it has thrown. */
  #checkCall(life: Life, does: string, context: object | undefined): void {
    const { version = MACHINE_VERSION_MIN } = (context ?? {}) as Partial<VersionContext>;
    if (life.stuckIndex > 0) {
      this.#found(`${this.#nameOf(life)} ${does}, though it is stuck at entry ${life.stuckIndex}`);
    } else if (version !== life.version) {
      const state = `its state has version ${life.version}`;
      this.#found(`${this.#nameOf(life)} ${does} as version ${version}, though ${state}`);
    }
  }

  /** A machine must read every snapshot of a version that it has, unless the disk fails. */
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

  /** What is right: the first node that comes to an entry takes the models along. */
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

  /** Its answer; null where it comes no further. */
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

  /** A state that comes of a snapshot must be one that there was. */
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
        // The query may be newer than the release, or than the version.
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

/** Hands a machine an entry, and returns its answer. */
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
