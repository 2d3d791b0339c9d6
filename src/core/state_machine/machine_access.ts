/**
 * The interface between a node and a state machine that has access rules. The rules are part of the
 * replicated state; what is asked is judged by them before it is answered, or gets into the log.
 *
 * @module
 */
import type { Caller } from "../wire/messages/hello.ts";

/** Something that a client may not do. */
export interface Missing {
  /** What it lacks: to read, to write, or to do what operators do. */
  readonly may: "read" | "write" | "operate";
  /** With what, for people: it may name keys. */
  readonly what: string;
}

/** The rules of one machine. */
export interface MachineAccess {
  /** Whether there are any. Then nobody but operators may do what no rule allows. */
  readonly hasRules: boolean;
  /** Called when the rules have changed, before anything else does. */
  rulesChanged: () => void;
  /** Whether a command changes the rules: also the first ones are an operator's. */
  isAboutRules(command: Uint8Array): boolean;
  /** Judges what a client asks that is no operator; null is one that has shown no certificate. */
  judgeOf(caller: Caller | null): MachineJudge;
}

/** Says what a client lacks to ask something; null where it may. */
export interface MachineJudge {
  /** By a command of the machine. */
  command(command: Uint8Array): Missing | null;
  /** By a query. */
  query(query: Uint8Array): Missing | null;
  /** By a watch. */
  watch(watch: Uint8Array): Missing | null;
  /** By a command that belongs to the node, and to nobody's keys: one about a session. */
  writeAnything(): Missing | null;
  /** By a snapshot. */
  readEverything(): Missing | null;
}
