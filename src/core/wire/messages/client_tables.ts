/**
 * Field tables (see struct_codec.ts) for the messages between clients and nodes. The offsets and
 * slots are those that `capnp compile -ocapnp` prints for the schema.
 *
 * @module
 */
import { cliText, type Words } from "../../../base/advice.ts";
import { assert } from "../../../base/assert.ts";
import { getUint64 } from "../../../base/bytes.ts";
import { counted } from "../../../base/counted.ts";
import { ProtocolError } from "../../../base/errors.ts";
import { MEMBERS_MAX, SNAPSHOT_SEND_BYTES_MAX } from "../../../base/limits.ts";
import { INTEGER_MAX, MEMBER_ACTIONS } from "../../../base/types.ts";
import * as layouts from "../format/generated/layouts.ts";
import { ClientMessage_Which as Which } from "../format/generated/tags.ts";
import { putInteger } from "../format/hot_frame.ts";
import { ID_BYTES } from "../format/id_bytes.ts";
import {
  bool,
  choice,
  data,
  duration,
  type Field,
  group,
  id,
  ids,
  integer,
  integers,
  listOf,
  member,
  memberOf,
  nullable,
  optional,
  optionalStruct,
  structOf,
  text,
  texts,
  uint16,
  uint32,
  unionOf,
} from "../format/struct_codec.ts";
import { legacyErrorArgs, legacyErrorCode, legacyWaitCode } from "./legacy_text.ts";
import type {
  BackupStatus,
  FormatWait,
  MachineStatus,
  WitnessDiskFault,
  WitnessStatus,
} from "./node_status.ts";
import { NOTE_CODES, type NoteCode } from "./note_codes.ts";
import {
  type ChangeMembershipRequest,
  type ClientMessage,
  ERROR_CODES,
  type ErrorResponse,
  type MemberChange,
  type MembershipResponse,
  type StatusResponse,
} from "./client_messages.ts";
import type { Handshake } from "./hello.ts";
import type { NodeActivity, NodeUsage } from "./node_activity.ts";
import { reasonCodeField } from "./reason_fields.ts";

/** The values of the `Consistency` enum, in schema order. */
export const CONSISTENCIES = ["linearizable", "lease", "stale"] as const;

const LACKS = ["nothing", "room", "share", "upgrade"] as const;
const APPLIED = ["no", "yes", "unknown"] as const;

const NODE_ROLES = ["follower", "candidate", "leader", "learner"] as const;

const CHANGES = listOf<MemberChange>(0, layouts.clientMemberChangeLayout, {
  action: choice(0, MEMBER_ACTIONS),
  id: integer(8),
  address: text(0),
  instanceId: id(1),
});

/** Adds the checks that the schema cannot express. */
const checkedChanges: Field<readonly MemberChange[]> = {
  read: (struct) => {
    const { length } = struct.structs(0);
    if (length < 1 || length > MEMBERS_MAX) {
      throw new ProtocolError(
        `Cannot make ${length} changes at once: expected 1 to ${MEMBERS_MAX}`,
      );
    }
    const changes = CHANGES.read(struct);
    for (const { id, instanceId } of changes) {
      // Id 0 requests an automatically assigned id, which is possible only with an instance id.
      if (id >= 1 || instanceId !== "") continue;
      throw new ProtocolError(`Cannot use the member id ${id}: expected 1 or higher`);
    }
    return changes;
  },
  write: (struct, changes) => {
    const { length } = changes;
    assert(length <= MEMBERS_MAX, () => `${length} changes are at most ${MEMBERS_MAX}`);
    CHANGES.write(struct, changes);
  },
};

const checkedCommandId: Field<Uint8Array> = {
  read: (struct) => {
    const commandId = struct.data(0);
    if (commandId.length === ID_BYTES) return commandId;
    throw new ProtocolError(
      `Cannot use a command id of ${counted(commandId.length, "byte")}: expected ${ID_BYTES}`,
    );
  },
  write: data(0).write,
};

/**
 * Decodes concatenated 8-byte request ids, which schema validation treats as opaque bytes.
 *
 * @throws {ProtocolError} If an id is truncated or is not below 2^53.
 */
