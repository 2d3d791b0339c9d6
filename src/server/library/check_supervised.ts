/**
 * Validates the options `discovery`, `selfRepair` and `backup`, before a node contacts its cluster
 * or writes a file.
 *
 * @module
 */
import { joinAddress, splitAtPort } from "../../base/address.ts";
import {
  checkNumber,
  checkObject,
  checkText,
  invalidArgument,
  reportUnknownOptions,
} from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import {
  BACKUP_EVERY_MS_MIN,
  INITIAL_VOTERS_MAX,
  REPLACE_AFTER_ELECTIONS_MIN,
  REPLACE_AFTER_MS_DEFAULT,
} from "../../base/limits.ts";
import { findDiscoveryConflict, hasOwnDrillName } from "../../base/setting_rules.ts";
import { knownOptions } from "../../client/known_options.ts";
import { isWildcard } from "../../base/text/parse_address.ts";
import { parseRetention } from "../../base/text/retention_policy.ts";
import { UsageError } from "../../base/usage_error.ts";
import { builtInParts } from "../../core/state_machine/store_adapter.ts";
import { isFilePath, parseEntries } from "../autopilot/discovery.ts";
import { NO_ARCHIVE_FIX } from "../backup/destination/backup_advice.ts";
import { checkWitnessOptions } from "../node/cluster/witness_node.ts";
import { OPENERS, resolveListen } from "../node/options/check_options.ts";
import { timingOf } from "../node/options/derived_options.ts";
import { extendsStore } from "../node/options/machine_kind.ts";
import type { NodeOptions, StartOptions } from "../node/options/node_options.ts";
import { checkBooleanOption } from "./check_lifecycle.ts";
import type {
  BackupOptions,
  DiscoveryOptions,
  DiscoveryStartOptions,
  FixedIdOptions,
} from "./start_options.ts";

export type SupervisedOptions = Partial<FixedIdOptions> & Partial<DiscoveryStartOptions>;

const DISCOVERY = knownOptions("discovery", {
  names: [
    "find",
    "voters",
    "expect",
    "replaceAfterMs",
    "learner",
    "restoreAfterMs",
  ] satisfies (keyof DiscoveryOptions)[],
});
const BACKUP = knownOptions("backup", {
  names: [
    "destination",
    "s3",
    "key",
    "everyMs",
    "keep",
    "archiveKeepMs",
    "archiveKeys",
    "restore",
    "allowNew",
    "restoreAfterMs",
    "restoreFrom",
  ] satisfies (keyof BackupOptions)[],
});

/**
 * Returns the options of the node, without a state machine. With discovery, the id and the
 * formation are placeholders.
 */
export function checkSupervisedOptions(options: SupervisedOptions): NodeOptions {
  const { discovery, selfRepair, backup, stateMachine, ...rest } = options;
  const node = discovery === undefined
    ? resolveListen(rest as StartOptions)
    : checkDiscovery(discovery, rest);
  if (backup !== undefined) checkBackup(backup, node);
  if (node.witness === true) checkWitnessOptions(node);
  const restarts = discovery !== undefined ? "discovery" : selfRepair && "selfRepair";
  if (restarts && stateMachine !== undefined && typeof stateMachine !== "function") {
    throw cannotUseError(
      `a state machine object with ${restarts}: the node may restart with an empty data ` +
        "directory, and then needs a new state machine",
      "pass a function, as in stateMachine: () => new MyMachine(), or a definition from " +
        "defineStateMachine",
    );
  }
  const replacesFiles = restarts || (backup?.restore && "backup.restore") ||
    (backup?.restoreFrom && "backup.restoreFrom");
  const opener = OPENERS.find((name) => options[name] !== undefined);
  if (replacesFiles && opener !== undefined) {
    throw cannotUseError(
      `${opener} with ${replacesFiles}: only the default files can be quarantined or restored`,
      `omit ${opener} or ${replacesFiles}`,
    );
  }
  return node;
}

function checkDiscovery(
  discovery: DiscoveryOptions,
  options: Partial<Omit<StartOptions, "stateMachine">>,
): NodeOptions {
  checkObject("discovery", discovery, 'an object such as { find: "raft.example", voters: 3 }');
  reportUnknownOptions(discovery, DISCOVERY);
  for (const name of ["nodeId", "formation"] as const) {
    if (options[name] === undefined) continue;
    throw cannotUseError(
      `${name} with discovery: the node finds its cluster, and the cluster assigns its id`,
      `omit ${name}; an existing node keeps the id that its data directory records`,
    );
  }
  const { listen, advertise } = options;
  const at = typeof listen === "string" ? splitAtPort(listen) : listen;
  if (!at?.port) {
    throw invalidArgument("listen", listen, "HOST:PORT with a fixed port, for discovery");
  }
  const placeholders = { nodeId: 1, formation: { kind: "existing" } } as const;
  const node = resolveListen({ ...options, ...placeholders } as StartOptions);
  if (typeof advertise === "string" && splitAtPort(advertise) && isWildcard(advertise)) {
    throw invalidArgument("advertise", advertise, "an address that other machines can connect to");
  }
  const source = discoverySource(discovery);
  if (!isFilePath(source)) parseOption("discovery.find", () => parseEntries(source, at.port));
  checkVoters(discovery, node);
  return node;
}

