/**
 * Every limit in one place. A queue, a loop or a buffer that can grow cites one of these.
 *
 * @module
 */

const KIB = 1024;
const MIB = 1024 * KIB;

/** The largest key of the key-value state machine, in bytes. */
export const KEY_BYTES_MAX = 64 * KIB;

/** The largest value of the key-value state machine, in bytes. */
export const VALUE_BYTES_MAX = 8 * MIB;

/** The most items in one answer that lists keys; the answer says that there are more. */
export const LIST_ITEMS_MAX = 1_000;

/** The most bytes of keys and values in such an answer, but for a single larger item. */
export const LIST_BYTES_MAX = 1 * MIB;

/**
 * The most bytes that are put together at a time for a client of etcd's API, which gets all of a
 * range at once.
 */
export const ETCD_RANGE_BYTES_MAX = 512 * MIB;
/** So many such ranges are put together at a time. */
export const RANGES_TOGETHER_MAX = 2;
/** And none begins while clients have so much to read, unless they do not. */
export const RANGES_HELD_BYTES_MAX: number = 128 * MIB;

/** The most compares, and the most steps, of a transaction; those within it share them. */
export const TRANSACTION_STEPS_MAX = 128;
/** The most of all of them together, also of those that exclude each other. */
export const TRANSACTION_PARTS_MAX = 1_024;

/** The most keys that a transaction may look at: it takes seconds, and others are applied later. */
export const TRANSACTION_KEYS_MAX = 4_000_000;

/** The most bytes of keys and values in the answer to a transaction: the largest value fits. */
export const TRANSACTION_ANSWER_BYTES_MAX = 9 * MIB;

/**
 * How many changes of keys the key-value store keeps unless told otherwise, for watches and for
 * reads as of an older revision.
 */
export const HISTORY_CHANGES_DEFAULT = 100_000;
/** The most that it may be told to keep. */
export const HISTORY_CHANGES_MAX = 10_000_000;
/** The most bytes of what these changes have replaced, unless told otherwise. */
export const HISTORY_BYTES_DEFAULT = 64 * MIB;
/** The most of them that it may be told to keep. */
export const HISTORY_BYTES_MAX = 16 * 1024 * MIB;
/** How long a file of deleted keys that the history cannot hold is kept at least, in days. */
export const DELETED_FILE_DAYS = 7;
/** How many deletions `raft undelete` lists without `--limit`. */
export const DELETIONS_LISTED_DEFAULT = 20;

/** The largest payload of one entry, in bytes: a value, its key and what surrounds them. */
export const ENTRY_BYTES_MAX = 9 * MIB;

/** The most bytes of records in one AppendEntries message, but for a single larger entry. */
export const APPEND_BYTES_MAX = 1 * MIB;

/** The largest frame on a connection, in bytes; a longer one closes the connection. */
export const FRAME_BYTES_MAX = 16 * MIB;

/** The most bytes of a snapshot in one message. */
export const SNAPSHOT_SEND_BYTES_MAX = 128 * KIB;

/** The most bytes of a snapshot that are sent ahead of what the follower has stored. */
export const SNAPSHOT_WINDOW_BYTES_MAX = 512 * KIB;

/** The most pieces of a snapshot that a node reads at a time for one client that saves it. */
export const BACKUP_READS_MAX = 8;

/** How many of them a client asks for ahead. */
export const BACKUP_READS_AHEAD = 4;

/** How often nodes take a backup unless told, in milliseconds; and how often at most. */
export const BACKUP_EVERY_MS_DEFAULT = 3_600_000;
/** See {@linkcode BACKUP_EVERY_MS_DEFAULT}. */
export const BACKUP_EVERY_MS_MIN = 1_000;
/** How often the keeper of backups looks at its clock and its duty, in milliseconds. */
export const BACKUP_TICK_MS = 1_000;
/** How often it looks at the place while another one is to write there, in milliseconds. */
export const BACKUP_LOOK_MS = 10_000;
/** The longest pause after a backup has failed, in milliseconds. */
export const BACKUP_RETRY_MS_MAX = 600_000;
/** After so many milliseconds nobody writes an unfinished backup any more. */
export const BACKUP_LEFTOVER_MS = 86_400_000;
/** How many bytes of a backup are read back at a time. */
export const BACKUP_READ_BYTES = 4_194_304;
/** How long one call to a folder of backups may take, in milliseconds. */
export const BACKUP_FOLDER_TIMEOUT_MS = 60_000;

