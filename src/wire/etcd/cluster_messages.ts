/**
 * The protobuf messages of etcd's Cluster, Maintenance and Auth services, and of the gRPC health
 * service. Only the messages and fields that this server supports are defined.
 *
 * @module
 */
import {
  enumField,
  flag,
  integer,
  list,
  message,
  messageType,
  named,
  short,
  text,
  wideUnsigned,
} from "../protobuf/message_type.ts";
import { header } from "./key_value_messages.ts";

export const Member = messageType("Member", {
  id: named("ID", wideUnsigned(1)),
  name: text(2),
  peerUrls: named("peerURLs", list(text(3))),
  clientUrls: named("clientURLs", list(text(4))),
  isLearner: named("isLearner", flag(5)),
});
export const MemberListRequest = messageType("MemberListRequest", { linearizable: flag(1) });
export const MemberListResponse = messageType("MemberListResponse", {
  header,
  members: list(message(2, () => Member)),
});

export const StatusRequest = messageType("StatusRequest", {});
export const StatusResponse = messageType("StatusResponse", {
  header,
  version: text(2),
  dbSize: named("dbSize", integer(3)),
  leader: wideUnsigned(4),
  raftIndex: named("raftIndex", integer(5)),
  raftTerm: named("raftTerm", integer(6)),
  raftAppliedIndex: named("raftAppliedIndex", integer(7)),
  errors: list(text(8)),
  dbSizeInUse: named("dbSizeInUse", integer(9)),
  isLearner: named("isLearner", flag(10)),
  dbSizeQuota: named("dbSizeQuota", integer(12)),
});

const ALARMS = ["NONE", "NOSPACE", "CORRUPT"] as const;
export const AlarmRequest = messageType("AlarmRequest", {
  action: enumField(1, ["GET", "ACTIVATE", "DEACTIVATE"]),
  memberId: named("memberID", wideUnsigned(2)),
  alarm: enumField(3, ALARMS),
});
export const AlarmMember = messageType("AlarmMember", {
  memberId: named("memberID", wideUnsigned(1)),
  alarm: enumField(2, ALARMS),
});
export const AlarmResponse = messageType("AlarmResponse", {
  header,
  alarms: list(message(2, () => AlarmMember)),
});

export const DefragmentRequest = messageType("DefragmentRequest", {});
export const HashRequest = messageType("HashRequest", {});
export const HashResponse = messageType("HashResponse", { header, hash: short(2) });
export const HashKvRequest = messageType("HashKVRequest", { revision: integer(1) });
export const HashKvResponse = messageType("HashKVResponse", {
  header,
  hash: short(2),
  compactRevision: integer(3),
  hashRevision: integer(4),
});
export const MoveLeaderRequest = messageType("MoveLeaderRequest", {
  targetId: named("targetID", wideUnsigned(1)),
});

export const AuthenticateRequest = messageType("AuthenticateRequest", {
  name: text(1),
  password: text(2),
});
export const AuthenticateResponse = messageType("AuthenticateResponse", { header, token: text(2) });
export const AuthStatusRequest = messageType("AuthStatusRequest", {});
export const AuthStatusResponse = messageType("AuthStatusResponse", {
  header,
  enabled: flag(2),
  authRevision: named("authRevision", integer(3)),
});

export const HealthCheckRequest = messageType("HealthCheckRequest", { service: text(1) });
export const HealthCheckResponse = messageType("HealthCheckResponse", { status: short(1) });

/** For requests whose fields are ignored, and for empty responses. */
export const Empty = messageType("Empty", {});
