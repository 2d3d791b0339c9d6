/**
 * The suggested actions of the health report that mention a CLI command or flag.
 *
 * @module
 */
import { COPY_SETTINGS_FIX } from "../../base/advice/server_advice.ts";
import { formatNodeIds } from "../../base/text/counted.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { HealthAction } from "../../wire/messages/health_verdict.ts";
import type { NoteCode } from "../../base/note_codes.ts";
import type { ReasonCode } from "../../base/reason_codes.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import { action, asAlternatives } from "./finding.ts";

export const SAME_MACHINE_FIX = "start all nodes with the same --state-machine";

export const USE_SAME_ARCHIVE: HealthAction = action(
  "check_node",
  "start all servers with the same --backup, --archive-keys and --archive-keep",
);

export const SHARE_REVOCATIONS: HealthAction = action(
  "check_node",
  "copy revoked.txt to every node",
);

/** The advice for a node that runs, but has credentials of another CA than this client. */
export const MATCH_CREDENTIALS: Readonly<Partial<Record<ReasonCode, HealthAction>>> = {
  "wrong_secret": action(
    "check_node",
    "give every node and this client the same cluster secret, and compare the ids of their secrets",
    "raft tls check",
  ),
  "untrusted_authority": action(
    "check_node",
    "give every node and this client a certificate from the cluster's CA, and compare their CAs",
    "raft tls check DIR",
  ),
};

export const LOAD_SAME_EXTENSIONS: HealthAction = action(
  "check_node",
  "start all servers with the same --sql-extensions",
);

export const WAIT_FOR_LEADER: HealthAction = action(
  "wait",
  "wait for the election; if this persists, check the network between the voters",
);

/** Returns the advice to start node `id`. */
export function startAction(id: NodeId): HealthAction {
  return action(
    "start_node",
    `start node ${id} with its data directory`,
    `raft start --id ${id} --data DIR`,
  );
}

/** Returns the advice to restore the vote of the drained node `id`. */
export function undrainAction(id: NodeId): HealthAction {
  return action(
    "undrain",
    `after the maintenance, restore the vote of node ${id}`,
    `raft undrain ${id}`,
  );
}

/** Returns the advice to replace or remove node `id` if it has permanently lost its disk. */
export function replaceAction(id: NodeId, kind: "voter" | "witness" | "learner"): HealthAction {
  const steps = {
    voter: ["replace the node", `raft member replace ${id} NEW HOST:PORT`],
    witness: ["remove the node, and let a new witness join", `raft member remove ${id}`],
    learner: ["remove the node", `raft member remove ${id}`],
  } as const;
  const [step, command] = steps[kind];
  return action(
    "replace_member",
    `only if node ${id} has permanently lost its disk, ${step}`,
    command,
  );
}

/**
 * Returns the advice to make node `id` rejoin the cluster. The command needs `--force`, because an
 * older copy of a directory shows no damage.
 */
export function rejoinAction(id: NodeId): HealthAction {
  return action(
    "replace_member",
    `stop node ${id}, run this command on its host, and start the node again`,
    "raft recover rejoin --force --data DIR",
  );
}

/**
 * Returns the advice to restore the quorum before node `id` rejoins. It replaces `rejoinAction` if
 * the other voters could not commit the rejoin.
 */
export function restoreQuorumFirstAction(id: NodeId): HealthAction {
  return action(
    "start_node",
    `keep the leader running, and start the other voters: node ${id} can rejoin only if they ` +
      'have a quorum without it. If too few voters are left, read "raft help recover"',
  );
}

export const COPY_SETTINGS: HealthAction = action("check_backups", COPY_SETTINGS_FIX);

/** Returns the advice to remove a failed voter from a cluster that has enough voters without it. */
export function removeAction(
  id: NodeId,
  { blocksUpgrade }: { blocksUpgrade: boolean },
): HealthAction {
  const upgrade = blocksUpgrade ? ", which also allows the pending upgrade" : "";
  return action(
    "remove_member",
    `the cluster has enough voters without node ${id}: if it will not return, remove it${upgrade}`,
    `raft member remove ${id}`,
  );
}

/** Returns the advice to save the data of node `id`, which works without a quorum. */
export function saveOwnDataAction(id: NodeId, address: Address): HealthAction {
  return action(
    "save_backup",
    `if the directory is lost, save the data of node ${id} before its process exits`,
    `raft snapshot save FILE --consistency stale -e ${shellQuote(address)}`,
  );
}

/** Returns the advice to check on their hosts whether unreachable nodes are still running. */
export function checkHostsAction(ids: readonly NodeId[]): HealthAction {
  return action(
    "check_node",
    `check ${formatNodeIds(ids)} on ${ids.length === 1 ? "its host" : "their hosts"}: an ` +
      "unreachable node can still be running, and a majority can be serving behind a partition. " +
      'Only if you confirm that a majority of the hosts is permanently lost, read "raft help recover"',
  );
}

/**
 * Returns the advice to recover a cluster that has lost a majority of its disks. The text asks for
 * a check on the hosts first, because a refused connection can also come from a firewall.
 */
