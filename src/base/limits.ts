/**
 * All limits, timeouts and default sizes, in one file. Every queue, loop or buffer that can grow is
 * bounded by one of these constants. The name gives the unit: `_MS` is milliseconds and `_BYTES` is
 * bytes.
 *
 * @module
 */

const KIB = 1024;
const MIB = 1024 * KIB;

/** The maximum key size in the key-value store. */
export const KEY_BYTES_MAX = 64 * KIB;

/** The maximum value size in the key-value store. */
export const VALUE_BYTES_MAX = 8 * MIB;

/**
 * The maximum number of keys in one page of a listing. The response indicates whether more keys
 * follow.
 */
export const LIST_ITEMS_MAX = 1_000;

/**
 * The maximum size of the keys and values in one page of a listing. A single larger item is still
 * returned.
 */
export const LIST_BYTES_MAX = 1 * MIB;

/**
 * The maximum bytes of range responses buffered for one etcd client. The etcd API returns a whole
 * range in one response.
 */
export const ETCD_RANGE_BYTES_MAX = 512 * MIB;
/** The maximum number of large etcd range responses that are built concurrently. */
export const RANGES_TOGETHER_MAX = 2;
/**
 * Large etcd range responses are delayed while more than this many bytes are buffered for clients.
 * The delay ends if the clients have stopped reading.
 */
export const RANGES_HELD_BYTES_MAX: number = 128 * MIB;

/**
 * The maximum number of comparisons in a transaction, and the maximum number of steps. Nested
 * transactions count towards the limit of their parent.
 */
export const TRANSACTION_STEPS_MAX = 128;
/** The maximum total of comparisons and steps in a transaction, counting all branches. */
export const TRANSACTION_PARTS_MAX = 1_024;

/**
 * The maximum number of keys that a transaction may visit. Visiting this many takes seconds, and
 * delays all later commands.
 */
export const TRANSACTION_KEYS_MAX = 4_000_000;

/**
 * The maximum size of the keys and values in a transaction's response. It is large enough for one
 * value of the maximum size.
 */
export const TRANSACTION_ANSWER_BYTES_MAX = 9 * MIB;

/** The default number of key changes retained for watches and for reads at an earlier revision. */
export const HISTORY_CHANGES_DEFAULT = 100_000;
/** The maximum configurable number of retained key changes. */
export const HISTORY_CHANGES_MAX = 10_000_000;
/** The default size limit for the old values retained in the key history. */
export const HISTORY_BYTES_DEFAULT = 64 * MIB;
/** The maximum configurable size of the old values retained in the key history. */
export const HISTORY_BYTES_MAX = 16 * 1024 * MIB;
/**
 * `raft del` saves deleted keys to a file if they do not fit into the key history. The file is kept
 * for at least this many days.
 */
export const DELETED_FILE_DAYS = 7;
/** The number of deletions that `raft undelete` lists without `--limit`. */
export const DELETIONS_LISTED_DEFAULT = 20;

/**
 * The maximum payload size of a log entry. It covers the largest value, its key and the encoding
 * overhead.
 */
export const ENTRY_BYTES_MAX = 9 * MIB;

/**
 * The maximum size of the entries in one AppendEntries message. A single larger entry is still
 * sent.
 */
export const APPEND_BYTES_MAX = 1 * MIB;

/** The maximum size of a network frame. A connection that sends a larger frame is closed. */
export const FRAME_BYTES_MAX = 16 * MIB;

/** The maximum size of the snapshot chunk in one message. */
export const SNAPSHOT_SEND_BYTES_MAX = 128 * KIB;

/** The maximum snapshot bytes that the leader has sent but the follower has not yet stored. */
export const SNAPSHOT_WINDOW_BYTES_MAX = 512 * KIB;

/** The maximum number of concurrent chunk reads for one client that downloads a snapshot. */
export const BACKUP_READS_MAX = 8;

/** The number of snapshot chunks that a downloading client requests in advance. */
export const BACKUP_READS_AHEAD = 4;

/** The default interval between scheduled backups. */
export const BACKUP_EVERY_MS_DEFAULT = 3_600_000;
/** The minimum interval between scheduled backups. */
export const BACKUP_EVERY_MS_MIN = 1_000;
/**
 * How often the backup scheduler checks whether a backup is due and whether this node should write
 * it.
 */
export const BACKUP_TICK_MS = 1_000;
/**
 * How often a node lists the backup destination while another node is responsible for writing
 * backups.
 */
export const BACKUP_LOOK_MS = 10_000;
/** The maximum backoff after a failed backup. */
export const BACKUP_RETRY_MS_MAX = 600_000;
/** An unfinished backup of this age is considered abandoned, and is deleted. */
export const BACKUP_LEFTOVER_MS = 86_400_000;
/** The chunk size for reading a backup back to verify it. */
export const BACKUP_READ_BYTES = 4_194_304;
/** The timeout for one file operation in a backup directory. */
export const BACKUP_FOLDER_TIMEOUT_MS = 60_000;

