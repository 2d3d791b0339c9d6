/**
 * Implements the functions of disaster_recovery.ts: it validates their arguments, and calls the
 * code that the command line also uses.
 *
 * @module
 */
import {
  checkIndex,
  checkList,
  checkNumber,
  checkOptions,
  checkText,
  invalidArgument,
  reportUnknownOptions,
} from "../../base/checks.ts";
import { InvalidRequestError, NotFoundError } from "../../base/errors.ts";
import { detectRuntime } from "../../adapters/detect.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { knownOptions } from "../../client/known_options.ts";
import { checkFileAccess } from "../../core/storage/directory/foreign_files.ts";
import { recoverDirectory } from "../repair/recover_directory.ts";
import { planRecovery, readSurvivor, type SurvivingDirectory } from "../repair/survivors.ts";
import { openLocation } from "../backup/backup_location.ts";
import {
  type BackupSelection,
  chooseBackup,
  selectBackups,
} from "../backup/restore/choose_backup.ts";
import type { Destination } from "../backup/destination/destination.ts";
import { issuedRevisions } from "../backup/restore/issued_revisions.ts";
import { restoreManually } from "../backup/restore/manual_restore.ts";
import { parseTarget, TARGET_FORMS } from "../backup/restore/replay_plan.ts";
import { keyIdOfBackup, verifyStoredBackup } from "../backup/restore/verify_stored_backup.ts";
import { checkBooleanOption } from "./check_lifecycle.ts";
import type {
  BackupChoice,
  RecoverDirectoryOptions,
  RecoveredCluster,
  RecoveryAdvice,
  RestoreBackupOptions,
  RestoredCluster,
  VerifiedBackup,
  VerifyBackupsOptions,
} from "./recovery_types.ts";

const CHOICE = ["destination", "s3", "key", "clusterName", "file", "signal", "runtime"];
const DIRECTORY = ["dataPath", "nodeId", "above"];
const VERIFY = knownOptions("verifyBackups", { names: [...CHOICE, "latest"] });
const RESTORE = knownOptions("restoreBackup", { names: [...CHOICE, ...DIRECTORY, "at"] });
const PLAN = knownOptions("planRecovery", { names: ["runtime"] });
const RECOVER = knownOptions("recoverDirectory", { names: [...DIRECTORY, "confirm", "runtime"] });

async function openBackupSelection(
  options: BackupChoice,
): Promise<BackupSelection & { readonly runtime: Runtime; readonly destination: Destination }> {
  const { clusterName, file } = options;
  if (clusterName !== undefined) checkText("clusterName", clusterName);
  if (file !== undefined) checkText("file", file);
  const runtime = await (options.runtime ?? detectRuntime());
  const signal = options.signal ?? new AbortController().signal;
  return { runtime, signal, clusterName, file, destination: await openLocation(runtime, options) };
}

function checkDirectoryOptions(options: Omit<RecoverDirectoryOptions, "confirm">): void {
  const { dataPath, nodeId, above = 0 } = options;
  if (typeof dataPath !== "string" || dataPath === "") {
    throw invalidArgument("dataPath", dataPath, "the path of a directory");
  }
  checkNumber("nodeId", nodeId, { min: 1, isInteger: true });
  checkIndex("above", above);
}

/** Implements `verifyBackups` of disaster_recovery.ts. */
export async function verify(options: VerifyBackupsOptions): Promise<VerifiedBackup[]> {
  checkOptions(options, VERIFY);
  checkBooleanOption("latest", options.latest);
  if (options.latest && options.file !== undefined) {
    throw new InvalidRequestError("Cannot use latest with file: omit one of them");
  }
  const choice = await openBackupSelection(options);
  const { destination, signal, runtime } = choice;
  const backups = options.latest
    ? [await chooseBackup(destination, choice)]
    : await selectBackups(destination, choice);
  const results: VerifiedBackup[] = [];
  for (const backup of backups) {
    const verdict = await verifyStoredBackup(destination.open(signal), backup, runtime.clock);
    if (verdict === "removed") continue;
    const { file, clusterName, timeMs, index } = backup;
    const problem = verdict === "intact" ? null : verdict;
    const keyId = await keyIdOfBackup(destination.open(signal), backup);
    results.push({ file, clusterName, timeMs, index, keyId, problem });
  }
  if (results.length > 0) return results;
  throw new NotFoundError(
    `The selected backups were deleted from ${destination.name} during the check`,
    {
      fix: ["retention may have replaced them with newer backups: verify again"],
    },
  );
}

