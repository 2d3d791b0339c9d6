/**
 * One run of a recording through a state machine, by way of the gate as at a node, and all that was
 * seen of it: each answer and its time, and the state at some stops. A _position_ is a number of
 * steps that are done.
 *
 * @module
 */
import { REHEARSAL_ANSWER_BYTES_MAX } from "../../base/limits.ts";
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { digestOfBytes } from "../../core/state_machine/content_hash.ts";
import { COMMAND_ID_BYTES } from "../../core/state_machine/exactly_once/command_gate.ts";
import type { StateHash } from "../../core/state_machine/state_machine.ts";
import type { Configuration, LogTimeMs, MachineVersion } from "../../base/types.ts";
import { BytePages } from "./byte_pages.ts";
import {
  copiesOf,
  drawAll,
  type MachineCode,
  type MachineSnapshot,
  type Replica,
  snapshotOf,
} from "./machine_code.ts";
import type { RecordedSnapshot, Step } from "./recording.ts";
import { type Moment, Surroundings } from "./surroundings.ts";

/** What all runs of a rehearsal have in common. */
export interface Stage {
  readonly snapshot: RecordedSnapshot | null;
  readonly queries: readonly Uint8Array[];
  /** Gives others their turn. */
  readonly turns: Pick<Clock, "defer">;
  /** Times the steps. */
  readonly clock: Pick<Clock, "nowMs">;
  /** Hears that so many more steps are done; what it throws ends the rehearsal. */
  readonly advanced: (count: number) => void;
}

/** What one run does. */
export interface RunPlan {
  readonly code: MachineCode;
  readonly steps: readonly Step[];
  /** The positions at which the state is looked at, ascending; the run ends at the last. */
  readonly stops: readonly number[];
  readonly moment: Moment;
  /** Where it begins; with the recording unless given. */
  readonly from?: SavedState | undefined;
  /** The stops at which it saves the state, for other runs to begin with. */
  readonly saves?: readonly number[];
  /** Whether it asks of each command if the machine would let it into the log. */
  readonly asksRefusal?: boolean;
  /** The stops at which a new machine goes on from a snapshot, and its code. */
  readonly restarts?: { readonly at: readonly number[]; readonly code: MachineCode };
}

/** The snapshot of a gate at a position. */
export interface SavedState {
  readonly position: number;
  readonly chunks: readonly Uint8Array[];
  readonly taken: Pick<Configuration, "format" | "machineVersion">;
}

/** The bytes that a machine gave, or in words why there are none. */
export type Answer = Uint8Array | string;

/** All that can be seen of a state. */
export interface SeenState {
  readonly snapshot: MachineSnapshot;
  readonly hash: StateHash | null;
  readonly deadlineMs: LogTimeMs | null;
  readonly answers: readonly Answer[];
}

/** What a machine threw, and at what: the start, a step, a look at its state, or a restart. */
export interface RunFailure {
  readonly during: "start" | "step" | "look" | "restart";
  readonly error: unknown;
}

/** How many steps, and for how many milliseconds, are done before others have their turn. */
const SLICE_STEPS = 4096;
const SLICE_MS = 50;

/** How many steps are done while a snapshot is drawn, of which it must show nothing. */
const STEPS_MEANWHILE = 16;

/** What an answer that is kept takes besides its bytes. */
const ANSWER_OVERHEAD_BYTES = 100;

const NOT_KEPT = "(result not retained: there were too many results)";
const ENCODER = new TextEncoder();

export class MachineRun {
  readonly plan: RunPlan;
  readonly surroundings: Surroundings;
  /** The checksum of the answer to each step. */
  readonly digests: Uint32Array;
  readonly timesMs: Float32Array;
  /** By position; none while the machine lacks the version in force. */
  readonly states = new Map<number, SeenState>();
  /** The same of those that it was to save. */
  readonly saved = new Map<number, SavedState>();
  /** How far it came. */
  position: number;
  failure: RunFailure | null = null;
  /** The first command that the machine would not have let into the log, if it was asked. */
  refused: { readonly position: number; readonly reason: string } | null = null;
  readonly #stage: Stage;
  readonly #answers: Answer[] = [];
  #answerBytes = 0;
  readonly #pages = new BytePages();
  /** The version that the rehearsal has raised it to; 0 before. */
  #raised: MachineVersion = 0;

  private constructor(stage: Stage, plan: RunPlan) {
    this.#stage = stage;
    this.plan = plan;
    this.position = plan.from?.position ?? 0;
    this.surroundings = new Surroundings(plan.moment);
    this.digests = new Uint32Array(plan.steps.length);
    this.timesMs = new Float32Array(plan.steps.length);
  }

  /** Runs to the last stop, or until the machine throws. */
  static async of(stage: Stage, plan: RunPlan): Promise<MachineRun> {
    const run = new MachineRun(stage, plan);
    await run.#run();
    return run;
  }

  /** The answer to the step behind this position. */
  answerAt(position: number): Answer {
    return this.#answers[position - (this.plan.from?.position ?? 0)] ?? NOT_KEPT;
  }

  async #run(): Promise<void> {
    const { stops, restarts } = this.plan;
    let replica = await this.#attempt("start", () => this.#start());
    for (const stop of stops) {
      if (replica === null) return;
      const before: Replica = replica;
      while (this.position < stop && this.failure === null) {
        const from = this.position;
        await this.#attempt("step", () => this.surroundings.around(() => this.#go(before, stop)));
        this.#stage.advanced(this.position - from);
        await nextTurn(this.#stage.turns);
      }
      if (this.failure !== null) return;
      if (before.gate.inForce.isTooOld) continue;
      const after: Replica | null = restarts?.at.includes(stop)
        ? await this.#attempt("restart", () => this.#restart(before, restarts.code))
        : before;
      replica = after && await this.#attempt("look", () => this.#look(after));
    }
  }

