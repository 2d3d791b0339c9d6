/**
 * The interface to a state machine's replicated access rules. The node checks each request against
 * them before it serves the request or appends it to the log.
 *
 * @module
 */
import type { Caller } from "../wire/messages/hello.ts";

/** A permission that a client lacks for a request. */
export interface Missing {
  /** "operate" covers the actions reserved for operators. */
  readonly may: "read" | "write" | "operate";
  /** Describes the denied resource. It may contain key names. */
  readonly what: string;
}

export interface MachineAccess {
  /** If true, clients other than operators may do only what a rule allows. */
  readonly hasRules: boolean;
  /** Called after the rules have changed, before any further change is applied. */
  rulesChanged: () => void;
  /** True if the command changes the rules. Only operators may send it, even if no rules exist. */
  isAboutRules(command: Uint8Array): boolean;
  /** Returns the authorizer for a non-operator client. `caller` is null without a certificate. */
  judgeOf(caller: Caller | null): MachineAuthorizer;
}

/**
 * Checks the requests of one client. Each method returns the missing permission, or null if the
 * request is allowed.
 */
export interface MachineAuthorizer {
  command(command: Uint8Array): Missing | null;
  /** Checks the cached result of a command. */
  replay(result: Uint8Array): Missing | null;
  query(query: Uint8Array): Missing | null;
  watch(watch: Uint8Array): Missing | null;
  /** Checks a command that involves no keys, such as a session command. */
  writeAnything(): Missing | null;
  /** Checks a request for a snapshot, which contains all data. */
  readEverything(): Missing | null;
}