/** An S3 request times out after making no progress for this long. */
export const S3_TIMEOUT_MS = 30_000;
/**
 * The lowest upload rate assumed for S3. It is used to extend the timeout while uploaded bytes may
 * still be in network buffers.
 */
export const S3_BYTES_PER_MS_MIN = 64;
/** The maximum number of failed attempts of one S3 call. Throttled attempts are not counted. */
export const S3_ATTEMPTS_MAX = 3;
/** The maximum backoff between S3 attempts, if the response has no Retry-After header. */
export const S3_BACKOFF_MS_MAX = 10_000;
/** An S3 call fails after it has been throttled for this long in total. */
export const S3_THROTTLED_MS_MAX = 60_000;
/**
 * The part size of a multipart upload. Larger parts are used if the upload would exceed
 * `S3_PARTS_MAX`.
 */
export const S3_PART_BYTES = 8_388_608;
/** The maximum number of parts that S3 accepts in a multipart upload. */
export const S3_PARTS_MAX = 10_000;
/** The maximum size of an S3 response other than an object download. */
export const S3_ANSWER_BYTES_MAX = 8_388_608;
/**
 * The maximum number of pages read from an S3 listing. Most providers return 1,000 objects per
 * page.
 */
export const S3_PAGES_MAX = 2_000;

/** The maximum number of in-flight puts during an import. */
export const IMPORT_PUTS_UNDER_WAY_MAX = 256;
/**
 * The maximum size of the keys and values of in-flight puts during an import. A single larger put
 * is sent alone.
 */
export const IMPORT_BYTES_UNDER_WAY_MAX = 8 * MIB;

/** The target size of the keys and values in one page that an import reads from etcd. */
export const ETCD_PAGE_BYTES = 2 * MIB;
/**
 * The maximum size of an etcd response that an import accepts. A larger page is requested again in
 * smaller parts.
 */
export const ETCD_ANSWER_BYTES_MAX = 32 * MIB;

/**
 * The maximum line length in an import file. It fits the largest value with every byte escaped,
 * plus its key.
 */
export const IMPORT_LINE_BYTES_MAX = 64 * MIB;

/**
 * The maximum number of etcd leases that an import copies concurrently. Each copy uses its own
 * connection to etcd.
 */
export const IMPORT_LEASES_UNDER_WAY_MAX = 32;

/**
 * The maximum bytes that an import buffers before writing. It buffers the start of a file until it
 * finds a key with a value, and it buffers etcd keys that have leases, which are copied last.
 */
export const IMPORT_HELD_BYTES_MAX = 8 * MIB;

/**
 * The maximum size of the metadata that surrounds the keys in an export file from another key-value
 * store.
 */
export const IMPORT_FRAME_BYTES_MAX = 64 * KIB;

/** The maximum number of unacknowledged, non-empty AppendEntries messages per follower. */
export const INFLIGHT_MESSAGES_MAX = 256;

/** The maximum size of the unacknowledged entries per follower. */
export const INFLIGHT_BYTES_MAX = 16 * MIB;

/** The maximum size of the uncommitted entries in the leader's log. */
export const UNCOMMITTED_BYTES_MAX = 64 * MIB;

/**
 * The maximum number of heartbeat intervals for which the leader holds back the commit index, so
 * that a server that is being promoted to voter can catch up.
 */
export const CHANGE_WAIT_HEARTBEATS_MAX = 8;

/**
 * The maximum number of proposals waiting to be appended at the leader. Further proposals are
 * rejected as overload.
 */
export const PROPOSALS_WAITING_MAX = 64 * 1024;

/** The maximum total size of the proposals waiting to be appended at the leader. */
export const PROPOSALS_WAITING_BYTES_MAX = 64 * MIB;

/**
 * The maximum number of commands appended in one batch. Beyond a few hundred, a larger batch does
 * not reduce the cost per command, and it delays the next request.
 */
export const PROPOSALS_BATCH_MAX = 1024;

/**
 * An upper estimate of the commands that a leader can commit per millisecond. The number of
 * appended but unapplied commands is limited to this rate times the commit latency, or to one batch
 * if that is larger.
 */
export const PROPOSALS_PER_MS_MAX = 40;

/** The maximum number of confirmed reads that are served before yielding to the event loop. */
export const READS_SERVED_MAX = 1024;
/** The node also yields to the event loop after it has served this many bytes of read responses. */
export const READS_SERVED_BYTES_MAX: number = 4 * MIB;

/**
 * The maximum number of reads waiting for leadership confirmation on one node. Further reads are
 * rejected as overload.
 */
export const READS_WAITING_MAX = 64 * 1024;

