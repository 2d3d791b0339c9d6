/**
 * Gathers the facts about a data directory for `startup/decide_kind.ts`, and acts on the decision.
 *
 * @module
 */
import { InvalidRequestError } from "../../../base/errors.ts";
import { APPEND_BYTES_MAX, KIND_SAMPLE_COMMANDS } from "../../../base/limits.ts";
import { APPLICATION_FORMAT, EntryKind, MachineKind } from "../../../base/types.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { COMMAND_ID_BYTES, isSessionControl } from "../../../wire/messages/command_id.ts";
import { DEDUPLICATION_LIMITS } from "../../../core/state_machine/exactly_once/deduplication.ts";
import { restoreDeduplication } from "../../../core/state_machine/exactly_once/deduplication_snapshot.ts";
import { restoreSessions } from "../../../core/state_machine/exactly_once/session_snapshot.ts";
import { SESSION_LIMITS } from "../../../core/state_machine/exactly_once/session_table.ts";
import {
  extendsStore,
  kindOfCommand,
  kindOfMachine,
  kindOfSnapshot,
} from "../options/machine_kind.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "../../../core/state_machine/snapshot_frames.ts";
import { describeKind, otherKindFix } from "../../../base/advice/state_machine_advice.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import { recordEnd, recordKind, recordPayload } from "../../../core/storage/log/record.ts";
import { NoSpaceError } from "../../../core/storage/storage_errors.ts";
import type { RaftStorage } from "../../../core/storage/stores.ts";
import {
  type DataKind,
  decideKindByData,
  decideKindByRecord,
  type KindFacts,
  kindOfCommands,
} from "../../startup/decide_kind.ts";
import type { NodeOptions } from "../options/node_options.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";

/**
 * Throws if the directory's record shows that it needs another kind of state machine. Call this
 * before the log is opened. Returns false if {@linkcode checkDataKind} must decide.
 */
export function checkRecordedKind(directory: DataDirectory, options: NodeOptions): boolean {
  const facts = machineKindFacts(directory, options);
  const decision = decideKindByRecord(facts);
  if (decision?.action === "refuse") {
    throw wrongStateMachineError(directory, { ...facts, ...decision });
  }
  return decision !== null;
}

/**
 * Throws if the log or the snapshot needs another kind of state machine. Otherwise updates the
 * recorded kind.
 */
export async function checkDataKind(storage: RaftStorage, options: NodeOptions): Promise<void> {
  const { directory, log, snapshots } = storage;
  const facts = machineKindFacts(directory, options);
  const data = snapshots.latest === null
    ? await readLogKind(log)
    : await readSnapshotKind(snapshots.state(snapshots.latest), options);
  const decision = decideKindByData(facts, data);
  if (
    decision.action === "refuse" &&
    (decision.needed === MachineKind.sql || !extendsStore(options.stateMachine))
  ) {
    throw wrongStateMachineError(directory, { ...facts, ...decision });
  }
  const machineKind = decision.action === "start" ? decision.record : undefined;
  if (machineKind === facts.recordedKind) return;
  await directory.saveIdentity({ ...directory.identity, machineKind }).catch((error) => {
    // The next start can add a missing record, but it would trust an outdated one.
    if (!(error instanceof NoSpaceError) || facts.recordedKind !== undefined) throw error;
  });
}

function machineKindFacts({ identity }: DataDirectory, { stateMachine }: NodeOptions): KindFacts {
  const isRejoining = identity.replaces.length > 0;
  return { ownKind: kindOfMachine(stateMachine), recordedKind: identity.machineKind, isRejoining };
}

async function readSnapshotKind(
  chunks: AsyncIterable<Uint8Array>,
  { requestIdsMax: idsMax = DEDUPLICATION_LIMITS.idsMax }: NodeOptions,
): Promise<MachineKind> {
  const source = new ByteSource(chunks);
  try {
    await restoreSessions(source, SESSION_LIMITS);
    await restoreDeduplication(source, { ...DEDUPLICATION_LIMITS, idsMax });
    return kindOfSnapshot(await source.read(SNAPSHOT_FRAME_BYTES_MAX));
  } finally {
    await source.close();
  }
}

async function readLogKind(log: Log): Promise<DataKind> {
  const { lastIndex } = log;
  const kinds: MachineKind[] = [];
  // From format 12, any number of commands for keys can precede and outnumber the page changes.
  let mayShareLog = log.recovery.configurations.some(({ payload }) =>
    decodeConfiguration(payload).format >= APPLICATION_FORMAT
  );
  for (let index = log.firstIndex; index <= lastIndex;) {
    const { bytes } = await log.read({ firstIndex: index, lastIndex, bytesMax: APPEND_BYTES_MAX });
    for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset), index += 1) {
      if (recordKind(bytes, offset) !== EntryKind.command) continue;
      const payload = recordPayload(bytes, offset);
      if (isSessionControl(payload.subarray(0, COMMAND_ID_BYTES))) continue;
      const kind = kindOfCommand(payload.subarray(COMMAND_ID_BYTES));
      mayShareLog &&= kind !== MachineKind.custom;
      if (mayShareLog && kind === MachineKind.sql) return kind;
      if (kinds.length < KIND_SAMPLE_COMMANDS) kinds.push(kind);
      else if (!mayShareLog) return kindOfCommands(kinds);
    }
  }
  return kindOfCommands(kinds);
}

/** This must not be a BadDataError, because the autopilot would try to repair the directory. */
function wrongStateMachineError(
  { path }: DataDirectory,
  { ownKind, needed, recordedKind }: KindFacts & { readonly needed: MachineKind },
): InvalidRequestError {
  const isGuess = recordedKind === undefined && ![ownKind, needed].includes(MachineKind.sql);
  const inferred = "if this node has always run this state machine, take a snapshot with the " +
    "previous raft release, and upgrade again";
  return new InvalidRequestError(
    `Cannot run ${describeKind(ownKind)} on "${path}": its data belongs to ${describeKind(needed)}`,
    {
      fix: [otherKindFix(needed, ownKind), ...isGuess ? [inferred] : []],
      reasonCode: "machine_kind_differs",
    },
  );
}
