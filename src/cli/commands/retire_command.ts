/**
 * `raft recover retire`: resolves a split brain by permanently stopping one of the two clusters.
 *
 * @module
 */
import {
  findMembersToRetire,
  mayReplacedFormQuorum,
  type RetiredMember,
  retireMembers,
  type SideMember,
} from "../../client/administration/retire_cluster.ts";
import { securedRuntime } from "../../client/connections/secured_runtime.ts";
import { optional, settings, text } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { DeniedError, RaftError, RefusedError } from "../../base/errors.ts";
import { describeLastActivity } from "../../client/administration/fork_advice.ts";
import { declareCommand } from "../command.ts";
import { ExitCode } from "../errors/exit_codes.ts";
import { commandHint } from "../line/suggested_command.ts";

function describeOtherCluster(member: SideMember | RetiredMember): string {
  const { id, address, otherClusterId, isReplaced } = member;
  return isReplaced
    ? `node ${id} at ${address} keeps running: it now belongs to the successor ${otherClusterId}`
    : `node ${id} was NOT found: ${address} now belongs to cluster ${otherClusterId}`;
}

function describeMember(member: SideMember): string {
  const { id, address, status, otherClusterId } = member;
  if (otherClusterId !== undefined) return describeOtherCluster(member);
  if (status instanceof RaftError) return `node ${id} at ${address}: ${status.message}`;
  return `node ${id} at ${address} would stop; ${describeLastActivity("write", status.lastWrite)}`;
}

function describeResult(member: RetiredMember): string {
  const { id, address, error, backupFailure, otherClusterId } = member;
  if (otherClusterId !== undefined) return describeOtherCluster(member);
  if (error !== null) return `node ${id} at ${address} is NOT retired: ${error.message}`;
  const backups = backupFailure && ", but --restore latest may still use its cluster's backups: " +
      `${backupFailure}`;
  return `node ${id} at ${address} is retired${backups}`;
}

/** Never advises stopping a node of another cluster, which may be the only server in production. */
function adviceFor(
  left: readonly RetiredMember[],
  commandAt: (endpoints: string[]) => string,
): string[] {
  const failed = left.filter(({ otherClusterId }) => otherClusterId === undefined);
  const notes = left.filter((member) => !failed.includes(member)).map(({ id, address }) =>
    `keep the node at ${address} running; if the old data directory of node ${id} runs at ` +
    `another address, retire it there: ${commandAt(["HOST:PORT"])}`
  );
  if (failed.length === 0) return notes;
  return [
    ...notes,
    "stop a node manually only if it still belongs to this cluster, or retry when it is " +
    `reachable: ${commandAt(failed.map(({ address }) => address))}`,
  ];
}

export const recoverRetire = declareCommand({
  name: "recover retire",
  summary: "Permanently stop one of two clusters with the same name",
  description: "Retires every node of this cluster id that is found through --endpoints. Each " +
    "node excludes its cluster's backups from --restore latest, and exits with code 8. No file " +
    "is deleted.\n\n" +
    "Warning: writes that only the retired cluster has are not copied to the remaining " +
    "cluster.\n\n" +
    "The command needs the operator role, but no quorum. Without --confirm it only lists the " +
    "nodes (exit 10). If a member may still be running, it is listed and the exit code is 5.",
  examples: {
    "raft recover retire 54e1aad9614fe6f99083e4275128ec3b -e 10.0.0.4:7238":
      "list the nodes that would be stopped, and change nothing",
    "raft recover retire 54e1aad9614fe6f99083e4275128ec3b -e 10.0.0.4:7238 --confirm shop":
      "stop those nodes permanently; shop is the cluster's name",
  },
  canRunInShell: false,
  arguments: settings({
    clusterId: text({ placeholder: "CLUSTER_ID", summary: "The id of the cluster to retire" }),
  }),
  options: settings({
    confirm: optional(text({
      placeholder: "CLUSTER",
      summary: "The id or name of the cluster to retire",
    })),
  }),
  async run(context, { arguments: { clusterId }, options: { confirm } }) {
    if (!/^[0-9a-f]{32}$/.test(clusterId)) {
      throw new UsageError(`Cannot retire "${clusterId}": expected an id of 32 hex digits`, {
        fix: [
          "two clusters can have the same name, so the id is required; to see the ids: raft status",
        ],
      });
    }
    const { endpoints, clusterName = "", tls } = context.connection;
    const runtime = securedRuntime(await context.runtime(), tls);
    const target = { clusterId, clusterName, timeoutMs: context.globals.timeoutMs };
    const members = await findMembersToRetire(runtime, { ...target, endpoints });
    const isConfirmed = confirm === clusterId ||
      members.some(({ status }) =>
        !(status instanceof RaftError) && confirm !== "" && confirm === status.clusterName
      );
    const confirmed = [`recover retire ${clusterId} --confirm ${clusterId}`];
    if (!isConfirmed) {
      throw new RefusedError(
        `Cannot retire cluster ${clusterId} without confirmation: pass its id or its name to ` +
          "--confirm",
        [...members.map(describeMember), "writes that only this cluster has would be lost"],
        { fix: [commandHint(context, confirmed, { endpoints })] },
      );
    }
    const results = await retireMembers(runtime, { ...target, members });
    const own = results.filter(({ otherClusterId }) => otherClusterId === undefined);
    const denied = own.find(({ error }) => error instanceof DeniedError);
    if (denied !== undefined && own.every(({ error }) => error !== null)) throw denied.error;
    const countsReplaced = mayReplacedFormQuorum(members);
    const left = results.filter(({ error, isReplaced }) =>
      isReplaced ? countsReplaced : error !== null
    );
    return {
      document: {
        clusterId,
        members: results.map(({ id, address, error, backupFailure, ...occupant }) => ({
          id,
          address,
          retired: error === null,
          error: error?.message ?? null,
          backupError: backupFailure || null,
          successorId: occupant.isReplaced ? occupant.otherClusterId! : null,
        })),
      },
      text: results.map(describeResult),
      notes: adviceFor(left, (endpoints) => commandHint(context, confirmed, { endpoints })),
      exit: left.length === 0 ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});