export const HEARTBEAT_MS_DEFAULT = 100;
export const ELECTION_TIMEOUT_MS_DEFAULT = 1_000;
/** The maximum configurable election timeout and heartbeat interval. */
export const ELECTION_TIMEOUT_MS_MAX: number = 24 * 60 * 60 * 1000;

/**
 * The maximum duration of a follower's promise not to vote for another candidate, on which leader
 * leases rely. It is encoded in 16 bits.
 */
export const PROMISE_MS_MAX = 65_535;

/**
 * The fraction by which a leader shortens its lease, to allow for clocks that run at different
 * rates.
 */
export const LEASE_DRIFT_SHARE = 0.1;
/**
 * A fixed amount by which a leader also shortens its lease, to allow for timers that fire slightly
 * early.
 */
export const LEASE_DRIFT_MS = 10;

/**
 * The maximum number of unacknowledged heartbeat rounds whose send times the leader tracks for its
 * lease.
 */
export const LEASE_ROUNDS_MAX = 1024;

/**
 * The resolution of age tokens: a node reuses a token for this long. An age token is a number that
 * stands for a time on the node's own clock. See leader_contact.ts.
 */
export const AGE_TOKEN_MS = 10;
/**
 * The number of recent age tokens that a node can map back to a time. It must be a power of two,
 * and the tokens must cover at least one round trip.
 */
export const AGE_TOKENS_KEPT = 1024;

/**
 * The default timeout for a graceful shutdown, in which the node transfers leadership and finishes
 * pending requests.
 */
export const STOP_PATIENCE_MS = 3_000;

/**
 * How long a stopping node waits for a possibly unresponsive client. It applies twice: for the
 * client to acknowledge the shutdown notice, and for the client to disconnect after its last
 * response.
 */
export const STOP_GRACE_MS = 500;

/**
 * The size at which the log starts a new write unit. A unit is the group of records covered by one
 * fsync.
 */
export const UNIT_BYTES_MAX = 4 * MIB;

/**
 * The maximum size of the in-memory cache of recent log records, which serves followers that are
 * nearly up to date.
 */
export const TAIL_CACHE_BYTES_MAX = 32 * MIB;
/**
 * The bytes of recent log records that stay cached even after they are applied and replicated to
 * all active followers.
 */
export const TAIL_CACHE_BYTES_KEPT = 128 * KIB;

/** A connection is closed if its write buffer exceeds this size. */
export const WRITE_BUFFER_BYTES_MAX = 64 * MIB;

/**
 * The idle time before TCP keepalive probes start. It is shorter than the idle timeout of any
 * firewall or NAT. If the probes get no response, the connection closes after 10 more seconds, or
 * after 11 minutes on Deno.
 */
export const KEEP_ALIVE_MS = 15_000;

/**
 * An accepted connection is closed if the remote host does not acknowledge sent data for this long.
 * This allows many round trips on the slowest network.
 */
export const UNANSWERED_MS_MAX = 30_000;
/**
 * An accepted connection is closed if the remote host responds, but the process there reads no data
 * for this long. The timeout is long because the process may only be paused.
 */
export const UNREAD_MS_MAX = 5 * 60_000;

/**
 * If this many bytes are in flight to a peer, entries and large messages are sent on a second
 * connection. This keeps them from delaying heartbeats on a slow link.
 */
export const UNRECEIVED_BYTES_MAX = 256 * KIB;

/** The initial send window of the second, bulk connection to a peer. It fits one snapshot chunk. */
export const SEND_WINDOW_BYTES_FIRST = 160 * KIB;
/** The minimum send window of the bulk connection, reached on very slow links. */
export const SEND_WINDOW_BYTES_MIN = 32 * KIB;

/** The maximum number of inbound connections per node. */
export const CONNECTIONS_MAX = 4096;

/**
 * The fraction of the file descriptor limit that is reserved for the log, snapshots and outbound
 * connections.
 */
export const OPEN_FILES_KEPT_SHARE = 0.25;
/**
 * The minimum number of file descriptors reserved for the log, snapshots and outbound connections.
 * It is enough to open a log with several segments.
 */
export const OPEN_FILES_KEPT_MIN = 32;

/**
 * The fraction of inbound connections that is reserved for peers, so that clients cannot use them
 * all.
 */
export const PEER_CONNECTIONS_SHARE = 0.25;

/**
 * The fraction of client connections that one IP address may use, so that other clients can still
 * connect.
 */
export const ADDRESS_CONNECTIONS_SHARE = 0.75;

/**
 * The maximum number of in-flight requests per client connection. The client queues further
 * requests.
 */
export const CLIENT_REQUESTS_MAX = 16 * 1024;
/**
 * The node rejects a command if the in-flight commands on its connection already exceed this size.
 * The client queues such a command instead of sending it.
 */