/** Returns `find` in the syntax of `--find`. */
export function discoverySource({ find }: DiscoveryOptions): string {
  if (typeof find === "string") return find;
  if (Array.isArray(find) && find.every((one) => typeof one === "string" && !isFilePath(one))) {
    return find.join(",");
  }
  throw invalidArgument(
    "discovery.find",
    find,
    "a DNS name, an array of HOST[:PORT], or a file path",
  );
}

function checkVoters(discovery: DiscoveryOptions, node: NodeOptions): void {
  const { voters, expect, learner, replaceAfterMs = REPLACE_AFTER_MS_DEFAULT } = discovery;
  const count = { min: 1, max: INITIAL_VOTERS_MAX, isInteger: true };
  if (voters !== undefined) checkNumber("discovery.voters", voters, count);
  if (expect !== undefined) checkNumber("discovery.expect", expect, { ...count, min: 0 });
  checkBooleanOption("discovery.learner", learner);
  checkNumber("discovery.restoreAfterMs", discovery.restoreAfterMs ?? 0, { min: 0 });
  if (learner && node.witness) {
    throw cannotUseError("discovery.learner with witness: a witness must vote", "omit one of them");
  }
  const { electionTimeoutMs } = timingOf(node);
  switch (findDiscoveryConflict({ ...discovery, electionTimeoutMs, witness: node.witness })) {
    case "replaceAfterWithoutVoters":
      throw cannotUseError("discovery.replaceAfterMs without voters", "add voters: 3");
    case "expectZeroWithoutVoters":
      throw cannotUseError("discovery.expect 0 without voters", "add voters: 3");
    case "sizeUnknown":
      throw cannotUseError(
        "discovery without voters or expect: the number of initial members is unknown",
        "add voters: 3, or expect: 3 if failed voters should not be replaced automatically",
      );
    case "expectAboveVoters":
      throw cannotUseError(
        `discovery.expect ${expect} with voters ${voters}: every initial member stays a voter`,
        "omit expect",
      );
    case "replaceAfterTooShort": {
      const expected = `a number of at least ${REPLACE_AFTER_ELECTIONS_MIN * electionTimeoutMs}`;
      throw invalidArgument("discovery.replaceAfterMs", replaceAfterMs, expected);
    }
  }
}

function checkBackup(backup: BackupOptions, node: NodeOptions): void {
  checkObject("backup", backup, 'an object such as { destination: "/mnt/backups" }');
  reportUnknownOptions(backup, BACKUP);
  const { everyMs = BACKUP_EVERY_MS_MIN, keep, restore, allowNew, restoreAfterMs = 0 } = backup;
  checkNumber("backup.everyMs", everyMs, { min: BACKUP_EVERY_MS_MIN, isInteger: true });
  checkNumber("backup.restoreAfterMs", restoreAfterMs, { min: 0 });
  checkNumber("backup.archiveKeepMs", backup.archiveKeepMs ?? 0, { min: 0 });
  checkBooleanOption("backup.archiveKeys", backup.archiveKeys);
  checkBooleanOption("backup.allowNew", allowNew);
  if (restore !== undefined && restore !== "latest") {
    throw invalidArgument(
      "backup.restore",
      restore,
      '"latest"; restoreBackup restores an older backup',
    );
  }
  if (keep !== undefined) {
    checkText("backup.keep", keep);
    parseOption("backup.keep", () => parseRetention(keep));
  }
  if (backup.restoreFrom !== undefined) checkRestoreFrom(backup.restoreFrom, node);
  if (node.clusterName !== undefined) return;
  throw cannotUseError(
    "backup without clusterName: after the loss of all disks, only that name identifies the backups",
    "set clusterName; for an existing cluster, use the name in raft.status().clusterName",
  );
}

/** Throws if `backup.archiveKeys` is set for a typed or custom state machine. */
export function checkArchiveKeys(
  { backup }: SupervisedOptions,
  machine: NodeOptions["stateMachine"],
): void {
  if (!backup?.archiveKeys) return;
  if (machine === undefined || (builtInParts(machine)?.keys && !extendsStore(machine))) return;
  throw new InvalidRequestError(
    "Cannot archive the changes of a typed or custom state machine: a restore would run the " +
      "current code on old commands, and could not check the result",
    { fix: [NO_ARCHIVE_FIX] },
  );
}

function checkRestoreFrom(restoreFrom: string, { clusterName }: NodeOptions): void {
  if (typeof restoreFrom !== "string" || restoreFrom === "") {
    throw invalidArgument(
      "backup.restoreFrom",
      restoreFrom,
      "the name of the cluster that has the backups",
    );
  }
  if (hasOwnDrillName(clusterName, restoreFrom)) return;
  throw cannotUseError(
    "backup.restoreFrom without a different clusterName: a drill needs its own name",
    `set clusterName: ${JSON.stringify(`${restoreFrom}-drill`)}`,
  );
}

/** The address at which the other nodes reach a node that has a fixed id. */
export function ownAddressOf({ nodeId, formation, advertise, listen }: NodeOptions): string {
  const peers = formation.kind === "peers" ? formation.peers : [];
  return advertise ?? peers.find(({ id }) => id === nodeId)?.address ?? joinAddress(listen);
}

/** Converts the error of a parser that the command line shares. */
function parseOption(name: string, parse: () => unknown): void {
  try {
    parse();
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    throw new InvalidRequestError(`Invalid ${name}: ${cause.message}`, { cause, fix: cause.fix });
  }
}

function cannotUseError(what: string, fix: string): InvalidRequestError {
  return new InvalidRequestError(`Cannot use ${what}`, { fix: [fix] });
}