  async #attempt<Result>(
    during: RunFailure["during"],
    work: () => Result | Promise<Result>,
  ): Promise<Result | null> {
    try {
      return await work();
    } catch (error) {
      this.failure = { during, error };
      return null;
    }
  }

  async #start(): Promise<Replica> {
    const { snapshot } = this.#stage;
    const { code, from = snapshot && { ...snapshot, taken: snapshot.meta.configuration } } =
      this.plan;
    return await (from === null ? code.makeFirst(this.surroundings) : this.#restore(code, from));
  }

  async #restore(
    code: MachineCode,
    { chunks, taken }: Omit<SavedState, "position">,
  ): Promise<Replica> {
    const replica = await code.make(this.surroundings);
    await replica.gate.restoreSnapshot(copiesOf(chunks), taken);
    return replica;
  }

  /** Does a slice of the steps before a stop. */
  #go(replica: Replica, stop: number): void {
    const { clock } = this.#stage;
    const end = Math.min(stop, this.position + SLICE_STEPS);
    let beforeMs = clock.nowMs();
    for (const endMs = beforeMs + SLICE_MS; this.position < end && beforeMs < endMs;) {
      const step = this.plan.steps[this.position]!;
      if (this.plan.asksRefusal && this.refused === null && step.type === "command") {
        this.#askRefusal(replica, step.payload);
        beforeMs = clock.nowMs();
      }
      const answer = this.#apply(replica, step);
      this.#note(answer);
      const afterMs = clock.nowMs();
      this.timesMs[this.position] = afterMs - beforeMs;
      beforeMs = afterMs;
      this.position += 1;
    }
  }

  #askRefusal({ gate }: Replica, payload: Uint8Array): void {
    const [id, command] = [payload.subarray(0, COMMAND_ID_BYTES), payload.slice(COMMAND_ID_BYTES)];
    const needed = gate.versionOf(id, command);
    const reason = needed > gate.inForce.version
      ? `versionOf reports that it needs version ${needed}`
      : gate.refusal(id, command);
    if (reason !== null) this.refused = { position: this.position, reason };
  }

  #note(answer: Answer): void {
    const isText = typeof answer === "string";
    const digest = digestOfBytes(isText ? ENCODER.encode(answer) : answer);
    this.digests[this.position] = isText ? ~digest : digest;
    this.#answerBytes += answer.length + ANSWER_OVERHEAD_BYTES;
    if (this.#answerBytes > REHEARSAL_ANSWER_BYTES_MAX) return;
    this.#answers.push(isText ? answer : this.#pages.keep(answer));
  }

  #apply({ gate }: Replica, step: Step): Answer {
    const { index, term, logTimeMs } = step;
    const context = { index, term, logTimeMs };
    if (step.type === "command") {
      const { payload } = step;
      // What the new rules refuse would never come to their `apply`.
      const refusal = this.#raised === 0
        ? null
        : gate.refusal(payload.subarray(0, COMMAND_ID_BYTES), payload.slice(COMMAND_ID_BYTES));
      if (refusal !== null) return `refused: ${refusal}`;
      const outcome = gate.applyEntry(payload, context);
      return "result" in outcome ? outcome.result : `not applied: ${outcome.type}`;
    }
    if (step.type === "tick") gate.tick(context);
    else {
      if (step.type === "raise") this.#raised = step.version;
      else gate.useFormat(step.format);
      gate.inForce.raise(Math.max(step.version, this.#raised), context);
    }
    return "";
  }

  /** As a node does that is started again: its snapshot was written while it went on. */
  async #restart(replica: Replica, code: MachineCode): Promise<Replica> {
    const { gate } = replica;
    const taken = takenOf(replica);
    const raised = this.#raised;
    const chunks = new Surroundings("now").around(() => {
      const begun = gate.takeSnapshot();
      try {
        const meanwhile = this.plan.steps.slice(this.position, this.position + STEPS_MEANWHILE);
        for (const step of meanwhile) this.#apply(replica, step);
      } catch {
        // The run comes to that step itself.
      }
      return drawAll(begun);
    });
    this.#raised = raised;
    const earlier = [...this.states.values()].at(-1);
    if (earlier === undefined) return await this.#restore(code, { chunks, taken });
    // A node that lags gets a snapshot too, in place of an earlier state of which nothing may stay.
    const lagging = await code.makeFrom(earlier.snapshot);
    await lagging.gate.restoreSnapshot(copiesOf(chunks), taken);
    return lagging;
  }

  #look(replica: Replica): Replica {
    const { gate } = replica;
    const { snapshot, queries } = this.#stage;
    const logTimeMs = this.plan.steps[this.position - 1]?.logTimeMs ?? snapshot?.meta.logTimeMs ??
      0;
    const ask = (query: Uint8Array): Answer => {
      try {
        return gate.query(query.slice(), { logTimeMs }).slice();
      } catch (error) {
        return (error as Error).message;
      }
    };
    const seen = new Surroundings("still").around(() => {
      const hash = gate.stateHash().machine;
      return { hash: hash && { ...hash }, deadlineMs: gate.nextDeadlineMs() };
    });
    const taken = snapshotOf(replica);
    const answers = new Surroundings("still").around(() => queries.map(ask));
    this.states.set(this.position, { ...seen, snapshot: taken, answers });
    const { position } = this;
    if (this.plan.saves?.includes(position)) {
      const chunks = drawAll(gate.takeSnapshot());
      this.saved.set(position, { position, chunks, taken: takenOf(replica) });
    }
    return replica;
  }
}

function takenOf({ gate }: Replica): SavedState["taken"] {
  return { format: gate.format, machineVersion: gate.inForce.version };
}
