/**
 * The codes of the notes in a node's status. Logic must depend on these codes, never on a note's
 * text.
 *
 * @module
 */

/**
 * All note codes that this version sends. They are part of the wire protocol and must not change.
 *
 * @ignore
 */
export const NOTE_CODES = [
  /** The node is waiting for its cluster to bootstrap, or to be admitted to the cluster. */
  "not_formed",
  /** The disk has no space for the log, so the node stores no entries. */
  "disk_full",
  /** The SQL database has nearly outgrown the disk, or other files have nearly filled it. */
  "disk_low",
  /** A write to the log does not complete. */
  "disk_stalled",
  /** The data directory was removed or unmounted while the node was running. */
  "data_directory_lost",
  /** A snapshot could not be written or read. */
  "snapshot_failed",
  /** The state machine is far behind the log. */
  "apply_behind",
  /** The store is close to its quota or size limit. */
  "store_nearly_full",
  /** The store is at its quota or size limit, and rejects writes that add data. */
  "store_full",
  /** The keys of a SQL cluster are at their quota. SQL writes still work. */
  "keys_full",
  /** The certificate of the node or of its CA expires soon, has expired, or was rejected. */
  "certificate",
  /** The certificate or token of a client that uses this node expires soon. */
  "client_expiring",
  /** The node has credentials, but also accepts nodes and clients that have none. */
  "tls_optional",
  /** The node requires credentials, but still has the option that lets it start without them. */
  "insecure_left_over",
  /** The node's environment prevents a safety check, for example by forbidding FFI. */
  "check_missing",
  /** The node has reached its connection limit, and accepts only nodes and operators. */
  "connection_limit",
  /** A new client cannot write, because it can reach the leader neither directly nor indirectly. */
  "clients_blocked",
  /** A member rejects this node's connection, or that member's certificate is not trusted. */
  "peer_refused",
  /** Two processes use the same node id. */
  "cloned_node",
  /** Another running cluster has the same name. */
  "forked_cluster",
  /** The node was started with addresses that belong to another cluster. */
  "other_cluster",
  /** One step to fix the problem that `other_cluster` reports. */
  "other_cluster_fix",
  /** An address may belong to another cluster, but an untrusted certificate prevents the check. */
  "other_cluster_suspected",
  /** The cluster has fewer voters than `--voters`, or an automatic replacement is waiting. */
  "voters_missing",
  /** A failed member cannot be removed automatically yet. */
  "removal_blocked",
  /** The last backup is older than its schedule allows. */
  "backup_late",
  /** Another cluster writes to the backup destination. */
  "backup_conflict",
  /** A backup key is missing or unusable, or a recent backup file is plain although it should not be. */
  "backup_key",
  /** The leader has not been able to archive the recent changes of the SQL database. */
  "archive_behind",
  /** An automatic restore could not apply all archived writes. */
  "restore_incomplete",
  /** The disk of the witness rejects writes, or has too little free space. */
  "witness_disk",
  /** The witness has used at least half of its capacity for log entries. */
  "witness_filling",
  /** Only one server has the latest writes. */
  "one_copy",
  /** The node's wall clock does not agree with the clocks of a majority of the voters. */
  "clock_skew",
  /** The date of a typed state machine is ahead of the voters' clocks, so it does not advance. */
  "date_ahead",
  /** An effect of a typed state machine has failed several times in a row. */
  "effect_failing",
  /** The node was started with its effects paused. */
  "effects_paused",
  /** An overdue timer waits for a version of the state machine that accepts its input. */
  "timer_blocked",
  /** Timers fire long after their due dates. */
  "timer_overdue",
  /** An effect no longer runs, because several leaders have failed during its attempts. */
  "effect_set_aside",
  /** The handler of a timer or of an effect's outcome has thrown in the last five minutes. */
  "work_failed",
  /** Work that failed earlier has been neither retried nor cancelled. */
  "work_unresolved",
  /** An operator or a manual restore has paused effects in the whole cluster. */
  "work_paused",
  /** A migration threw in the leader's trial run, so the old state machine version stays active. */
  "migration_failed",
  /** A snapshot lacked a top-level field of the initial state, and no migration has run since. */
  "field_missing",
  /** The leader rejects commands, because most voters cannot reproduce its typed state. */
  "majority_stuck",
  /** The leader cannot open the SQL database. */
  "sql_unavailable",
  /** The leader cannot start a SQLite process for reads. */
  "sql_readers_failing",
  /** A SQL request has waited long for the write lock, or for a reading process. */
  "sql_waiting",
  /** A SQL request has waited long for a change of the schema. */
  "sql_migrating",
  /** The node has found damage in a database file from which it had served SQL. */
  "sql_damaged",
  /** A server has a higher leader priority than the leader, but waits or declines. */
  "leader_preferred",
  /** The node and the processes that share its memory limit use most of that limit. */
  "memory_low",
  /** A note of a newer version that this version cannot classify. */
  "other",
] as const;

/** The machine-readable category of a note in a node's status. */
export type NoteCode = typeof NOTE_CODES[number];

/**
 * The notes with the severity `info`. A status carries them in `warnings`, because a client reports
 * every unknown entry of `notes` as a problem. Their messages must include the remedy.
 */
export const INFO_NOTE_CODES: readonly NoteCode[] = [
  "check_missing",
  "client_expiring",
  "field_missing",
  "insecure_left_over",
  "leader_preferred",
  "memory_low",
  "tls_optional",
  "work_unresolved",
];

export interface Note {
  readonly code: NoteCode;
  readonly message: string;
  /** Raises the severity of a note in `INFO_NOTE_CODES` to `warning`. */
  readonly isWarning?: boolean;
}
