/**
 * The join of a node without identity to a running cluster: it asks a member as a client would,
 * follows the hint to the leader, and repeats itself until it is taken in or refused. The request
 * may be carried out more than once to the same effect, so a crash or a lost answer harms nothing:
 * the node asks again, as the same data directory. A request of one that was taken in before says
 * so: if an operator has removed it since, it is told, and not added again. One that was removed
 * before it stored that it was taken in cannot be told from a new one, and is added again.
 *
 * Where another cluster answers, a member may have left that address to anybody: the node asks the
 * others, and gives up only where nobody else has answered for a while.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { certificateFix } from "../../../base/security_advice.ts";
import {
  findMembersFix,
  joinAnewFix,
  keepingKind,
  otherKindFix,
  WRONG_JOIN_FIX,
} from "../membership_advice.ts";
import { DeniedError, ProtocolError } from "../../../base/errors.ts";
import { HELLO_TIMEOUT_MS, MEMBERS_MAX } from "../../../base/limits.ts";
import { isAboutDates } from "../../../base/reason_codes.ts";
import { NetworkError, type TimerHandle } from "../../../base/runtime/runtime.ts";
import { adviseOnTwoClusters } from "../../startup/startup_advice.ts";
import { askNode } from "../../../core/transport/ask_node.ts";
import { Backoff } from "../../../core/transport/backoff.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { Address, ClusterId, Index, MemberChange } from "../../../base/types.ts";
import type {
  ClientMessage,
  ErrorAnswer,
  ErrorCode,
} from "../../../core/wire/messages/client_messages.ts";
import {
  type HelloReply,
  REJOIN_PROTOCOL,
  WITNESS_PROTOCOL,
} from "../../../core/wire/messages/hello.ts";
import type { Identity } from "../../../core/wire/messages/storage_codec.ts";
import { programWordOf } from "../options/derived_options.ts";
import type { ClusterFormation } from "../options/node_options.ts";
import type { ThisNode } from "../this_node.ts";
import { idInUseError } from "./new_start.ts";
import { RemovedError } from "./removed_error.ts";
import { probeEndpoints, startupAction } from "./startup_action.ts";

/** The first and the longest pause between two attempts, in milliseconds. */
const RETRY_FIRST_MS = 100;
const RETRY_MAX_MS = 1_000;

/** After so many questions, some 10 seconds, a person should look: nobody is merely early then. */
const QUESTIONS_IN_PEACE = 16;

/** How long one attempt may take; a change of the members that waits for a quorum takes long. */
const ATTEMPT_TIMEOUT_MS = 10_000;

/** Errors that no other attempt will mend. */
const FINAL_CODES: ReadonlySet<ErrorCode> = new Set(["refused", "invalidRequest", "notFound"]);

/** Whom a node asks to be taken in, and whether it stays a learner. */
export type JoinFormation = ClusterFormation & { readonly kind: "join" };

/** The cluster that took the node in. */
export interface JoinOutcome {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  /** The configuration that the node is a member of. */
  readonly configurationIndex: Index;
}

/** What an attempt came to: an outcome, or why to try again, perhaps elsewhere. */
type Attempt =
  | { readonly outcome: JoinOutcome | null }
  | { readonly reason: string; readonly hint: Address | "" };

/** Asks until it is answered. */
export class Joiner {
  /**
   * Resolves when the node was taken in, with null where it was before and was removed since;
   * rejects with a DeniedError where it never will be.
   */
  readonly joined: Promise<JoinOutcome | null>;
  /** What the node waits for, for people. */
  reason = "the join request is pending";
  readonly #node: ThisNode;
  /** Who asks; its cluster id is empty where it never got that far before. */
  readonly #identity: Identity;
  readonly #formation: JoinFormation;
  /** What each endpoint answered last. */
  readonly #reasons = new Map<Address, string>();
  readonly #foreign: ForeignAnswers;
  readonly #backoff: Backoff;
  /** The cluster that the endpoints have led to in this round. */
  #chosenClusterId: ClusterId | null = null;
  #pause: TimerHandle | null = null;
  readonly #closing = new AbortController();

