/**
 * The protocol between the main CLI process and the supervisor process. Each message is one line of
 * JSON. See guarded_child.ts.
 *
 * @module
 */
import type { HelperPipe, SignalName } from "../../base/runtime/process.ts";
import { splitLines } from "../terminal.ts";

/** The hidden argument that starts the CLI as a supervisor process. */
export const SUPERVISOR_FLAG = "--partner";

/** The first argument of the process that runs the node of `raft dev`. */
export const DEV_NODE_FLAG = "--dev-node";

/** Sent to the supervisor. The deadline is on the {@linkcode HostProcess.uptimeMs} clock. */
export interface LeaseMessage {
  readonly type: "lease";
  readonly ttlMs: number;
  readonly endsAtMs: number;
}

/** Sent to the supervisor after the first lease message. */
export interface StartMessage {
  readonly type: "start";
  /** The name of the resource that the lease protects, such as `lock "backup"`. */
  readonly what: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

export type PipeMessage =
  | LeaseMessage
  | StartMessage
  | { readonly type: "signal"; readonly name: SignalName }
  /**
   * The supervisor sends this message and all those below. The first lease message waits for
   * `ready`, so that its deadline is up to date.
   */
  | { readonly type: "ready" }
  | { readonly type: "started"; readonly group: string }
  /** The supervisor is stopping the command, because the lease deadline is near. */
  | { readonly type: "cutShort" }
  /** A process of the command runs as another user and cannot be stopped. */
  | { readonly type: "outOfReach"; readonly who: string }
  | { readonly type: "ended"; readonly code: number }
  /** The command has exited, but some of its descendants are still running. */
  | { readonly type: "leftovers" }
  /** The command and all its descendants have exited, so the lease is no longer needed. */
  | { readonly type: "finished" };

export function sendMessage(pipe: HelperPipe, message: PipeMessage): void {
  pipe.write(`${JSON.stringify(message)}\n`);
}

export async function* readMessages(pipe: HelperPipe): AsyncGenerator<PipeMessage, void> {
  for await (const bytes of splitLines(pipe.chunks())) {
    yield JSON.parse(new TextDecoder().decode(bytes));
  }
}
