/**
 * Builds the status of a node and its cluster, and the values for the node's metrics.
 *
 * @module
 */
import { secretFileIn } from "../../../base/advice/tls_advice.ts";
import { witnessFromStatuses } from "../../../client/administration/witness_view.ts";
import type { ConsensusStatus } from "../../../core/consensus/consensus.ts";
import { allMembers, isVoter } from "../../../core/consensus/quorum.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { RaftReadings } from "../../../core/driver/node_readings.ts";
import type { NodeId } from "../../../base/types.ts";
import type { StatusMember } from "../../../wire/messages/node_status.ts";
import type { Note } from "../../../base/note_codes.ts";
import { noteFields } from "../../../wire/messages/status_notes.ts";
import type { Initialization } from "../cluster/initialization.ts";
import { codeOf, type CodeWarnings } from "../cluster/code_warnings.ts";
import { machineStatus } from "../cluster/machine_versions.ts";
import { migrationNotes } from "../options/open_ports.ts";
import { clockNotes } from "./clock_notes.ts";
import { UNKNOWN_WITNESS, type WitnessWatch } from "./witness_watch.ts";
import { describeUpgradeWait } from "../../../core/driver/requests/upgrade_advice.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { hasDatabase } from "../../../core/state_machine/store_adapter.ts";
import type { KeptFolders } from "./kept_folders.ts";
import { missingCheckNotes } from "./missing_checks.ts";

/** A part of the node that contributes to its status. */
export interface StatusSource {
  readonly notes?: readonly Note[];
  readonly statusFields?: Partial<RaftStatus>;
}

type Deps =
  & Dependencies<"clock" | "options" | "directory" | "storage">
  & Dependencies<"port" | "transport" | "driver" | "uptimeMs">
  & {
    readonly init: Initialization;
    readonly sources: readonly StatusSource[];
    readonly codeWarnings: CodeWarnings;
    readonly witnessWatch: WitnessWatch;
    readonly keptFolders: KeptFolders;
  };

export function nodeStatus(deps: Deps): RaftStatus {
  const driver = deps.driver();
  if (driver === null) return formingStatus(deps);
  const notes = deps.sources.flatMap(({ notes = [] }) => notes);
  const warnings = deps.codeWarnings.notes;
  const machine = machineStatus(deps, driver);
  const stuck = driver.checks.stuckNodes;
  const { log, snapshots } = deps.storage;
  const { consensus, logWriter, snapshotFaults } = driver;
  const core = consensus.status();
  const witness = deps.witnessWatch.statusOf(core);
  const members = allMembers(core.configuration);
  // The log of a rejoining node may list its previous instance as a voter.
  const { hasJoined } = consensus.membership;
  const leader = members.find((member) => member.id === core.leaderId);
  const { lastWrite } = driver.applyLoop;
  const { applyBehind, outgoingVoters, rolledBack } = consensus;
  const allNotes = [
    ...notes,
    ...logWriter.notes,
    ...driver.spaceNotes,
    ...driver.checks.notes,
    ...driver.witness?.notes ?? [],
    ...snapshotFaults.notes,
    ...applyLagNotes(driver),
    ...driver.typed?.versionTrial?.notes ?? [],
    ...clockNotes(driver, deps.clock.wallMs()),
    ...deps.port.certificate?.notes ?? [],
    ...migrationNotes(deps.options),
    ...missingCheckNotes(deps),
  ].map((note) => deps.keptFolders.withAdvice(note));
  const status: RaftStatus = {
    ...commonFields(deps),
    ...noteFields(allNotes, warnings),
    role: hasJoined ? roleName(core) : "learner",
    term: core.term,
    leaderId: core.leaderId ?? 0,
    leaderAddress: leader?.address ?? "",
    commitIndex: core.commitIndex,
    appliedIndex: driver.appliedIndex,
    firstIndex: log.firstIndex,
    lastIndex: core.lastIndex,
    logTimeMs: driver.logTimeMs,
    leaderContactAgeMs: Math.floor(Math.min(driver.leaderContact.ageMs, deps.uptimeMs())),
    configurationIndex: core.configurationIndex,
    snapshotIndex: snapshots.latest?.meta.lastIncludedIndex ?? 0,
    joint: core.configuration.votersOld.length > 0,
    promotions: core.configuration.promotions,
    transferTarget: core.transferTarget ?? 0,
    alarms: driver.checks.alarms,
    format: core.configuration.format,
    formatWaits: core.formatWaits.map(describeUpgradeWait),
    ...(machine && { machine }),
    ...(lastWrite && { lastWrite }),
    ...(stuck.length > 0 && { stuck }),
    ...(applyBehind.length > 0 && { applyBehind }),
    ...(rolledBack.length > 0 && { rolledBack }),
    ...(core.role === "leader" && core.withoutRoom.length > 0 &&
      { withoutSpace: core.withoutRoom }),
    ...(outgoingVoters.length > 0 && {
      outgoingVoters,
      incomingVoters: core.configuration.voters.map(({ id }) => id),
    }),
    ...(witness && { witness }),
    drained: core.configuration.drained,
    ...(core.configuration.spares && { spares: core.configuration.spares }),
    members: members.map((member) => ({
      id: member.id,
      address: member.address,
      voter: isVoter(core.configuration, member.id) &&
        (hasJoined || member.id !== core.nodeId),
      ...reachabilityOf(deps, member.id, core),
    })),
  };
  // Report witness alarms as notes, because clients interpret a plain alarm as divergence.
  const alarms = witness === null ? [] : witnessFromStatuses([status])?.alarms ?? [];
  const own = alarms.filter(({ node }) => node === core.nodeId)
    .map(({ name, message }): Note => ({ code: name, message }));
  if (own.length > 0) Object.assign(status, noteFields([...own, ...allNotes], warnings));
  return Object.assign(status, ...deps.sources.map(({ statusFields }) => statusFields));
}

