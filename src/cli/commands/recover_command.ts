/**
 * `raft recover plan`, `apply` and `rejoin`: recover a cluster or a node from surviving data
 * directories. These commands work on local files and do not contact the cluster.
 *
 * @module
 */
import { integer, optional, settings, text, texts, toggle } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { isOrAre, plural } from "../../base/text/counted.ts";
import { readIdentity } from "../../core/storage/directory/identity_file.ts";
import { recoverDirectory, type RecoverOutcome } from "../../server/repair/recover_directory.ts";
import { type IntactData, rejoinDirectory } from "../../server/repair/rejoin_directory.ts";
import {
  planRecovery,
  readSurvivor,
  type RecoveryPlan,
  type SurvivingDirectory,
  votersOf,
} from "../../server/repair/survivors.ts";
import { shellPath } from "../bytes_text.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import {
  problemText,
  readReport,
  requireDirectory,
  requireUsableDirectory,
} from "./log/data_directory.ts";
import { findBlockingProblem, oneCopyNotes, rejoinRefusal } from "./log/directory_advice.ts";
import { issuedRevisions } from "../../server/backup/restore/issued_revisions.ts";
import type { JsonObject } from "../format/json.ts";
import { type ProgressCallback, withProgress } from "../output/progress_bar.ts";
import { alignColumns } from "../format/draw_table.ts";
import { aboveSetting } from "./snapshot/restored_result.ts";
import { readMachinePath } from "./start/user_machine.ts";
import { cliText } from "../../base/advice.ts";
import { COPY_SETTINGS_FIX } from "../../base/advice/server_advice.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import {
  isRescueCopy,
  rescueCopyFlags,
  startFlagsText,
  storeFlags,
  tlsFlagsFor,
} from "../../base/advice/tls_advice.ts";
import type { NodeId } from "../../base/types.ts";
import { saveCopySteps } from "../../client/administration/snapshot_advice.ts";
import { readTlsFlags } from "../../core/storage/directory/tls_settings_file.ts";

async function readSurvivors(
  context: CommandContext,
  paths: readonly string[],
): Promise<SurvivingDirectory[]> {
  const runtime = await context.runtime();
  const survivors: SurvivingDirectory[] = [];
  for (const path of paths) {
    await requireDirectory(runtime, path);
    const read = (progress: ProgressCallback) => readSurvivor(runtime, path, progress);
    survivors.push(await withProgress(context, `reading ${path}`, read));
  }
  return survivors;
}

function checkSurvivors(survivors: readonly SurvivingDirectory[]): void {
  const [first] = survivors;
  if (first === undefined) {
    throw new UsageError("No data directory to compare: expected at least one");
  }
  for (const survivor of survivors) {
    const { path, identity } = survivor;
    const duplicate = survivors.find((other) =>
      other !== survivor && other.identity.nodeId === identity.nodeId
    );
    if (identity.clusterId !== first.identity.clusterId) throw mixedClustersError(first, survivor);
    if (duplicate === undefined) continue;
    throw new UsageError(
      `Cannot compare "${path}" with "${duplicate.path}": both belong to node ${identity.nodeId}`,
      { fix: ["pass one directory per node: the one that the node used last"] },
    );
  }
}

function mixedClustersError(
  first: SurvivingDirectory,
  { path, identity }: SurvivingDirectory,
): UsageError {
  const { clusterId } = first.identity;
  const isSuccessor = identity.formerClusterIds.includes(clusterId) ||
    first.identity.formerClusterIds.includes(identity.clusterId);
  return new UsageError(
    `Cannot compare "${first.path}" with "${path}": they belong to different clusters`,
    {
      why: [
        `the cluster ids are ${clusterId} and ${identity.clusterId}`,
        ...(isSuccessor
          ? ["one of these clusters was created by an earlier recovery of the other"]
          : []),
      ],
      fix: [
        isSuccessor
          ? "start the recovered node, then let the other nodes join it with empty data directories"
          : "pass only directories that belong to the same cluster",
      ],
    },
  );
}

