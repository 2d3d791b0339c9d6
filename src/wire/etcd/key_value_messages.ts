/**
 * Protobuf message definitions of etcd's KV service.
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
  type MessageType,
  messageType,
  type MessageValue,
  optional,
  wide,
  wideUnsigned,
} from "../protobuf/message_type.ts";

export const ResponseHeader = messageType("ResponseHeader", {
  clusterId: wideUnsigned(1),
  memberId: wideUnsigned(2),
  revision: integer(3),
  raftTerm: integer(4),
});
export type ResponseHeader = MessageValue<typeof ResponseHeader>;

/** The first field of most responses. */
export const header = message(1, () => ResponseHeader);

export const KeyValue = messageType("KeyValue", {
  key: bytes(1),
  createRevision: integer(2),
  modRevision: integer(3),
  version: integer(4),
  value: bytes(5),
  lease: wide(6),
});
export type KeyValue = MessageValue<typeof KeyValue>;

export const RangeRequest = messageType("RangeRequest", {
  key: bytes(1),
  rangeEnd: optional(bytes(2)),
  limit: integer(3),
  revision: integer(4),
  sortOrder: enumField(5, ["NONE", "ASCEND", "DESCEND"]),
  sortTarget: enumField(6, ["KEY", "VERSION", "CREATE", "MOD", "VALUE"]),
  serializable: flag(7),
  keysOnly: flag(8),
  countOnly: flag(9),
  minModRevision: integer(10),
  maxModRevision: integer(11),
  minCreateRevision: integer(12),
  maxCreateRevision: integer(13),
});
export type RangeRequest = MessageValue<typeof RangeRequest>;

export const RangeResponse = messageType("RangeResponse", {
  header,
  kvs: list(message(2, () => KeyValue)),
  more: flag(3),
  count: integer(4),
});
export type RangeResponse = MessageValue<typeof RangeResponse>;

export const RangeStreamResponse = messageType("RangeStreamResponse", {
  rangeResponse: message(1, () => RangeResponse),
});
export type RangeStreamResponse = MessageValue<typeof RangeStreamResponse>;

export const PutRequest = messageType("PutRequest", {
  key: bytes(1),
  value: bytes(2),
  lease: wide(3),
  prevKv: flag(4),
  ignoreValue: flag(5),
  ignoreLease: flag(6),
});
export type PutRequest = MessageValue<typeof PutRequest>;

export const PutResponse = messageType("PutResponse", {
  header,
  prevKv: message(2, () => KeyValue),
});
export type PutResponse = MessageValue<typeof PutResponse>;

export const DeleteRangeRequest = messageType("DeleteRangeRequest", {
  key: bytes(1),
  rangeEnd: bytes(2),
  prevKv: flag(3),
});
export type DeleteRangeRequest = MessageValue<typeof DeleteRangeRequest>;

export const DeleteRangeResponse = messageType("DeleteRangeResponse", {
  header,
  deleted: integer(2),
  prevKvs: list(message(3, () => KeyValue)),
});
export type DeleteRangeResponse = MessageValue<typeof DeleteRangeResponse>;

export const Compare = messageType("Compare", {
  result: enumField(1, ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]),
  target: enumField(2, ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]),
  key: bytes(3),
  version: choice(integer(4)),
  createRevision: choice(integer(5)),
  modRevision: choice(integer(6)),
  value: choice(bytes(7)),
  lease: choice(wide(8)),
  rangeEnd: bytes(64),
});
export type Compare = MessageValue<typeof Compare>;

export interface RequestOp {
  readonly requestRange: RangeRequest | undefined;
  readonly requestPut: PutRequest | undefined;
  readonly requestDeleteRange: DeleteRangeRequest | undefined;
  readonly requestTxn: TxnRequest | undefined;
}
export const RequestOp: MessageType<RequestOp> = messageType("RequestOp", {
  requestRange: choice(message(1, () => RangeRequest)),
  requestPut: choice(message(2, () => PutRequest)),
  requestDeleteRange: choice(message(3, () => DeleteRangeRequest)),
  requestTxn: choice(message(4, () => TxnRequest)),
});

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}
export const TxnRequest: MessageType<TxnRequest> = messageType("TxnRequest", {
  compare: list(message(1, () => Compare)),
  success: list(message(2, () => RequestOp)),
  failure: list(message(3, () => RequestOp)),
});

export interface ResponseOp {
  readonly responseRange: RangeResponse | undefined;
  readonly responsePut: PutResponse | undefined;
  readonly responseDeleteRange: DeleteRangeResponse | undefined;
  readonly responseTxn: TxnResponse | undefined;
}
export const ResponseOp: MessageType<ResponseOp> = messageType("ResponseOp", {
  responseRange: choice(message(1, () => RangeResponse)),
  responsePut: choice(message(2, () => PutResponse)),
  responseDeleteRange: choice(message(3, () => DeleteRangeResponse)),
  responseTxn: choice(message(4, () => TxnResponse)),
});

export interface TxnResponse {
  readonly header: ResponseHeader | undefined;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}
export const TxnResponse: MessageType<TxnResponse> = messageType("TxnResponse", {
  header,
  succeeded: flag(2),
  responses: list(message(3, () => ResponseOp)),
});

export const CompactionRequest = messageType("CompactionRequest", {
  revision: integer(1),
  physical: flag(2),
});
export type CompactionRequest = MessageValue<typeof CompactionRequest>;

/** The message type for all responses that contain only a header. */
export const HeaderResponse = messageType("HeaderResponse", { header });
export type HeaderResponse = MessageValue<typeof HeaderResponse>;
