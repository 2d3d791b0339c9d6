/**
 * The pages that a node shows of itself over HTTP: `/metrics`, `/health` and `/status`, and behind
 * a guard `/events`. Whatever tells more than these belongs behind it, too.
 *
 * `/health` answers with 200 where the node serves, and 503 where it serves nobody: for what
 * decides whom to send clients to. What is wrong with a node that serves all the same is in its
 * text. A witness serves nobody, however well it is.
 *
 * `/readyz` and `/livez` are for orchestrators, and do not require a leader: an ordered start would
 * deadlock, and a restart does not restore a quorum. A node is ready if it accepts connections, is
 * not stuck, and has its cluster's data (node/status/catch_up.ts). A node that waits for a first
 * bootstrap is ready, because there is no data yet. A node is alive from before it reads its disk
 * until it has stopped, also while it repairs its data directory.
 *
 * @module
 */
import { alarmMessages } from "../client/administration/cluster_alarms.ts";
import {
  isWitnessNote,
  viewWitness,
  witnessFields,
  witnessReasons,
} from "../client/administration/witness_view.ts";
import { heardLeader } from "../client/connections/heard_leader.ts";
import { type HttpAnswer, JSON_TYPE, TEXT_TYPE } from "../gateways/http/calls.ts";
import { MetricsPage } from "../gateways/metrics_page.ts";
import type { NodeReadings } from "../observability/node_readings.ts";
import type { ProcessUsage } from "../runtime/process.ts";
import type { Address, JsonObject, NodeId } from "../types.ts";
import type { ToldEvent } from "../wire/messages/client_messages.ts";
import {
  isOfWitness,
  isStuckAlarm,
  lagOf,
  type StatusMember,
} from "../wire/messages/node_status.ts";
import { PageGuard } from "./page_guard.ts";
import type { PageRequest } from "./page_server.ts";

/** How a node is, in the words of `raft health`. */
export interface NodeHealth {
  readonly status: "healthy" | "degraded" | "no_quorum" | "unknown";
  readonly reasons: readonly string[];
  /** Whether it serves. */
  readonly serves: boolean;
}

/** What the pages are made of. */
export interface NodePagesOptions {
  /** Keeps the pages that are not for everybody; nobody sees them unless given. */
  readonly guard?: PageGuard;
  /** What the node remembers; nothing unless given. */
  readonly events?: () => Promise<readonly ToldEvent[]>;
  /** Null while the node starts. */
  readonly readings: () => NodeReadings | null;
  /** What it waits for before that; nothing unless given. */
  readonly waiting?: () => string | null;
  /** True while it waits for a first bootstrap or a restore, and knows no existing cluster. */
  readonly isNewcomer?: () => boolean;
  /** Whether the node has stopped; never unless given. */
  readonly hasStopped?: () => boolean;
  /** Null where nobody can tell. */
  readonly usage: () => ProcessUsage | null;
}

const NOBODY: PageRequest = { authorization: "" };

/** What is said of a node before it is there. */
export const STARTING = "the node is starting: it reads what it has on disk";

const WITNESS = "this is the witness: it serves no clients";

export class NodePages {
  readonly #options: NodePagesOptions;
  readonly #guard: PageGuard;
  readonly #metrics: MetricsPage;

  /** Reads nothing before it is asked. */
  constructor(options: NodePagesOptions) {
    this.#options = options;
    this.#guard = options.guard ?? new PageGuard(null);
    this.#metrics = new MetricsPage(options);
  }

  /** The page at `path`. */
  async answer(path: string, request: PageRequest = NOBODY): Promise<HttpAnswer> {
    switch (path) {
      case "/metrics":
        return await this.#metricsPage();
      case "/health":
        return this.#healthPage();
      case "/readyz":
        return this.#probePage(this.#unready);
      case "/livez":
        return this.#probePage(null);
      case "/status":
        return this.#statusPage();
      case "/events":
        return await this.#guard.refusal(request) ?? await this.#eventsPage();
      default:
        return {
          status: 404,
          contentType: TEXT_TYPE,
          body: "There is / (the cluster, in a browser), /learn, /metrics (Prometheus), /health, " +
            "/status and /live (JSON); /readyz and /livez (probes); with a token /events\n",
        };
    }
  }

