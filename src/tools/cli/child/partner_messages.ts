/**
 * The messages between a guard and its partner: a line of JSON each. See guarded_child.ts.
 *
 * @module
 */
import type { PartnerLine, SignalName } from "../../../base/runtime/process.ts";
import { splitLines } from "../terminal.ts";

/** The word with which this program becomes a partner: no command has such a name. */
export const PARTNER_WORD = "--partner";

/** To the partner: how long the lease lives, by the clock of {@linkcode HostProcess.uptimeMs}. */
export interface LeaseMessage {
  readonly type: "lease";
  readonly ttlMs: number;
  readonly endsAtMs: number;
}

/** To the partner, after the first lease: what to run. */
export interface StartMessage {
  readonly type: "start";
  /** What it needs, such as `lock "backup"`. */
  readonly what: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

/** Each of them. */
export type PartnerMessage =
  | LeaseMessage
  | StartMessage
  | { readonly type: "signal"; readonly name: SignalName }
  /** From the partner: it listens. Only then is it told of the lease, which goes on meanwhile. */
  | { readonly type: "ready" }
  /** From the partner: the program runs in this group. */
  | { readonly type: "started"; readonly group: string }
  /** From the partner: the program has to end, as the lease does, or as far as was heard. */
  | { readonly type: "cutShort" }
  /** From the partner: something of the program could not be stopped if it had to be. */
  | { readonly type: "outOfReach"; readonly who: string }
  /** From the partner: the program has ended. */
  | { readonly type: "ended"; readonly code: number }
  /** From the partner: what it has started goes on without it. */
  | { readonly type: "leftovers" };

/** Says something. */
export function sendMessage(line: PartnerLine, message: PartnerMessage): void {
  line.write(`${JSON.stringify(message)}\n`);
}

/** What the other side says, until it is gone. */
export async function* readMessages(line: PartnerLine): AsyncGenerator<PartnerMessage, void> {
  for await (const bytes of splitLines(line.chunks())) {
    yield JSON.parse(new TextDecoder().decode(bytes));
  }
}
