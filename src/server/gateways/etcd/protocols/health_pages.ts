/**
 * The pages by which probes judge an etcd: whether it is to be started anew, and whether clients
 * are to be sent there.
 *
 * The first asks for this node alone, and is answered at once, also by one that waits for the
 * others since its start, or has a long way to catch up. Such nodes would else be ended again and
 * again, which helps nobody.
 *
 * @module
 */
import { type HttpAnswer, TEXT_TYPE } from "../../http/calls.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { administrationOf } from "../cluster/node_administration.ts";
import { etcdError } from "../etcd_error.ts";
import { alarmsOf } from "../services/maintenance_service.ts";

interface Asked {
  readonly client: EtcdClient;
}

type HealthPage = (asked: Asked, query: string) => Promise<HttpAnswer>;

/** Says why it fails; null where it passes. */
type Check = (client: EtcdClient) => string | null | Promise<string | null>;
type NamedCheck = readonly [name: string, check: Check];

/** `/livez`: whether this node works, and has no state that is wrong. */
const LIVENESS: readonly NamedCheck[] = [["serializable_read", checkState]];

/** `/readyz`: whether it can also read what the cluster has agreed on. */
const READINESS: readonly NamedCheck[] = [
  ["data_corruption", checkCorruption],
  ...LIVENESS,
  ["linearizable_read", checkRead],
  ["non_learner", checkVoter],
];

/** The pages, by their paths. */
export const HEALTH_PAGES: readonly (readonly [string, HealthPage])[] = [
  ["/health", healthPage],
  ...pagesOf("/livez", LIVENESS),
  ...pagesOf("/readyz", READINESS),
];

/**
 * A node is healthy as long as it can read what the cluster has agreed on, and has no alarm. With
 * `?serializable=true` it is enough that it works. Who would start anew what is not healthy leaves
 * out the alarm of a full disk: `?exclude=NOSPACE`.
 */
async function healthPage({ client }: Asked, query: string): Promise<HttpAnswer> {
  const reason = await illnessOf(client, new URLSearchParams(query));
  const body = JSON.stringify({ health: String(reason === ""), reason });
  return { status: reason === "" ? 200 : 503, contentType: TEXT_TYPE, body };
}

/** In etcd's words; empty for none. */
async function illnessOf(client: EtcdClient, asked: URLSearchParams): Promise<string> {
  const alarm = alarmsAt(client).find((name) => !asked.getAll("exclude").includes(name));
  if (alarm !== undefined) return `ALARM ${alarm}`;
  const isOwn = asked.get("serializable") === "true";
  if (!isOwn && client.node.leader === null) return "RAFT NO LEADER";
  const failure = isOwn ? checkState(client) : await checkRead(client);
  return failure === null ? "" : `RANGE ERROR:${failure}`;
}

/** The page of all checks but those that `?exclude=NAME` names, and one below it for each. */
function pagesOf(path: string, checks: readonly NamedCheck[]): (readonly [string, HealthPage])[] {
  const all: HealthPage = ({ client }, query) => {
    const excluded = new URLSearchParams(query).getAll("exclude");
    // A learner of etcd refuses most calls; here it answers all, so clients may be sent there.
    if (checkVoter(client) !== null) excluded.push("non_learner");
    return checksPage(checks.filter(([name]) => !excluded.includes(name)), { client, query });
  };
  const alone = (check: NamedCheck): HealthPage => ({ client }, query) =>
    checksPage([check], { client, query });
  return [[path, all], ...checks.map((check) => [`${path}/${check[0]}`, alone(check)] as const)];
}

/** It has a line for each check where one fails, and with `?verbose`. */
async function checksPage(
  checks: readonly NamedCheck[],
  { client, query }: Asked & { readonly query: string },
): Promise<HttpAnswer> {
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

function checkState(client: EtcdClient): string | null {
  const deviates = administrationOf(client).readings().raft?.deviates === true;
  return deviates ? etcdError("corrupt").message : null;
}

function checkCorruption(client: EtcdClient): string | null {
  return alarmsAt(client).includes("CORRUPT") ? "alarm activated: CORRUPT" : null;
}

async function checkRead(client: EtcdClient): Promise<string | null> {
  // A read would wait for one for seconds, longer than probes do.
  if (client.node.leader === null) return etcdError("noLeader").message;
  return await catchUp(client).then(() => null, (error: Error) => error.message);
}

function checkVoter(client: EtcdClient): string | null {
  const { role } = administrationOf(client).readings().status;
  return role === "learner" ? "this node is a learner" : null;
}

function alarmsAt(client: EtcdClient): readonly string[] {
  return alarmsOf(administrationOf(client).readings()).map(({ alarm }) => alarm);
}
