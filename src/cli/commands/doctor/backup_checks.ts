/**
 * Compares the backup settings of the servers. Only the leader writes backups, so they stop if a
 * server without these settings is elected. It also reports backups that need much storage.
 *
 * @module
 */
import { formatNodeIds } from "../../../base/text/counted.ts";
import { USE_SAME_ARCHIVE } from "../../../client/health/health_advice.ts";
import { formatSize } from "../../../base/text/units.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";
import { type CheckResult, warning } from "../checks/check.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
const DAILY_BYTES_MAX = 10 * 2 ** 30;

/**
 * Returns warnings if only some servers write backups or an archive, or if backups that are never
 * deleted grow fast.
 */
export function checkBackupSettings(statuses: readonly NodeStatus[]): CheckResult[] {
  // A witness omits `archive`.
  const servers = statuses.filter(({ archive }) => archive !== undefined);
  const withBackups = servers.filter(({ backup }) => backup !== undefined);
  return [
    ...warnIfOnlySome("backups", servers, withBackups),
    // A server without backups has no archive either, and is already reported.
    ...warnIfOnlySome("archive", withBackups, withBackups.filter((one) => one.archive!.enabled)),
    ...warnIfGrowingFast(withBackups),
  ];
}

function warnIfGrowingFast(servers: readonly NodeStatus[]): CheckResult[] {
  const rates = servers.map(({ backup }) => (backup!.keptBytes ?? 0) * DAY_MS / backup!.everyMs);
  const dailyBytes = Math.round(Math.max(0, ...rates));
  if (dailyBytes <= DAILY_BYTES_MAX) return [];
  const message = `backups add up to ${formatSize(dailyBytes)} a day, and none is deleted`;
  return [warning("retention", message, [
    "set --backup-keep on every server",
    "if the archive covers the time between backups, also set --backup-every 24h",
  ])];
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
