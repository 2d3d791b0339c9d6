/**
 * Compares the backup settings of the servers. Only the leader writes backups, so they stop if a
 * server without these settings is elected.
 *
 * @module
 */
import { formatNodeIds } from "../../../../base/counted.ts";
import { USE_SAME_ARCHIVE } from "../../../../client/health/health_advice.ts";
import type { NodeStatus } from "../../../../core/wire/messages/node_status.ts";
import { type CheckResult, warning } from "../checks/check.ts";

/** Returns no result if the servers agree. */
export function checkBackupSettings(statuses: readonly NodeStatus[]): CheckResult[] {
  // A witness omits `archive`, and so does a release before 0.7.0.
  const servers = statuses.filter(({ archive }) => archive !== undefined);
  const withBackups = servers.filter(({ backup }) => backup !== undefined);
  return [
    ...warnIfOnlySome("backups", servers, withBackups),
    // A server without backups has no archive either, and is already reported.
    ...warnIfOnlySome("archive", withBackups, withBackups.filter((one) => one.archive!.enabled)),
  ];
}

function warnIfOnlySome(
  feature: "backups" | "archive",
  servers: readonly NodeStatus[],
  configured: readonly NodeStatus[],
): CheckResult[] {
  const others = servers.filter((server) => !configured.includes(server));
  if (configured.length === 0 || others.length === 0) return [];
  const names = (list: readonly NodeStatus[]): string =>
    formatNodeIds(list.map(({ nodeId }) => nodeId));
  const message = `configured on ${names(configured)}, but not on ${names(others)}: the cluster ` +
    `writes no ${feature} while a server without the setting is the leader`;
  return [warning(feature, message, [USE_SAME_ARCHIVE.text])];
}
