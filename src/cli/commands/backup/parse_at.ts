/**
 * Converts the value of `--at` (at_setting.ts) to a point in the archive.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { UsageError } from "../../../base/usage_error.ts";
import {
  parseTarget,
  type Target,
  TARGET_FORMS,
} from "../../../server/backup/restore/replay_plan.ts";

export function parseAt(at: string, { clock }: Runtime): Target {
  const target = parseTarget(at, clock.wallMs());
  if (target !== null) return target;
  throw new UsageError(`Invalid --at "${at}": expected ${TARGET_FORMS}`, {
    fix: ["write a time as 2030-01-31T14:02:59Z or 2030-01-31T15:02:59+01:00"],
  });
}