export const CLIENT_REQUEST_BYTES_MAX = 64 * MIB;
/** The maximum number of requests queued in a client. Further requests are rejected as overload. */
export const REQUESTS_QUEUED_MAX = 256 * KIB;
/**
 * The maximum total size of the requests queued in a client. A single larger request is still
 * accepted.
 */
export const REQUESTS_QUEUED_BYTES_MAX = 256 * MIB;
/**
 * The maximum size of the watch events that a client buffers for the application. Beyond it, the
 * watch pauses until the application catches up.
 */
export const WATCH_QUEUE_BYTES_MAX = 4 * MIB;

/**
 * The maximum number of warnings about unknown options that a process prints. The limit is needed
 * because the option names may come from application data.
 */
export const OPTION_WARNINGS_MAX = 100;

/**
 * The maximum number of watches that a client establishes concurrently. Further watches are queued.
 */
export const CLIENT_WATCHES_BEGINNING_MAX = 2 * 1024;
/**
 * The maximum number of watches waiting to start on one node, counted separately from reads.
 * Further watches are rejected as overload.
 */
export const WATCHES_BEGINNING_MAX = 64 * 1024;

/** The maximum number of open watches per node. Further watches are rejected as overload. */
export const WATCHES_MAX = 256 * KIB;
/**
 * The fraction of a node's watches, and of the cluster's sessions and leases, that one client may
 * use.
 */
export const CLIENT_SHARE = 0.75;
/** The maximum memory used by all watches of a node. */
export const WATCHES_BYTES_MAX = 256 * MIB;
/**
 * The maximum number of watched ranges that are neither a single key nor a prefix. Every change
 * must be checked against each such range.
 */
export const RANGES_WATCHED_MAX = 1024;
/** The maximum size of the changes in one watch response. A single larger change is still sent. */
export const WATCH_ANSWER_BYTES = 64 * KIB;
/** How often an idle watch receives a progress notification with the current revision. */
export const WATCH_PROGRESS_MS = 10_000;
/**
 * Backpressure for watches: if this many bytes are waiting to be sent to a client, its watches
 * pause. They resume from the key history later.
 */
export const WATCH_UNREAD_BYTES_MAX = 256 * KIB;
/**
 * If this many bytes are waiting to be sent to all clients together, watches pause for every client
 * that has unread data.
 */
export const WATCHES_UNREAD_BYTES_MAX: number = 32 * MIB;

/**
 * A larger watch response is sent to an etcd client in fragments, if the client supports
 * fragmentation.
 */
export const WATCH_PART_BYTES: number = 1.5 * MIB;
/**
 * The maximum size of the changes of one revision for an etcd watch, which must receive a revision
 * all at once. Beyond it the watch is cancelled, and the client must read the current state and
 * watch again.
 */
export const WATCHED_REVISION_BYTES_MAX = 64 * MIB;
/** The maximum size of one response with past events for an etcd watch that is catching up. */
export const WATCH_MISSED_BYTES_MAX: number = 16 * MIB;
/**
 * The default message size limit of gRPC client libraries. They fail a call that receives a larger
 * message.
 */
export const GRPC_MESSAGE_BYTES_MAX: number = 4 * MIB;
/**
 * The approximate maximum number of revisions in one response for an etcd watch that is catching
 * up. etcd uses the same limit.
 */
export const WATCH_MISSED_REVISIONS_MAX = 1_000;
/**
 * The maximum bytes that a node buffers for all etcd watches that are catching up, including
 * responses that are sent but unread. Beyond it, past events are sent without batching.
 */
export const WATCHES_MISSED_BYTES_MAX: number = 32 * MIB;
/** The TTL of a lock that an etcd client requests without a lease. */
export const ETCD_LOCK_TTL_MS = 60_000;
/** The default interval between progress notifications for an idle etcd watch. */
export const ETCD_WATCH_PROGRESS_MS = 10 * 60 * 1000;
/** The minimum configurable interval between progress notifications for an etcd watch. */
export const ETCD_WATCH_PROGRESS_MS_MIN = 100;
/**
 * The maximum size of the requests queued on an etcd watch stream while a watch is being created.
 */
export const WATCH_REQUESTS_BYTES_MAX = 1 * MIB;
/** The maximum number of concurrent lease renewals on one etcd keep-alive stream. */
export const KEEP_ALIVES_AT_ONCE = 1024;

/** A new connection must send its handshake within this time. */
export const HELLO_TIMEOUT_MS = 5_000;

/**
 * The timeout for checking that a member responds at its new address. It applies separately to
 * connecting and to the request.
 */
export const ADDRESS_CHECK_TIMEOUT_MS = 1_500;

/**
 * The interval at which a node probes the addresses in its start options, to learn which cluster
 * they belong to.
 */
export const NAMED_NODE_PAUSE_MS = 2_000;

/** The timeout for a retired node to write its retirement marker to the backup destination. */
export const RETIRE_BACKUPS_MS = 5_000;