export function recoverAction(missing: readonly NodeId[]): HealthAction {
  const missingText = formatNodeIds(missing);
  return action(
    "recover_cluster",
    "only if a majority of the disks is permanently lost, recover the cluster. First check on " +
      `the hosts that ${missingText} cannot be started: if a majority is still running ` +
      "behind a firewall, recovery splits the cluster. Then stop the nodes that have data, and " +
      "compare their directories",
    "raft recover plan DIR…",
  );
}

/** Returns the ways to resume writes if the witness is full, and the servers `ids` are missing. */
export function fullWitnessActions(ids: readonly NodeId[]): HealthAction[] {
  const actions = [
    action(
      "start_node",
      `start or repair ${formatNodeIds(ids)}, or give the witness more space (--witness-store)`,
    ),
  ];
  // If several servers are missing, a demotion would have no quorum.
  if (ids.length > 1) return actions;
  const risk = "accept that new writes are on one disk only, and are lost if that disk fails";
  return asAlternatives([
    ...actions,
    action("demote_member", risk, `raft member demote ${ids[0]}`),
  ]);
}

/**
 * Returns the actions for a note in the status of node `id`. Notes that are not listed here include
 * advice in their own text.
 */
export function actionsFor(code: NoteCode, id: NodeId): HealthAction[] {
  switch (code) {
    case "one_copy":
      return [
        action(
          "start_node",
          "make sure that the other server is running, and promote it if it was demoted (raft " +
            "member promote ID): after it has caught up, it and the witness become voters again",
        ),
        action(
          "save_backup",
          "until then, save backups on another machine",
          "raft snapshot save FILE",
        ),
      ];
    case "witness_filling":
      return [action(
        "start_node",
        "start the unreachable server, or start the witness with a larger --witness-store",
      )];
    case "witness_disk":
      return asAlternatives([
        action("check_disk", "repair the disk of the witness, or free space on it"),
        action("replace_member", "replace the witness", `raft member replace ${id} NEW HOST:PORT`),
      ]);
    case "disk_low":
    case "disk_full":
      return [
        action(
          "check_disk",
          `delete unneeded files outside the data directory of node ${id}, or enlarge its disk ` +
            "or quota",
        ),
      ];
    case "disk_stalled":
    case "snapshot_failed":
      return [action("check_disk", `check the disk of node ${id}`)];
    case "connection_limit":
      return [
        action("check_node", `close unused client connections to node ${id}, or raise its limit`),
      ];
    case "peer_refused":
      return [action("check_node", "check the certificates and data directories of both nodes")];
    case "apply_behind":
      return [action("wait", `wait until node ${id} has applied its log`)];
    case "clock_skew":
      return [action("check_node", `synchronize the system clock of node ${id}, such as with NTP`)];
    case "date_ahead":
      return [
        action(
          "check_node",
          "correct the system clocks of the voters if they are behind; otherwise reset the date",
          "raft date reset",
        ),
      ];
    case "sql_unavailable":
      return [action("check_node", `check the log, the disk space and the memory of node ${id}`)];
    case "sql_readers_failing":
      return [
        action(
          "check_node",
          `look for the cause in the log of node ${id} (event sql_process_ended)`,
        ),
      ];
    case "sql_waiting":
      return [action("check_node", "find the blocking request, and kill it", "raft sql ps")];
    case "sql_migrating":
      return [action("wait", "wait until the migration has finished", "raft sql ps")];
    case "sql_damaged":
      return [
        action("check_node", "check the database's integrity", 'raft sql "PRAGMA integrity_check"'),
        action(
          "check_backups",
          "if it fails, export and import the data from before that period; later writes are lost",
          "raft sql export FILE --from DESTINATION --at TIME",
        ),
        action("clear_alarm", "then clear the alarm", `raft sql clear-alarm ${id}`),
      ];
    case "migration_failed":
      return [action("check_node", "roll back the release, or deploy a corrected migration")];
    case "timer_blocked":
      return [action("check_node", "deploy a version whose schema also accepts the older input")];
    case "effect_failing":
      return [
        action("check_node", `look for the error in the log of node ${id} (event effect_failed)`),
      ];
    case "work_failed":
      return [
        action(
          "check_node",
          "read the errors, correct the handler, and retry the work",
          "raft work ls",
        ),
      ];
    case "effect_set_aside":
      return [
        action(
          "check_node",
          "correct the effect's function, and retry or cancel it",
          "raft work ls",
        ),
      ];
    case "timer_overdue":
      return [
        action("check_node", "look for a timer that runs too often or too long", "raft work ls"),
      ];
    case "work_paused":
      return [
        action(
          "check_node",
          "when the effects may run again, unless this cluster is a copy",
          "raft work resume",
        ),
      ];
    case "effects_paused":
      return [
        action(
          "check_node",
          `unless node ${id} is a copy, restart it without --pause-effects and --accept-replay`,
        ),
      ];
    case "backup_late":
    case "archive_behind":
      return [action("check_backups", "look for the cause in the events", "raft events")];
    default:
      return [];
  }
}