function survivorProblems({ problems, excluded, isInUse, identity }: SurvivingDirectory): string[] {
  return [
    ...problems,
    ...(excluded === null ? [] : [excluded]),
    ...(identity.isWitness
      ? ["a witness has no copy of the data, so the cluster cannot be recovered from its directory"]
      : []),
    ...(isInUse
      ? [
        "the directory is in use, so its contents may change; stop the node only if its cluster " +
        "is lost",
      ]
      : []),
  ];
}

function survivorStateLabel(survivor: SurvivingDirectory, { keep }: RecoveryPlan): string {
  if (survivor.problems.length > 0) return "damaged";
  if (survivor.excluded !== null) return "no candidate";
  if (survivor.identity.isWitness) return "witness";
  return survivor === keep ? "keep" : "whole";
}

function survivorRow(survivor: SurvivingDirectory, plan: RecoveryPlan): string[] {
  const { identity, path, term, votedFor, lastIndex, lastTerm, configuration } = survivor;
  const voters = configuration === null
    ? "none"
    : `${votersOf(configuration.configuration).join(",")} at ${configuration.index}`;
  return [
    String(identity.nodeId),
    path,
    String(term),
    votedFor === 0 ? "-" : String(votedFor),
    `${lastIndex} of term ${lastTerm}`,
    String(survivor.snapshotIndex),
    voters,
    survivorStateLabel(survivor, plan),
  ];
}

const SAME_COMMAND = "use the same start command as before";

const COLUMNS = ["ID", "DIR", "TERM", "VOTE", "LAST ENTRY", "SNAPSHOT", "VOTERS", "STATE"];

/** Returns the flags of `raft start` that the node in a data directory needs. */
async function readStartFlags(context: CommandContext, path: string): Promise<string[]> {
  const machine = await readMachinePath(context, path);
  const tls = await readTlsFlags((await context.runtime()).files, path);
  const identity = await readIdentity(await context.runtime(), path).catch(() => null);
  return [
    ...machine === null ? storeFlags(identity?.machineKind) : ["--state-machine", machine],
    ...tls,
  ];
}

function startCommand(id: NodeId, path: string, flags: readonly string[]): string {
  const rest = startFlagsText([...rescueCopyFlags(path), ...flags]);
  return `raft start --id ${id} --data ${shellPath(path)}${rest}`;
}

async function nextCommands(
  context: CommandContext,
  survivors: readonly SurvivingDirectory[],
  plan: RecoveryPlan,
): Promise<string[]> {
  const { keep } = plan;
  if (keep === null) return [];
  const { nodeId, clusterId } = keep.identity;
  if (!plan.hasQuorum) {
    return [
      `raft recover apply --data ${shellPath(keep.path)} --id ${nodeId} --confirm ${clusterId}`,
    ];
  }
  const voters = votersOf(plan.configuration!.configuration);
  const startable = survivors.filter(({ identity, problems, excluded }) =>
    voters.includes(identity.nodeId) && problems.length === 0 && excluded === null
  );
  return await Promise.all(
    startable.map(async ({ identity, path }) =>
      startCommand(identity.nodeId, path, await readStartFlags(context, path))
    ),
  );
}