export function readRequestIds(bytes: Uint8Array): number[] {
  const ids: number[] = [];
  for (let at = 0; at < bytes.length; at += 8) {
    const id = at + 8 > bytes.length ? NaN : getUint64(bytes, at);
    if (!(id <= INTEGER_MAX)) {
      throw new ProtocolError("Cannot read request ids: expected 8 bytes each, below 2^53");
    }
    ids.push(id);
  }
  return ids;
}

const requestIds: Field<readonly number[]> = {
  read: (struct) => readRequestIds(struct.data(0)),
  write: (struct, ids) => {
    const bytes = new Uint8Array(ids.length * 8);
    for (const [i, id] of ids.entries()) putInteger(bytes, i * 8, id);
    data(0).write(struct, bytes);
  },
};

/**
 * A field for lines of advice, stored as two parallel lists: the text for CLI users and the text
 * for library users. An empty library line means that the CLI line applies to both.
 */
function adviceAt(commandSlot: number, programSlot: number): Field<readonly Words[]> {
  return {
    read: (struct) => {
      const programs = struct.texts(programSlot);
      return struct.texts(commandSlot).map((command, i) => {
        const program = programs[i] ?? "";
        return program === "" ? command : { program, command };
      });
    },
    write: (struct, lines) => {
      texts(commandSlot).write(struct, lines.map(cliText));
      if (lines.every((line) => typeof line === "string")) return;
      const programs = lines.map((line) => typeof line === "string" ? "" : line.program);
      texts(programSlot).write(struct, programs);
    },
  };
}

const snapshotBytes: Field<Uint8Array> = {
  read: data(0).read,
  write: (struct, bytes) => {
    assert(bytes.length <= SNAPSHOT_SEND_BYTES_MAX, () => `${bytes.length} bytes in one message`);
    data(0).write(struct, bytes);
  },
};

const MESSAGE_KINDS = [
  "other",
  "heartbeat",
  "entries",
  "answer",
  "vote",
  "snapshot",
] as const;

/** A duration in fractional milliseconds, stored as whole microseconds. */
const fineDuration = (byte: number): Field<number> => ({
  read: (struct) => struct.integer(byte) / 1000,
  write: (struct, ms) => struct.integer(byte, Math.round(ms * 1000)),
});

/** True if a Raft response reports success, false for a rejection, null if it is not a response. */
const agreement: Field<boolean | null> = {
  read: (struct) => struct.bool(80) ? struct.bool(81) : null,
  write: (struct, agrees) => {
    bool(80).write(struct, agrees !== null);
    bool(81).write(struct, agrees === true);
  },
};

const COMMITS = listOf(2, layouts.clientCommitLayout, { tookMs: fineDuration(0) });

const STORE_USAGE = structOf<NonNullable<NodeUsage["store"]>>(layouts.clientStoreUsageLayout, {
  usedBytes: integer(0),
  quotaBytes: integer(8),
  keys: integer(16),
});

const USAGE = structOf<NodeUsage>(layouts.clientUsageLayout, {
  dataBytes: integer(0),
  freeBytes: {
    read: (struct) => struct.bool(256) ? struct.integer(8) : null,
    write: (struct, freeBytes) => {
      struct.integer(8, freeBytes ?? 0);
      struct.bool(256, freeBytes !== null);
    },
  },
  timedCommits: integer(16),
  timedCommitsMs: fineDuration(24),
  store: nullable(0, STORE_USAGE),
});

const ACTIVITY = structOf<NodeActivity>(layouts.clientActivityLayout, {
  votedFor: integer(0),
  electionTimer: {
    read: (struct) => {
      const durationMs = struct.integer(16);
      return durationMs === 0 ? null : { leftMs: struct.integer(8), durationMs };
    },
    write: (struct, timer) => {
      duration(8).write(struct, timer?.leftMs ?? 0);
      duration(16).write(struct, timer?.durationMs ?? 0);
    },
  },
  termRuns: listOf(0, layouts.clientTermRunLayout, { term: integer(0), firstIndex: integer(8) }),
  messages: listOf(1, layouts.clientSentMessageLayout, {
    number: integer(0),
    kind: choice(8, MESSAGE_KINDS),
    to: integer(16),
    entries: integer(24),
    firstIndex: integer(32),
    agrees: agreement,
    ageMs: fineDuration(40),
  }),
  messageCount: integer(24),
  commitMs: {
    read: (struct) => COMMITS.read(struct).map(({ tookMs }) => tookMs),
    write: (struct, times) => COMMITS.write(struct, times.map((tookMs) => ({ tookMs }))),
  },
  usage: optionalStruct(3, USAGE),
});