/**
 * How long a node remembers that an address in its start options belongs to another cluster. The
 * result expires because the node at that address may be restarted.
 */
export const NAMED_NODE_MEMORY_MS = 30_000;

/**
 * The number of candidate paths that are tried when an error message suggests an unused data
 * directory.
 */
export const FREE_PATH_TRIES_MAX = 9;

/**
 * The maximum size of the snapshot of a state machine's initial state. The snapshot is kept in
 * memory to reset the state machine.
 */
export const FIRST_STATE_BYTES_MAX = 1 * MIB;

/** The maximum number of request ids in the deduplication cache. */
export const REQUEST_IDS_MAX = 256 * KIB;

/** The maximum total size of the results in the deduplication cache. */
export const REQUEST_ANSWER_BYTES_MAX = 16 * MIB;

/**
 * The maximum size of one result in the deduplication cache. For a larger result, the cache records
 * only that the command was applied.
 */
export const REQUEST_ANSWER_KEPT_BYTES_MAX = 1 * MIB;

/** The maximum time that a result stays in the deduplication cache, in log time. */
export const REQUEST_WINDOW_MS = 15 * 60 * 1000;

/** The maximum number of client sessions. Further sessions are rejected as overload. */
export const SESSIONS_MAX = 4096;

/** The minimum session timeout, in log time. */
export const SESSION_TIMEOUT_MS_MIN = 1_000;
/** The maximum session timeout, in log time. */
export const SESSION_TIMEOUT_MS_MAX = 24 * 60 * 60 * 1000;

/** The maximum number of in-flight commands per session, and of results cached per session. */
export const SESSION_ANSWERS_MAX = 1024;

/**
 * The maximum number of results cached for all sessions together. A command that would exceed it is
 * rejected.
 */
export const SESSION_ANSWERS_TOTAL_MAX = 128 * KIB;

/**
 * The maximum size of the results cached for one session. Beyond it, the session records only that
 * a command was applied.
 */
export const SESSION_ANSWER_BYTES_MAX = 1 * MIB;

/** The maximum size of the results cached for all sessions together. */
export const SESSION_ANSWER_BYTES_TOTAL_MAX = 16 * MIB;

/** The maximum TTL of a key or a lease, in log time: ten years. */
export const TTL_MS_MAX = 10 * 365 * 24 * 60 * 60 * 1000;

/** The maximum number of leases in a cluster. Further grants are rejected. */
export const LEASES_MAX = 256 * KIB;

/**
 * The maximum number of attempts to grant a lease. A grant is retried if its id collides with an id
 * that an etcd client chose.
 */
export const LEASE_GRANT_TRIES = 8;

export const ACCESS_RULES_MAX = 1000;

/**
 * The maximum total size of the names and prefixes in all access rules. It is limited because every
 * node evaluates the rules for every request.
 */
export const ACCESS_BYTES_MAX = 256 * KIB;

/**
 * A client with write access to only some keys cannot revoke a lease that has more keys than this,
 * because access is checked for each key.
 */
export const LEASE_KEYS_JUDGED_MAX: number = 64 * KIB;

/**
 * The maximum number of keys and leases that expire while one log entry is applied. The rest expire
 * with the next entry.
 */
export const EXPIRIES_PER_ENTRY_MAX = 4096;

/** The minimum interval between tick entries, which the leader appends only to advance log time. */
export const TICK_INTERVAL_MS_MIN = 250;

/**
 * A leader change loses the log time that has passed since the last entry. While a TTL is running,
 * the leader limits this loss by appending tick entries. The tick interval is at most this fraction
 * of the time until the next expiry.
 */
export const TIME_FORGOTTEN_SHARE = 0.1;
/**
 * The lower bound of the tick interval computed from `TIME_FORGOTTEN_SHARE`. A tick for a due
 * expiry may come sooner.
 */
export const TIME_FORGOTTEN_MS_MIN = 1_000;
/** The upper bound of the tick interval computed from `TIME_FORGOTTEN_SHARE`. */
export const TIME_FORGOTTEN_MS_MAX = 60_000;

/**
 * The maximum number of its own earlier data directories (instance ids) that a rejoining node lists
 * as replaced.
 */
export const REPLACED_INSTANCES_MAX = 16;

/** The maximum number of earlier cluster ids that a recovered node stores in its identity file. */
export const FORMER_CLUSTERS_MAX = 16;

/** The maximum number of entries applied between two comparisons of the nodes' state hashes. */
export const STATE_HASH_ENTRIES = 4096;

/** The maximum log time between two comparisons of the nodes' state hashes. */
export const STATE_HASH_INTERVAL_MS = 5_000;

/** The highest allowed state machine version. Versions are consecutive integers. */
export const MACHINE_VERSION_MAX = 65_535;

/**
 * The maximum length, in characters, of the state machine error that a stuck node reports to its
 * peers.
 */