function recoveryAdvice(plan: RecoveryPlan, commands: readonly string[]): string[] {
  const { keep, missing } = plan;
  if (keep === null) {
    return [
      "none of these directories can be used for recovery: fix the problems above, or " +
      "restore a backup",
    ];
  }
  const { identity: { nodeId }, lastIndex, lastTerm } = keep;
  if (plan.hasQuorum) {
    return [
      plan.witnessAhead === null
        ? "do not recover: these nodes are a quorum. Start them, then replace the missing nodes:"
        : `do not recover: the witness has entries that node ${nodeId} lacks. Start ` +
          `${commands.length === 2 ? "both" : "them"} to form a majority, then replace the ` +
          "missing nodes:",
      ...commands.map((command) => `  ${command}`),
    ];
  }
  const gone = `${missing.length === 1 ? "voter" : "voters"} ${missing.join(", ")}`;
  return [
    `keep node ${nodeId}: its log is the most up to date (last index ${lastIndex}, term ` +
    `${lastTerm})`,
    plan.mayLose
      ? `may be lost: writes after index ${lastIndex} that were acknowledged by ${gone} but are ` +
        "in none of these directories"
      : `no acknowledged write is lost: the missing voters (${missing.join(", ")}) could not ` +
        "have committed one alone",
    ...(missing.includes(plan.configuration!.configuration.witness ?? 0)
      ? [
        "the witness may have the latest writes: if its directory still exists, run raft recover " +
        "plan again with that directory too",
      ]
      : []),
    `if ${gone} can be restarted with the data intact, do that instead; otherwise, run the ` +
    "following command, which permanently excludes the missing voters:",
    ...commands.map((command) => `  ${command}`),
  ];
}

function survivorToJson(survivor: SurvivingDirectory, plan: RecoveryPlan): JsonObject {
  const { identity, path, term, votedFor, lastIndex, lastTerm } = survivor;
  const { snapshotIndex, configuration, problems, excluded, isInUse } = survivor;
  return {
    id: identity.nodeId,
    data: path,
    term,
    votedFor,
    lastIndex,
    lastTerm,
    snapshotIndex,
    voters: configuration === null ? [] : votersOf(configuration.configuration),
    configurationIndex: configuration?.index ?? 0,
    state: survivorStateLabel(survivor, plan),
    problems,
    excluded,
    inUse: isInUse,
  };
}

export const recoverPlan = declareCommand({
  name: "recover plan",
  summary: "Compare surviving data directories after quorum loss",
  description: "Shows which directory is the most up to date, whether a recovery is needed, " +
    "which writes it may lose, and the command that performs it. Stop the nodes first. The " +
    "command changes nothing.\n\n" +
    "STATE is keep (the best directory), whole (intact), damaged, witness, or no candidate (not " +
    "usable for recovery).",
  examples: {
    "raft recover plan raft-data/1": "check the only surviving directory",
    "raft recover plan a/data b/data -o json": "compare copies from two machines",
  },
  canRunInShell: false,
  arguments: settings({
    directories: texts({
      placeholder: "DIR",
      summary: "The data directory of each surviving node",
    }),
  }),
  async run(context, { arguments: { directories } }) {
    const survivors = await readSurvivors(context, directories);
    checkSurvivors(survivors);
    const plan = planRecovery(survivors);
    const { clusterId, clusterName: cluster } = survivors[0]!.identity;
    const rows = survivors.map((survivor) => survivorRow(survivor, plan));
    const commands = await nextCommands(context, survivors, plan);
    const addresses = plan.keep?.identity.members.map(({ address }) => address).filter(Boolean);
    // Directories alone cannot show that the quorum is lost: one directory of a healthy cluster
    // gives the same plan.
    if (!plan.hasQuorum && addresses !== undefined && !context.isJson) {
      context.warn(
        "first check whether the cluster is still running: " +
          `raft status -e ${shellQuote(addresses.join(","))}`,
      );
    }
    const faults = survivors.flatMap((survivor) =>
      survivorProblems(survivor).map((fault) => `node ${survivor.identity.nodeId}: ${fault}`)
    );
    return {
      document: {
        cluster,
        clusterId,
        survivors: survivors.map((survivor) => survivorToJson(survivor, plan)),
        keep: plan.keep?.identity.nodeId ?? null,
        hasQuorum: plan.hasQuorum,
        mayLose: plan.mayLose,
        missing: plan.missing,
        commands,
      },
      text: [
        `cluster ${cluster} ${clusterId}`,
        "",
        alignColumns([COLUMNS, ...rows]),
        "",
        ...faults,
        ...recoveryAdvice(plan, commands),
      ],
      table: { columns: COLUMNS, rows },
      exit: plan.keep === null ? ExitCode.badData : ExitCode.ok,
    };
  },
});

