/** The encoding of recovery records, in the identity file and in the handshake. */
import { RECOVERY_EVENTS, type RecoveryRecord } from "../../base/recovery_record.ts";
import {
  bool,
  choice,
  type FieldEncoding,
  id,
  integer,
  list,
  omittable,
  optional,
} from "../format/struct_codec.ts";

export const RECOVERIES: FieldEncoding<readonly RecoveryRecord[] | undefined> = omittable(
  list<RecoveryRecord>({
    event: choice(RECOVERY_EVENTS),
    clusterId: id,
    formerClusterId: id,
    nodeId: integer,
    index: integer,
    timeMs: integer,
    isAutomatic: bool,
    lostFromMs: optional(integer, 0),
    lostToMs: optional(integer, 0),
  }),
);