export const STUCK_REASON_LENGTH_MAX = 1_000;

/**
 * A data directory records which state machine code ran for each range of its log. This is the
 * number of ranges that it retains.
 */
export const CODE_RUNS_KEPT = 8;

/**
 * The maximum length, in characters, of the name that identifies the state machine code. Longer
 * names are truncated.
 */
export const CODE_NAME_LENGTH_MAX = 100;

/** The number of log indexes for which a node retains its own state hash and those of its peers. */
export const STATE_HASHES_KEPT = 16;

/**
 * The amount by which the log index jumps forward when a restored or recovered cluster replaces an
 * earlier one.
 */
export const INDEX_LEAP = 1_000_000_000_000;

/**
 * The margin by which an import raises the revision above that of the source store. It exceeds the
 * number of revisions that the source can issue while its clients are being migrated.
 *
 * It is far below {@linkcode INDEX_LEAP}. For a source with typical revisions, restoring a backup
 * from before the import therefore still yields higher revisions.
 *
 * Never change this value, because the replay of existing logs depends on it.
 */
export const REVISION_LEAP = 1_000_000_000;

/**
 * The highest source revision that an import can continue from. Never change this value, because
 * the replay of existing logs depends on it.
 */
export const REVISION_ABOVE_MAX = 1_000_000_000_000_000;

export const MEMBERS_MAX = 64;

/**
 * The maximum number of voters in a cluster that uses discovery. The handshake message has space
 * for only this many.
 */
export const FOUNDERS_MAX = 9;

/** The interval between discovery rounds, in which a node probes the other nodes. */
export const LOOK_AROUND_MS = 2_000;

/** The interval between discovery rounds for an uninitialized node, which has no id yet. */
export const NEWCOMER_LOOK_MS = 500;

/**
 * How long uninitialized nodes must agree on the discovery result before they bootstrap a cluster.
 * Within this time, a member of an undiscovered existing cluster would have contacted them.
 */
export const FOUNDING_PATIENCE_MS = 3_000;

/** How long an uninitialized node keeps probing an address from which it received a handshake. */
export const GREETER_MEMORY_MS = 10_000;

/**
 * The default time for which a voter must be unreachable before a spare (a standby node without a
 * vote) replaces it.
 */
export const REPLACE_AFTER_MS_DEFAULT = 5 * 60_000;

/**
 * The default time that an empty node waits for an unreachable member before it restores from a
 * backup.
 */
export const RESTORE_AFTER_MS_DEFAULT = 5 * 60_000;

/**
 * The minimum time that a new learner is given to start and send its first response, before it is
 * considered failed.
 */
export const FIRST_ANSWER_MS = 30_000;

/** The minimum interval between two self-repairs of a node. */
export const SELF_REPAIR_PAUSE_MS = 24 * 60 * 60_000;

/**
 * The maximum number of quarantine folders (`replaced-…/`) that a node retains from its automatic
 * repairs.
 */
export const ASIDES_MAX = 2;

/** The minimum size of a log segment file. */
export const SEGMENT_BYTES_MIN = 64 * KIB;
/** The maximum configurable size of a log segment file. */
export const SEGMENT_BYTES_MAX = 1024 * MIB;
export const SEGMENT_BYTES_DEFAULT = 16 * MIB;
/**
 * The size of a log's first segment, as a fraction of the configured segment size. The result is at
 * least `SEGMENT_BYTES_MIN`.
 */
export const SEGMENT_FIRST_PART = 1 / 16;
/**
 * The size of a segment file must be a multiple of this sector size, which a disk writes
 * atomically.
 */
export const SEGMENT_BYTES_STEP = 512;

/** The retry interval after a node has failed to resolve a host name or to find a route to it. */
export const ROUTE_RETRY_MS = 1_000;

/** How long a node caches a resolved host name and the route to it. */
export const ROUTE_KEPT_MS = 10_000;

/** How often a node with a full disk checks for free space. */
export const ROOM_RETRY_MS = 1_000;
/**
 * The maximum backoff between write attempts, if writes fail for lack of space although the file
 * system reports free space.
 */
export const ROOM_RETRY_MS_MAX = 16_000;

/** The maximum size of the state machine data in one chunk of a snapshot file. */
export const SNAPSHOT_CHUNK_BYTES_MAX = 1 * MIB;

/** A snapshot file is fsynced each time this many bytes have been written to it. */
export const SNAPSHOT_UNSYNCED_BYTES_MAX = 4 * MIB;

/**
 * The number of threads for concurrent fsyncs in Bun on macOS. There are several so that a log
 * fsync does not wait for a snapshot fsync.
 */
export const SYNC_THREADS_MAX = 4;

/**
 * The maximum depth of a path in a data directory. The deepest files are quarantined log segments.
 */
export const DIRECTORY_DEPTH_MAX = 3;
/**
 * The maximum number of files owned by another user that an error lists by name. The rest are only
 * counted.
 */
