/**
 * The content of a Hrana baton: `SECRET.COUNT.SESSION`, and then `.t` inside a transaction.
 *
 * The session is all the state of a stream that has no transaction, temporary objects or stored
 * SQL. Any leader continues such a stream from its baton alone. Every other stream is _bound_: only
 * the leader that knows the secret can continue it, and it accepts each count once.
 *
 * A baton is client input. It grants no permission, and a forged session can set only what the
 * client could also set with SQL.
 *
 * @module
 */
import { STREAM_PRAGMAS } from "../text/pragmas.ts";
import {
  BEGIN_FAILURES,
  type BeginFailure,
  GUARD_STATES,
  type GuardState,
} from "./transaction_guard.ts";

/** The end of a baton whose stream has an open transaction. */
export const IN_TRANSACTION = ".t";

export interface Counters {
  readonly lastInsertRowid: bigint;
  readonly changes: bigint;
  readonly totalChanges: bigint;
}

export interface Session {
  /** The state that applies if the stream has no transaction, or has lost it. */
  readonly guard: GuardState;
  readonly beginFailure: BeginFailure | null;
  /** True if the stream has temporary objects or stored SQL, which do not fit into a baton. */
  readonly hasLocalState: boolean;
  /** The `storedSqlBit` of each stored text that may begin a transaction, even if it is lost. */
  readonly storedBegins: number;
  readonly counters: Counters;
  /** 0 until the stream reads `data_version`. Then it grows with each of the stream's own commits. */
  readonly dataVersionOffset: number;
  /** Only the pragmas that the client has set. */
  readonly pragmas: ReadonlyMap<string, number>;
}

export interface Baton {
  /** `SECRET.COUNT`. */
  readonly id: string;
  readonly session: Session;
  readonly isInTransaction: boolean;
}

export const NEW_SESSION: Session = {
  guard: "none",
  beginFailure: null,
  hasLocalState: false,
  storedBegins: 0,
  counters: { lastInsertRowid: 0n, changes: 0n, totalChanges: 0n },
  dataVersionOffset: 0,
  pragmas: new Map(),
};
/** The equivalent of a null baton. Its id matches no stream. */
export const NEW_BATON: Baton = { id: "0.0", session: NEW_SESSION, isInTransaction: false };

const BATON = /^(\w{1,64}\.\d{1,16})\.(\d[^.]{0,600})(\.t)?$/;
const SESSION =
  /^([0-3]),([01]),(-?\d{1,19}),(\d{1,19}),(\d{1,19})(?:,(\d{1,9}))?((?:,\w+=\d{1,10})*)$/;
/** Two fields are written as values of `query_only`. Nodes of the previous release read them too. */
const NEWER_FIELDS = /^,query_only=(\d),query_only=(\d{1,9}),query_only=0(?=,|$)/;

/**
 * Returns the bit that represents the id of a stored SQL text in a mask. Several ids share a bit,
 * so the guard can only err towards rejecting statements.
 */
export function storedSqlBit(id: number): number {
  return 1 << Math.abs(id % 29);
}

export function secretOf({ id }: Baton): string {
  return id.split(".", 1)[0]!;
}

/** True if the stream has a transaction or other state that only one leader holds. */
export function isBound({ isInTransaction, session }: Baton): boolean {
  return isInTransaction || session.hasLocalState;
}

/**
 * Returns the text of a baton, the token with which a client continues its stream.
 *
 * @param session A result of `encodeSession`.
 */
export function encodeBaton(id: string, session: string, isInTransaction: boolean): string {
  return `${id}.${session}${isInTransaction ? IN_TRANSACTION : ""}`;
}

/** Returns null if the baton is malformed. */
export function decodeBaton(text: string | null): Baton | null {
  if (text === null) return NEW_BATON;
  const [, id, sessionText, suffix] = BATON.exec(text) ?? [];
  if (id === undefined) return null;
  const session = decodeSession(sessionText!);
  if (session === null) return null;
  if (suffix === undefined) return { id, session, isInTransaction: false };
  return { id, session: { ...session, guard: "lost" }, isInTransaction: true };
}

export function encodeSession(session: Session): string {
  const { guard, beginFailure, hasLocalState, storedBegins, counters, pragmas } = session;
  let text = `${GUARD_STATES.indexOf(guard)},${Number(hasLocalState)},` +
    `${counters.lastInsertRowid},${counters.changes},${counters.totalChanges}`;
  if (storedBegins !== 0) text += `,${storedBegins}`;
  const failure = beginFailure === null ? 0 : BEGIN_FAILURES.indexOf(beginFailure) + 1;
  if (failure !== 0 || session.dataVersionOffset !== 0) {
    text += `,query_only=${failure},query_only=${session.dataVersionOffset % 1e9},query_only=0`;
  }
  for (const [name, value] of pragmas) text += `,${name}=${value}`;
  return text;
}

/** Returns null if the text is malformed. */
export function decodeSession(text: string): Session | null {
  const match = SESSION.exec(text);
  if (match === null) return null;
  const numbers = match.slice(3, 6).map(BigInt) as [bigint, bigint, bigint];
  if (numbers.some((number) => BigInt.asIntN(64, number) !== number)) return null;
  const pragmas = new Map<string, number>();
  const [newerFields = "", failure = 0, offset = 0] = NEWER_FIELDS.exec(match[7]!) ?? [];
  for (const pragma of match[7]!.slice(newerFields.length).split(",").slice(1)) {
    const [name, value] = pragma.split("=") as [string, string];
    if (!STREAM_PRAGMAS.has(name)) return null;
    pragmas.set(name, Number(value));
  }
  const [lastInsertRowid, changes, totalChanges] = numbers;
  return {
    guard: GUARD_STATES[Number(match[1])]!,
    beginFailure: BEGIN_FAILURES[Number(failure) - 1] ?? null,
    hasLocalState: match[2] === "1",
    storedBegins: Number(match[6] ?? 0) % 2 ** 29,
    counters: { lastInsertRowid, changes, totalChanges },
    dataVersionOffset: Number(offset),
    pragmas,
  };
}
