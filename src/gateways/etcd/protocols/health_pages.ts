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
import type { HttpAnswer } from "../../http/calls.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { administrationOf } from "../cluster/node_administration.ts";
import { etcdError } from "../etcd_error.ts";
import { alarmsOf } from "../services/maintenance_service.ts";

const TEXT_TYPE = "text/plain; charset=utf-8";

interface Asked {
  readonly client: EtcdClient;
}

/**
 * A node is healthy as long as it can read what the cluster has agreed on, and has no alarm. With
 * `?serializable=true` it is enough that it works. Who would start anew what is not healthy leaves
 * out the alarm of a full disk: `?exclude=NOSPACE`.
 */
export async function healthPage({ client }: Asked, query: string): Promise<HttpAnswer> {
  const asked = new URLSearchParams(query);
  const isOwn = asked.get("serializable") === "true";
  const isHealthy = (isOwn || client.node.leader !== null) &&
    !hasAlarm(client, { excluded: asked.getAll("exclude") }) &&
    (isOwn ? isSound(client) : await failureOf(catchUp(client)) === null);
  const body = JSON.stringify({ health: String(isHealthy) });
  return { status: isHealthy ? 200 : 503, contentType: TEXT_TYPE, body };
}

/** `/livez`: whether this node works, and has no state that is wrong. */
export function livenessPage({ client }: Asked): Promise<HttpAnswer> {
  return Promise.resolve(answer(isSound(client) ? null : etcdError("corrupt").message));
}

/** `/readyz`: whether it can also read what the cluster has agreed on. */
export async function readinessPage({ client }: Asked): Promise<HttpAnswer> {
  if (hasAlarm(client, { excluded: ["NOSPACE"] })) return answer(etcdError("corrupt").message);
  // A read would wait for one for seconds, longer than probes do.
  if (client.node.leader === null) return answer(etcdError("noLeader").message);
  return answer(await failureOf(catchUp(client)));
}

function isSound(client: EtcdClient): boolean {
  return administrationOf(client).readings().raft?.deviates !== true;
}

function hasAlarm(
  client: EtcdClient,
  { excluded }: { readonly excluded: readonly string[] },
): boolean {
  return alarmsOf(administrationOf(client).readings()).some(({ alarm }) =>
    !excluded.includes(alarm)
  );
}

function failureOf(read: Promise<void>): Promise<string | null> {
  return read.then(() => null, (error: Error) => error.message);
}

function answer(failure: string | null): HttpAnswer {
  const status = failure === null ? 200 : 503;
  return { status, contentType: TEXT_TYPE, body: `${failure ?? "ok"}\n` };
}