/** Returns the status of a node that has not bootstrapped or joined its cluster yet. */
function formingStatus(deps: Deps): RaftStatus {
  const { isJoining, members } = deps.init;
  const note: Note = { code: "not_formed", message: deps.init.notFormedError().message };
  return {
    ...commonFields(deps),
    ...noteFields([note, ...deps.port.certificate?.notes ?? []]),
    role: isJoining ? "learner" : "follower",
    term: 0,
    leaderId: 0,
    leaderAddress: "",
    commitIndex: 0,
    appliedIndex: 0,
    firstIndex: 1,
    lastIndex: 0,
    logTimeMs: 1,
    leaderContactAgeMs: deps.uptimeMs(),
    configurationIndex: 0,
    snapshotIndex: 0,
    joint: false,
    promotions: [],
    transferTarget: 0,
    alarms: [],
    ...(deps.directory.identity.isWitness &&
      { witness: { ...UNKNOWN_WITNESS, id: deps.options.nodeId } }),
    format: 0,
    formatWaits: [],
    drained: [],
    members: members.map(({ id, address }) => ({
      id,
      address,
      voter: !isJoining,
      ...reachabilityOf(deps, id, null),
    })),
  };
}

/** A stuck node gets an alarm instead of this note. */
function applyLagNotes(driver: DriverLoop): readonly Note[] {
  const { appliedIndex, applyLag, checks } = driver;
  if (applyLag?.isBehind !== true || checks.isStuck) return [];
  const { targetIndex } = applyLag;
  if (appliedIndex >= targetIndex && !applyLag.isFileBehind) return [];
  const reason = applyLag.isFileBehind
    ? "it is still writing changes into its database file"
    : `it has applied ${appliedIndex} of ${targetIndex} entries`;
  return [{ code: "apply_behind", message: `its state machine is behind: ${reason}` }];
}

function commonFields(deps: Deps) {
  const { directory: { identity }, options, clock, port } = deps;
  const uptimeMs = deps.uptimeMs();
  const { nodeId, clusterId, clusterName } = identity;
  const wallTimeMs = Math.floor(clock.wallMs());
  const code = codeOf(options);
  const program = { version: options.version ?? "", ...(code !== undefined && { code }) };
  const list = port.certificate && { revocations: port.certificate.revocations };
  const store = hasDatabase(options.stateMachine) && { runsSql: true };
  const file = secretFileIn(options.commandLine?.tlsFlags ?? []);
  const secret = port.certificate?.isFromSecret === true && { secret: { file } };
  const host = options.commandLine === undefined && { isEmbedded: true };
  const settings = { ...program, ...list, ...store, ...secret, ...host };
  return { nodeId, clusterId, clusterName, ...settings, uptimeMs, wallTimeMs };
}

function roleName(core: ConsensusStatus): RaftStatus["role"] {
  if (core.role === "leader") return "leader";
  if (core.role === "candidate" || core.role === "preCandidate") return "candidate";
  return isVoter(core.configuration, core.nodeId) ? "follower" : "learner";
}

function reachabilityOf(
  { options, transport }: Deps,
  id: NodeId,
  core: ConsensusStatus | null,
): Pick<StatusMember, "reachable" | "matchIndex" | "version"> {
  if (id === options.nodeId) {
    const matchIndex = core?.role === "leader" ? core.durableIndex : 0;
    return { reachable: true, matchIndex, version: options.version ?? "" };
  }
  return {
    reachable: transport.isConnected(id),
    matchIndex: core?.followers.find((follower) => follower.id === id)?.matchIndex ?? 0,
    version: transport.peerReply(id)?.version ?? "",
  };
}

function workReadings({ gate, logTimeMs }: DriverLoop): Pick<RaftReadings, "work"> {
  const { agenda } = gate.store;
  if (agenda?.work === undefined) return {};
  const dateMs = agenda.dateAt(logTimeMs) ?? 0;
  const timerDelayMs = Math.max(0, dateMs - agenda.nextDueMs);
  const effectAgeMs = Math.max(0, dateMs - agenda.work.firstEffectAtMs);
  return { work: { ...agenda.work.counts, timerDelayMs, effectAgeMs } };
}

export function raftReadings(driver: DriverLoop): RaftReadings {
  const {
    consensus,
    gate,
    logWriter,
    proposals,
    snapshotTaker,
    snapshotFaults,
    checks,
    leaderContact,
  } = driver;
  const { stateAgeMs } = leaderContact;
  return {
    durableIndex: consensus.status().durableIndex,
    leaderChanges: leaderContact.leaderChangeCount,
    stateAgeMs: Number.isFinite(stateAgeMs) ? stateAgeMs : null,
    syncs: logWriter.syncDurations.read(),
    proposals: proposals.readings,
    snapshots: { ...snapshotTaker.readings, ...snapshotFaults.readings },
    deviates: checks.hasDiverged,
    isStuck: checks.isStuck,
    isStalled: logWriter.isStalled,
    isFull: (logWriter.isFull && !logWriter.isDirectoryGone) ||
      driver.witness?.isDiskShort === true,
    isDirectoryGone: logWriter.isDirectoryGone,
    isRestoring: driver.isRestoring,
    sessions: gate.sessionCount,
    rememberedAnswers: gate.resultCount,
    ...workReadings(driver),
  };
}
