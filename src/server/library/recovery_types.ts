/**
 * The options and results of the functions in disaster_recovery.ts.
 *
 * @module
 */
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Address, ClusterId, Index, NodeId } from "../../base/types.ts";
import type { BackupLocation } from "../backup/backup_location.ts";

/** Selects backups at a destination. */
export interface BackupChoice extends BackupLocation {
  /** Considers only the backups of the cluster with this name. Default: all clusters. */
  readonly clusterName?: string | undefined;
  /** Selects the backup with this file name. */
  readonly file?: string | undefined;
  /** Cancels the operation with an `AbortedError`. */
  readonly signal?: AbortSignal | undefined;
  /** Provides the file system and the clock. Default: the current JavaScript runtime. */
  readonly runtime?: Runtime | undefined;
}

/** The options of {@linkcode verifyBackups}. By default, it verifies all backups. */
export interface VerifyBackupsOptions extends BackupChoice {
  /** If true, only the backup that a restore would use is verified. */
  readonly latest?: boolean | undefined;
}

/** The result of verifying one backup. */
export interface VerifiedBackup {
  /** The file name, which {@linkcode restoreBackup} accepts as `file`. */
  readonly file: string;
  /** The name of the cluster that wrote the backup. */
  readonly clusterName: string;
  /** When the backup was taken, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The last log index that the backup contains. */
  readonly index: Index;
  /** The id of the key that has encrypted the backup. Null if it is plain or unreadable. */
  readonly keyId: string | null;
  /** Null if the backup is intact. */
  readonly problem: {
    readonly kind: "bad_snapshot" | "bad_checksum" | "newer_format" | "unreadable" | "missing_key";
    readonly message: string;
  } | null;
}

/** The options of {@linkcode restoreBackup}. By default, it restores the latest data. */
export interface RestoreBackupOptions extends BackupChoice {
  /**
   * Restores the archived changes up to this point: `"latest"`, a date, an ISO 8601 time with
   * a zone, an age such as `"10m"`, or a log index. Default: `"latest"`, but with `file` only that
   * backup.
   */
  readonly at?: string | Date | Index | undefined;
  /** The data directory to create. It must be empty or not exist. */
  readonly dataPath: string;
  /** The id of the node that will use the directory. */
  readonly nodeId: NodeId;
  /** The new cluster's revisions start above this revision. */
  readonly above?: Index | undefined;
}

/** The cluster that {@linkcode restoreBackup} has created. */
export interface RestoredCluster {
  /** The file name of the restored backup. */
  readonly file: string;
  /** When the backup was taken, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The last log index of the old cluster that was restored. */
  readonly index: Index;
  /** The date of the last archived entry that was restored, or else `timeMs`. */
  readonly reachedMs: number;
  /** The warnings that were also printed, for example that the archive has later changes. */
  readonly warnings: readonly string[];
  /** The name of the new cluster, which is also the name of the old cluster. */
  readonly clusterName: string;
  /** The id of the new cluster. */
  readonly clusterId: ClusterId;
  /** The first revision of the new cluster. */
  readonly revision: Index;
  /** The last known addresses of the old cluster's nodes, which must be stopped. */
  readonly oldAddresses: readonly Address[];
  /**
   * Other clusters with this name at the destination. Until they are retired, an automatic restore
   * does not select the backups of the new cluster.
   */
  readonly rivalIds: readonly ClusterId[];
}

/** The result of {@linkcode planRecovery}. */
export interface RecoveryAdvice {
  /** The id of the cluster. Pass it to {@linkcode recoverDirectory} as `confirm`. */
  readonly clusterId: ClusterId;
  /** The intact directory with the most up-to-date log, or null if none is usable. */
  readonly keep: { readonly dataPath: string; readonly nodeId: NodeId } | null;
  /** If true, do not recover: these nodes form a quorum when you start them. */
  readonly hasQuorum: boolean;
  /** True if a recovery may lose acknowledged writes. */
  readonly mayLose: boolean;
  /** The voters for which no usable directory was given. */
  readonly missing: readonly NodeId[];
  /** The faults that were found, such as a damaged file or a directory that is still in use. */
  readonly problems: readonly { readonly dataPath: string; readonly message: string }[];
}

/** The options of {@linkcode recoverDirectory}. */
export interface RecoverDirectoryOptions {
  /** The data directory of a stopped node. */
  readonly dataPath: string;
  /** The id of the node that owns the directory. */
  readonly nodeId: NodeId;
  /** The id of the old cluster, or its name. It confirms that you abandon that cluster. */
  readonly confirm: string;
  /** The new cluster's revisions start above this revision. */
  readonly above?: Index | undefined;
  /** Provides the file system. Default: the current JavaScript runtime. */
  readonly runtime?: Runtime | undefined;
}

/** The cluster that {@linkcode recoverDirectory} has created. */
export interface RecoveredCluster {
  /** The id of the new cluster. */
  readonly clusterId: ClusterId;
  /** The last log index that was kept from the old cluster. */
  readonly lastIndex: Index;
  /** The other members of the old cluster. They can join only with empty data directories. */
  readonly lockedOut: readonly NodeId[];
}
