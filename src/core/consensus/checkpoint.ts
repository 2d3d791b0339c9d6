/**
 * The checkpoint of a core: all that it knows between two records of effects, as plain data. A core
 * that is resumed from one and given the same inputs has the same effects, which is how an incident
 * is run again.
 *
 * A public field of the state is in it without more ado; a class with private ones names them in
 * its `save` and `load`. Fields go by name, so a later core resumes the checkpoint of an earlier
 * one: what that lacks begins as in a new core, and what is gone is left out.
 *
 * @module
 */
import type { Member, NodeId } from "../../base/types.ts";
import type { FormatWord } from "./input.ts";
import type { SavedLog } from "./log_view.ts";
import type { SavedMembership } from "./membership.ts";
import { Progress, type SavedProgress, WitnessDuty } from "./progress.ts";
import type { ConsensusOptions, ConsensusState } from "./state.ts";

/** The public fields of an object, by name. */
type Fields = Readonly<Record<string, unknown>>;

type Entries<Value> = readonly (readonly [NodeId, Value])[];

/** What a core knows. It shares its arrays with that core: whoever keeps it makes text of it. */
export interface Checkpoint {
  readonly fields: Fields;
  readonly own: ReturnType<ConsensusState["save"]>;
  /** That of the next record of effects. */
  readonly sequence: number;
  readonly log: SavedLog;
  readonly membership: SavedMembership;
  readonly formatWords: Entries<FormatWord>;
  readonly reached: readonly NodeId[];
  readonly votes: Entries<boolean>;
  readonly leavers: Entries<Member>;
  readonly progress: Entries<{ readonly fields: Fields; readonly own: SavedProgress }>;
  readonly reads: { readonly fields: Fields; readonly asked: readonly number[] };
}

/** Takes the checkpoint. */
export function saveState(state: ConsensusState): Checkpoint {
  const { log, membership, formatWords, reached, votes, leavers, progress, reads, ...rest } = state;
  const { outbox, tracing: _, ...fields } = rest;
  const { asked, ...readFields } = reads;
  return {
    fields,
    own: state.save(),
    sequence: outbox.record.sequence,
    log: log.save(),
    membership: membership.save(),
    formatWords: [...formatWords],
    reached: [...reached],
    votes: [...votes],
    leavers: [...leavers],
    progress: [...progress].map(([id, follower]) => {
      const { inflights: _, ...fields } = follower;
      return [id, { fields, own: follower.save() }];
    }),
    reads: { fields: readFields, asked: [...asked] },
  };
}

/** What a core is created with that is to go on from a checkpoint. */
export function optionsOf({ fields, own, log, membership }: Checkpoint): ConsensusOptions {
  const { nodeId, currentTerm, votedFor, commitIndex } = fields as Partial<ConsensusState>;
  const { configurations } = membership;
  const known = { nodeId, currentTerm, votedFor, commitIndex, configurations };
  return { ...known, ...own, ...log } as ConsensusOptions;
}

/** Has the state of such a core be that of the checkpoint. */
export function loadState(state: ConsensusState, checkpoint: Checkpoint): void {
  assignKnown(state, checkpoint.fields);
  state.outbox.record.sequence = checkpoint.sequence;
  state.log.load(checkpoint.log);
  state.membership.load(checkpoint.membership);
  for (const [id, word] of checkpoint.formatWords) state.formatWords.set(id, word);
  for (const id of checkpoint.reached) state.reached.add(id);
  state.votes = new Map(checkpoint.votes);
  state.leavers = new Map(checkpoint.leavers);
  for (const [id, { fields: { witness, ...fields }, own }] of checkpoint.progress) {
    const duty = witness === null ? null : assignKnown(new WitnessDuty(0, true), witness as Fields);
    const follower = assignKnown(new Progress(0, 0, duty), fields);
    follower.load(own);
    state.progress.set(id, follower);
  }
  assignKnown(state.reads, checkpoint.reads.fields);
  for (const readId of checkpoint.reads.asked) state.reads.asked.add(readId);
}

function assignKnown<Target extends object>(target: Target, fields: Fields): Target {
  const known = Object.entries(fields).filter(([name]) => Object.hasOwn(target, name));
  return Object.assign(target, Object.fromEntries(known));
}
