/**
 * Saves and restores checkpoints. A checkpoint is the complete state of the consensus core as plain
 * data, taken right after `takeEffects`. A core that resumes from a checkpoint produces the same
 * effects for the same inputs. Incident replay relies on this.
 *
 * Public fields are stored under the names in stored_names.ts. A class with private fields lists
 * them in its `save` and `load` methods. A newer release can resume an older checkpoint: missing
 * fields keep their initial values, and unknown fields are ignored.
 *
 * @module
 */
import type { Configuration, Member, NodeId } from "../../base/types.ts";
import type { Capabilities } from "./input.ts";
import type { SavedLog } from "./log_view.ts";
import type { SavedMembership } from "./membership.ts";
import { Progress, type SavedProgress } from "./progress.ts";
import type { ConsensusOptions, ConsensusState } from "./state.ts";
import {
  loadFields,
  PROGRESS_NAMES,
  READ_NAMES,
  saveFields,
  STATE_NAMES,
  type WithStoredNames,
  WITNESS_NAMES,
} from "./stored_names.ts";
import { WitnessProgress } from "./witness_progress.ts";

type Entries<Value> = readonly (readonly [NodeId, Value])[];

interface StoredProgress {
  readonly fields: Omit<WithStoredNames<Progress, typeof PROGRESS_NAMES>, "mode"> & {
    readonly mode: "probe" | "replicate" | "snapshot" | "rest";
    readonly witness: WithStoredNames<WitnessProgress, typeof WITNESS_NAMES> | null;
  };
  readonly own: SavedProgress;
}

/** A checkpoint shares arrays with the core, so serialize it before the next step. */
export interface Checkpoint {
  readonly fields: Omit<WithStoredNames<ConsensusState, typeof STATE_NAMES>, "waitingChange"> & {
    readonly waitingChange: { target: Configuration; asker: { source: unknown } | null } | null;
  };
  readonly own: ReturnType<ConsensusState["save"]>;
  /** The sequence number of the next `Effects` record. */
  readonly sequence: number;
  readonly log: SavedLog;
  readonly membership: SavedMembership;
  readonly formatWords: Entries<Capabilities>;
  readonly reached: readonly NodeId[];
  readonly votes: Entries<boolean>;
  readonly leavers: Entries<Member>;
  readonly progress: Entries<StoredProgress>;
  readonly reads: {
    readonly fields: WithStoredNames<ConsensusState["reads"], typeof READ_NAMES>;
    readonly asked: readonly number[];
  };
}

/**
 * Copies the state of the Raft core into a checkpoint. The keys of the result are stored in
 * incident files, so they must not change.
 */
export function saveState(state: ConsensusState): Checkpoint {
  const { waiting } = state.change;
  const waitingChange = waiting && { target: waiting.target, asker: waiting.requester };
  return {
    fields: { ...saveFields(state, STATE_NAMES), waitingChange },
    own: state.save(),
    sequence: state.outbox.effects.sequence,
    log: state.log.save(),
    membership: state.membership.save(),
    formatWords: [...state.peerCapabilities],
    reached: [...state.follower.connectedPeers],
    votes: [...state.candidate.votes],
    leavers: [...state.leader.removedMembers],
    progress: [...state.leader.progress].map(([id, progress]) => [id, saveProgress(progress)]),
    reads: { fields: saveFields(state.reads, READ_NAMES), asked: [...state.reads.asked] },
  };
}

export function optionsFromCheckpoint(
  { fields, own, log, membership }: Checkpoint,
): ConsensusOptions {
  const { nodeId, currentTerm, votedFor, commitIndex } = fields;
  const { configurations } = membership;
  return { nodeId, currentTerm, votedFor, commitIndex, configurations, ...own, ...log };
}

/**
 * Restores the state of the Raft core from a checkpoint. `state` must be newly constructed from
 * `optionsFromCheckpoint(checkpoint)`.
 */
export function loadState(state: ConsensusState, checkpoint: Checkpoint): void {
  loadFields(state, STATE_NAMES, checkpoint.fields);
  const waiting = checkpoint.fields.waitingChange ?? null;
  state.change.waiting = waiting && { target: waiting.target, requester: waiting.asker };
  state.outbox.effects.sequence = checkpoint.sequence;
  state.log.load(checkpoint.log);
  state.membership.load(checkpoint.membership);
  for (const [id, capabilities] of checkpoint.formatWords) {
    state.peerCapabilities.set(id, capabilities);
  }
  for (const id of checkpoint.reached) state.follower.connectedPeers.add(id);
  state.candidate.votes = new Map(checkpoint.votes);
  state.leader.removedMembers = new Map(checkpoint.leavers);
  for (const [id, saved] of checkpoint.progress) state.leader.progress.set(id, loadProgress(saved));
  loadFields(state.reads, READ_NAMES, checkpoint.reads.fields);
  for (const readId of checkpoint.reads.asked) state.reads.asked.add(readId);
}

function saveProgress(progress: Progress): StoredProgress {
  const witness = progress.witness && saveFields(progress.witness, WITNESS_NAMES);
  const mode = progress.mode === "paused" ? "rest" as const : progress.mode;
  const fields = { ...saveFields(progress, PROGRESS_NAMES), mode, witness };
  return { fields, own: progress.save() };
}

function loadProgress({ fields, own }: StoredProgress): Progress {
  const witness = fields.witness &&
    loadFields(new WitnessProgress(0, true), WITNESS_NAMES, fields.witness);
  const progress = loadFields(new Progress(0, 0, witness), PROGRESS_NAMES, fields);
  if (fields.mode === "rest") progress.mode = "paused";
  progress.load(own);
  return progress;
}
