/**
 * etcd's health endpoints: `/livez`, `/readyz` and `/health`.
 *
 * The liveness check examines only the local node. It passes even if the node is waiting for its
 * peers or is far behind, because a restart would not help such a node.
 *
 * @module
 */
import { type HttpResponse, TEXT_TYPE } from "../../http/calls.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { requireAdministration } from "../cluster/node_administration.ts";
import { etcdError } from "../etcd_error.ts";
import { alarmsOf } from "../services/maintenance_service.ts";

interface PageContext {
  readonly client: EtcdClient;
}

type HealthPage = (params: PageContext, query: string) => Promise<HttpResponse>;

/** Returns the reason why the check fails, or null if it passes. */
type Check = (client: EtcdClient) => string | null | Promise<string | null>;
type NamedCheck = readonly [name: string, check: Check];

const LIVENESS: readonly NamedCheck[] = [["serializable_read", checkDivergence]];

const READINESS: readonly NamedCheck[] = [
  ["data_corruption", checkCorruption],
  ...LIVENESS,
  ["linearizable_read", checkRead],
  ["non_learner", checkVoter],
];

export const HEALTH_PAGES: readonly (readonly [string, HealthPage])[] = [
  ["/health", healthPage],
  ...checkEndpoints("/livez", LIVENESS),
  ...checkEndpoints("/readyz", READINESS),
];

/**
 * A node is healthy if it can serve a linearizable read and has no alarm. With
 * `?serializable=true`, a local check replaces the read. Probes that restart nodes should pass
 * `?exclude=NOSPACE`.
 */
async function healthPage({ client }: PageContext, query: string): Promise<HttpResponse> {
  const reason = await healthError(client, new URLSearchParams(query));
  const body = JSON.stringify({ health: String(reason === ""), reason });
  return { status: reason === "" ? 200 : 503, contentType: TEXT_TYPE, body };
}

/** Returns the same text as etcd, or an empty string if the node is healthy. */
async function healthError(client: EtcdClient, params: URLSearchParams): Promise<string> {
  const alarm = activeAlarmNames(client).find((name) => !params.getAll("exclude").includes(name));
  if (alarm !== undefined) return `ALARM ${alarm}`;
  const isLocal = params.get("serializable") === "true";
  if (!isLocal && client.node.leader === null) return "RAFT NO LEADER";
  const failure = isLocal ? checkDivergence(client) : await checkRead(client);
  return failure === null ? "" : `RANGE ERROR:${failure}`;
}

/** Returns the endpoint `path` for all checks, and an endpoint `path/NAME` for each check. */
function checkEndpoints(
  path: string,
  checks: readonly NamedCheck[],
): (readonly [string, HealthPage])[] {
  const all: HealthPage = ({ client }, query) => {
    const excluded = new URLSearchParams(query).getAll("exclude");
    // Unlike in etcd, a learner is ready, because it serves all calls.
    if (checkVoter(client) !== null) excluded.push("non_learner");
    return checksPage(checks.filter(([name]) => !excluded.includes(name)), { client, query });
  };
  const single = (check: NamedCheck): HealthPage => ({ client }, query) =>
    checksPage([check], { client, query });
  return [[path, all], ...checks.map((check) => [`${path}/${check[0]}`, single(check)] as const)];
}

async function checksPage(
  checks: readonly NamedCheck[],
  { client, query }: PageContext & { readonly query: string },
): Promise<HttpResponse> {
  const failures = await Promise.all(checks.map(([, check]) => check(client)));
  const lines = checks.map(([name], index) =>
    failures[index] === null ? `[+]${name} ok\n` : `[-]${name} failed: ${failures[index]}\n`
  ).join("");
  if (failures.some((failure) => failure !== null)) {
    return { status: 503, contentType: TEXT_TYPE, body: lines };
  }
  const isVerbose = new URLSearchParams(query).has("verbose");
  return { status: 200, contentType: TEXT_TYPE, body: `${isVerbose ? lines : ""}ok\n` };
}

function checkDivergence(client: EtcdClient): string | null {
  const deviates = requireAdministration(client).readings().raft?.deviates === true;
  return deviates ? etcdError("corrupt").message : null;
}

function checkCorruption(client: EtcdClient): string | null {
  return activeAlarmNames(client).includes("CORRUPT") ? "alarm activated: CORRUPT" : null;
}

async function checkRead(client: EtcdClient): Promise<string | null> {
  // A read would wait for a leader for longer than a probe's timeout.
  if (client.node.leader === null) return etcdError("noLeader").message;
  return await catchUp(client).then(() => null, (error: Error) => error.message);
}

function checkVoter(client: EtcdClient): string | null {
  const { role } = requireAdministration(client).readings().status;
  return role === "learner" ? "this node is a learner" : null;
}

function activeAlarmNames(client: EtcdClient): readonly string[] {
  return alarmsOf(requireAdministration(client).readings()).map(({ alarm }) => alarm);
}