/** How long a request to S3 may make no progress, in milliseconds. */
export const S3_TIMEOUT_MS = 30_000;
/** The lowest rate at which buffered bytes of an upload are assumed to reach the store. */
export const S3_BYTES_PER_MS_MIN = 64;
/** How many attempts of a call may fail, not counting those that the store throttles. */
export const S3_ATTEMPTS_MAX = 3;
/** The longest delay between two attempts without Retry-After, in milliseconds. */
export const S3_BACKOFF_MS_MAX = 10_000;
/** A call fails after it has waited this long for a throttling store, in milliseconds. */
export const S3_THROTTLED_MS_MAX = 60_000;
/** The size of the parts of an upload, unless there would be too many. */
export const S3_PART_BYTES = 8_388_608;
/** The most parts that S3 takes. */
export const S3_PARTS_MAX = 10_000;
/** The most bytes of an answer that is no file. */
export const S3_ANSWER_BYTES_MAX = 8_388_608;
/** The most pages of a listing, of 1,000 files each at most stores. */
export const S3_PAGES_MAX = 2_000;

/** The most puts of an import that are unanswered, and the most bytes of their keys and values. */
export const IMPORT_PUTS_UNDER_WAY_MAX = 256;
/** Those bytes; a single larger one is sent alone. */
export const IMPORT_BYTES_UNDER_WAY_MAX = 8 * MIB;

/** What is wanted of an etcd at a time by an import, in bytes of keys and values. */
export const ETCD_PAGE_BYTES = 2 * MIB;
/** The longest answer that is taken from it: more is asked for again in smaller pieces. */
export const ETCD_ANSWER_BYTES_MAX = 32 * MIB;

/** The longest line of an import: the largest value with every byte escaped, and its key. */
export const IMPORT_LINE_BYTES_MAX = 64 * MIB;

/** The most leases of an etcd that an import copies at once: each takes a connection to it. */
export const IMPORT_LEASES_UNDER_WAY_MAX = 32;

/** How much of an import is held back: while no key in it has a value, and of keys with leases. */
export const IMPORT_HELD_BYTES_MAX = 8 * MIB;

/** What an export of another store may have around its keys. */
export const IMPORT_FRAME_BYTES_MAX = 64 * KIB;

/** The most AppendEntries messages with entries that are unanswered at one follower. */
export const INFLIGHT_MESSAGES_MAX = 256;

/** The most bytes of entries that are unanswered at one follower. */
export const INFLIGHT_BYTES_MAX = 16 * MIB;

/** The most bytes of entries that a leader holds appended and not committed. */
export const UNCOMMITTED_BYTES_MAX = 64 * MIB;

/** The most heartbeats for which the commit index waits for a server that is to get a vote. */
export const CHANGE_WAIT_HEARTBEATS_MAX = 8;

/** The most proposals that wait at a leader for the log; one more is refused as overload. */
export const PROPOSALS_WAITING_MAX = 64 * 1024;

/** The most bytes of proposals that wait at a leader for the log. */
export const PROPOSALS_WAITING_BYTES_MAX = 64 * MIB;

/**
 * The most commands in one batch for the log. More than a few hundred cost no less for each, and
 * whoever comes next waits for all of them.
 */
export const PROPOSALS_BATCH_MAX = 1024;

/**
 * The most commands that a leader could commit in a millisecond: so many for each that a round trip
 * to the others takes may be in the log and not applied, or one batch if that is more.
 */
export const PROPOSALS_PER_MS_MAX = 40;

/** The most confirmed reads that are served before other events get their turn. */
export const READS_SERVED_MAX = 1024;
/** The same for the bytes of their answers, but for the last one. */
export const READS_SERVED_BYTES_MAX: number = 4 * MIB;

/** The most reads that wait at one node for a confirmation; one more is refused as overload. */
export const READS_WAITING_MAX = 64 * 1024;