  get #starting(): string {
    return this.#options.waiting?.() ?? STARTING;
  }

  get #unready(): string | null {
    const readings = this.#options.readings();
    if (readings === null) return this.#options.isNewcomer?.() ? null : this.#starting;
    if (readings.lacksData) return "the node has not caught up with its cluster yet";
    return readings.raft?.isStuck ? "the node is stuck at an entry: see /health" : null;
  }

  async #metricsPage(): Promise<HttpAnswer> {
    const readings = this.#options.readings();
    if (readings === null) {
      return { status: 503, contentType: TEXT_TYPE, body: `${this.#starting}\n` };
    }
    return await this.#metrics.answer(readings);
  }

  #healthPage(): HttpAnswer {
    const readings = this.#options.readings();
    const { serves, ...health }: NodeHealth = readings === null
      ? { status: "unknown", reasons: [this.#starting], serves: false }
      : judgeNode(readings);
    return json(serves ? 200 : 503, health);
  }

  #probePage(objection: string | null): HttpAnswer {
    const reason = this.#options.hasStopped?.() === true ? "the node has stopped" : objection;
    const body = `${reason ?? "ok"}\n`;
    return { status: reason === null ? 200 : 503, contentType: TEXT_TYPE, body };
  }

  /** The last events, each with what belongs to it. */
  async #eventsPage(): Promise<HttpAnswer> {
    const events = await this.#options.events?.() ?? [];
    return json(200, {
      events: events.map(({ number, ageMs, name, message, details }) => {
        return { ...JSON.parse(details), number, ageMs, event: name, message };
      }),
    });
  }

  #statusPage(): HttpAnswer {
    const readings = this.#options.readings();
    return readings === null
      ? json(503, { error: this.#starting })
      : json(200, statusDocument(readings.status));
  }
}

function json(status: number, document: unknown): HttpAnswer {
  return { status, contentType: JSON_TYPE, body: `${JSON.stringify(document)}\n` };
}

/** How a node is, as far as it can say alone. */
function judgeNode({ status, raft }: NodeReadings): NodeHealth {
  const notes = status.notes.filter((note) => !isWitnessNote(note));
  const reasons = [...witnessReasons(viewWitness([status])), ...alarmMessages([status]), ...notes];
  if (raft === null) return { status: "no_quorum", reasons, serves: false };
  if (heardLeader(status) === 0) {
    return { status: "no_quorum", reasons: ["no leader is known", ...reasons], serves: false };
  }
  if (raft.isRestoring) reasons.unshift("a snapshot of the leader replaces the state");
  const health = reasons.length === 0 ? "healthy" : "degraded";
  if (isOfWitness(status)) return { status: health, reasons: [...reasons, WITNESS], serves: false };
  return { status: health, reasons, serves: !raft.deviates && !raft.isStuck && !raft.isRestoring };
}

/** The status of one node in the form of `raft status -o json`, which asks all of them. */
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
  };
}

/** A server that follows does not know whether the witness is called. */
function witnessDocument(status: NodeReadings["status"]): JsonObject | null {
  const view = viewWitness([status]);
  const isKnown = view?.state !== "at_rest" || status.role === "leader" || isOfWitness(status);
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
  readonly witness?: true;
  readonly spare?: true;
}

/** Of the others a node knows what its connection and, at a leader, their answers say. */
function memberDocument(
  status: NodeReadings["status"],
  { id, address, voter, reachable, matchIndex, version }: StatusMember,
): MemberDocument {
  const { nodeId, role, leaderId, lastIndex, snapshotIndex, promotions, witness, spares } = status;
  const isSelf = id === nodeId;
  const isLed = role === "leader";
  const match = isSelf ? lastIndex : isLed ? matchIndex : null;
  return {
    id,
    address,
    role: isSelf ? role : id === leaderId ? "leader" : "unknown",
    voter,
    reachable,
    matchIndex: match,
    lag: isLed && match !== null ? lagOf({ lastIndex, witness }, { id, matchIndex: match }) : null,
    version,
    promotion: promotions.includes(id),
    snapshotIndex: isSelf && id !== witness?.id ? snapshotIndex : null,
    applyLag: isSelf && isLed && id !== witness?.id
      ? Math.max(0, status.commitIndex - status.appliedIndex)
      : null,
    ...(id === witness?.id && { witness: true }),
    ...(spares?.includes(id) && { spare: true }),
  };
}
