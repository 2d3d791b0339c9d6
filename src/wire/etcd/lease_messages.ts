/**
 * Protobuf message definitions of etcd's Lease service. Lease ids are signed 64-bit integers.
 *
 * @module
 */
import {
  bytes,
  flag,
  integer,
  list,
  message,
  messageType,
  type MessageValue,
  named,
  text,
  wide,
} from "../protobuf/message_type.ts";
import { header } from "./key_value_messages.ts";

export const LeaseGrantRequest = messageType("LeaseGrantRequest", {
  ttl: named("TTL", integer(1)),
  id: named("ID", wide(2)),
});
export type LeaseGrantRequest = MessageValue<typeof LeaseGrantRequest>;

export const LeaseGrantResponse = messageType("LeaseGrantResponse", {
  header,
  id: named("ID", wide(2)),
  ttl: named("TTL", integer(3)),
  error: text(4),
});
export type LeaseGrantResponse = MessageValue<typeof LeaseGrantResponse>;

export const LeaseRevokeRequest = messageType("LeaseRevokeRequest", { id: named("ID", wide(1)) });
export type LeaseRevokeRequest = MessageValue<typeof LeaseRevokeRequest>;
export const LeaseKeepAliveRequest = messageType("LeaseKeepAliveRequest", {
  id: named("ID", wide(1)),
});
export type LeaseKeepAliveRequest = MessageValue<typeof LeaseKeepAliveRequest>;

export const LeaseKeepAliveResponse = messageType("LeaseKeepAliveResponse", {
  header,
  id: named("ID", wide(2)),
  ttl: named("TTL", integer(3)),
});
export type LeaseKeepAliveResponse = MessageValue<typeof LeaseKeepAliveResponse>;

export const LeaseTimeToLiveRequest = messageType("LeaseTimeToLiveRequest", {
  id: named("ID", wide(1)),
  keys: flag(2),
});
export type LeaseTimeToLiveRequest = MessageValue<typeof LeaseTimeToLiveRequest>;

export const LeaseTimeToLiveResponse = messageType("LeaseTimeToLiveResponse", {
  header,
  id: named("ID", wide(2)),
  ttl: named("TTL", integer(3)),
  grantedTtl: named("grantedTTL", integer(4)),
  keys: list(bytes(5)),
});
export type LeaseTimeToLiveResponse = MessageValue<typeof LeaseTimeToLiveResponse>;

export const LeaseLeasesRequest = messageType("LeaseLeasesRequest", {});
export const LeaseStatus = messageType("LeaseStatus", { id: named("ID", wide(1)) });
export const LeaseLeasesResponse = messageType("LeaseLeasesResponse", {
  header,
  leases: list(message(2, () => LeaseStatus)),
});
export type LeaseLeasesResponse = MessageValue<typeof LeaseLeasesResponse>;
