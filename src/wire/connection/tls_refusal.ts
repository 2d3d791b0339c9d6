/**
 * The message that reports to the other side why a TLS connection failed. Either side can send it.
 * It is encoded as a handshake response, which every release can read, with or without TLS support.
 *
 * @module
 */
import type { ReasonCode } from "../../base/reason_codes.ts";
import { type HelloReply, refuseHello } from "../messages/hello.ts";
import { encodeHandshake } from "../messages/hello_codec.ts";

/**
 * Encodes the handshake response that rejects a connection because of TLS. It reveals only the
 * reason, because the other side is not authenticated.
 */
export function writeTlsRefusal(reason: string, reasonCode?: ReasonCode): Uint8Array {
  const reply: HelloReply = { ...refuseHello("noCommonVersion", reason), reasonCode };
  return encodeHandshake({ type: "helloReply", reply });
}

/**
 * True if the handshake response is a rejection from `writeTlsRefusal`. A real protocol version
 * mismatch has a non-zero node id.
 */
export function isTlsRefusal({ refusal, nodeId }: HelloReply): boolean {
  return refusal === "noCommonVersion" && nodeId === 0;
}
