/**
 * Protobuf message definitions of etcd's Lock and Election services.
 *
 * @module
 */
import {
  bytes,
  integer,
  message,
  messageType,
  type MessageValue,
  wide,
} from "../protobuf/message_type.ts";
import { header, KeyValue } from "./key_value_messages.ts";

export const LockRequest = messageType("LockRequest", { name: bytes(1), lease: wide(2) });
export const LockResponse = messageType("LockResponse", { header, key: bytes(2) });
export const UnlockRequest = messageType("UnlockRequest", { key: bytes(1) });

/** The key with which a candidate won an election. It is the proof of leadership. */
export const LeaderKey = messageType("LeaderKey", {
  name: bytes(1),
  key: bytes(2),
  rev: integer(3),
  lease: wide(4),
});
export type LeaderKey = MessageValue<typeof LeaderKey>;

export const CampaignRequest = messageType("CampaignRequest", {
  name: bytes(1),
  lease: wide(2),
  value: bytes(3),
});
export const CampaignResponse = messageType("CampaignResponse", {
  header,
  leader: message(2, () => LeaderKey),
});
export const ProclaimRequest = messageType("ProclaimRequest", {
  leader: message(1, () => LeaderKey),
  value: bytes(2),
});
export const LeaderRequest = messageType("LeaderRequest", { name: bytes(1) });
export type LeaderRequest = MessageValue<typeof LeaderRequest>;
export const LeaderResponse = messageType("LeaderResponse", {
  header,
  kv: message(2, () => KeyValue),
});
export type LeaderResponse = MessageValue<typeof LeaderResponse>;
export const ResignRequest = messageType("ResignRequest", { leader: message(1, () => LeaderKey) });