export const FOREIGN_NAMES_SHOWN_MAX = 100;

/** The default number of applied entries between two snapshots. */
export const SNAPSHOT_EVERY_DEFAULT = 100_000;

/**
 * After a snapshot of at least this size, the next one waits until as many bytes of entries have
 * been applied. This limits write amplification.
 */
export const SNAPSHOT_BYTES_LARGE = 16 * MIB;
/**
 * The minimum bytes of entries applied between two large snapshots (see `SNAPSHOT_BYTES_LARGE`). It
 * is needed because even a small store has large snapshots if its key history is full.
 */
export const SNAPSHOT_BYTES_APART_MIN = 128 * MIB;

/** The default number of bytes of applied entries between two snapshots. */
export const SNAPSHOT_BYTES_DEFAULT = 256 * MIB;

/** A snapshot is due after the entries since the last one took this many milliseconds to apply. */
export const SNAPSHOT_REPLAY_MS = 5_000;

/**
 * The time slice for running commands or queries in the state machine before yielding to the event
 * loop.
 */
export const MACHINE_SLICE_MS = 4;

/**
 * A state machine counts as lagging if a committed entry has waited this many election timeouts to
 * be applied.
 */
export const APPLY_LAG_ELECTION_TIMEOUTS = 2;

/**
 * The number of election timeouts for which the promotion of a learner waits if its state machine
 * is lagging.
 */
export const PROMOTION_WAIT_ELECTION_TIMEOUTS = 60;

/** The default size limit for the entries that a witness stores while a server is unreachable. */
export const WITNESS_STORE_BYTES_DEFAULT = 4096 * MIB;

/**
 * With less free disk space than this, a witness warns that it may be unable to store entries when
 * a server fails.
 */
export const WITNESS_FREE_BYTES_MIN = MIB;

/** How often a witness checks its free disk space. */
export const WITNESS_LOOK_MS = 10_000;

/** How often a witness checks that its file system is writable. */
export const WITNESS_PROBE_MS = 3_000;

/**
 * How often the witness's disk check actually writes a block. Writes are rare because they wear out
 * flash cards.
 */
export const WITNESS_PROBE_WRITE_MS = 5 * 60_000;

/** The witness reports a stalled disk if its disk check has been pending for this long. */
export const WITNESS_PROBE_STALL_MS = 6_000;

/** The minimum configurable number of bytes of applied entries between two snapshots. */
export const SNAPSHOT_BYTES_MIN = 64 * KIB;

/** The default number of entries that stay in the log although a snapshot covers them. */
export const TRAILING_ENTRIES_DEFAULT = 10_000;

/**
 * The maximum number of characters of log messages buffered for a slow reader of the output.
 * Further messages are dropped.
 */
export const LOG_CHARACTERS_WAITING_MAX = 1 * MIB;

/**
 * The default size limit for the log segments that are retained although a snapshot covers them.
 */
export const TRAILING_BYTES_DEFAULT = 64 * MIB;

/**
 * Each time a node has applied this many bytes, it checks that the disk has space for the next
 * snapshot.
 */
export const ROOM_CHECK_BYTES = 8 * MIB;
/**
 * The disk space that a snapshot must leave free, so that the log can grow while the snapshot is
 * written.
 */
export const ROOM_RESERVE_BYTES = 32 * MIB;

/** The maximum number of certificates examined in a chain. No legitimate chain is longer. */
export const CHAIN_CERTIFICATES_MAX = 10;

/**
 * The maximum number of verified certificates cached for TLS session resumption. The oldest are
 * evicted first.
 */
export const VERIFIED_CERTIFICATES_MAX = 65_536;

/**
 * How often a node that is waiting for a valid certificate checks the certificate files and the
 * clock again.
 */
export const CERTIFICATE_WAIT_LOOK_MS = 1_000;

/** How often a node logs a reminder that it is waiting for a valid certificate. */
export const CERTIFICATE_WAIT_REMIND_MS = 60_000;

/**
 * The time allowed for in-flight responses to complete after the client's certificate has expired.
 */
export const EXPIRED_PATIENCE_MS = 60_000;

/** The maximum number of connections to a node's HTTP status server (`--http`). */
export const HTTP_CONNECTIONS_MAX = 64;

/** The maximum size of the request line and headers for the HTTP status server. */
export const HTTP_REQUEST_BYTES_MAX = 8 * KIB;

/** The timeout for receiving a complete request on the HTTP status server. */
export const HTTP_REQUEST_MS_MAX = 5_000;

/**
 * The HTTP status server closes a connection if the client reads no response data for this long.
 */
export const HTTP_UNREAD_MS_MAX = 20_000;

/** The number of recent node and cluster events that a node retains for `raft events`. */
export const EVENTS_KEPT = 1_000;

