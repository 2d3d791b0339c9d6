/**
 * The embedded client for a node whose state machine declares versions. It holds back a command
 * until the cluster has upgraded to the version that the command needs. A leader with an older
 * state machine could not detect that the command is too new, and would accept it.
 *
 * @module
 */
import { isBytes } from "../../../base/checks.ts";
import { explicitCommandId } from "../../../client/idempotency_key.ts";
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
import { NoQuorumError, type RaftError, type RefusedError } from "../../../base/errors.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { CommandGate } from "../../../core/state_machine/exactly_once/command_gate.ts";
import { COMMAND_ID_BYTES } from "../../../wire/messages/command_id.ts";
import type { MachineVersion } from "../../../base/types.ts";
import type { WaitLimiter } from "./wait_limiter.ts";
import type { Dependencies } from "../dependencies.ts";

/** Placeholder for a command id that the client has not generated yet. */
const NEW_ID = new Uint8Array(COMMAND_ID_BYTES);

const POLL_MS = 10;

export interface VersionedNode extends Dependencies<"clock" | "driver"> {
  readonly gate: CommandGate;
  readonly limiter: WaitLimiter;
}

export class VersionedClient extends RaftClient {
  /** Returns another node after a restart. */
  readonly #currentNode: () => VersionedNode;

  constructor(options: RaftClientOptions, own: () => VersionedNode) {
    super(options);
    this.#currentNode = own;
  }

  override propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    const { gate, limiter } = this.#currentNode();
    // Let the base class report the error for an invalid command or a closed client.
    if (!isBytes(command) || this.isClosed) return super.propose(command, options);
    const commandId = options?.commandId;
    // The leader of a new cluster delays commands until the oldest version is in effect.
    const { version, versions } = gate.activeVersion;
    const active = Math.max(version, versions.oldest);
    const forInput = active < versions.newest ? versionForInput(gate, command, active) : 0;
    // The leader runs the same schema, so it would be blocked too.
    if (typeof forInput !== "number") return rejectUnsent(forInput, options);
    const needed = Math.max(
      gate.requiredVersion(isBytes(commandId) ? commandId : NEW_ID, command),
      forInput,
    );
    if (needed <= active) return super.propose(command, options);
    const copy = new Uint8Array(command);
    const { timeoutMs = CLIENT_TIMEOUT_MS, signal } = options;
    const wait = { isOver: false };
    return limiter.runLimited({ timeoutMs, signal }, {
      // The leader rejects a command that needs a version beyond the newest.
      begin: () => this.#awaitVersion(Math.min(needed, versions.newest), wait),
      applied: "no",
      timeoutError: () =>
        new NoQuorumError(
          `Cannot send the command after ${timeoutMs} ms: it needs version ${needed} of the ` +
            "state machine, but the cluster has not been upgraded from version " +
            `${gate.activeVersion.version}`,
        ),
      end: () => void (wait.isOver = true),
    }).then(() => super.propose(copy, options), (error) => rejectUnsent(error, options));
  }

  /**
   * Resolves after this node has applied the upgrade. It is not enough that all members support the
   * version, because a member could be rolled back, or an older one could have joined.
   *
   * @throws {RefusedError} If a member prevents the upgrade.
   */
  async #awaitVersion(needed: MachineVersion, wait: { readonly isOver: boolean }): Promise<void> {
    while (
      this.#currentNode().gate.activeVersion.version < needed && !this.isClosed && !wait.isOver
    ) {
      const driver = this.#currentNode().driver();
      // Just after startup, without a leader, this node does not know its peers' versions.
      const error = driver?.leaderContact.leader ? versionError(driver.consensus, needed) : null;
      if (error !== null) throw error;
      await sleep(this.#currentNode().clock, POLL_MS);
    }
  }
}

/** Runs the schema of the command, if the state machine has one. */
function versionForInput(
  { store, handlerLimit }: CommandGate,
  command: Uint8Array,
  version: MachineVersion,
): MachineVersion | RefusedError {
  const run = (): MachineVersion => store.stamping?.neededVersion(command, version) ?? 0;
  const isLimited = handlerLimit !== null && store.handlers!.isNewerThan(command, version);
  return isLimited ? handlerLimit.runRequests({ requests: [command], version, run })[0]! : run();
}

/** An earlier call with the same id may have been applied. */
async function rejectUnsent(error: RaftError, options: ProposeOptions): Promise<never> {
  const givenId = explicitCommandId(options);
  if (!isBytes(givenId) || (options as AttemptOptions)[reportsAttemptOnly]) throw error;
  return await throwRetryError(error, { commandId: givenId, signal: options.signal });
}
