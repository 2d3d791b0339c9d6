/**
 * The HTTP endpoints of a node. `/metrics`, `/health` and `/status` are public, and `/events` is
 * protected by `PageGuard`. Any page that reveals more than the public ones must also be protected.
 *
 * gateways/probe_pages.ts defines `/health` and `/readyz`. In addition, a node that waits for the
 * first bootstrap is ready, because there is no data yet.
 *
 * A node is live from before it reads its disk until it has stopped, even while it repairs its data
 * directory. `/livez` does not require a leader, because a restart does not restore a quorum.
 *
 * @module
 */
import { witnessFields, witnessFromStatuses } from "../../client/administration/witness_view.ts";
import type { MemberPresence } from "../../client/health/cluster_state.ts";
import { assessFromNode } from "../../client/health/verdict.ts";
import { type HttpResponse, TEXT_TYPE } from "../gateways/http/calls.ts";
import { MetricsPage } from "../gateways/metrics_page.ts";
import {
  healthPage,
  jsonPage,
  type ProbedNode,
  probePage,
  readinessPage,
  STARTING,
} from "../gateways/probe_pages.ts";
import { hasErrorText, HIDDEN_DETAILS, publicStatus } from "../gateways/public_status.ts";
import type { NodeReadings } from "../../core/driver/node_readings.ts";
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type { Address, JsonObject, LeaderPriority, NodeId } from "../../base/types.ts";
import type { WireEvent } from "../../wire/messages/client_messages.ts";
import {
  isFromWitness,
  isStuckAlarm,
  knownMatchIndex,
  memberLag,
  type StatusMember,
} from "../../wire/messages/node_status.ts";
import { maySeeErrorTexts } from "./keys/key_access.ts";
import { PageGuard } from "./page_guard.ts";
import type { PageRequest } from "./page_server.ts";

export interface NodePagesOptions {
  /** Default: a guard without a token. */
  readonly guard?: PageGuard;
  /** Default: the cluster has no access rules. */
  readonly mayHaveRules?: () => Promise<boolean>;
  readonly events?: () => Promise<readonly WireEvent[]>;
  /** Returns null while the node is starting. */
  readonly readings: () => NodeReadings | null;
  /** Returns what the node is waiting for before it can start, or null. */
  readonly waitReason?: () => string | null;
  /**
   * Returns true while the node waits for the first bootstrap or a restore, and knows no existing
   * cluster.
   */
  readonly isUninitialized?: () => boolean;
  readonly hasStopped?: () => boolean;
  readonly usage: () => ProcessUsage | null;
}

const ANONYMOUS: PageRequest = { authorization: "" };

export class NodePages {
  readonly #options: NodePagesOptions;
  readonly #guard: PageGuard;
  readonly #metrics: MetricsPage;

  constructor(options: NodePagesOptions) {
    this.#options = options;
    this.#guard = options.guard ?? new PageGuard(null);
    this.#metrics = new MetricsPage(options);
  }

  async respond(path: string, request: PageRequest = ANONYMOUS): Promise<HttpResponse> {
    switch (path) {
      case "/metrics":
        return await this.#metricsPage();
      case "/health":
        return healthPage(this.#probedNode);
      case "/readyz":
        return this.#stoppedPage() ?? this.#readinessPage();
      case "/livez":
        return this.#stoppedPage() ?? probePage(null);
      case "/status":
        return this.#statusPage();
      case "/events":
        return await this.#guard.denialResponse(request) ?? await this.#eventsPage(request);
      default:
        return {
          status: 404,
          contentType: TEXT_TYPE,
          body: "Not found. Available paths: / (live cluster page), /learn, /metrics " +
            "(Prometheus), /health, /status and /live (JSON), /readyz and /livez (probes), " +
            "/events (requires a token)\n",
        };
    }
  }

  get #startupMessage(): string {
    return this.#options.waitReason?.() ?? STARTING;
  }