const WAIT_CODES = ["unreachable", "holds_format"] as const;

const waitCode: Field<FormatWait["code"]> = {
  read: (struct) => {
    const sent = struct.text(1);
    return sent === "" ? legacyWaitCode(struct.text(0)) : WAIT_CODES.find((code) => code === sent);
  },
  write: (struct, code) => code !== undefined && struct.text(1, code),
};

const waits = (slot: number): Field<readonly FormatWait[]> =>
  listOf<FormatWait>(slot, layouts.clientFormatWaitLayout, {
    id: integer(0),
    reason: text(0),
    code: waitCode,
  });

const unlessEmpty = <Value>(list: Field<readonly Value[]>): Field<readonly Value[] | undefined> =>
  optional(list, [], ({ length }) => length === 0);

const MACHINE = structOf<MachineStatus>(layouts.clientMachineStatusLayout, {
  version: uint16(0),
  oldest: uint16(2),
  newest: uint16(4),
  needed: uint16(6),
  waits: waits(0),
});

/** The wire code of a disk fault is its index in this list plus 1. Code 0 means no fault. */
const DISK_FAULTS: readonly WitnessDiskFault[] = ["read_only", "full", "stalled", "failing"];

const diskFault = (byte: number): Field<WitnessDiskFault | undefined> => ({
  read: (struct) => {
    const code = struct.uint16(byte);
    return code === 0 ? undefined : DISK_FAULTS[code - 1] ?? "failing";
  },
  write: (struct, fault) =>
    struct.uint16(byte, fault === undefined ? 0 : DISK_FAULTS.indexOf(fault) + 1),
});

const WITNESS = structOf<WitnessStatus>(layouts.clientWitnessStatusLayout, {
  id: integer(0),
  isCalled: bool(64),
  isFull: bool(65),
  storedBytes: integer(16),
  storeBytesMax: integer(24),
  storingMs: duration(32),
  standsInFor: integers(0, layouts.storageMemberIdLayout),
  oneCopySinceMs: integer(40),
  isOneCopyOlder: bool(66),
  roundTripMs: duration(48),
  electionTimeoutMs: duration(56),
  diskFault: diskFault(10),
});

const LAST_WRITE = structOf(layouts.clientLastWriteLayout, {
  index: integer(0),
  timeMs: integer(8),
  isReplayed: bool(128),
});

const noteCodes = (slot: number): Field<readonly NoteCode[]> => ({
  read: (struct) =>
    struct.texts(slot).map((sent) => NOTE_CODES.find((code) => code === sent) ?? "other"),
  write: (struct, codes) => struct.texts(slot, codes),
});

const BACKUP = structOf<BackupStatus>(layouts.clientBackupStatusLayout, {
  everyMs: duration(0),
  ageMs: {
    read: (struct) => struct.bool(128) ? struct.integer(8) : null,
    write: (struct, ageMs) => {
      duration(8).write(struct, ageMs ?? 0);
      struct.bool(128, ageMs !== null);
    },
  },
});

/** The fields of a message without its envelope. */
type Body<Whole> = Omit<Whole, "type" | "requestId">;

