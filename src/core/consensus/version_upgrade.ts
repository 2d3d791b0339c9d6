/**
 * The switch of a cluster to the next version of its state machine (types.ts).
 *
 * It goes as that of the format does (format_upgrade.ts), and where both are due by the same entry:
 * once every server, learners too, has declared that its state machine has the version, and none
 * holds the present one. An unreachable server delays the switch, because it may return with its old
 * code. A witness never delays it: a witness applies nothing, and stores entries of any version.
 *
 * @module
 */
import {
  type Configuration,
  type Format,
  type Index,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  machineVersionOf,
  ONE_MACHINE_VERSION,
  VERSIONED_FORMAT,
  withMachineVersion,
} from "../../base/types.ts";
import type { UpgradeWait } from "./change_refusal.ts";
import { capabilitiesOf, nextFormat } from "./format_upgrade.ts";
import type { Capabilities } from "./input.ts";
import { appendConfiguration } from "./own_entries.ts";
import type { ConsensusState } from "./state.ts";
import { allServers } from "./witness_quorum.ts";

/**
 * Appends the entry that raises format and version as far as every member is ready for.
 *
 * @returns Its index; null where neither can be raised.
 */
export function appendUpgrade(state: ConsensusState): Index | null {
  if (state.isWitness) return null;
  const present = state.membership.latest.configuration;
  const format = nextFormat(state) ?? present.format;
  const version = nextVersion(state, format);
  if (format === present.format && version === null) return null;
  const declared = allServers(present).flatMap((member) => capabilitiesOf(state, member) ?? []);
  const upgraded = version === null ? present : upgradedTo(present, { version, declared });
  const index = appendConfiguration(state, { ...upgraded, format });
  // It changes nobody's part: to a model checker it is an entry like others.
  state.tracing?.replicate(1);
  return index;
}

/** The configuration with a later version, for members that have said this. */
export function upgradedTo(
  present: Configuration,
  { version, declared }: {
    readonly version: MachineVersion;
    readonly declared: readonly Pick<Capabilities, "machineVersions">[];
  },
): Configuration {
  const upgraded = withMachineVersion(present, version);
  const first = Math.min(
    ...declared.map((capabilities) => capabilities.machineVersions?.oldest ?? MACHINE_VERSION_MIN),
  );
  const isBeginning = machineVersionOf(present) < first;
  return isBeginning ? { ...upgraded, firstMachineVersion: first } : upgraded;
}

/** The version that a cluster of this format can have now, if it is a later one; else null. */
function nextVersion(state: ConsensusState, format: Format): MachineVersion | null {
  const { configuration } = state.membership.latest;
  const present = machineVersionOf(configuration);
  let version = readyVersion(state.capabilities);
  if (version <= present || format < VERSIONED_FORMAT || hasFullServer(state)) return null;
  for (const member of allServers(configuration)) {
    const capabilities = capabilitiesOf(state, member);
    if (capabilities === null) return null;
    version = Math.min(version, readyVersion(capabilities));
  }
  // Who leaves is sent entries until it knows that it does.
  for (const [id, { removalIndex }] of state.leader.progress) {
    const capabilities = removalIndex === null ? undefined : state.peerCapabilities.get(id);
    if (capabilities !== undefined) version = Math.min(version, newestOf(capabilities));
  }
  return version > present ? version : null;
}

/** Whom a later version waits for, as this node sees it; nobody where no member has it. */
export function versionWaits(state: ConsensusState, next: MachineVersion): UpgradeWait[] {
  const { configuration } = state.membership.latest;
  const members = allServers(configuration).map((member) => ({
    id: member.id,
    capabilities: capabilitiesOf(state, member),
  }));
  if (
    !members.some(({ capabilities }) => capabilities !== null && newestOf(capabilities) >= next)
  ) return [];
  return members.flatMap(({ id, capabilities }): UpgradeWait[] => {
    if (capabilities === null) return [{ id, cause: "unreachable" }];
    if (capabilities.formatMax < VERSIONED_FORMAT) return [{ id, cause: "older_release" }];
    if (newestOf(capabilities) < next) return [{ id, cause: "lacks_version", version: next }];
    if (readyVersion(capabilities) < next) return [{ id, cause: "holds_version" }];
    const isHeld = capabilities.holdsFormat && configuration.format < VERSIONED_FORMAT;
    return isHeld ? [{ id, cause: "holds_format" }] : [];
  });
}

function hasFullServer({ health, leader }: ConsensusState): boolean {
  return health.storageFull ||
    [...leader.progress.values()].some(({ isOutOfSpace }) => isOutOfSpace);
}

function newestOf({ machineVersions = ONE_MACHINE_VERSION }: Capabilities): MachineVersion {
  return machineVersions.newest;
}

/** The last version that a member agrees to. It holds none that it lacks. */
export function readyVersion(capabilities: Omit<Capabilities, "instanceId">): MachineVersion {
  const { oldest, newest } = capabilities.machineVersions ?? ONE_MACHINE_VERSION;
  return capabilities.holdsVersion === true ? oldest : newest;
}
