/**
 * The flags of `raft start` about backups: which fit together.
 *
 * @module
 */
import type { SettingValues } from "../../../config/settings.ts";
import type { startSettings } from "../../../config/start_settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { BACKUP_EVERY_MS_DEFAULT } from "../../../limits.ts";
import { bucketOf } from "../backup/named_place.ts";

/** Refuses those that do not. */
export function checkBackupFlags(values: SettingValues<(typeof startSettings)["shape"]>): void {
  const { backup, backupEveryMs, backupKeep, restore } = values;
  if (backup !== undefined) return void bucketOf(backup, values);
  const flag = restore !== undefined
    ? "--restore"
    : backupKeep !== undefined
    ? "--backup-keep"
    : backupEveryMs !== BACKUP_EVERY_MS_DEFAULT && "--backup-every";
  if (flag === false) return;
  throw new UsageError(`Cannot use ${flag} without --backup`, {
    fix: ["say where the backups are: --backup DIR, or --backup s3://BUCKET/PREFIX"],
  });
}