/** The pause between a leader's messages unless the user asks for another, in milliseconds. */
export const HEARTBEAT_MS_DEFAULT = 100;
/** How long a leader may be silent unless the user says otherwise, in milliseconds. */
export const ELECTION_TIMEOUT_MS_DEFAULT = 1_000;
/** The longest of both that may be asked for, in milliseconds. */
export const ELECTION_TIMEOUT_MS_MAX: number = 24 * 60 * 60 * 1000;

/** The longest promise of a follower to elect nobody, in milliseconds: 16 bits on the wire. */
export const PROMISE_MS_MAX = 65_535;

/**
 * What a leader takes off the promises that its lease rests on, as a share and in milliseconds: for
 * clocks that run at different speeds, and for timers that fire a little early.
 */
export const LEASE_DRIFT_SHARE = 0.1;
/** The other part of that margin, in milliseconds. */
export const LEASE_DRIFT_MS = 10;

/** The most rounds of confirmation whose times a leader keeps until a quorum has answered. */
export const LEASE_ROUNDS_MAX = 1024;

/** A number for a moment of a node's clock stands for so many milliseconds after it as well. */
export const AGE_TOKEN_MS = 10;
/** How many such numbers a node remembers, a power of two; a round trip takes no longer. */
export const AGE_TOKENS_KEPT = 1024;

/** How long a node that is to stop tries to hand over and to finish, in milliseconds. */
export const STOP_PATIENCE_MS = 3_000;

/**
 * Of that, how long it waits each time for a client that may be asleep, in milliseconds: to show
 * that it has heard of the stop, and to close once it has all its answers.
 */
export const STOP_GRACE_MS = 500;

/** The most bytes that a unit (what one sync covers) takes before the next one starts. */
export const UNIT_BYTES_MAX = 4 * MIB;

/** The most bytes of recent records that a node keeps in memory for peers that follow closely. */
export const TAIL_CACHE_BYTES_MAX = 32 * MIB;
/** Those that it keeps although they are applied and every peer that follows has them. */
export const TAIL_CACHE_BYTES_KEPT = 128 * KIB;

/** The most bytes that wait to be written on one connection before it is closed. */
export const WRITE_BUFFER_BYTES_MAX = 64 * MIB;

/**
 * How long a connection may be at rest before the system asks whether the other machine is there,
 * in milliseconds: less than any firewall or translator of addresses remembers an idle connection.
 * Without an answer it ends after ten more seconds, on Deno after eleven minutes.
 */
export const KEEP_ALIVE_MS = 15_000;

/**
 * How long an accepted connection may have bytes under way while the other machine answers nothing,
 * in milliseconds: many round trips of the slowest line.
 */
export const UNANSWERED_MS_MAX = 30_000;
/** The same where the machine answers, and the program there takes nothing: it may be paused. */
export const UNREAD_MS_MAX = 5 * 60_000;

/**
 * With so many bytes under way to a peer that it has not received, large messages and entries go on
 * a second connection, so that heartbeats do not wait for them on a slow line.
 */
export const UNRECEIVED_BYTES_MAX = 256 * KIB;

/** How much goes ahead there of what the peer has received, at first: a part of a snapshot fits. */
export const SEND_WINDOW_BYTES_FIRST = 160 * KIB;
/** The same on the slowest line. */
export const SEND_WINDOW_BYTES_MIN = 32 * KIB;

/** The most connections that one node accepts. */
export const CONNECTIONS_MAX = 4096;

/**
 * Of the files that a process may have open, so many are kept for the log, the snapshots and the
 * connections that the node dials: as a share, and at least.
 */
export const OPEN_FILES_KEPT_SHARE = 0.25;
/** The least of them; a log of some segments starts with fewer. */
export const OPEN_FILES_KEPT_MIN = 32;

/** Of the connections that a node accepts, the share that clients leave to the other nodes. */
export const PEER_CONNECTIONS_SHARE = 0.25;

/** Of those for clients, the share that one address may have, so that others find room. */
export const ADDRESS_CONNECTIONS_SHARE = 0.75;

/** The most requests that one client connection may have unanswered; a client queues the others. */
export const CLIENT_REQUESTS_MAX = 16 * 1024;
/**
 * With more bytes of commands than this unanswered on one connection the next one is refused; a
 * client queues it.
 */
