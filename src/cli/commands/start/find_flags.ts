/** Validates the discovery flags of `raft start`, and converts them to options of `Raft.start`. */
import { isFilePath, parseEntries } from "../../../server/autopilot/discovery.ts";
import type { DiscoveryOptions } from "../../../server/library/start_options.ts";
import { parseAddress } from "../../../base/text/parse_address.ts";
import type { SettingValues } from "../../flags/settings.ts";
import type { startSettings } from "../../flags/start_settings.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { REPLACE_AFTER_ELECTIONS_MIN, REPLACE_AFTER_MS_DEFAULT } from "../../../base/limits.ts";
import { type DiscoveryConflict, findDiscoveryConflict } from "../../../base/setting_rules.ts";

type Values = SettingValues<(typeof startSettings)["shape"]>;

export function checkFindFlags(values: Values): void {
  const { find, expect, voters, replaceAfterMs } = values;
  const chosenMs = replaceAfterMs === REPLACE_AFTER_MS_DEFAULT ? undefined : replaceAfterMs;
  const conflict = findDiscoveryConflict({ ...values, replaceAfterMs: chosenMs });
  if (conflict === "replaceAfterWithoutVoters") throw discoveryError(conflict, values);
  if (find === undefined) {
    if (expect === undefined && voters === undefined) return;
    const flag = voters === undefined ? "--expect" : "--voters";
    throw flagConflictError(
      `${flag} without --find`,
      "enable discovery instead of using --id: --find NAME",
    );
  }
  if (values.id !== undefined) {
    throw flagConflictError(
      "--id with --find: the cluster assigns node ids",
      "omit --id; an existing node keeps its id if you pass its data directory: --data " +
        `${values.data ?? `raft-data/${values.id}`}`,
    );
  }
  const other = values.bootstrap
    ? "--bootstrap"
    : values.peers
    ? "--peers"
    : values.join && "--join";
  if (other) {
    throw flagConflictError(
      `${other} with --find`,
      `omit ${other}: --find bootstraps or joins the cluster automatically`,
    );
  }
  if (conflict !== null) throw discoveryError(conflict, values);
  const port = values.listen === undefined ? 1 : parseAddress(values.listen).port;
  if (port === 0) {
    throw flagConflictError(
      "port 0 with --find",
      "use a fixed port in --listen, because discovery needs to know it",
    );
  }
  if (!isFilePath(find)) parseEntries(find, port);
}

function discoveryError(conflict: DiscoveryConflict, values: Values): UsageError {
  const { expect, voters, replaceAfterMs, electionTimeoutMs } = values;
  switch (conflict) {
    case "replaceAfterWithoutVoters":
      return flagConflictError(
        "--replace-after without --voters",
        "set the target number of voters: --voters 3",
      );
    case "sizeUnknown":
      return flagConflictError(
        "--find without --expect",
        "set the number of initial members: --expect 3",
      );
    case "expectZeroWithoutVoters":
      return flagConflictError(
        "--expect 0 without --voters",
        "set the same number of voters as on the other nodes: --voters 3",
      );
    case "expectAboveVoters":
      return flagConflictError(
        `--expect ${expect} with --voters ${voters}: every initial member stays a voter, so ` +
          "--expect cannot exceed --voters",
        `omit --expect: ${voters} nodes then bootstrap the cluster, and the others become spares ` +
          "(standby nodes)",
      );
    case "replaceAfterTooShort":
      return flagConflictError(
        `--replace-after ${formatDuration(replaceAfterMs)} with --election-timeout ` +
          formatDuration(electionTimeoutMs),
        `set --replace-after to at least ${REPLACE_AFTER_ELECTIONS_MIN} times --election-timeout`,
      );
  }
}

/** Converts the flags to discovery options. They must have passed {@link checkFindFlags}. */
export function discoveryOptions(values: Values): DiscoveryOptions {
  const { find, expect, voters, replaceAfterMs, learner, restoreAfterMs } = values;
  return {
    find: find!,
    expect,
    voters,
    learner,
    restoreAfterMs,
    ...(voters !== undefined && { replaceAfterMs }),
  };
}

export function flagConflictError(what: string, fix: string): UsageError {
  return new UsageError(`Cannot use ${what}`, { fix: [fix] });
}