/** The maximum length of an event's message, and of its details. */
export const EVENT_CHARACTERS_MAX = 4 * KIB;

/** The maximum time that a long-poll request for events waits before the node responds. */
export const EVENTS_WAIT_MS_MAX = 30_000;

/**
 * The maximum nesting depth of a Protocol Buffers message. Most implementations use the same limit.
 */
export const MESSAGE_DEPTH_MAX = 100;

/**
 * The maximum number of nested messages and list items in one Protocol Buffers message. The size
 * limit is not enough, because an item can be a single byte on the wire.
 */
export const MESSAGE_ITEMS_MAX = 256 * KIB;

/** The maximum size of the headers of one HTTP request after decompression. */
export const HTTP_HEADERS_BYTES_MAX = 32 * KIB;

/**
 * The maximum bytes that an HTTP/1.1 client may pipeline while its previous request is being
 * handled.
 */
export const HTTP_AHEAD_BYTES_MAX = 64 * KIB;

/**
 * The maximum memory that a node uses for the pending requests and unread responses of all clients
 * together. It fits two responses of the maximum size.
 */
export const CLIENTS_HELD_BYTES_MAX: number = 2 * ETCD_RANGE_BYTES_MAX;

/** The maximum number of log entries that `raft rehearse` loads. Later entries are omitted. */
export const REHEARSAL_ENTRIES_MAX = 2_000_000;
/** The maximum size of the log entries that `raft rehearse` loads. Later entries are omitted. */
export const REHEARSAL_LOG_BYTES_MAX: number = 1024 * MIB;
/**
 * The maximum size of the command results that one rehearsal run keeps for display. Results beyond
 * it are still compared.
 */
export const REHEARSAL_ANSWER_BYTES_MAX: number = 64 * MIB;
/**
 * The maximum number of points at which a rehearsal run inspects the state. Fewer are used if the
 * state is large.
 */
export const REHEARSAL_STOPS_MAX = 8;
/**
 * The approximate size limit for the snapshots that one rehearsal run takes to inspect the state.
 */
export const REHEARSAL_SNAPSHOT_BYTES_MAX: number = 128 * MIB;
/**
 * The maximum number of attempts to read a node's log for a rehearsal. An attempt fails if the node
 * compacts the log during the read.
 */
export const REHEARSAL_READS_MAX = 5;
/**
 * The maximum number of older snapshots that a node retains for rehearsals, in addition to its
 * latest snapshot.
 */
export const OLDER_SNAPSHOTS_MAX = 3;

/** The default size of a node's flight recorder. */
export const BLACK_BOX_BYTES_DEFAULT: number = 4 * MIB;
/** The minimum size of an enabled flight recorder. */
export const BLACK_BOX_BYTES_MIN: number = 256 * KIB;
/** The maximum size of the flight recorder. */
export const BLACK_BOX_BYTES_MAX: number = 64 * MIB;
/** How long the flight recorder retains records of periods without faults. */
export const BLACK_BOX_CALM_MS = 600_000;
/** The approximate amount of flight recorder data returned in one response. */
export const BLACK_BOX_ANSWER_BYTES: number = 256 * KIB;
/**
 * The maximum number of messages kept for drawing an incident timeline. Beyond it, the messages are
 * downsampled.
 */
export const STORY_MESSAGES_MAX = 40_000;
/**
 * The maximum number of log states, over all nodes, kept for an incident timeline. The limit for
 * role and term states is a quarter of this.
 */
export const STORY_STATES_MAX = 20_000;
/** The maximum number of events in an incident timeline. The most important events are kept. */
export const STORY_MOMENTS_MAX = 2_000;
/** The maximum number of episodes (groups of related events) described in an incident summary. */
export const STORY_EPISODES_MAX = 8;
/**
 * In an incident timeline, a message counts as lost if it has not arrived after this many later
 * messages were sent.
 */
export const STORY_UNDER_WAY_MAX = 100_000;
/** An incident file with more nodes than this is rejected as corrupt. */
export const STORY_NODES_MAX = 256;
/** An incident file with more runs of one node than this is rejected as corrupt. */
export const STORY_RUNS_MAX = 20_000;
/** The maximum line length in an incident file. */
export const INCIDENT_LINE_CHARACTERS_MAX: number = 64 * MIB;
/** The maximum number of findings that an incident replay lists. The rest are only counted. */
export const INCIDENT_FINDINGS_MAX = 100;

/**
 * The maximum burst of HTTP/2 frames that do not advance any request, such as pings and resets. It
 * allows a client to cancel the maximum number of concurrent requests twice.
 */
export const HTTP_IDLE_FRAMES_MAX: number = 2 * CLIENT_REQUESTS_MAX;
/** The rate at which the allowance of `HTTP_IDLE_FRAMES_MAX` refills, in frames per millisecond. */
export const HTTP_IDLE_FRAMES_PER_MS = 1;