export const CLIENT_REQUEST_BYTES_MAX = 64 * MIB;
/** The most requests that wait in a client for their turn; one more is refused as overload. */
export const REQUESTS_QUEUED_MAX = 256 * KIB;
/** The most bytes of them, but for a single larger one. */
export const REQUESTS_QUEUED_BYTES_MAX = 256 * MIB;
/**
 * The bytes of changes that a client keeps for a program that has not taken them; beyond them the
 * watch does without a node for a while.
 */
export const WATCH_QUEUE_BYTES_MAX = 4 * MIB;

/** The most warnings of options that a process prints: their names may be a program's data. */
export const OPTION_WARNINGS_MAX = 100;

/** The most watches of a client that look for a node at a time; the others wait for their turn. */
export const CLIENT_WATCHES_BEGINNING_MAX = 2 * 1024;
/** The most watches that wait at one node to begin, beside its reads; one more is overload. */
export const WATCHES_BEGINNING_MAX = 64 * 1024;

/** The most watches that are open at one node; one more is refused as overload. */
export const WATCHES_MAX = 256 * KIB;
/**
 * Of the watches of a node, and of all sessions and leases, the share that one client may have, so
 * that others find some.
 */
export const CLIENT_SHARE = 0.75;
/** The most bytes that the watches of a node may take. */
export const WATCHES_BYTES_MAX = 256 * MIB;
/** Of their ranges, the most that are neither a key nor a prefix: each costs every change. */
export const RANGES_WATCHED_MAX = 1024;
/** The most bytes of changes in one answer of a watch, but for a single larger one. */
export const WATCH_ANSWER_BYTES = 64 * KIB;
/** How often watches are told how far that is where nothing of theirs changes, in milliseconds. */
export const WATCH_PROGRESS_MS = 10_000;
/** With so many bytes that wait for a client, what its watches find stays in the history. */
export const WATCH_UNREAD_BYTES_MAX = 256 * KIB;
/**
 * With so many that wait for all clients together it stays there for each that has not read
 * everything.
 */
export const WATCHES_UNREAD_BYTES_MAX: number = 32 * MIB;

/** Larger news of a watch are sent to a client of etcd's API in parts, if it can join them. */
export const WATCH_PART_BYTES: number = 1.5 * MIB;
/**
 * The most bytes that are changed at one revision for a watch of such a client, which is told them
 * at once; beyond them it has to read what there is, and begin anew.
 */
export const WATCHED_REVISION_BYTES_MAX = 64 * MIB;
/** What a watch of such a client has missed comes in messages of at most so many bytes. */
export const WATCH_MISSED_BYTES_MAX: number = 16 * MIB;
/** Libraries of gRPC end a call with a larger message, unless they are told otherwise. */
export const GRPC_MESSAGE_BYTES_MAX: number = 4 * MIB;
/** And of about so many revisions, as from an etcd. */
export const WATCH_MISSED_REVISIONS_MAX = 1_000;
/**
 * The most bytes that a node puts together for such messages, or has sent and not read; beyond them
 * a watch is told what it missed as it is found.
 */
export const WATCHES_MISSED_BYTES_MAX: number = 32 * MIB;
/** How long a lock lives that such a client asks for without a lease, in milliseconds. */
export const ETCD_LOCK_TTL_MS = 60_000;
/** How often a silent watch of such a client is told how far it is, in milliseconds. */
export const ETCD_WATCH_PROGRESS_MS = 10 * 60 * 1000;
/** And at most. */
export const ETCD_WATCH_PROGRESS_MS_MIN = 100;
/** The most bytes of requests that wait on a stream of such a client while a watch begins. */
export const WATCH_REQUESTS_BYTES_MAX = 1 * MIB;
/** The most leases that one stream of such a client keeps alive at the same time. */
export const KEEP_ALIVES_AT_ONCE = 1024;

/** The time in which a connection must say hello, in milliseconds. */
export const HELLO_TIMEOUT_MS = 5_000;

/** The time in which a member must answer at the address that it is to be given, twice at most. */
export const ADDRESS_CHECK_TIMEOUT_MS = 1_500;

/** The pause before a node that a start names is asked again to which cluster it belongs. */
export const NAMED_NODE_PAUSE_MS = 2_000;

/** How long a retired node tries to mark the backup destination, in milliseconds. */
export const RETIRE_BACKUPS_MS = 5_000;

