/**
 * The entries that a leader appends to its own log: proposals (§5.3), and those that it makes
 * itself. A leader never overwrites or deletes there ("Leader Append-Only", Figure 3 of the paper).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { UNCOMMITTED_BYTES_MAX } from "../../base/limits.ts";
import {
  type Configuration,
  EntryKind,
  type Index,
  machineVersionOf,
  type NodeId,
} from "../../base/types.ts";
import type { Refusal } from "./effects.ts";
import { followConfiguration } from "./followers.ts";
import type { Input } from "./input.ts";
import { hasQuorum } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";

/** Entries that somebody wants appended. */
type Proposal = Input & { readonly type: "propose" };

/** Takes a batch as a whole, or refuses it as a whole. Only a leader takes anything. */
export function stepPropose(state: ConsensusState, proposal: Proposal): void {
  const { kind, count, bytes, source } = proposal;
  assert(count > 0, "cannot propose {} entries", count);
  // A configuration would have to take effect here, where it is appended.
  assert(
    kind === EntryKind.command || kind === EntryKind.tick,
    "cannot propose entries of kind {}",
    kind,
  );
  const reason = refusalOf(state, proposal);
  if (reason !== null) {
    state.outbox.record.refusals.push({ source, reason });
    return;
  }
  const lastIndex = appendOwn(state, { kind, count, source });
  state.tracing?.replicate(count);
  state.leader.uncommitted.push({ lastIndex, bytes });
  state.leader.uncommittedBytes += bytes;
}

/** Why a proposal cannot be taken now, or null. */
function refusalOf(state: ConsensusState, { kind, bytes }: Proposal): Refusal["reason"] | null {
  if (state.role !== "leader" || !state.hasStateMachine) return "not_leader";
  if (state.transfer !== null) return "transferring";
  // A tick is as small as an entry can be, and what is due must not wait for somebody's disk.
  if (kind === EntryKind.command && isOutOfSpace(state)) return "no_room";
  // An empty tail takes a batch of any size, so that a large one cannot starve.
  const { uncommittedBytes } = state.leader;
  const isTooMuch = uncommittedBytes > 0 && uncommittedBytes + bytes > UNCOMMITTED_BYTES_MAX;
  return isTooMuch ? "overloaded" : null;
}

/** Whether too few voters could store what is proposed now. */
function isOutOfSpace(state: ConsensusState): boolean {
  if (state.health.storageFull) return true;
  const { configuration } = state.membership.latest;
  if (!configuration.voters.some(({ id }) => isFull(state, id))) return false;
  // One that is down stores nothing either.
  return !hasQuorum(configuration, (id) => {
    if (id === state.nodeId) return true;
    return !isFull(state, id) && !(state.leader.progress.get(id)?.isDown ?? false);
  });
}

function isFull(state: ConsensusState, id: NodeId): boolean {
  return state.leader.progress.get(id)?.isOutOfSpace ?? false;
}

/** Appends `count` entries of one kind in the current term, and returns the index of the last. */
export function appendOwn(
  state: ConsensusState,
  entries: { readonly kind: EntryKind; readonly count: number; readonly source: unknown },
): Index {
  const { kind, count, source } = entries;
  const { currentTerm: term, log, outbox: { record } } = state;
  const firstIndex = log.lastIndex + 1;
  const lastIndex = log.lastIndex + count;
  log.append(term, count, record.sequence);
  const append = { firstIndex, lastIndex, term, kind, source };
  record.logChanges.push({ type: "append", append });
  return lastIndex;
}

/**
 * Appends a configuration, which is in effect from this moment on (§6); its size is never held
 * against it. Returns its index.
 */
export function appendConfiguration(state: ConsensusState, configuration: Configuration): Index {
  assert(configuration.voters.length > 0, "a configuration without voters");
  const { latest } = state.membership;
  const { format } = configuration;
  assert(format >= latest.configuration.format, () => `the format falls to ${format}`);
  const version = machineVersionOf(configuration);
  assert(
    version >= machineVersionOf(latest.configuration),
    () => `the version falls to ${version}`,
  );
  const kind = EntryKind.configuration;
  const index = appendOwn(state, { kind, count: 1, source: configuration });
  state.membership.append({ index, configuration });
  followConfiguration(state, index);
  return index;
}
