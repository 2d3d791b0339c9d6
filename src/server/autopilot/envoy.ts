/**
 * The envoy: it speaks with other nodes for a data directory, where no node runs on that, or beside
 * one. It greets them, asks how they are, and has their leader change the members.
 *
 * @module
 */
import { DeniedError, NotFoundError } from "../../base/errors.ts";
import { ADDRESS_CHECK_TIMEOUT_MS, HELLO_TIMEOUT_MS } from "../../base/limits.ts";
import { NodeCertificate } from "../node/port/node_certificate.ts";
import { silentLogger } from "../../core/observability/logger.ts";
import { NetworkError, type Runtime } from "../../base/runtime/runtime.ts";
import { askNode, type Question } from "../../core/transport/ask_node.ts";
import { helloOfClient } from "../../core/transport/dial.ts";
import type { Address, ClusterId, MemberChange, NodeId } from "../../base/types.ts";
import type { MembershipAnswer, StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import { type HelloReply, SPARE_PROTOCOL } from "../../core/wire/messages/hello.ts";
import type { AutopilotOptions } from "./autopilot_options.ts";

/** Who is at an address, or why nobody is. */
export type Sighting =
  | { readonly address: Address; readonly reply: HelloReply; readonly status: StatusAnswer | null }
  | {
    readonly address: Address;
    readonly reply: null;
    readonly reason: string;
    /** Somebody is there, with whom TLS has failed. */
    readonly isUntrusted?: boolean;
  };

/** Where a leader is. */
export type LeaderSighting = Sighting & {
  readonly reply: HelloReply;
  readonly status: StatusAnswer;
};

/** What came of a change: its answer and whose cluster gave it, or why to try again. */
type ChangeAttempt =
  | { readonly answer: MembershipAnswer; readonly clusterId: ClusterId }
  | { readonly answer: null; readonly reason: string };

/** What an envoy needs; it says what the node can read where that is given. */
type EnvoyOptions =
  & Pick<AutopilotOptions, "runtime" | "tls" | "tlsOptional" | "signal" | "clusterName">
  & Partial<Pick<AutopilotOptions, "program">>;

/** For whom an envoy speaks. */
interface Principal {
  /** 0 where it has none. */
  readonly nodeId: NodeId;
  /** Empty where any cluster of its name will do. */
  readonly clusterId: ClusterId | "";
}

/** The member that a change is about is none. */
export class NoMemberError extends NotFoundError {}

export class Envoy {
  /** Where others reach this machine; empty where that is not known. */
  address: Address | "" = "";
  readonly #options: EnvoyOptions;
  readonly #clusterId: ClusterId | "";
  readonly #certificate: NodeCertificate | null;
  readonly #runtime: Runtime;
  readonly #closing = new AbortController();
  readonly #close = (): void => this.close();

  /** Speaks until it is closed, or the autopilot ends. */
  constructor(options: EnvoyOptions, { nodeId, clusterId }: Principal) {
    const { runtime, tls, tlsOptional = false, signal } = options;
    this.#options = options;
    this.#clusterId = clusterId;
    this.#certificate = tls === undefined
      ? null
      : new NodeCertificate(runtime, { nodeId, tls, tlsOptional, logger: silentLogger });
    this.#runtime = this.#certificate?.runtime ?? runtime;
    signal.addEventListener("abort", this.#close);
    if (signal.aborted) this.close();
  }

  /** Ends when it is closed. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  /** Reads its certificate, as each question does; rejects where it cannot. */
  async open(): Promise<void> {
    await this.#certificate?.open();
  }

  /** Ends what it is asking. */
  close(): void {
    this.#options.signal.removeEventListener("abort", this.#close);
    this.#closing.abort();
    this.#certificate?.close();
  }

  /** Greets each address, and asks whoever is of its cluster for its status. */
  look(addresses: Iterable<Address>): Promise<Sighting[]> {
    return Promise.all([...new Set(addresses)].map(async (address): Promise<Sighting> => {
      try {
        const { reply, answer } = await this.#ask(address, {
          ask: (reply) => this.#isOwn(reply) ? { type: "status", requestId: 1 } : null,
          timeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
        });
        return { address, reply, status: answer?.type === "statusAnswer" ? answer : null };
      } catch (error) {
        const isUntrusted = error instanceof NetworkError && /TLS/.test(error.code);
        return { address, reply: null, reason: (error as Error).message, isUntrusted };
      }
    }));
  }

  /** Where a node of its cluster leads, among these or by their word; null where none does. */
  async findLeader(
    sightings: readonly Sighting[],
  ): Promise<LeaderSighting | null> {
    const leads = (one: Sighting): one is LeaderSighting =>
      one.reply !== null && one.status?.role === "leader";
    const hints = sightings.map((one) => one.reply && one.status?.leaderAddress || "");
    return sightings.find(leads) ??
      (await this.look(hints.filter((hint) => hint !== ""))).find(leads) ?? null;
  }

  /**
   * Has the leader at `address` make a change, if it belongs to `clusterId` when that is given.
   *
   * @throws {DeniedError} If it never will.
   * @throws {NoMemberError} If the member is none.
   */
  async change(
    address: Address,
    change: MemberChange,
    clusterId?: ClusterId,
  ): Promise<ChangeAttempt> {
    const request = { type: "changeMembership", requestId: 1, force: false } as const;
    const isOwn = (reply: HelloReply): boolean =>
      this.#isOwn(reply) && reply.clusterId === (clusterId ?? reply.clusterId);
    const said = await this.#ask(address, {
      ask: (reply) =>
        isOwn(reply) && reply.protocol >= SPARE_PROTOCOL ? { ...request, changes: [change] } : null,
      timeoutMs: HELLO_TIMEOUT_MS,
    }).catch((error: Error) => error);
    if (said instanceof Error) return { answer: null, reason: `${address}: ${said.message}` };
    const { reply, answer } = said;
    if (answer?.type === "membershipAnswer") return { answer, clusterId: reply.clusterId };
    if (answer?.type !== "errorAnswer") {
      const older =
        `the leader, node ${reply.nodeId}, runs an older raft release: upgrade every node`;
      return { answer: null, reason: isOwn(reply) ? older : `${address}: ${reply.reason}` };
    }
    const { code, message, fix, reasonCode } = answer;
    if (code === "notFound") throw new NoMemberError(message);
    if (code !== "refused" && code !== "invalidRequest") return { answer: null, reason: message };
    throw new DeniedError(`The cluster rejected this node: ${message}`, { fix, reasonCode });
  }

  #isOwn({ refusal, clusterName }: HelloReply): boolean {
    return refusal === "none" &&
      (this.#clusterId !== "" || clusterName === this.#options.clusterName);
  }

  async #ask(
    address: Address,
    question: Pick<Question, "ask" | "timeoutMs">,
  ): ReturnType<typeof askNode> {
    const { clusterName, program } = this.#options;
    await this.open();
    const hello = helloOfClient({ clusterId: this.#clusterId, clusterName });
    return await askNode(this.#runtime, {
      ...question,
      address,
      // By its address a newcomer learns of those to whom its name does not lead yet.
      hello: { ...hello, ...program, address: this.address, dialedAddress: address },
      connectTimeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
      signal: this.signal,
    });
  }
}