/** So long it counts that such a node has answered for another cluster: it may be restarted. */
export const NAMED_NODE_MEMORY_MS = 30_000;

/** How many paths are tried for a data directory that is advised. */
export const FREE_PATH_TRIES_MAX = 9;

/** The most bytes that are kept of the state in which a state machine came, to set it back. */
export const FIRST_STATE_BYTES_MAX = 1 * MIB;

/** The most request ids whose answers the replicated state remembers. */
export const REQUEST_IDS_MAX = 256 * KIB;

/** The most bytes of remembered answers. */
export const REQUEST_ANSWER_BYTES_MAX = 16 * MIB;

/** The longest answer whose bytes are remembered; of a longer one only that it was given. */
export const REQUEST_ANSWER_KEPT_BYTES_MAX = 1 * MIB;

/** How long an answer is remembered at most, in milliseconds of log time. */
export const REQUEST_WINDOW_MS = 15 * 60 * 1000;

/** The most sessions of clients; one more is refused as overload. */
export const SESSIONS_MAX = 4096;

/** The shortest and longest time-out of a session, in milliseconds of log time. */
export const SESSION_TIMEOUT_MS_MIN = 1_000;
/** The longest time-out that a session may ask for. */
export const SESSION_TIMEOUT_MS_MAX = 24 * 60 * 60 * 1000;

/** The most commands of one session that may be unanswered, and the most answers it keeps. */
export const SESSION_ANSWERS_MAX = 1024;

/** The most answers of all sessions together; a command that would add one is refused. */
export const SESSION_ANSWERS_TOTAL_MAX = 128 * KIB;

/** The most bytes of answers that one session keeps; of further ones only that they were given. */
export const SESSION_ANSWER_BYTES_MAX = 1 * MIB;

/** The most bytes of answers that all sessions together keep. */
export const SESSION_ANSWER_BYTES_TOTAL_MAX = 16 * MIB;

/** The longest time to live of a key or a lease, in milliseconds of log time: ten years. */
export const TTL_MS_MAX = 10 * 365 * 24 * 60 * 60 * 1000;

/** The most leases; one more is refused. */
export const LEASES_MAX = 256 * KIB;

/** How often a lease is asked for while its number is one that a client of etcd has chosen. */
export const LEASE_GRANT_TRIES = 8;

/** The most rules that say who may do what. */
export const ACCESS_RULES_MAX = 1000;

/** The most bytes of all their names and prefixes: every node looks at them for every request. */
export const ACCESS_BYTES_MAX = 256 * KIB;

/** Who may not write every key ends no lease with more keys than this: each is looked at. */
export const LEASE_KEYS_JUDGED_MAX: number = 64 * KIB;

/** The most keys and leases that one entry expires; what is left is due for the next entry. */
export const EXPIRIES_PER_ENTRY_MAX = 4096;

/** The shortest time between two entries that a leader appends only to let time pass. */
export const TICK_INTERVAL_MS_MIN = 250;

/**
 * While something has a deadline, how much log time a change of leader may forget: as a share of
 * the time that is left, and in milliseconds.
 */
export const TIME_FORGOTTEN_SHARE = 0.1;
/** A tick follows the last entry no sooner because of that, but for what is due. */
export const TIME_FORGOTTEN_MS_MIN = 1_000;
/** And no later. */
export const TIME_FORGOTTEN_MS_MAX = 60_000;

/** The most data directories of one node that one which rejoins says it takes the place of. */
export const REPLACED_INSTANCES_MAX = 16;

/** The most clusters whose place one took, of which its first node knows. */
export const FORMER_CLUSTERS_MAX = 16;

/** How many entries are applied at most between two comparisons of the nodes' states. */
export const STATE_HASH_ENTRIES = 4096;

/** How much log time passes at most between two comparisons, in milliseconds. */
export const STATE_HASH_INTERVAL_MS = 5_000;

/** The last version that a state machine can have; they are counted one by one. */
export const MACHINE_VERSION_MAX = 65_535;

/** How much a node tells the others of why it is stuck, in characters. */
export const STUCK_REASON_LENGTH_MAX = 1_000;

/** How many stretches of its log a data directory remembers the code of. */
export const CODE_RUNS_KEPT = 8;

