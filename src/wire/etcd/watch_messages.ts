/**
 * Protobuf message definitions of etcd's Watch service. One stream carries many watches.
 *
 * @module
 */
import {
  bytes,
  choice,
  enumField,
  flag,
  integer,
  list,
  message,
  messageType,
  type MessageValue,
  text,
  wide,
} from "../protobuf/message_type.ts";
import { header, KeyValue } from "./key_value_messages.ts";

export const WatchCreateRequest = messageType("WatchCreateRequest", {
  key: bytes(1),
  rangeEnd: bytes(2),
  startRevision: integer(3),
  progressNotify: flag(4),
  filters: list(enumField(5, ["NOPUT", "NODELETE"])),
  prevKv: flag(6),
  watchId: wide(7),
  fragment: flag(8),
});
export type WatchCreateRequest = MessageValue<typeof WatchCreateRequest>;

export const WatchCancelRequest = messageType("WatchCancelRequest", { watchId: wide(1) });
export const WatchProgressRequest = messageType("WatchProgressRequest", {});

export const WatchRequest = messageType("WatchRequest", {
  createRequest: choice(message(1, () => WatchCreateRequest)),
  cancelRequest: choice(message(2, () => WatchCancelRequest)),
  progressRequest: choice(message(3, () => WatchProgressRequest)),
});
export type WatchRequest = MessageValue<typeof WatchRequest>;

export const Event = messageType("Event", {
  type: enumField(1, ["PUT", "DELETE"]),
  kv: message(2, () => KeyValue),
  prevKv: message(3, () => KeyValue),
});
export type Event = MessageValue<typeof Event>;

export const WatchResponse = messageType("WatchResponse", {
  header,
  watchId: wide(2),
  created: flag(3),
  canceled: flag(4),
  compactRevision: integer(5),
  cancelReason: text(6),
  fragment: flag(7),
  events: list(message(11, () => Event)),
});
export type WatchResponse = MessageValue<typeof WatchResponse>;
