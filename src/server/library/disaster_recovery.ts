/**
 * The public functions that work on backups and on the data directories of stopped nodes. Each
 * function loads its implementation (recovery_tasks.ts) when it is called.
 *
 * @module
 */
import type { Runtime } from "../../base/runtime/runtime.ts";
import type {
  RecoverDirectoryOptions,
  RecoveredCluster,
  RecoveryAdvice,
  RestoreBackupOptions,
  RestoredCluster,
  VerifiedBackup,
  VerifyBackupsOptions,
} from "./recovery_types.ts";

/**
 * Reads every byte of the selected backups and checks it against their checksums. It changes
 * nothing and needs no running cluster.
 *
 * @returns One result for each backup, oldest first.
 * @throws {NotFoundError} If no backup matches.
 * @example
 * ```ts
 * import { verifyBackups } from "raft";
 *
 * export async function checkLatest(destination: string): Promise<void> {
 *   const [backup] = await verifyBackups({ destination, clusterName: "shop", latest: true });
 *   if (backup?.problem) throw new Error(`${backup.file}: ${backup.problem.message}`);
 * }
 * ```
 */
export async function verifyBackups(options: VerifyBackupsOptions): Promise<VerifiedBackup[]> {
  return await (await import("./recovery_tasks.ts")).verify(options);
}

/**
 * Verifies a backup and creates a data directory from it. A node that starts on that directory is
 * the only member of a new cluster, which has the name of the old cluster. The other nodes join it
 * with empty directories. It includes the archived changes, unless you set `file` or `at`.
 *
 * The effects of a typed state machine are paused in the new cluster, until `raft work resume`.
 *
 * **Warning:** Stop all nodes of the old cluster before you start the restored node. Otherwise two
 * clusters accept writes.
 *
 * @throws {NotFoundError} If no backup matches, or the archive does not reach `at`.
 * @throws {BadDataError} If the backup or a needed part of the archive is damaged.
 * @throws {RefusedError} If the data directory is not empty, the latest backup is ambiguous, or the
 *   key of a needed file is missing.
 * @example
 * ```ts
 * import { Raft, restoreBackup } from "raft";
 *
 * export async function startFrom(destination: string, file: string): Promise<Raft> {
 *   const node = { nodeId: 1, dataPath: "restored" };
 *   await restoreBackup({ ...node, destination, file });
 *   return await Raft.start({ ...node, listen: "127.0.0.1:0", formation: { kind: "existing" } });
 * }
 * ```
 */
export async function restoreBackup(options: RestoreBackupOptions): Promise<RestoredCluster> {
  return await (await import("./recovery_tasks.ts")).restore(options);
}

/**
 * Compares the data directories that survived a loss of quorum, and selects the one for
 * {@linkcode recoverDirectory}. It changes nothing. Stop the nodes first.
 *
 * @throws {InvalidRequestError} If the directories belong to different clusters, or two belong to
 *   the same node.
 * @throws {BadDataError} If a path is not a data directory.
 */
export async function planRecovery(
  dataPaths: readonly string[],
  options: { readonly runtime?: Runtime } = {},
): Promise<RecoveryAdvice> {
  return await (await import("./recovery_tasks.ts")).plan(dataPaths, options);
}

/**
 * Converts the data directory of a stopped node into a new cluster with that node as its only
 * member. Use it only if the cluster has permanently lost its quorum. If it is interrupted, call it
 * again.
 *
 * **Warning:** Acknowledged writes that this node never received are lost, and the other members
 * are locked out.
 *
 * @throws {RefusedError} If `confirm` does not name the cluster, or there is nothing to recover.
 * @throws {BadDataError} If the directory is damaged, in use or missing.
 * @example
 * ```ts
 * import { planRecovery, recoverDirectory } from "raft";
 *
 * export async function recover(dataPaths: string[]): Promise<void> {
 *   const { keep, hasQuorum, clusterId } = await planRecovery(dataPaths);
 *   if (keep !== null && !hasQuorum) await recoverDirectory({ ...keep, confirm: clusterId });
 * }
 * ```
 */
export async function recoverDirectory(
  options: RecoverDirectoryOptions,
): Promise<RecoveredCluster> {
  return await (await import("./recovery_tasks.ts")).recover(options);
}