/** How much is told and kept of the name of a code, in characters. */
export const CODE_NAME_LENGTH_MAX = 100;

/** Of how many entries a node remembers what it and the others found. */
export const STATE_HASHES_KEPT = 16;

/** How much higher the indexes of a cluster go on that takes the place of another one. */
export const INDEX_LEAP = 1_000_000_000_000;

/**
 * How far above the revision of another store an import goes on: more than that one gives out until
 * its clients have moved. Far less than {@linkcode INDEX_LEAP}, so that a backup from before the
 * import of a store with usual revisions is restored above it. What is in logs depends on it: it
 * stays as it is.
 */
export const REVISION_LEAP = 1_000_000_000;

/** The highest revision of another store that an import goes on above; it stays, too. */
export const REVISION_ABOVE_MAX = 1_000_000_000_000_000;

/** The most members of one configuration. */
export const MEMBERS_MAX = 64;

/** The most voters of a cluster whose nodes find each other: a hello has room for so many. */
export const FOUNDERS_MAX = 9;

/** How often a node looks where the others are, in milliseconds. */
export const LOOK_AROUND_MS = 2_000;

/** How often one does that has no id yet, in milliseconds. */
export const NEWCOMER_LOOK_MS = 500;

/**
 * For how long newcomers must see the same before they found a cluster, in milliseconds: a member
 * of one that they do not see has greeted them by then.
 */
export const FOUNDING_PATIENCE_MS = 3_000;

/** How long a newcomer asks whoever has greeted it, in milliseconds. */
export const GREETER_MEMORY_MS = 10_000;

/** How long a voter is silent before a spare takes its place, in milliseconds. */
export const REPLACE_AFTER_MS_DEFAULT = 5 * 60_000;

/** How long an empty node waits for an unreachable member before it restores, in milliseconds. */
export const RESTORE_AFTER_MS_DEFAULT = 5 * 60_000;

/** How long a new learner has for its first answer at least, in milliseconds: it has to start. */
export const FIRST_ANSWER_MS = 30_000;

/** The least time between two repairs that a node makes of itself, in milliseconds. */
export const SELF_REPAIR_PAUSE_MS = 24 * 60 * 60_000;

/** How many sets of old files a node keeps of those that it has put aside by itself. */
export const ASIDES_MAX = 2;

/** The smallest and largest segment file, in bytes. */
export const SEGMENT_BYTES_MIN = 64 * KIB;
/** The largest segment file that may be asked for, in bytes. */
export const SEGMENT_BYTES_MAX = 1024 * MIB;
/** The size of a segment file unless the user asks for another, in bytes. */
export const SEGMENT_BYTES_DEFAULT = 16 * MIB;
/** The part of that size which the first segment of a log has, if that is not below the least. */
export const SEGMENT_FIRST_PART = 1 / 16;
/** A segment file has a multiple of this, in bytes: what a disk writes whole. */
export const SEGMENT_BYTES_STEP = 512;

/** How soon a node looks again for the way to another that it has not found, in milliseconds. */
export const ROUTE_RETRY_MS = 1_000;

/** For how long it goes by a way that it has found, in milliseconds. */
export const ROUTE_KEPT_MS = 10_000;

/** How soon a node whose disk is full looks whether there is room again, in milliseconds. */
export const ROOM_RETRY_MS = 1_000;
/** How late it looks at most, where the file system does not say that it is full. */
export const ROOM_RETRY_MS_MAX = 16_000;

/** The most bytes of state in one chunk of a snapshot file. */
export const SNAPSHOT_CHUNK_BYTES_MAX = 1 * MIB;

/** The most bytes of a snapshot that are written before its file is synced. */
export const SNAPSHOT_UNSYNCED_BYTES_MAX = 4 * MIB;

/** The most syncs at a time of Bun on macOS: that of the log waits for none of a snapshot. */
export const SYNC_THREADS_MAX = 4;

/** How deep names lie in a data directory: a segment that was put aside. */
export const DIRECTORY_DEPTH_MAX = 3;
/** The most files of another user that an error names; it counts the others. */
export const FOREIGN_NAMES_SHOWN_MAX = 100;

/** How many entries are applied between two snapshots unless the user asks for another number. */
export const SNAPSHOT_EVERY_DEFAULT = 100_000;