/** Implements `restoreBackup` of disaster_recovery.ts. */
export async function restore(options: RestoreBackupOptions): Promise<RestoredCluster> {
  checkOptions(options, RESTORE);
  checkDirectoryOptions(options);
  const { dataPath, nodeId, above = 0 } = options;
  const choice = await openBackupSelection(options);
  const { at } = options;
  const text = String(at instanceof Date ? at.toJSON() : at);
  const target = at === undefined ? undefined : parseTarget(text, choice.runtime.clock.wallMs());
  if (target === null) throw invalidArgument("at", at, TARGET_FORMS);
  const warnings: string[] = [];
  const restored = await restoreManually({ ...choice, dataPath }, {
    backup: await chooseBackup(choice.destination, choice),
    isNamed: choice.file !== undefined,
    target,
    nodeId,
    above,
    warn: (message) => warnings.push(message),
  });
  for (const message of warnings) console.warn(`raft: restoreBackup: ${message}`);
  const { file, timeMs, clusterName } = restored.backup;
  const { clusterId, revision, oldAddresses, rivalIds, index, reachedMs } = restored;
  const point = { file, timeMs, index, reachedMs };
  return { ...point, clusterName, clusterId, revision, oldAddresses, rivalIds, warnings };
}

/** Implements `planRecovery` of disaster_recovery.ts. */
export async function plan(
  dataPaths: readonly string[],
  options: { readonly runtime?: Runtime },
): Promise<RecoveryAdvice> {
  checkList("dataPaths", dataPaths);
  reportUnknownOptions(options, PLAN);
  const runtime = await (options.runtime ?? detectRuntime());
  const survivors: SurvivingDirectory[] = [];
  for (const path of dataPaths) {
    checkText("a data path", path);
    const survivor = await readSurvivor(runtime, path);
    for (const other of survivors) checkComparable(other, survivor);
    survivors.push(survivor);
  }
  const { keep, hasQuorum, mayLose, missing } = planRecovery(survivors);
  return {
    clusterId: survivors[0]!.identity.clusterId,
    keep: keep && { dataPath: keep.path, nodeId: keep.identity.nodeId },
    hasQuorum,
    mayLose,
    missing,
    problems: survivors.flatMap(({ path: dataPath, problems, excluded, isInUse }) =>
      [...problems, excluded, isInUse ? "the directory is in use" : null]
        .flatMap((message) => message === null ? [] : [{ dataPath, message }])
    ),
  };
}

function checkComparable(one: SurvivingDirectory, other: SurvivingDirectory): void {
  const reason = one.identity.clusterId !== other.identity.clusterId
    ? "they belong to different clusters"
    : one.identity.nodeId === other.identity.nodeId && `both belong to node ${one.identity.nodeId}`;
  if (reason === false) return;
  throw new InvalidRequestError(`Cannot compare "${one.path}" with "${other.path}": ${reason}`, {
    fix: ["pass one directory for each surviving node of one cluster"],
  });
}

/** Implements `recoverDirectory` of disaster_recovery.ts. */
export async function recover(options: RecoverDirectoryOptions): Promise<RecoveredCluster> {
  reportUnknownOptions(options, RECOVER);
  checkDirectoryOptions(options);
  const { dataPath: path, nodeId, confirm, above } = options;
  // An empty string would match the name of an unnamed cluster.
  if (typeof confirm !== "string" || confirm === "") {
    throw invalidArgument(
      "confirm",
      confirm,
      "the id of the old cluster, which planRecovery returns",
    );
  }
  const runtime = await (options.runtime ?? detectRuntime());
  await checkFileAccess(runtime.files, path);
  const { clusterId, lastIndex, lockedOut } = await recoverDirectory(runtime, {
    path,
    nodeId,
    confirm,
    ...(above !== undefined && { above }),
    revisionFloorOf: issuedRevisions,
  });
  return { clusterId, lastIndex, lockedOut };
}
