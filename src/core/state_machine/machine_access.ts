/**
 * The interface between a node and a state machine that has access rules. The rules are part of the
 * replicated state. The node checks each request against them before it serves the request or
 * appends it to the log.
 *
 * @module
 */
import type { Caller } from "../wire/messages/hello.ts";

/** A permission that a client lacks for a request. */
export interface Missing {
  /** The type of permission. "operate" covers the actions reserved for operators. */
  readonly may: "read" | "write" | "operate";
  /** A human-readable description of the denied resource. It may contain key names. */
  readonly what: string;
}

/** The access rules of one state machine. */
export interface MachineAccess {
  /**
   * True if at least one rule exists. Clients other than operators may then do only what a rule
   * allows.
   */
  readonly hasRules: boolean;
  /** Called after the rules have changed, before any further change is applied. */
  rulesChanged: () => void;
  /**
   * Returns true if the command changes the rules. Only operators may send such a command, even
   * while there are no rules yet.
   */
  isAboutRules(command: Uint8Array): boolean;
  /**
   * Returns the authorizer for a client that is not an operator. `caller` is null if the client
   * presented no certificate.
   */
  judgeOf(caller: Caller | null): MachineJudge;
}

/**
 * Checks the requests of one client. Each method returns the missing permission, or null if the
 * request is allowed.
 */
export interface MachineJudge {
  /** Checks a state machine command. */
  command(command: Uint8Array): Missing | null;
  /** Checks a query. */
  query(query: Uint8Array): Missing | null;
  /** Checks a request to open a watch. */
  watch(watch: Uint8Array): Missing | null;
  /**
   * Checks a command that the node handles itself and that involves no keys, such as a session
   * command.
   */
  writeAnything(): Missing | null;
  /** Checks a request for a snapshot, which contains all data. */
  readEverything(): Missing | null;
}
