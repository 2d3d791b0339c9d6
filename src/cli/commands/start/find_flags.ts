/**
 * The flags of `raft start` by which a node finds the others: which fit together, and what they
 * mean to the autopilot.
 *
 * @module
 */
import type { Finding } from "../../../autopilot/autopilot_options.ts";
import {
  discoverBy,
  type DiscoveryOptions,
  isFile,
  parseEntries,
} from "../../../autopilot/discovery.ts";
import { parseAddress } from "../../../config/address.ts";
import type { SettingValues } from "../../../config/settings.ts";
import type { startSettings } from "../../../config/start_settings.ts";
import { formatDuration } from "../../../config/units.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { REPLACE_AFTER_MS_DEFAULT } from "../../../limits.ts";

type Values = SettingValues<(typeof startSettings)["shape"]>;

/** Less is no death, but an election that takes long. */
const ELECTION_TIMEOUTS_OF_SILENCE_MIN = 3;

/** Refuses those that do not fit together. */
export function checkFindFlags(values: Values): void {
  const { find, expect, voters, replaceAfterMs, electionTimeoutMs, learner, witness } = values;
  if (voters === undefined && replaceAfterMs !== REPLACE_AFTER_MS_DEFAULT) {
    throw refusal("--replace-after without --voters", "say how many there are to be: --voters 3");
  }
  if (find === undefined) {
    if (expect === undefined && voters === undefined) return;
    const flag = voters === undefined ? "--expect" : "--voters";
    throw refusal(
      `${flag} without --find`,
      "say where the nodes are, in place of --id: --find NAME",
    );
  }
  if (values.id !== undefined) {
    throw refusal(
      "--id with --find: the cluster gives ids",
      `leave --id out; a node that has one keeps it: --data ${
        values.data ?? `raft-data/${values.id}`
      }`,
    );
  }
  const other = values.bootstrap
    ? "--bootstrap"
    : values.peers
    ? "--peers"
    : values.join && "--join";
  if (other) throw refusal(`${other} with --find`, `leave ${other} out: --find founds or joins`);
  if (expect === undefined && voters === undefined && !learner && !witness) {
    throw refusal("--find without --expect", "say how many nodes found the cluster: --expect 3");
  }
  if (expect !== undefined && voters !== undefined && expect > voters) {
    throw refusal(
      `--expect ${expect} with --voters ${voters}: each founder is a voter, and stays one`,
      `leave --expect out: ${voters} found the cluster, and the others are spares`,
    );
  }
  if (
    voters !== undefined && replaceAfterMs < ELECTION_TIMEOUTS_OF_SILENCE_MIN * electionTimeoutMs
  ) {
    throw refusal(
      `--replace-after ${formatDuration(replaceAfterMs)} with --election-timeout ${
        formatDuration(electionTimeoutMs)
      }`,
      `want at least ${ELECTION_TIMEOUTS_OF_SILENCE_MIN} election timeouts in it`,
    );
  }
  const port = values.listen === undefined ? 1 : parseAddress(values.listen).port;
  if (port === 0) throw refusal("port 0 with --find", "the others have to know it: name a port");
  if (!isFile(find)) parseEntries(find, port);
}

/** How the node finds its cluster; the flags were checked. */
export function findingOf(
  values: Values,
  options: Omit<DiscoveryOptions, "advertise">,
): Finding {
  const { find, advertise, expect, voters, replaceAfterMs, learner, witness } = values;
  return {
    discovery: discoverBy(find!, { ...options, advertise }),
    expect: expect ?? voters ?? 1,
    voters: voters ?? expect ?? 1,
    replaceAfterMs: voters === undefined ? null : replaceAfterMs,
    joinsAs: witness ? "addWitness" : learner ? "addLearner" : "addSpare",
  };
}

function refusal(what: string, fix: string): UsageError {
  return new UsageError(`Cannot use ${what}`, { fix: [fix] });
}
