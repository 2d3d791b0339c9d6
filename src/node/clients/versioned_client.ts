/**
 * The client in the process of a node whose state machine says its versions. It sends no command
 * that is too early for the version in force: a leader with an older machine would not know that,
 * and take it.
 *
 * @module
 */
import { isBytes } from "../../checks.ts";
import type { ProposeOptions, ProposeOutcome } from "../../client/proposer.ts";
import { CLIENT_TIMEOUT_MS, RaftClient, type RaftClientOptions } from "../../client/raft_client.ts";
import { versionError } from "../../driver/requests/admission.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES } from "../../state_machine/exactly_once/command_id.ts";
import type { WaitOptions } from "../patience.ts";
import type { ThisNode } from "../this_node.ts";

/** Stands for an id that the client is yet to make. */
const NEW_ID = new Uint8Array(COMMAND_ID_BYTES);

/** What such a client needs of its node. */
export interface VersionedNode {
  readonly gate: CommandGate;
  readonly node: Pick<ThisNode, "running" | "leader">;
  /** Resolves when the node knows its leader. */
  readonly ready: (options: WaitOptions) => Promise<void>;
}

export class VersionedClient extends RaftClient {
  readonly #own: VersionedNode;

  /** Creates the client of a node. */
  constructor(options: RaftClientOptions, own: VersionedNode) {
    super(options);
    this.#own = own;
  }

  /** See {@linkcode RaftClient.propose}. */
  override propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    const { gate, node, ready } = this.#own;
    // What is no command, and a client that is closed, have errors of their own.
    if (!isBytes(command) || this.isClosed) return super.propose(command, options);
    const commandId = options?.commandId;
    const needed = gate.versionOf(isBytes(commandId) ? commandId : NEW_ID, command);
    // For the version that a new cluster begins with its leader lets a command wait.
    const { version, versions } = gate.inForce;
    if (needed <= Math.max(version, versions.oldest)) return super.propose(command, options);
    const send = (bytes: Uint8Array): Promise<ProposeOutcome> => {
      const error = versionError(node.running!.consensus, needed);
      return error === null ? super.propose(bytes, options) : Promise.reject(error);
    };
    if (node.leader !== null) return send(command);
    // Just after its start it has met nobody yet.
    const copy = new Uint8Array(command);
    const { timeoutMs = CLIENT_TIMEOUT_MS, signal } = options;
    return ready({ timeoutMs, signal }).then(() => send(copy));
  }
}