  /** Starts to ask. */
  constructor(node: ThisNode, formation: JoinFormation) {
    this.#node = node;
    this.#identity = node.identity;
    this.#formation = formation;
    this.#foreign = new ForeignAnswers(node.identity, formation.endpoints);
    this.#backoff = new Backoff(node.runtime.random, {
      firstMs: RETRY_FIRST_MS,
      maxMs: RETRY_MAX_MS,
    });
    this.joined = this.#run();
  }

  /** Asks no more; `joined` stays as it is. */
  close(): void {
    this.#closing.abort();
    if (this.#pause !== null) this.#node.clock.clearTimer(this.#pause);
  }

  async #run(): Promise<JoinOutcome | null> {
    let hint: Address | "" = "";
    for (let round = 0;; round += 1) {
      const found = this.#node.options.found?.members().values() ?? [];
      const endpoints = [...new Set([...this.#formation.endpoints, ...found])];
      const endpoint: Address = hint === "" ? endpoints[round % endpoints.length]! : hint;
      const conflict = hint === "" ? await this.#findConflict() : null;
      const attempt: Attempt = conflict ?? await this.#attempt(endpoint);
      this.#foreign.asked(endpoint);
      if ("outcome" in attempt) return attempt.outcome;
      const { reason } = attempt;
      this.reason = reason;
      // Each endpoint says its own again and again.
      if (this.#reasons.get(endpoint) !== reason) {
        // To be sent on to the leader is the usual way.
        const level = attempt.hint === "" ? "info" : "debug";
        this.#node.logger[level]("Join request not accepted yet", { endpoint, reason });
      }
      if (round === QUESTIONS_IN_PEACE) {
        this.#node.logger.warn(
          "Still unable to join: check that the endpoints belong to this node's cluster",
          { endpoints: endpoints.join(","), reason },
        );
      }
      if (this.#reasons.size >= MEMBERS_MAX) this.#reasons.clear();
      this.#reasons.set(endpoint, reason);
      // A hint is followed at once, and once: it may lead in circles.
      const isNews = attempt.hint !== "" && attempt.hint !== endpoint && hint === "";
      hint = isNews ? attempt.hint : "";
      if (!isNews) await this.#wait();
    }
  }

  /** A node that has no cluster yet asks no endpoint while its endpoints lead to two clusters. */
  async #findConflict(): Promise<Attempt | null> {
    const formation = this.#formation;
    const { endpoints } = formation;
    this.#chosenClusterId = null;
    if (this.#identity.clusterId !== "" || endpoints.length < 2) return null;
    const probes = await probeEndpoints(this.#node, { endpoints, signal: this.#closing.signal });
    if (this.#closing.signal.aborted) return { reason: "the node is stopping", hint: "" };
    const decision = startupAction(this.#identity, { formation, probes });
    if (decision.action === "join") this.#chosenClusterId = decision.clusterId;
    if (decision.action !== "wait" || decision.reason.code !== "two_clusters") return null;
    const { message, fix } = adviseOnTwoClusters(decision.reason.clusters);
    return { reason: `${message}: ${fix.join("; ")}`, hint: "" };
  }

  #wait(): Promise<void> {
    const { clock } = this.#node;
    return new Promise((resolve) => {
      if (this.#closing.signal.aborted) return;
      this.#pause = clock.setTimer(resolve, this.#backoff.nextMs());
    });
  }

  /** Asks one node; every way in which that can fail but a refusal is a reason to try again. */
  async #attempt(endpoint: Address): Promise<Attempt> {
    // Its own address stands in while no other is found.
    if (this.#node.options.found !== undefined && endpoint === this.#node.address) {
      return { reason: "discovery has not found a reachable member", hint: "" };
    }
    let objection = "";
    try {
      const { reply, answer } = await askNode(this.#node.runtime, {
        address: endpoint,
        hello: { ...helloOfClient(this.#identity), ...programWordOf(this.#node.options) },
        ask: (reply) => {
          objection = this.#objection(endpoint, reply);
          return objection === "" ? this.#request() : null;
        },
        connectTimeoutMs: HELLO_TIMEOUT_MS,
        timeoutMs: ATTEMPT_TIMEOUT_MS,
        signal: this.#closing.signal,
      });
      if (answer === null) return { reason: objection, hint: "" };
      if (answer.type === "errorAnswer") return await this.#refused(answer, endpoint);
      if (answer.type !== "membershipAnswer") {
        throw new ProtocolError(`Unexpected "${answer.type}" response to the join request`);
      }
      const { clusterId, clusterName } = reply;
      const { configurationIndex } = answer;
      return { outcome: { clusterId, clusterName, configurationIndex } };
    } catch (error) {
      if (error instanceof DeniedError) throw error;
      const message = error instanceof Error ? error.message : String(error);
      const reason = `${endpoint}: ${message}`;
      const isUntrusted = error instanceof NetworkError && error.code.startsWith("ETLS");
      if (isUntrusted) {
        const refusal = { reason, reasonCode: error.reasonCode };
        this.#foreign.untrusted(endpoint, refusal, this.#node.clock.nowMs());
      }
      return { reason, hint: "" };
    }
  }

  /** Why whoever answers so is not to be asked; empty where it is. */
  #objection(endpoint: Address, reply: HelloReply): string {
    const foreign = this.#foreign.answered(endpoint, reply, this.#node.clock.nowMs());
    if (foreign !== null) return foreign;
    if (reply.refusal !== "none") return reply.reason;
    // The leader's address, which an endpoint has named, may have passed to another cluster.
    if ((this.#chosenClusterId ??= reply.clusterId) !== reply.clusterId) {
      return `${endpoint} belongs to cluster ${reply.clusterId}, not ${this.#chosenClusterId}`;
    }
    if (this.#identity.isWitness === true && reply.protocol < WITNESS_PROTOCOL) {
      return `node ${reply.nodeId} runs an older raft release without witness support: upgrade it`;
    }
    const isTooOld = this.#identity.replaces.length > 0 && reply.protocol < REJOIN_PROTOCOL;
    return isTooOld
      ? "the contacted node runs an older release that does not support rejoining"
      : "";
  }

  #request(): ClientMessage {
    const { nodeId: id, instanceId, replaces, joinIndex, isWitness, keepsDrain } = this.#identity;
    const { address } = this.#node;
    const request = { type: "changeMembership", requestId: 1, force: false, joinIndex } as const;
    if (replaces.length > 0) {
      const changes: MemberChange[] = [{ action: "rejoin", id, address, instanceId }];
      return {
        ...request,
        changes,
        replaces,
        ...(isWitness && { isWitness }),
        ...(keepsDrain && { isDrain: true }),
      };
    }
    const action = isWitness ? "addWitness" : this.#formation.learner ? "addLearner" : "add";
    const change: MemberChange = { action, id, address, instanceId };
    return { ...request, changes: [change] };
  }

  async #refused(answer: ErrorAnswer, endpoint: Address): Promise<Attempt> {
    const { code, message, leaderAddress, reasonCode } = answer;
    if (code === "notFound" && this.#identity.joinIndex > 0) return { outcome: null };
    if (!FINAL_CODES.has(code)) {
      return { reason: message, hint: code === "notLeader" ? leaderAddress : "" };
    }
    const what = "The cluster rejected this node";
    if (reasonCode === "id_in_use") {
      throw await idInUseError(this.#node, { what, reason: message, member: endpoint });
    }
    const isOtherKind = reasonCode === "member_is_witness" || reasonCode === "member_is_server";
    if (isOtherKind && this.#identity.replaces.length === 0) {
      const fix = otherKindFix(this.#identity.nodeId, endpoint, reasonCode === "member_is_witness");
      throw new DeniedError(`${what}: ${message}`, { fix });
    }
    if (code === "notFound" && this.#identity.replaces.length > 0) {
      const fix = keepingKind(this.#identity, joinAnewFix(this.#identity.nodeId, endpoint));
      throw new RemovedError(`${what}: ${message}`, { fix });
    }
    throw new DeniedError(`${what}: ${message}`, { fix: answer.fix, reasonCode });
  }
}

/** How long other clusters alone must have answered, in milliseconds. */
export const FOREIGN_PATIENCE_MS = 3_000;

/** Follows the answers that one node gets. */
export class ForeignAnswers {
  readonly #identity: Identity;
  readonly #endpoints: readonly Address[];
  /** When another cluster answered, and nobody else since; null for never. */
  #sinceMs: number | null = null;
  /** Whom it has asked since then. */
  readonly #asked = new Set<Address>();
  /** Its own cluster was met in this life: who is away now comes back. */
  #hasMetOwn = false;
  /** Where the cluster answers that took the place of its own. */
  #successor: { readonly address: Address; readonly reason: string } | null = null;

  /** Creates it for a node that has asked nobody. */
  constructor(identity: Identity, endpoints: readonly Address[]) {
    this.#identity = identity;
    this.#endpoints = endpoints;
  }

  /**
   * Somebody answers at an endpoint. Returns why it is not to be asked, or null where it is.
   *
   * @throws {DeniedError} Where others alone have answered for long enough.
   */
  answered(endpoint: Address, reply: HelloReply, nowMs: number): string | null {
    const what = this.#foreign(endpoint, reply);
    if (what === null) {
      if (reply.clusterId !== "") this.#hasMetOwn = true;
      this.#sinceMs = null;
      this.#successor = null;
      return null;
    }
    if (reply.refusal === "formerCluster") {
      this.#successor = { address: endpoint, reason: reply.reason };
    }
    if (reply.refusal === "wrongCertificate") {
      this.untrusted(endpoint, { reason: what, reasonCode: reply.reasonCode }, nowMs);
    } else this.#refused(endpoint, what, nowMs);
    return what;
  }

  /**
   * There is no connection with whoever is there for the sake of a certificate. Where that is for
   * its dates it may be the own cluster, and time or a renewal mends it.
   *
   * @throws {DeniedError} As for another cluster.
   */
  untrusted(
    endpoint: Address,
    { reason, reasonCode }: Pick<HelloReply, "reason" | "reasonCode">,
    nowMs: number,
  ): void {
    if (isAboutDates(reasonCode)) this.#sinceMs = null;
    else this.#refused(endpoint, reason, nowMs, [certificateFix(this.#identity.nodeId)]);
  }

  #refused(endpoint: Address, what: string, nowMs: number, fix: readonly Words[] = []): void {
    if (this.#sinceMs === null) {
      this.#sinceMs = nowMs;
      this.#asked.clear();
    }
    const isWholeRound = this.#endpoints.every((one) => one === endpoint || this.#asked.has(one));
    const isOver = this.#successor !== null || !this.#hasMetOwn;
    if (isOver && isWholeRound && nowMs - this.#sinceMs >= FOREIGN_PATIENCE_MS) {
      throw this.#error(what, fix);
    }
  }

  /** An endpoint was asked, whatever came of it. */
  asked(endpoint: Address): void {
    if (this.#sinceMs !== null && this.#endpoints.includes(endpoint)) this.#asked.add(endpoint);
  }

  /** A node that was promised to one cluster, by name or by id, joins no other. */
  #foreign(endpoint: Address, reply: HelloReply): string | null {
    const { clusterId, clusterName } = this.#identity;
    if (reply.refusal === "wrongCertificate") return `Cannot join at ${endpoint}: ${reply.reason}`;
    const isRefused = reply.refusal === "wrongCluster" || reply.refusal === "formerCluster";
    const isOtherId = ![clusterId, ""].includes(reply.clusterId) && clusterId !== "";
    const isOtherName = ![clusterName, ""].includes(reply.clusterName) && clusterName !== "";
    if (!isRefused && !isOtherId && !isOtherName) return null;
    return `Cannot join cluster "${reply.clusterName}" (${reply.clusterId}) at ${endpoint}, node ` +
      `${reply.nodeId}: this node was started for cluster "${clusterName}"` +
      `${clusterId === "" ? "" : ` (${clusterId})`}`;
  }

  /** Where its own cluster went, only an operator knows, unless another one has its place. */
  #error(what: string, fix: readonly Words[]): DeniedError {
    const { nodeId, clusterId } = this.#identity;
    if (this.#successor !== null) {
      const { address, reason } = this.#successor;
      return new DeniedError(reason, {
        fix: keepingKind(this.#identity, joinAnewFix(nodeId, address)),
      });
    }
    const whose = clusterId === "" ? "the intended cluster" : "its own cluster";
    return new DeniedError(`${what}; no member of its own cluster has responded`, {
      fix: [...fix, WRONG_JOIN_FIX, findMembersFix(nodeId, whose)],
    });
  }
}
