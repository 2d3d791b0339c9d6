/**
 * A key-value client that uses only capnp-ts, the classes generated from schema/, and a socket.
 * docs/reference/protocol.md describes the protocol. To run the client, see main.ts.
 *
 * For simplicity, each attempt opens its own connection. A production client would keep the
 * connection, and send many requests on it at once.
 */
import { Message } from "capnp-ts";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClientMessage, Consistency, ErrorCode, NodeRole } from "./generated/client.ts";
import { Command, Query, Result } from "./generated/kv.ts";
import { Refusal, Role } from "./generated/peer.ts";
import { Connection, fromFlatBytes, RetryableError, toFlatBytes } from "./connection.ts";

const PROTOCOL_VERSION = 13;
const RETRY_DELAY_MS = 100;
const RETRYABLE_REFUSALS: Refusal[] = [Refusal.NOT_READY, Refusal.TOO_MANY_CONNECTIONS];
const RETRYABLE_CODES: ErrorCode[] = [
  ErrorCode.NOT_LEADER,
  ErrorCode.LEADERSHIP_LOST,
  ErrorCode.NO_QUORUM,
  ErrorCode.OVERLOADED,
  ErrorCode.SHUTDOWN,
];

/** Writes the request of one attempt. `logTimeMs` is the current time of the leader's log. */
type FillRequest = (request: ClientMessage, logTimeMs: number) => void;

export class ProtocolClient {
  readonly #endpoints: readonly string[];
  readonly #timeoutMs: number;
  readonly #attemptTimeoutMs: number;
  /** Empty until the first handshake. Afterwards, the nodes of other clusters refuse this client. */
  #clusterId = new Uint8Array(0);

  constructor(endpoints: readonly string[], { timeoutMs = 30_000, attemptTimeoutMs = 5_000 } = {}) {
    this.#endpoints = endpoints;
    this.#timeoutMs = timeoutMs;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  /** Returns the revision of the write. */
  async put(key: string, value: string): Promise<bigint> {
    const command = encodePut(Buffer.from(key), Buffer.from(value));
    let commandId: Uint8Array | undefined;
    const response = await this.#sendToLeader((request, logTimeMs) => {
      // All attempts have the same id, so the cluster applies the command only once.
      commandId ??= newCommandId(logTimeMs);
      const propose = request.initPropose();
      propose.initCommandId(commandId.length).copyBuffer(commandId);
      propose.initCommand(command.length).copyBuffer(command);
    });
    const result = decodeResult(response.getProposeAnswer().getResult().toUint8Array());
    if (!result.isPut()) throw new Error(`The put failed with the result ${result.which()}`);
    return result.getRevision();
  }

  /** Returns null if the key does not exist. */
  async get(key: string): Promise<string | null> {
    const bytes = encodeGet(Buffer.from(key));
    const response = await this.#sendToLeader((request) => {
      const query = request.initQuery();
      query.setConsistency(Consistency.LINEARIZABLE);
      query.initQuery(bytes.length).copyBuffer(bytes);
    });
    const item = decodeResult(response.getQueryAnswer().getResult().toUint8Array()).getGet();
    return item.getFound() ? Buffer.from(item.getValue().toUint8Array()).toString() : null;
  }

  /** Tries the endpoints in turn. If a node names the leader, the next attempt goes there. */
  async #sendToLeader(fill: FillRequest): Promise<ClientMessage> {
    const deadlineMs = performance.now() + this.#timeoutMs;
    let leaderAddress = "";
    let turn = 0;
    let wasSent = false;
    while (true) {
      const address = leaderAddress || this.#endpoints[turn++ % this.#endpoints.length]!;
      try {
        return await this.#attempt(address, (request, logTimeMs) => {
          fill(request, logTimeMs);
          wasSent = true;
        });
      } catch (error) {
        if (!(error instanceof RetryableError)) throw error;
        if (performance.now() >= deadlineMs) {
          const outcome = wasSent ? "its outcome is unknown" : "it was not sent";
          throw new Error(`The request timed out, and ${outcome}`, { cause: error });
        }
        leaderAddress = error.leaderAddress;
        await sleep(RETRY_DELAY_MS);
      }
    }
  }

  async #attempt(address: string, fill: FillRequest): Promise<ClientMessage> {
    const connection = new Connection(address, this.#attemptTimeoutMs);
    try {
      await this.#handshake(connection);
      const logTimeMs = await leaderLogTime(connection);
      return throwIfError(await connection.send((request) => fill(request, logTimeMs)));
    } finally {
      connection.close();
    }
  }

  async #handshake(connection: Connection): Promise<void> {
    const response = await connection.send((request) => {
      const hello = request.initHello();
      hello.setMagicFirst(0x54464152); // "RAFT"
      hello.setMagicSecond(0x36323032); // "2026"
      hello.setProtocolMin(PROTOCOL_VERSION);
      hello.setProtocolMax(PROTOCOL_VERSION);
      hello.setRole(Role.CLIENT);
      hello.initClusterId(this.#clusterId.length).copyBuffer(this.#clusterId);
    });
    const reply = response.getHelloReply();
    if (RETRYABLE_REFUSALS.includes(reply.getRefusal())) {
      throw new RetryableError(reply.getReason());
    }
    if (reply.getRefusal() !== Refusal.NONE) throw new Error(reply.getReason());
    this.#clusterId = reply.getClusterId().toUint8Array().slice();
  }
}

/** Throws on a follower, whose log time can be too old for a new command id. */
async function leaderLogTime(connection: Connection): Promise<number> {
  const response = await connection.send((request) => request.setStatus());
  const status = throwIfError(response).getStatusAnswer();
  if (status.getRole() !== NodeRole.LEADER) {
    throw new RetryableError("The node is not the leader", status.getLeaderAddress());
  }
  return Number(status.getLogTimeMs());
}

function throwIfError(response: ClientMessage): ClientMessage {
  if (!response.isErrorAnswer()) return response;
  const error = response.getErrorAnswer();
  if (!RETRYABLE_CODES.includes(error.getCode())) throw new Error(error.getMessage());
  throw new RetryableError(error.getMessage(), error.getLeaderAddress());
}

/** A command id has 6 bytes of log time, and then 10 random bytes. */
function newCommandId(logTimeMs: number): Uint8Array {
  const id = randomBytes(16);
  id.writeUIntBE(logTimeMs, 0, 6);
  return id;
}

function encodePut(key: Uint8Array, value: Uint8Array): Uint8Array {
  const message = new Message();
  const put = message.initRoot(Command).initPut();
  put.initKey(key.length).copyBuffer(key);
  put.initValue(value.length).copyBuffer(value);
  return toFlatBytes(message);
}

function encodeGet(key: Uint8Array): Uint8Array {
  const message = new Message();
  message.initRoot(Query).initGet().initKey(key.length).copyBuffer(key);
  return toFlatBytes(message);
}

function decodeResult(bytes: Uint8Array): Result {
  const result = fromFlatBytes(bytes).getRoot(Result);
  if (result.isInvalid()) throw new Error(result.getInvalid());
  return result;
}
