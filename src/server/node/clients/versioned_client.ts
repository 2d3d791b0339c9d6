/**
 * The client in the process of a node whose state machine says its versions. It sends no command
 * that is too early for the version in force: a leader with an older machine would not know that,
 * and take it.
 *
 * @module
 */
import { isBytes } from "../../../base/checks.ts";
import type { ProposeOptions, ProposeOutcome } from "../../../client/proposer.ts";
import {
  CLIENT_TIMEOUT_MS,
  RaftClient,
  type RaftClientOptions,
} from "../../../client/raft_client.ts";
import {
  type AttemptOptions,
  reportsAttemptOnly,
  throwRetryError,
} from "../../../client/retry_error.ts";
import { versionError } from "../../../core/driver/requests/admission.ts";
import { NoQuorumError } from "../../../base/errors.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { CommandGate } from "../../../core/state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES } from "../../../core/state_machine/exactly_once/command_id.ts";
import type { MachineVersion } from "../../../base/types.ts";
import type { Patience } from "../patience.ts";
import type { ThisNode } from "../this_node.ts";

/** Stands for an id that the client is yet to make. */
const NEW_ID = new Uint8Array(COMMAND_ID_BYTES);

/** How often a command that waits for a raise looks for it, in milliseconds. */
const LOOK_EVERY_MS = 10;

/** What such a client needs of its node. */
export interface VersionedNode {
  readonly gate: CommandGate;
  readonly node: Pick<ThisNode, "running" | "leader" | "clock">;
  readonly patience: Patience;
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
    const { gate, patience } = this.#own;
    // What is no command, and a client that is closed, have errors of their own.
    if (!isBytes(command) || this.isClosed) return super.propose(command, options);
    const commandId = options?.commandId;
    const needed = gate.versionOf(isBytes(commandId) ? commandId : NEW_ID, command);
    // For the version that a new cluster begins with its leader lets a command wait.
    const { version, versions } = gate.inForce;
    if (needed <= Math.max(version, versions.oldest)) return super.propose(command, options);
    const copy = new Uint8Array(command);
    const { timeoutMs = CLIENT_TIMEOUT_MS, signal } = options;
    const wait = { isOver: false };
    return patience.within({ timeoutMs, signal }, {
      // What needs more than the machine has is for the leader to refuse.
      begin: () => this.#reach(Math.min(needed, versions.newest), wait),
      applied: "no",
      expired: () =>
        new NoQuorumError(
          `Cannot send the command after ${timeoutMs} ms: it needs version ${needed} of the ` +
            "state machine, but the cluster has not been upgraded from version " +
            `${gate.inForce.version}`,
        ),
      end: () => void (wait.isOver = true),
    }).then(() => super.propose(copy, options), (error) => {
      if (!isBytes(commandId) || (options as AttemptOptions)[reportsAttemptOnly]) throw error;
      return throwRetryError(error, { commandId, signal });
    });
  }

  /**
   * Resolves once this node has applied the raise. That all members are ready is not enough: one
   * may go back and lead, or have joined without this node's knowing.
   *
   * @throws {RefusedError} If a member keeps the cluster from that version.
   */
  async #reach(needed: MachineVersion, wait: { readonly isOver: boolean }): Promise<void> {
    const { gate, node } = this.#own;
    while (gate.inForce.version < needed && !this.isClosed && !wait.isOver) {
      // Just after its start it has met nobody yet.
      const error = node.leader === null ? null : versionError(node.running!.consensus, needed);
      if (error !== null) throw error;
      await sleep(node.clock, LOOK_EVERY_MS);
    }
  }
}