const STATUS_RESPONSE = structOf<Body<StatusResponse>>(layouts.clientStatusAnswerLayout, {
  nodeId: integer(0),
  role: choice(8, NODE_ROLES),
  term: integer(16),
  leaderId: integer(24),
  leaderAddress: text(0),
  clusterId: id(1),
  clusterName: text(2),
  commitIndex: integer(32),
  appliedIndex: integer(40),
  firstIndex: integer(48),
  lastIndex: integer(56),
  logTimeMs: integer(64),
  leaderContactAgeMs: duration(72),
  configurationIndex: integer(80),
  version: text(4),
  uptimeMs: duration(88),
  members: listOf(3, layouts.clientStatusMemberLayout, {
    id: integer(0),
    address: text(0),
    voter: bool(64),
    reachable: bool(65),
    matchIndex: integer(16),
    version: text(1),
  }),
  notes: texts(5),
  snapshotIndex: integer(96),
  joint: bool(80),
  promotions: integers(6, layouts.storageMemberIdLayout),
  transferTarget: integer(104),
  alarms: listOf(7, layouts.clientAlarmLayout, {
    nodeId: integer(0),
    index: integer(8),
    message: text(0),
  }),
  format: uint32(12),
  formatWaits: waits(8),
  drained: integers(9, layouts.storageMemberIdLayout),
  activity: optional(nullable(10, ACTIVITY), null),
  wallTimeMs: optional(integer(112), 0),
  machine: optionalStruct(11, MACHINE),
  stuck: unlessEmpty(listOf(12, layouts.clientStuckNodeLayout, {
    nodeId: integer(0),
    index: integer(8),
    reason: text(0),
    passed: integers(1, layouts.storageMemberIdLayout),
  })),
  code: optional(text(13), ""),
  warnings: unlessEmpty(texts(14)),
  witness: optionalStruct(15, WITNESS),
  spares: unlessEmpty(integers(16, layouts.storageMemberIdLayout)),
  forkedClusterIds: unlessEmpty(ids(17)),
  lastWrite: optionalStruct(18, LAST_WRITE),
  applyBehind: unlessEmpty(integers(19, layouts.storageMemberIdLayout)),
  noteCodes: unlessEmpty(noteCodes(20)),
  outgoingVoters: unlessEmpty(integers(21, layouts.storageMemberIdLayout)),
  replacements: unlessEmpty(listOf(22, layouts.clientPendingReplacementLayout, {
    id: integer(0),
    dueInMs: duration(8),
    hasSpare: bool(128),
  })),
  backup: optionalStruct(23, BACKUP),
  incomingVoters: unlessEmpty(integers(24, layouts.storageMemberIdLayout)),
  withoutSpace: unlessEmpty(integers(25, layouts.storageMemberIdLayout)),
});

type Message = Exclude<ClientMessage, Handshake>;

