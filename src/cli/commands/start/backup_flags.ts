/**
 * Validates the backup flags of `raft start`, and converts them to options of `Raft.start`.
 *
 * @module
 */
import type { BackupOptions } from "../../../server/library/start_options.ts";
import { formatRetention } from "../../../base/text/retention_policy.ts";
import type { SettingValues } from "../../flags/settings.ts";
import type { startSettings } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { ARCHIVE_KEEP_MS_DEFAULT, BACKUP_EVERY_MS_DEFAULT } from "../../../base/limits.ts";
import { hasOwnDrillName } from "../../../base/setting_rules.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { shellWord } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import type { ResolvedField } from "../../settings/resolve_settings.ts";
import { refuseKeyInside } from "../backup/key_file.ts";
import { isBucket, resolveLocation } from "../backup/open_destination.ts";

type Values = SettingValues<(typeof startSettings)["shape"]>;

export function checkBackupFlags(values: Values): void {
  const { backup, backupEveryMs, backupKeep, restore, restoreFrom, cluster } = values;
  if (restoreFrom !== undefined && !hasOwnDrillName(cluster, restoreFrom)) {
    throw new UsageError("Cannot use --restore-from without a different name in --cluster", {
      why: [
        "a restore drill needs its own cluster name, so that it stays separate from the original " +
        "cluster",
      ],
      fix: [`name the drill: --cluster ${shellQuote(`${restoreFrom}-drill`)}`],
    });
  }
  if (backup !== undefined) return void isBucket(backup, values);
  const flag = restoreFrom !== undefined
    ? "--restore-from"
    : restore !== undefined
    ? "--restore"
    : backupKeep !== undefined
    ? "--backup-keep"
    : values.archiveKeepMs !== ARCHIVE_KEEP_MS_DEFAULT
    ? "--archive-keep"
    : values.archiveKeys
    ? "--archive-keys"
    : backupEveryMs !== BACKUP_EVERY_MS_DEFAULT && "--backup-every";
  if (flag === false) return;
  throw new UsageError(`Cannot use ${flag} without --backup`, {
    fix: ["set the backup destination: --backup DIR, or --backup s3://BUCKET/PREFIX"],
  });
}

export async function backupOptionsOf(
  context: CommandContext,
  values: Values,
  dataPath: string,
): Promise<BackupOptions | undefined> {
  if (values.backup === undefined) return undefined;
  await refuseKeyInside(context.host.files, values.backupKey, { path: dataPath, role: "data" });
  return {
    ...await resolveLocation(context, { pathOrUrl: values.backup, values }),
    everyMs: values.backupEveryMs,
    keep: values.backupKeep && formatRetention(values.backupKeep),
    archiveKeepMs: values.archiveKeepMs,
    archiveKeys: values.archiveKeys,
    restore: values.restore,
    allowNew: values.new,
    restoreAfterMs: values.restoreAfterMs,
    restoreFrom: values.restoreFrom,
  };
}

/** Returns the command line of this process without `--restore-after`, quoted for a shell. */
export function currentStartCommand(resolved: readonly ResolvedField[]): string {
  const words = resolved.flatMap(({ field: { flag }, raw, source }) => {
    if (source !== "flag" || flag === "restore-after") return [];
    if (typeof raw === "boolean") return raw ? [`--${flag}`] : [];
    return [`--${flag}`, shellWord(new TextEncoder().encode(String(raw)))];
  });
  return ["raft start", ...words].join(" ");
}
