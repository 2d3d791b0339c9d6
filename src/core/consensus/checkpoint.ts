/**
 * A checkpoint is the complete state of a core between two records of effects, as plain data. A
 * core that resumes from it produces the same effects for the same inputs. Incident replay relies
 * on this.
 *
 * Public fields are stored under the names in stored_names.ts. A class with private fields lists
 * them in its `save` and `load`. A later release can resume an earlier checkpoint: missing fields
 * keep their initial values, and unknown fields are ignored.
 *
 * @module
 */
import { Progress } from "./progress.ts";
import type { ConsensusOptions, ConsensusState } from "./state.ts";
import {
  loadFields,
  PROGRESS_NAMES,
  READ_NAMES,
  saveFields,
  STATE_NAMES,
  WITNESS_NAMES,
} from "./stored_names.ts";
import { WitnessDuty } from "./witness_progress.ts";

/** Shares its arrays with the core, so serialize it before the next step. */
export type Checkpoint = Readonly<ReturnType<typeof saveState>>;

/** Takes a checkpoint. The keys of the result are stored names. */
export function saveState(state: ConsensusState) {
  return {
    fields: saveFields(state, STATE_NAMES),
    own: state.save(),
    sequence: state.outbox.record.sequence,
    log: state.log.save(),
    membership: state.membership.save(),
    formatWords: [...state.formatWords],
    reached: [...state.follower.reached],
    votes: [...state.candidate.votes],
    leavers: [...state.leader.leavers],
    progress: [...state.leader.progress].map(([id, progress]) =>
      [id, saveProgress(progress)] as const
    ),
    reads: { fields: saveFields(state.reads, READ_NAMES), asked: [...state.reads.asked] },
  };
}

/** The options for constructing the core that {@linkcode loadState} then completes. */
export function optionsOf({ fields, own, log, membership }: Checkpoint): ConsensusOptions {
  const { nodeId, currentTerm, votedFor, commitIndex } = fields;
  const { configurations } = membership;
  return { nodeId, currentTerm, votedFor, commitIndex, configurations, ...own, ...log };
}

/** Restores a checkpoint into a newly constructed state. */
export function loadState(state: ConsensusState, checkpoint: Checkpoint): void {
  loadFields(state, STATE_NAMES, checkpoint.fields);
  state.outbox.record.sequence = checkpoint.sequence;
  state.log.load(checkpoint.log);
  state.membership.load(checkpoint.membership);
  for (const [id, word] of checkpoint.formatWords) state.formatWords.set(id, word);
  for (const id of checkpoint.reached) state.follower.reached.add(id);
  state.candidate.votes = new Map(checkpoint.votes);
  state.leader.leavers = new Map(checkpoint.leavers);
  for (const [id, saved] of checkpoint.progress) state.leader.progress.set(id, loadProgress(saved));
  loadFields(state.reads, READ_NAMES, checkpoint.reads.fields);
  for (const readId of checkpoint.reads.asked) state.reads.asked.add(readId);
}

function saveProgress(progress: Progress) {
  const witness = progress.witness && saveFields(progress.witness, WITNESS_NAMES);
  return { fields: { ...saveFields(progress, PROGRESS_NAMES), witness }, own: progress.save() };
}

function loadProgress({ fields, own }: ReturnType<typeof saveProgress>): Progress {
  const witness = fields.witness &&
    loadFields(new WitnessDuty(0, true), WITNESS_NAMES, fields.witness);
  const progress = loadFields(new Progress(0, 0, witness), PROGRESS_NAMES, fields);
  progress.load(own);
  return progress;
}
