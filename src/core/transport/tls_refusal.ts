/**
 * The refusal by which one side tells the other why TLS brings no connection about: the answer to a
 * hello, which programs of every version read, whether or not they can encrypt. Whoever dials says
 * it likewise.
 *
 * @module
 */
import type { ReasonCode } from "../../base/reason_codes.ts";
import { type HelloReply, refuseHello } from "../wire/messages/hello.ts";
import { encodeGreeting } from "../wire/messages/hello_codec.ts";

/** Nothing is said of this side but the reason: the other one has not shown who it is. */
export function writeTlsRefusal(reason: string, reasonCode?: ReasonCode): Uint8Array {
  const reply: HelloReply = { ...refuseHello("noCommonVersion", reason), reasonCode };
  return encodeGreeting({ type: "helloReply", reply });
}

/** Whether that is what somebody answers: a node that speaks for itself has an id. */
export function isTlsRefusal({ refusal, nodeId }: HelloReply): boolean {
  return refusal === "noCommonVersion" && nodeId === 0;
}