function describeRecovery(
  outcome: RecoverOutcome,
  { id, data, flags }: { id: NodeId; data: string; flags: readonly string[] },
): string[] {
  const { clusterId, clusterName, formerClusterId, lastIndex, lastTerm } = outcome;
  const { lockedOut, revision, wasDone } = outcome;
  const { length } = lockedOut;
  const others = length === 0
    ? ""
    : `; ${plural(length, "node")} ${lockedOut.join(", ")} ${isOrAre(length)} locked out of ` +
      "the new cluster";
  const first = wasDone
    ? `cluster ${formerClusterId} was already recovered as ${clusterId}: nothing was changed`
    : `cluster ${formerClusterId} is replaced by the new cluster ${clusterId}: node ${id} is ` +
      `its only member, has all entries up to index ${lastIndex}, term ${lastTerm}, and ` +
      `continues from revision ${revision}${others}`;
  if (isRescueCopy(data)) {
    const steps = saveCopySteps({ nodeId: id, copyPath: data, flags });
    return [first, ...steps.map((step) => `next: ${cliText(step)}`)];
  }
  return [
    first,
    `next: ${startCommand(id, data, flags)}`,
    "then, on other machines, with empty data directories: " +
    `raft start --id N --cluster ${shellQuote(clusterName)} --join HOST:PORT --listen HOST:PORT` +
    startFlagsText(tlsFlagsFor("N", flags)),
    COPY_SETTINGS_FIX,
    `if the nodes run with --find instead: ${SAME_COMMAND} on every machine; the other machines ` +
    "need empty data directories",
  ];
}

export const recoverApply = declareCommand({
  name: "recover apply",
  isConfirmationOnly: true,
  summary: "Create a new cluster from one surviving node",
  description: "Use this only if the cluster has permanently lost its quorum, and run raft " +
    "recover plan first. This node becomes the only member of a new cluster. The other members " +
    "exit with code 8 if they come back.\n\n" +
    "Warning: acknowledged writes that this node never received are lost.\n\n" +
    "Without --confirm, the command only shows what would be lost (exit 10). If it is " +
    "interrupted, run it again. Revisions jump by 10^12. If you recover the same cluster a " +
    "second time, pass a recent revision of the first recovered cluster to --above.",
  examples: {
    "raft recover plan data/1 data/3": "first compare the directories",
    "raft recover apply --data data/1 --id 1 --confirm 54e1aad9614fe6f99083e4275128ec3b":
      "then create the new cluster from node 1; --confirm names the old cluster",
  },
  canRunInShell: false,
  options: settings({
    data: text({ placeholder: "DIR", summary: "The data directory" }),
    id: integer({
      placeholder: "N",
      summary: "The id of the node that owns the directory",
      min: 1,
    }),
    confirm: optional(text({
      placeholder: "CLUSTER",
      summary: "The old cluster's id (from raft recover plan) or its name",
    })),
    above: aboveSetting,
  }),
  async run(context, { options: { data, id, confirm, above } }) {
    const runtime = await context.runtime();
    await requireUsableDirectory(runtime, data);
    const outcome = await recoverDirectory(runtime, {
      path: data,
      nodeId: id,
      confirm: confirm ?? "",
      ...(above === undefined ? {} : { above }),
      revisionFloorOf: issuedRevisions,
    });
    const { clusterName: cluster, lockedOut, revision, wasDone, ...clusters } = outcome;
    return {
      document: { id, data, cluster, ...clusters, revision, lockedOut, wasDone },
      text: describeRecovery(outcome, { id, data, flags: await readStartFlags(context, data) }),
    };
  },
});