/** A snapshot of this size is not followed by another before as many bytes were applied. */
export const SNAPSHOT_BYTES_LARGE = 16 * MIB;
/** Nor before so many: a small state with its whole history is that large after every change. */
export const SNAPSHOT_BYTES_APART_MIN = 128 * MIB;

/** How many bytes of records are applied between two snapshots unless told otherwise. */
export const SNAPSHOT_BYTES_DEFAULT = 256 * MIB;

/** A snapshot is due after the entries since the last one took this many milliseconds to apply. */
export const SNAPSHOT_REPLAY_MS = 5_000;

/** How long commands or queries run before other events get their turn, in milliseconds. */
export const MACHINE_SLICE_MS = 4;

/** A state machine is behind if a committed entry waits for more than this many election timeouts. */
export const APPLY_LAG_ELECTION_TIMEOUTS = 2;

/** For how many election timeouts a promotion waits for a state machine that is behind. */
export const PROMOTION_WAIT_ELECTION_TIMEOUTS = 60;

/** How many bytes of entries a witness stores for a server that is away, unless told otherwise. */
export const WITNESS_STORE_BYTES_DEFAULT = 4096 * MIB;

/** With less free on its disk a witness says that it may be unable to stand in. */
export const WITNESS_FREE_BYTES_MIN = MIB;

/** How often it looks, in milliseconds. */
export const WITNESS_LOOK_MS = 10_000;

/** How often a witness checks that its file system is writable, in milliseconds. */
export const WITNESS_PROBE_MS = 3_000;

/** How often that check writes a block, in milliseconds. Each write wears a flash card. */
export const WITNESS_PROBE_WRITE_MS = 5 * 60_000;

/** A check that is pending for this many milliseconds is reported as a stalled disk. */
export const WITNESS_PROBE_STALL_MS = 6_000;

/** The smallest number of bytes between two snapshots that may be asked for. */
export const SNAPSHOT_BYTES_MIN = 64 * KIB;

/** How many entries that a snapshot covers stay in the log unless told otherwise. */
export const TRAILING_ENTRIES_DEFAULT = 10_000;

/** The most characters of log lines that wait for whoever reads them; further lines are lost. */
export const LOG_CHARACTERS_WAITING_MAX = 1 * MIB;

/** How many bytes of log files that a snapshot covers stay at most unless told otherwise. */
export const TRAILING_BYTES_DEFAULT = 64 * MIB;

/** After so many applied bytes a node looks how much room its disk has for the next snapshot. */
export const ROOM_CHECK_BYTES = 8 * MIB;
/** What a snapshot leaves free on the disk, for what the log takes while it is written. */
export const ROOM_RESERVE_BYTES = 32 * MIB;

/** The most certificates of a chain that are looked at: longer ones are those of nobody. */
export const CHAIN_CERTIFICATES_MAX = 10;

/** The most certificates whose holders may resume a session of TLS; the oldest are forgotten. */
export const VERIFIED_CERTIFICATES_MAX = 65_536;

/** How often a node that waits for a valid certificate looks at files and clock, in ms. */
export const CERTIFICATE_WAIT_LOOK_MS = 1_000;

/** How often it says again that it waits, in milliseconds. */
export const CERTIFICATE_WAIT_REMIND_MS = 60_000;

/**
 * How long answers that are under way may take once the certificate of their client has expired, in
 * milliseconds.
 */
export const EXPIRED_PATIENCE_MS = 60_000;

/** The most connections to the pages that a node shows of itself (`--http`). */
export const HTTP_CONNECTIONS_MAX = 64;

/** The longest request for such a page, line and headers, in bytes. */
export const HTTP_REQUEST_BYTES_MAX = 8 * KIB;

/** How long such a request may take to arrive, in milliseconds. */
export const HTTP_REQUEST_MS_MAX = 5_000;

/** How long the reader of such a page may take nothing of it, in milliseconds. */
export const HTTP_UNREAD_MS_MAX = 20_000;

/** How many events a node remembers: what has happened to it and its cluster. */
export const EVENTS_KEPT = 1_000;

/** The most characters that an event keeps of its message, and of what belongs to it. */
export const EVENT_CHARACTERS_MAX = 4 * KIB;

