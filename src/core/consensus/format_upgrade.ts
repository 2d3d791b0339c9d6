/**
 * The switch of a cluster to its next format (types.ts).
 *
 * The leader raises it by one configuration entry, once it has a connection to every member, and
 * each has said in its hello that it reads the new format and does not hold the old one. Learners
 * count, and so does who is away: it may come back as the older build that it was. The entry
 * changes nobody's part, so the same majorities decide before and behind it, and it may be appended
 * at any time: also as the first entry of a leadership, in the place of the no-op.
 *
 * What only the new format knows may be appended behind that entry, before it is committed: whoever
 * has the one in its log has the other, and where one is replaced both are.
 *
 * @module
 */
import { type Format, FORMAT_MIN, type Member } from "../../base/types.ts";
import type { UpgradeWait } from "./change_refusal.ts";
import type { Capabilities } from "./input.ts";
import { allMembers } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";

/** The format that the cluster can have now, if it is a later one than it has; else null. */
export function nextFormat(state: ConsensusState): Format | null {
  const { configuration } = state.membership.latest;
  let format = readyFormat(state.capabilities);
  if (format <= configuration.format || hasFullMember(state)) return null;
  for (const member of allMembers(configuration)) {
    const capabilities = capabilitiesOf(state, member);
    if (capabilities === null) return null;
    format = Math.min(format, readyFormat(capabilities));
  }
  // Who leaves is sent entries until it knows that it does.
  for (const [id, { removalIndex }] of state.leader.progress) {
    if (removalIndex === null) continue;
    format = Math.min(format, state.peerCapabilities.get(id)?.formatMax ?? format);
  }
  return format > configuration.format ? format : null;
}

/** At a leader: whom the format after the present one waits for. */
export function formatWaits(state: ConsensusState): UpgradeWait[] {
  const { configuration } = state.membership.latest;
  const next = configuration.format + 1;
  if (state.role !== "leader" || state.capabilities.formatMax < next) return [];
  return allMembers(configuration).flatMap((member): UpgradeWait[] => {
    const { id } = member;
    const capabilities = capabilitiesOf(state, member);
    if (capabilities === null) return [{ id, cause: "unreachable" }];
    if (capabilities.formatMax < next) return [{ id, cause: "older_release" }];
    return capabilities.holdsFormat ? [{ id, cause: "holds_format" }] : [];
  });
}

/** What a member has said; null where there is no connection to it, on its data directory. */
export function capabilitiesOf(
  state: ConsensusState,
  { id, instanceId }: Member,
): Capabilities | null {
  if (id === state.nodeId) return state.capabilities;
  const capabilities = state.peerCapabilities.get(id);
  return capabilities?.instanceId === instanceId ? capabilities : null;
}

/** Each member notes the new format in its data directory first, and waits for room to do so. */
function hasFullMember(state: ConsensusState): boolean {
  return state.health.storageFull ||
    [...state.leader.progress.values()].some(({ storageFull }) => storageFull);
}

function readyFormat({ formatMax, holdsFormat }: Capabilities): Format {
  return holdsFormat ? FORMAT_MIN : formatMax;
}