function describeIntactData({ snapshotIndex, lastIndex, damage, reason }: IntactData): string {
  const parts = [
    ...(snapshotIndex > 0 ? [`snapshot at index ${snapshotIndex}`] : []),
    ...(lastIndex > snapshotIndex ? [`log to index ${lastIndex}`] : []),
  ];
  const what = parts.length === 0 ? "nothing" : parts.join(", ");
  const why = reason === "" ? "" : `; ${reason}`;
  const location = damage === null
    ? ""
    : `\ndamaged: ${damage.file}, starting at offset ${damage.offset}`;
  return `reused from the old files: ${what}${why}${location}`;
}

function intactDataFields({ snapshotIndex, lastIndex, damage, reason }: IntactData): JsonObject {
  const { file: damagedSegment = null, offset: damagedOffset = null } = damage ?? {};
  return { snapshotIndex, lastIndex, damagedSegment, damagedOffset, reason };
}

export const recoverRejoin = declareCommand({
  name: "recover rejoin",
  isConfirmationOnly: true,
  summary: "Repair a damaged data directory from the other nodes",
  description: "Moves the old files to a subdirectory that raft recover plan can read, and " +
    "copies back the newest intact snapshot and the intact log after it. Typed state always " +
    "comes from the leader. The node keeps its id, but has no vote until it has caught up. The " +
    "other voters must be a majority without it.\n\n" +
    "Without --force, the directory must be damaged or the state must have diverged, and the " +
    "other voters that the directory records must be a majority. The command is always refused " +
    "for a newer data format, an unreadable file, or the only voter of a cluster.\n\n" +
    "Running it again completes an interrupted run, and otherwise changes nothing.",
  examples: {
    "raft recover rejoin --data /var/lib/raft":
      "prepare the directory of a stopped node; then start the node",
  },
  options: settings({
    data: text({ placeholder: "DIR", summary: "The data directory of the stopped node" }),
    force: toggle({
      summary: "Proceed even if nothing is damaged, or if the directory does not " +
        "list the newest voters",
    }),
    keepNothing: toggle({
      summary: "Reuse no old data: copy everything from the other nodes",
    }),
  }),
  async run(context, { options: { data: path, force, keepNothing } }) {
    const runtime = await context.runtime();
    await requireUsableDirectory(runtime, path);
    const report = await readReport(context, path, { isThorough: !force });
    const obstacle = findBlockingProblem(report);
    if (obstacle !== null) {
      const { problem, verdict, exit, fix } = obstacle;
      throw new CommandFailure(`Cannot prepare "${path}" to rejoin: it ${verdict}`, {
        exit,
        why: [problemText(problem), "nothing was changed"],
        fix,
      });
    }
    const rejoined = await withProgress(
      context,
      "copying intact data",
      (onProgress) =>
        rejoinDirectory(runtime, {
          path,
          isNeeded: force || report.problems.some(({ isHarmless }) => isHarmless !== true),
          objection: rejoinRefusal(report, { path, isForced: force }),
          keepsNothing: keepNothing,
          onProgress,
        }),
    );
    const { identity, asidePath, kept } = rejoined;
    const { nodeId, instanceId } = identity;
    return {
      document: {
        nodeId,
        instanceId,
        aside: asidePath,
        done: kept !== null,
        kept: kept === null ? null : intactDataFields(kept),
      },
      text: kept === null
        ? `node ${nodeId} is already prepared to rejoin: nothing was changed`
        : `node ${nodeId} is ready to rejoin, and will get the missing data from the leader; the ` +
          `old files are in ${asidePath}\n${describeIntactData(kept)}`,
      notes: [
        ...oneCopyNotes(report),
        `next: ${startCommand(nodeId, path, await readStartFlags(context, path))}`,
        `or, if the node runs with --find: ${SAME_COMMAND}`,
      ],
    };
  },
});