  get #probedNode(): ProbedNode {
    return this.#options.readings() ?? this.#startupMessage;
  }

  async #metricsPage(): Promise<HttpResponse> {
    const readings = this.#options.readings();
    if (readings === null) {
      return { status: 503, contentType: TEXT_TYPE, body: `${this.#startupMessage}\n` };
    }
    return await this.#metrics.render(readings);
  }

  #readinessPage(): HttpResponse {
    const node = this.#probedNode;
    const isWaiting = typeof node === "string" && this.#options.isUninitialized?.();
    return isWaiting ? probePage(null) : readinessPage(node);
  }

  #stoppedPage(): HttpResponse | null {
    return this.#options.hasStopped?.() ? probePage("the node has stopped") : null;
  }

  async #eventsPage(request: PageRequest): Promise<HttpResponse> {
    const { mayHaveRules = () => Promise.resolve(false) } = this.#options;
    const showsErrors = await maySeeErrorTexts(request, this.#guard, mayHaveRules);
    const events = await this.#options.events?.() ?? [];
    return jsonPage(200, {
      events: events.map(({ number, ageMs, name, message, details }) => {
        const fields = JSON.parse(details);
        const hidden = hasErrorText(name, fields) && !showsErrors &&
          { reason: HIDDEN_DETAILS, ...(fields.thrown && { thrown: "" }) };
        return { ...fields, ...hidden, number, ageMs, event: name, message };
      }),
    });
  }

  #statusPage(): HttpResponse {
    const readings = this.#options.readings();
    return readings === null
      ? jsonPage(503, { error: this.#startupMessage })
      : jsonPage(200, statusDocument(publicStatus(readings.status)));
  }
}

/** Uses the format of `raft status -o json`, but queries no other nodes. */
function statusDocument(status: NodeReadings["status"]): Readonly<Record<string, unknown>> {
  const { nodeId, clusterName, clusterId, leaderId, leaderAddress, term, commitIndex } = status;
  const { machine } = status;
  const witness = witnessDocument(status);
  return {
    cluster: clusterName,
    clusterId,
    leader: leaderId === 0 ? null : { id: leaderId, address: leaderAddress },
    term,
    commitIndex,
    members: [...status.members].sort((a, b) => a.id - b.id).map((member) =>
      memberDocument(status, member)
    ),
    configurationIndex: status.configurationIndex,
    joint: status.joint,
    transferTarget: status.transferTarget === 0 ? null : status.transferTarget,
    notes: [...status.notes, ...status.warnings ?? []].map((note) => `node ${nodeId}: ${note}`),
    alarms: status.alarms.map((alarm) => ({
      node: alarm.nodeId || null,
      index: alarm.index,
      message: alarm.message,
      ...(isStuckAlarm(status, alarm) && { stuck: true }),
    })),
    ...(machine && { machine: { version: machine.version, waits: machine.waits } }),
    ...(witness && { witness }),
    format: status.format,
    formatWaits: status.formatWaits,
    drained: status.drained,
    ...(status.backup && { backup: status.backup }),
    ...(status.replacements && { replacements: status.replacements }),
    health: assessFromNode(status),
  };
}

/** Only the leader and the witness know whether the witness is idle. Others report "unknown". */
function witnessDocument(status: NodeReadings["status"]): JsonObject | null {
  const view = witnessFromStatuses([status]);
  const isKnown = view?.state !== "at_rest" || status.role === "leader" || isFromWitness(status);
  return view && witnessFields(isKnown ? view : { ...view, state: "unknown" });
}

interface MemberDocument {
  readonly id: NodeId;
  readonly address: Address;
  readonly role: NodeReadings["status"]["role"] | "unknown";
  readonly voter: boolean;
  readonly reachable: boolean;
  readonly matchIndex: number | null;
  readonly lag: number | null;
  readonly version: string;
  readonly promotion: boolean;
  readonly snapshotIndex: number | null;
  readonly applyLag: number | null;
  readonly presence: MemberPresence;
  readonly leaderPriority: LeaderPriority | null;
  readonly witness?: true;
  readonly spare?: true;
}

/** Only the leader knows the replication progress of other members. */
function memberDocument(
  status: NodeReadings["status"],
  { id, address, voter, reachable, matchIndex, version }: StatusMember,
): MemberDocument {
  const { nodeId, role, leaderId, lastIndex, snapshotIndex, promotions, witness, spares } = status;
  const isSelf = id === nodeId;
  const isLed = role === "leader";
  const match = isSelf ? lastIndex : isLed ? knownMatchIndex({ matchIndex, reachable }) : null;
  return {
    id,
    address,
    role: isSelf ? role : id === leaderId ? "leader" : "unknown",
    voter,
    reachable,
    matchIndex: match,
    lag: isLed && match !== null
      ? memberLag({ lastIndex, witness }, { id, matchIndex: match })
      : null,
    version,
    promotion: promotions.includes(id),
    snapshotIndex: isSelf && id !== witness?.id ? snapshotIndex : null,
    applyLag: isSelf && isLed && id !== witness?.id
      ? Math.max(0, status.commitIndex - status.appliedIndex)
      : null,
    presence: isSelf ? "responding" : reachable ? "connected" : "unreachable",
    leaderPriority: isSelf && id !== witness?.id ? status.leaderPriority ?? "normal" : null,
    ...(id === witness?.id && { witness: true }),
    ...(spares?.includes(id) && { spare: true }),
  };
}
