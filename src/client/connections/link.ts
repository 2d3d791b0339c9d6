/** A dedicated connection to one node, without retries or leader discovery. */
import {
  AbortedError,
  DeniedError,
  NoQuorumError,
  OverloadedError,
  type RaftError,
  ShutdownError,
  UnreachableError,
} from "../../base/errors.ts";
import type { DialingRuntime } from "../../base/runtime/runtime.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import type { ClientAnswer, ErrorAnswer } from "../../core/wire/messages/client_messages.ts";
import { ClientConnection, type OutgoingRequest, type SendFailure } from "./client_connection.ts";
import { answerError } from "./answer_error.ts";
import { ProcessHold } from "../pending/process_hold.ts";

/** The node that a link connects to. */
interface LinkOptions {
  readonly address: Address;
  readonly clusterId: ClusterId | "";
  readonly clusterName: string;
  /** Whether a cluster with another name is refused; taken unless given. */
  readonly isNameRequired?: boolean;
  /** Closes the link when it is aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** A connection for requests that are sent once. */
export class Link {
  /** The protocol that the node speaks; 0 before it has said so. */
  protocol = 0;
  readonly #runtime: DialingRuntime;
  readonly #address: Address;
  readonly #connection: ClientConnection;
  readonly #hold: ProcessHold;
  readonly #signal: AbortSignal | null;
  readonly #abort = (): void => this.close();
  /** Why the connection ended. */
  #failure: SendFailure | null = null;

  /** Dials. */
  constructor(runtime: DialingRuntime, options: LinkOptions) {
    const { address, clusterId, clusterName, isNameRequired = false, signal = null } = options;
    this.#runtime = runtime;
    this.#address = address;
    this.#hold = new ProcessHold(runtime.clock);
    this.#signal = signal;
    this.checkWanted();
    signal?.addEventListener("abort", this.#abort);
    this.#connection = new ClientConnection(runtime, {
      address,
      clusterId,
      clusterName,
      isNameRequired,
      owner: {
        connectionOpened: ({ protocol }) => {
          this.protocol = protocol;
          // A program that forgot to close it ends all the same.
          this.#connection.unref();
        },
        connectionDelayed: () => {},
        connectionClosed: (failure) => {
          this.#failure = failure;
          signal?.removeEventListener("abort", this.#abort);
        },
      },
    });
  }

  /** Sends a request; rejects with what a refusal says, or with how the connection ended. */
  ask(
    message: OutgoingRequest,
    { timeoutMs, connectTimeoutMs = 0 }: { timeoutMs: number; connectTimeoutMs?: number },
  ): Promise<ClientAnswer> {
    const nowMs = this.#runtime.clock.nowMs();
    this.#hold.enter();
    const answered = new Promise<ClientAnswer>((resolve, reject) => {
      const isSent = this.#connection.send({
        message,
        deadlineMs: nowMs + timeoutMs,
        connectByMs: nowMs + connectTimeoutMs,
        answered: (answer) => {
          if (answer.type === "errorAnswer") reject(refusal(answer));
          else resolve(answer);
        },
        failed: (failure) => reject(this.#lost(failure)),
      });
      const over = { kind: "lost", sent: false, reason: "the connection is closed" } as const;
      if (!isSent) reject(this.#lost(this.#failure ?? over));
    });
    return answered.finally(() => this.#hold.leave());
  }

  /** Ends the connection. */
  close(): void {
    this.#connection.close();
  }

  /** Throws where the signal was aborted. */
  checkWanted(): void {
    if (this.#signal?.aborted === true) throw new AbortedError(this.#signal, "no");
  }

  #lost({ kind, reason, reasonCode }: SendFailure): RaftError {
    if (this.#signal?.aborted === true) return new AbortedError(this.#signal, "no");
    if (kind === "denied") {
      return new DeniedError(`Refused by ${this.#address}: ${reason}`, { reasonCode });
    }
    const what = kind === "unreachable" ? "Cannot reach" : "Lost the connection to";
    return new UnreachableError(`${what} ${this.#address}: ${reason}`, { reasonCode });
  }
}

function refusal(answer: ErrorAnswer): RaftError {
  const error = answerError(answer, () => ({}));
  if (error !== null) return error;
  if (answer.code === "overloaded") return new OverloadedError(answer.message);
  if (answer.code === "shutdown") return new ShutdownError(answer.message);
  return new NoQuorumError(answer.message);
}