/** Includes the fast-path messages, because another build may send them in a different layout. */
export const MESSAGES = unionOf<Message, { requestId: number }>(layouts.clientClientMessageLayout, {
  tagByte: 4,
  common: { requestId: integer(8) },
  members: {
    propose: member(Which.PROPOSE, layouts.clientProposeLayout, {
      commandId: checkedCommandId,
      command: data(1),
    }),
    query: member(Which.QUERY, layouts.clientQueryLayout, {
      consistency: choice(0, CONSISTENCIES),
      maxAgeMs: duration(8),
      query: data(0),
    }),
    status: group(Which.STATUS, {}),
    activity: group(Which.ACTIVITY, {}),
    proposeAnswer: member(Which.PROPOSE_ANSWER, layouts.clientProposeAnswerLayout, {
      index: integer(0),
      term: integer(8),
      duplicate: bool(128),
      result: data(0),
    }),
    queryAnswer: member(Which.QUERY_ANSWER, layouts.clientQueryAnswerLayout, {
      servedBy: integer(0),
      index: integer(8),
      ageMs: duration(16),
      result: data(0),
    }),
    statusAnswer: memberOf(Which.STATUS_ANSWER, STATUS_RESPONSE),
    errorAnswer: member<Body<ErrorResponse>>(Which.ERROR_ANSWER, layouts.clientErrorAnswerLayout, {
      code: choice(0, ERROR_CODES),
      applied: choice(2, APPLIED),
      message: text(0),
      leaderId: integer(8),
      leaderAddress: text(1),
      logTimeMs: integer(16),
      why: texts(2),
      fix: adviceAt(3, 4),
      isDenied: optional(bool(32), false),
      lacks: optional(choice(6, LACKS), "nothing"),
      reasonCode: reasonCodeField(5, (struct) => legacyErrorCode(struct.text(0))),
      reasonArgs: {
        read: (struct) => {
          if (struct.text(5) === "") return legacyErrorArgs(struct.text(0));
          const sent = struct.texts(6);
          return sent.length === 0 ? undefined : sent;
        },
        write: (struct, value) => value !== undefined && struct.texts(6, value),
      },
    }),
    changeMembership: member<Body<ChangeMembershipRequest>>(
      Which.CHANGE_MEMBERSHIP,
      layouts.clientChangeMembershipLayout,
      {
        changes: checkedChanges,
        force: bool(0),
        replaces: optional(ids(1), [], (value) => value.length === 0),
        joinIndex: optional(integer(8), 0),
        isDrain: optional(bool(1), false),
        isWitness: optional(bool(2), false),
      },
    ),
    transferLeadership: member(Which.TRANSFER_LEADERSHIP, layouts.clientTransferLeadershipLayout, {
      target: integer(0),
    }),
    retire: member(Which.RETIRE, layouts.clientRetireLayout, { clusterId: id(0) }),
    retireAnswer: member(Which.RETIRE_ANSWER, layouts.clientRetireAnswerLayout, {
      backupFailure: text(0),
    }),
    triggerSnapshot: group(Which.TRIGGER_SNAPSHOT, {}),
    membershipAnswer: member<Body<MembershipResponse>>(
      Which.MEMBERSHIP_ANSWER,
      layouts.clientMembershipAnswerLayout,
      {
        configurationIndex: integer(0),
        givenId: optional(integer(8), 0),
      },
    ),
    transferAnswer: member(Which.TRANSFER_ANSWER, layouts.clientTransferAnswerLayout, {
      leaderId: integer(0),
      term: integer(8),
    }),
    snapshotAnswer: member(Which.SNAPSHOT_ANSWER, layouts.clientSnapshotAnswerLayout, {
      index: integer(0),
    }),
    openSnapshot: member(Which.OPEN_SNAPSHOT, layouts.clientOpenSnapshotLayout, {
      consistency: choice(0, CONSISTENCIES),
    }),
    readSnapshot: member(Which.READ_SNAPSHOT, layouts.clientReadSnapshotLayout, {
      offset: integer(0),
    }),
    snapshotOpened: member(Which.SNAPSHOT_OPENED, layouts.clientSnapshotOpenedLayout, {
      nodeId: integer(0),
      snapshotId: id(0),
      clusterId: id(1),
      index: integer(8),
      term: integer(16),
      totalBytes: integer(24),
    }),
    openRecording: member(Which.OPEN_RECORDING, layouts.clientOpenRecordingLayout, {
      version: integer(0),
    }),
    recordingOpened: member(Which.RECORDING_OPENED, layouts.clientRecordingOpenedLayout, {
      nodeId: integer(0),
      snapshotBytes: integer(8),
      firstIndex: integer(16),
      lastIndex: integer(24),
      logTimeMs: integer(32),
    }),
    readEntries: member(Which.READ_ENTRIES, layouts.clientReadEntriesLayout, { index: integer(0) }),
    entriesData: member(Which.ENTRIES_DATA, layouts.clientEntriesDataLayout, { data: data(0) }),
    readBlackBox: member(Which.READ_BLACK_BOX, layouts.clientReadBlackBoxLayout, {
      fromStretch: integer(0),
    }),
    blackBoxData: member(Which.BLACK_BOX_DATA, layouts.clientBlackBoxDataLayout, {
      nextStretch: integer(0),
      bytes: data(0),
    }),
    watch: member(Which.WATCH, layouts.clientWatchLayout, {
      consistency: choice(0, CONSISTENCIES),
      maxAgeMs: duration(8),
      watch: data(0),
    }),
    cancelWatch: group(Which.CANCEL_WATCH, {}),
    watchAnswer: member(Which.WATCH_ANSWER, layouts.clientWatchAnswerLayout, {
      servedBy: integer(0),
      others: requestIds,
      result: data(1),
    }),
    events: member(Which.EVENTS, layouts.clientEventsLayout, {
      after: integer(0),
      waitMs: duration(8),
    }),
    eventsAnswer: member(Which.EVENTS_ANSWER, layouts.clientEventsAnswerLayout, {
      nodeId: integer(0),
      events: listOf(0, layouts.clientEventLayout, {
        number: integer(0),
        ageMs: duration(8),
        name: text(0),
        message: text(1),
        details: text(2),
      }),
    }),
    snapshotData: member(Which.SNAPSHOT_DATA, layouts.clientSnapshotDataLayout, {
      offset: integer(0),
      data: snapshotBytes,
    }),
  },
});