/** The longest that a node waits for an event before it answers, in milliseconds. */
export const EVENTS_WAIT_MS_MAX = 30_000;

/** How deep messages of Protocol Buffers may stand in each other, as in most programs. */
export const MESSAGE_DEPTH_MAX = 100;

/** The most messages and items of lists in one of them: each may take a single byte on the wire. */
export const MESSAGE_ITEMS_MAX = 256 * KIB;

/** The most bytes of headers of one request, as they are unpacked. */
export const HTTP_HEADERS_BYTES_MAX = 32 * KIB;

/** The most bytes that a client of HTTP/1.1 may send ahead while a request of it is answered. */
export const HTTP_AHEAD_BYTES_MAX = 64 * KIB;

/**
 * The most bytes that all clients together have a node hold: requests that have no answer, and
 * answers that are not read. Two of the largest answers fit.
 */
export const CLIENTS_HELD_BYTES_MAX: number = 2 * ETCD_RANGE_BYTES_MAX;

/** The most entries, and bytes of them, that a rehearsal holds; later ones it leaves out. */
export const REHEARSAL_ENTRIES_MAX = 2_000_000;
/** See {@linkcode REHEARSAL_ENTRIES_MAX}. */
export const REHEARSAL_LOG_BYTES_MAX: number = 1024 * MIB;
/** The most bytes of answers that one run of it keeps to show them; all are compared. */
export const REHEARSAL_ANSWER_BYTES_MAX: number = 64 * MIB;
/** At most so many times a run stops to look at the state, and fewer where that is large. */
export const REHEARSAL_STOPS_MAX = 8;
/** About how many bytes of snapshots one run keeps of its stops. */
export const REHEARSAL_SNAPSHOT_BYTES_MAX: number = 128 * MIB;
/** How often it begins to read from a node that forgets meanwhile what was to be read. */
export const REHEARSAL_READS_MAX = 5;
/** The most snapshots that a node keeps besides its newest, for rehearsals. */
export const OLDER_SNAPSHOTS_MAX = 3;

/** How many bytes a node's black box keeps unless told otherwise, and the least and the most. */
export const BLACK_BOX_BYTES_DEFAULT: number = 4 * MIB;
/** See {@linkcode BLACK_BOX_BYTES_DEFAULT}. */
export const BLACK_BOX_BYTES_MIN: number = 256 * KIB;
/** See {@linkcode BLACK_BOX_BYTES_DEFAULT}. */
export const BLACK_BOX_BYTES_MAX: number = 64 * MIB;
/** For how long it keeps a time without trouble, in milliseconds. */
export const BLACK_BOX_CALM_MS = 600_000;
/** About how many bytes of it one answer brings. */
export const BLACK_BOX_ANSWER_BYTES: number = 256 * KIB;
/** The story of an incident keeps so many messages for drawing, and thins out the others. */
export const STORY_MESSAGES_MAX = 40_000;
/** The same for the states of all logs; of roles and terms it keeps a quarter as many. */
export const STORY_STATES_MAX = 20_000;
/** It keeps so many moments, the heaviest ones. */
export const STORY_MOMENTS_MAX = 2_000;
/** Its summary tells so many episodes. */
export const STORY_EPISODES_MAX = 8;
/** A message whose arrival is not among so many later sendings counts as lost. */
export const STORY_UNDER_WAY_MAX = 100_000;
/** A file with more nodes, or more runs of one node, is damaged. */
export const STORY_NODES_MAX = 256;
/** See {@linkcode STORY_NODES_MAX}. */
export const STORY_RUNS_MAX = 20_000;
/** The most characters of a line in the file of an incident. */
export const INCIDENT_LINE_CHARACTERS_MAX: number = 64 * MIB;
/** A replay of an incident tells so many findings, and counts the others. */
export const INCIDENT_FINDINGS_MAX = 100;

/**
 * The most frames of HTTP/2 that a client sends at once and that bring no call further: as many
 * calls as it may have may all be cancelled, and the next ones.
 */
export const HTTP_IDLE_FRAMES_MAX: number = 2 * CLIENT_REQUESTS_MAX;
/** How many more it may send in each millisecond. */
export const HTTP_IDLE_FRAMES_PER_MS = 1;
