/**
 * The comparison of the state machines of all nodes with one that applies the whole log without a
 * crash: at the same entry each must give the same answer and have the same state, as far as
 * queries show it, and what a snapshot restores must be a state that there was. With what the
 * simulator checks of the log and of reads, that is linearizability, without a search.
 *
 * @module
 */
import { isSameBytes } from "../bytes.ts";
import { beginSnapshot } from "../state_machine/machine_snapshot.ts";
import type { ApplyContext, StateMachine } from "../state_machine/state_machine.ts";
import type { Index, NodeId } from "../types.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import { describeBytes } from "./describe_bytes.ts";
import { answerBytes } from "./machine_checks.ts";

/** What {@linkcode MachineWatch} works with. */
export interface MachineWatchOptions<Machine extends StateMachine> {
  readonly createMachine: () => Machine;
  /** Makes the machine that the others are compared with. */
  readonly createModel: () => ModelMachine;
  readonly queries: readonly Uint8Array[];
  /** Throws where something is wrong with a state. */
  readonly check: (machine: Machine) => void;
  /** Takes what was found. */
  readonly found: (error: unknown) => void;
}

/** What a model needs to have: it is never crashed, and takes no snapshots. */
export type ModelMachine = Pick<StateMachine, "apply" | "query" | "tick">;

/** What a machine answered at an entry, and then to the queries. */
type Answers = readonly Uint8Array[];

/** An entry as a machine gets it. */
interface Entry {
  readonly context: ApplyContext;
  /** Null for a tick. */
  readonly command: Uint8Array | null;
}

/** Queries are asked at no time of their own. */
const AT_LAST_ENTRY = { logTimeMs: 0 };
const NO_ANSWER = new Uint8Array(0);

export class MachineWatch<Machine extends StateMachine> {
  /** The entries that were applied, a line each. */
  readonly lines: string[] = [];
  readonly #options: MachineWatchOptions<Machine>;
  readonly #model: ModelMachine;
  /** What the model answered, by the index of the entry; the first state at 0. */
  readonly #answers = new Map<Index, Answers>();

  /** Begins with the first state. */
  constructor(options: MachineWatchOptions<Machine>) {
    this.#options = options;
    this.#model = options.createModel();
    this.#answers.set(0, [NO_ANSWER, ...this.#ask(this.#model)]);
  }

  /** Makes the machine of a node, which is watched from its first state on. */
  create(node: NodeId): StateMachine {
    const machine = this.#options.createMachine();
    let life = `Node ${node} has applied it too`;
    const applied = (entry: Entry, answer: Uint8Array): Uint8Array => {
      this.#compare(entry, [answer, ...this.#ask(machine)], { node, life });
      this.#check(machine, `node ${node}, entry ${entry.context.index}`);
      return answer;
    };
    const watched: StateMachine = {
      apply: (command, context) => {
        const what = () => `apply failed on ${describeBytes(command)}`;
        const call = () => answerBytes("apply", machine.apply(command, context));
        return applied({ command, context }, this.#call(what, call));
      },
      tick: (context) => {
        this.#call(() => "tick threw", () => machine.tick?.(context));
        applied({ command: null, context }, NO_ANSWER);
      },
      query: (query, context) => machine.query(query, context),
      takeSnapshot: () => {
        // A node that cannot take one goes on with a longer log, so nothing else would tell.
        const what = () => "no snapshot can be taken";
        const chunks = this.#call(what, () => beginSnapshot(machine));
        return {
          next: () => this.#call(what, () => chunks.next()),
          return: () => chunks.return!(),
        };
      },
      restoreSnapshot: async (chunks) => {
        await machine.restoreSnapshot(chunks);
        life = `Node ${node} has restored a snapshot before`;
        this.#recognize(machine, node);
        this.#check(machine, `node ${node}, which has restored a snapshot`);
      },
    };
    const { refusal, nextDeadlineMs, stateHash } = machine;
    if (refusal !== undefined) watched.refusal = refusal.bind(machine);
    if (nextDeadlineMs !== undefined) watched.nextDeadlineMs = nextDeadlineMs.bind(machine);
    if (stateHash !== undefined) watched.stateHash = stateHash.bind(machine);
    return watched;
  }

  #compare(
    entry: Entry,
    found: Answers,
    who: { readonly node: NodeId; readonly life: string },
  ): void {
    const wanted = this.#answersAt(entry);
    const at = found.findIndex((answer, place) => !isSameBytes(answer, wanted[place]!));
    if (at < 0) return;
    const { command, context } = entry;
    const what = command === null ? "a tick" : describeBytes(command);
    const query = this.#options.queries[at - 1];
    const asked = query === undefined
      ? "answered"
      : `answers the query ${describeBytes(query)} with`;
    this.#found(
      `node ${who.node} has gone its own way at entry ${context.index}, ${what}: it ${asked} ` +
        `${describeBytes(found[at]!)}, where ${describeBytes(wanted[at]!)} is right for a ` +
        `machine that has applied the whole log. ${who.life}`,
    );
  }

  /** What the model answers: the first node that comes to an entry takes the model along. */
  #answersAt({ context, command }: Entry): Answers {
    const known = this.#answers.get(context.index);
    if (known !== undefined) return known;
    if (command === null) this.#model.tick?.(context);
    const answer = command === null
      ? NO_ANSWER
      : answerBytes("apply", this.#model.apply(command.slice(), context)).slice();
    const answers = [answer, ...this.#ask(this.#model)];
    this.#answers.set(context.index, answers);
    const what = command === null ? "tick" : `${describeBytes(command)} → ${describeBytes(answer)}`;
    this.lines.push(`entry ${context.index}  ${what}`);
    return answers;
  }

  /** A state that comes of a snapshot must be one that there was. */
  #recognize(machine: Machine, node: NodeId): void {
    const found = this.#ask(machine);
    for (const [, ...state] of this.#answers.values()) {
      if (state.every((answer, place) => isSameBytes(answer, found[place]!))) return;
    }
    const [, ...last] = [...this.#answers.values()].at(-1)!;
    this.#found(
      `node ${node} has restored a snapshot to a state that the cluster never had: it answers ` +
        `the queries with ${found.map(describeBytes)}, and after the last entry the answers were ` +
        `${last.map(describeBytes)}`,
    );
  }

  #check(machine: Machine, where: string): void {
    this.#call(() => `the check failed at ${where}`, () => this.#options.check(machine));
  }

  #ask(machine: ModelMachine): Uint8Array[] {
    return this.#options.queries.map((query) =>
      answerBytes("query", machine.query(query, AT_LAST_ENTRY)).slice()
    );
  }

  #call<Result>(what: () => string, call: () => Result): Result {
    try {
      return call();
    } catch (cause) {
      this.#found(`${what()}: ${cause instanceof Error ? cause.message : cause}`, cause);
      throw cause;
    }
  }

  #found(message: string, cause?: unknown): void {
    const violation = new PropertyViolation("State machine", message);
    this.#options.found(Object.assign(violation, { cause }));
  }
}
