/**
 * Decides whether a client may make a request. The gateways translate their calls into the requests
 * of the native protocol, so this decision covers all ports. It does not depend on how the client
 * was authenticated.
 *
 * @module
 */
import { unreachable } from "../../../base/assert.ts";
import type { MachineAuthorizer, Missing } from "../../../core/state_machine/machine_access.ts";
import type { ClientRequest } from "../../../wire/messages/client_messages.ts";
import type { Role } from "../../../wire/messages/hello.ts";
import { isOperatorCall } from "../../../wire/messages/operator_call.ts";

/** The requests of the protocol, and the parts of them that need their own check. */
export type RequestKind =
  | ClientRequest["type"]
  /** A command that opens, renews or closes a session. */
  | "session"
  /** The cached result of a command. */
  | "replay"
  /** A command that replaces the access rules. */
  | "setRules"
  /** A request that changes or reads the revocation list. */
  | "revoke";

/**
 * What a node knows about the cluster's access rules.
 *
 * - `none`: The cluster has no rules.
 * - `known`: The cluster has rules, and this node has a copy.
 * - `exist`: The cluster has rules, but this node is a witness and has no copy.
 * - `unknown`: The node cannot tell, and assumes that rules exist.
 */
export type RulesState = "none" | "known" | "exist" | "unknown";

export interface AccessFacts {
  /** Null for an anonymous client. A credential without a role counts as a writer. */
  readonly role: Role | null;
  readonly rules: RulesState;
  /** Checks a request against the rules. Null if the state machine does not support rules. */
  readonly machine: MachineAuthorizer | null;
}

const READ: Missing = { may: "read", what: "any data" };
const WRITE: Missing = { may: "write", what: "anything" };

/** Returns the most that a client's call may do, or "unknown" if only another node can decide. */
export function decideCall(
  { role, rules, machine }: AccessFacts,
): Missing["may"] | "nothing" | "unknown" {
  if (role === "operator" || (role === null && rules === "none")) return "operate";
  if (rules === "exist" || rules === "unknown") return "unknown";
  const granted = rules === "none" ? "write" : machine?.sqlGrant?.() ?? "nothing";
  return granted === "write" && role === "reader" ? "read" : granted;
}

/** Returns the missing permission, or null. `bytes` is the command, query, watch or result. */
export function decideAccess(
  kind: RequestKind,
  facts: AccessFacts,
  bytes: Uint8Array,
): Missing | null {
  const { role, rules, machine } = facts;
  if (role === "operator") return null;
  if (kind === "setRules") return { may: "operate", what: "the access rules" };
  if (kind === "revoke") return { may: "operate", what: "the revocation list" };
  if (role === null && rules === "none") return null;
  const lacksRules = rules === "exist" || rules === "unknown";
  const cannotWrite = lacksRules || (machine === null && role === "reader");
  switch (kind) {
    case "status":
    case "activity":
    case "events":
    case "readBlackBox":
    case "cancelWatch":
      return null;
    case "call":
      // This node may only forward the call. The node that runs it uses `decideCall`.
      return isOperatorCall(bytes) ? { may: "operate", what: "timers, effects or SQL" } : null;
    case "changeMembership":
    case "retire":
      return { may: "operate", what: "the membership" };
    case "transferLeadership":
      return { may: "operate", what: "leadership" };
    case "triggerSnapshot":
      return { may: "operate", what: "snapshots" };
    case "propose":
      return cannotWrite ? WRITE : machine?.command(bytes) ?? null;
    case "session":
      return cannotWrite ? WRITE : machine?.writeAnything() ?? null;
    case "replay":
      return lacksRules ? READ : machine?.replay(bytes) ?? null;
    case "query":
      return lacksRules ? READ : machine?.query(bytes) ?? null;
    case "watch":
      return lacksRules ? READ : machine?.watch(bytes) ?? null;
    case "openSnapshot":
    case "readSnapshot":
    case "openRecording":
    case "readEntries":
      return lacksRules ? READ : machine?.readEverything() ?? null;
    default:
      return unreachable(kind);
  }
}
