/**
 * The wire encoding of the reason code in handshake rejections and error responses.
 *
 * @module
 */
import type { ReasonCode, RefusalCode } from "../../base/reason_codes.ts";
import { converted, type FieldEncoding, text } from "../format/struct_codec.ts";

/** Sent if no code applies. */
const NO_CODE = "other";

/** This is a record and not a list, so that the compiler reports a missing code. */
const KNOWN_CODES: Readonly<Record<RefusalCode, true>> = {
  "tls_required": true,
  "other_user": true,
  "tls_unsupported": true,
  "untrusted_authority": true,
  "wrong_secret": true,
  "certificate_not_yet_valid": true,
  "certificate_missing": true,
  "certificate_expired": true,
  "certificate_revoked": true,
  "authority_expired": true,
  "uninitialized": true,
  "cluster_not_on_port": true,
  "id_in_use": true,
  "member_is_witness": true,
  "member_is_server": true,
  "release_unsupported": true,
  "format_unsupported": true,
  "machine_version_missing": true,
  "machine_kind_differs": true,
  "request_id_reused": true,
  "handler_timeout": true,
  "witness_full": true,
  "node_stuck": true,
};

function knownCode(text: string | undefined): RefusalCode | undefined {
  return text !== undefined && Object.hasOwn(KNOWN_CODES, text) ? text as RefusalCode : undefined;
}

/** An unknown code from a newer version is read as undefined. */
export const reasonCodeField: FieldEncoding<ReasonCode | undefined> = converted(
  text,
  (code: string): ReasonCode | undefined => knownCode(code),
  (code: ReasonCode | undefined): string => knownCode(code) ?? NO_CODE,
);
