/**
 * The flag `--at` of `raft backup restore` and the exports, for point-in-time recovery. The
 * _archive_ is a copy of the Raft log beside the backups. The flag selects how far it is replayed.
 *
 * @module
 */
import { optional, text } from "../../flags/settings.ts";

export const atSetting = optional(text({
  placeholder: "TIME|INDEX|latest",
  summary: "Apply the archive up to an ISO 8601 time with a zone, an age such as 10m, a log " +
    "index, or its end",
  defaultNote: "latest, but none with --file",
}));
