/**
 * The flag `--at` of `raft backup restore` and the exports, for point-in-time recovery. The
 * _archive_ is a copy of the Raft log beside the backups. The flag selects how far it is replayed.
 *
 * @module
 */
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import { optional, text } from "../../../../core/config/settings.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { parseTarget, type Target, TARGET_FORMS } from "../../../../server/backup/replay_plan.ts";

export const atSetting = optional(text({
  placeholder: "TIME|INDEX|latest",
  summary: "Apply the archive up to an ISO 8601 time with a zone, an age such as 10m, a log " +
    "index, or its end",
  defaultNote: "latest, but none with --file",
}));

export function parseAt(at: string, { clock }: Runtime): Target {
  const target = parseTarget(at, clock.wallMs());
  if (target !== null) return target;
  throw new UsageError(`Invalid --at "${at}": expected ${TARGET_FORMS}`, {
    fix: ["write a time as 2030-01-31T14:02:59Z or 2030-01-31T15:02:59+01:00"],
  });
}
