/**
 * The protocol between the main CLI process (the "guard") and the supervisor process (the
 * "partner") that runs a command under a lease. Each message is one line of JSON. See
 * guarded_child.ts.
 *
 * @module
 */
import type { PartnerLine, SignalName } from "../../../base/runtime/process.ts";
import { splitLines } from "../terminal.ts";

/**
 * The hidden argument that starts the CLI as a supervisor process. It cannot collide with a command
 * name.
 */
export const PARTNER_WORD = "--partner";

/**
 * Sent to the supervisor with the lease's deadline, on the {@linkcode HostProcess.uptimeMs} clock.
 */
export interface LeaseMessage {
  readonly type: "lease";
  readonly ttlMs: number;
  readonly endsAtMs: number;
}

/** Sent to the supervisor after the first lease message, with the command to run. */
export interface StartMessage {
  readonly type: "start";
  /** The name of the resource that the lease protects, such as `lock "backup"`. */
  readonly what: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

export type PartnerMessage =
  | LeaseMessage
  | StartMessage
  | { readonly type: "signal"; readonly name: SignalName }
  /**
   * From the supervisor: it is ready for messages. The lease is sent only after this message, so
   * that the deadline is up to date.
   */
  | { readonly type: "ready" }
  /** From the supervisor: the command has started in this process group. */
  | { readonly type: "started"; readonly group: string }
  /**
   * From the supervisor: it is stopping the command, because the last known lease deadline is near.
   */
  | { readonly type: "cutShort" }
  /** From the supervisor: a process of the command runs as another user and cannot be stopped. */
  | { readonly type: "outOfReach"; readonly who: string }
  /** From the supervisor: the command has exited. */
  | { readonly type: "ended"; readonly code: number }
  /** From the supervisor: the command has exited, but some of its descendants are still running. */
  | { readonly type: "leftovers" };

export function sendMessage(line: PartnerLine, message: PartnerMessage): void {
  line.write(`${JSON.stringify(message)}\n`);
}

/** Yields the messages from the other process until it closes the connection or exits. */
export async function* readMessages(line: PartnerLine): AsyncGenerator<PartnerMessage, void> {
  for await (const bytes of splitLines(line.chunks())) {
    yield JSON.parse(new TextDecoder().decode(bytes));
  }
}
