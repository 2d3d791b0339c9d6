# The protocol between clients and nodes. The framing, the limits and the compatibility rules are
# the same as in peer.capnp. To read a captured stream, run:
#
#   capnp decode schema/client.capnp ClientMessage

@0xf4e8e61c1d0079ff;

using Cpp = import "namespace.capnp";
$Cpp.namespace("raft::client");

using Peer = import "peer.capnp";
using Storage = import "storage.capnp";

struct ClientMessage {
  # The root struct of every frame between a client and a node. The handshake messages (hello and
  # helloReply) have the same layout here as in PeerMessage. See PeerMessage for the reason.

  checksum @0 :UInt32;
  # CRC-32 (zlib) of the whole frame, including the segment table, computed with this field set to
  # zero.

  requestId @1 :UInt64;
  # Matches a response to its request, because responses can arrive in any order. The client chooses
  # an id that is unique among its pending requests on this connection. 0 in hello and helloReply.
  #
  # Since protocol version 3, no request uses id 0. A QueryAnswer with id 0 is a keepalive, which
  # the node sends while it receives a large request. If its servedBy is not 0, it is a query notice
  # instead: the node is about to run queries from this connection that can block its event loop.
  # Until the next message arrives, the client should not treat the node as down, and should not
  # resend those queries to another node.
  #
  # Requests carry no deadline, but a running node responds within a bounded time:
  # - A command gets its response after it is applied. It fails with leadershipLost if the leader
  #   has had no quorum for one to two election timeouts (1 s each by default).
  # - A read fails after two election timeouts if leadership is not confirmed. It fails after five
  #   more if it is still waiting for log entries.
  #
  # A client that receives nothing for one second sends a status request on the same connection. The
  # node responds to that request immediately. If no response arrives, the connection is dead,
  # unless the last message was a query notice.

  union {
    hello @2 :Peer.Hello;
    helloReply @3 :Peer.HelloReply;

    # Client to node:
    propose @4 :Propose;
    query @5 :Query;
    status @6 :Void;

    # Node to client:
    proposeAnswer @7 :ProposeAnswer;
    queryAnswer @8 :QueryAnswer;
    statusAnswer @9 :StatusAnswer;
    errorAnswer @10 :ErrorAnswer;

    # Client to node:
    changeMembership @11 :ChangeMembership;
    transferLeadership @12 :TransferLeadership;
    triggerSnapshot @13 :Void;

    # Node to client:
    membershipAnswer @14 :MembershipAnswer;
    transferAnswer @15 :TransferAnswer;
    snapshotAnswer @16 :SnapshotAnswer;

    # Client to node:
    openSnapshot @17 :OpenSnapshot;
    readSnapshot @18 :ReadSnapshot;

    # Node to client:
    snapshotOpened @19 :SnapshotOpened;
    snapshotData @20 :SnapshotData;

    # Client to node, since protocol version 5:
    watch @21 :Watch;
    cancelWatch @22 :Void;
    # Cancels the watch that has the same requestId. The node sends no response. WatchAnswers that
    # are already in flight still arrive. It also cancels a Call, whose response then reports the
    # outcome.

    # Node to client:
    watchAnswer @23 :WatchAnswer;

    # Client to node, since protocol version 5:
    events @24 :Events;

    # Node to client:
    eventsAnswer @25 :EventsAnswer;

    # Client to node, since protocol version 6:
    activity @26 :Void;
    # Requests a StatusAnswer that includes the node's recent Activity. The node records its
    # activity only while it receives this request at least every 5 s.

    # Requests and their responses, since protocol version 7:
    openRecording @27 :OpenRecording;
    recordingOpened @28 :RecordingOpened;
    readEntries @29 :ReadEntries;
    entriesData @30 :EntriesData;

    # A request and its response, since protocol version 9:
    readBlackBox @31 :ReadBlackBox;
    blackBoxData @32 :BlackBoxData;

    # A request and its response, since protocol version 10:
    retire @33 :Retire;
    retireAnswer @34 :RetireAnswer;

    # Client to node, since protocol version 12:
    call @35 :Call;
  }
}

struct Propose {
  # Submits a command to the replicated state machine. Only the leader accepts it. Other nodes
  # respond with notLeader, and include the leader's address if they have it.

  commandId @0 :Data;
  # 16 bytes that permanently identify the command. A retry uses the same id, so the command is
  # applied only once. The integers in the id are big endian. The top bit selects one of two forms.
  #
  # If the top bit is clear, the id is a request id. A generated id has 6 bytes of log time (when
  # the id was created, in milliseconds) and 10 random bytes. A user-chosen id has 6 zero bytes and
  # 10 bytes from the user.
  #
  # If the top bit is set, the command belongs to a session. The id has a 63-bit session number, a
  # 40-bit sequence number, and the 24-bit distance to the lowest sequence number that has no
  # response yet. Two values are special:
  # - Session number 0 opens a session. The last 8 bytes of the id are a nonce. `command` has 8
  #   bytes: the byte 1, followed by the session timeout in milliseconds. The index in the response
  #   is the new session number.
  # - Sequence number 0 controls the session. `command` is the byte 1 for a keep-alive, or the byte
  #   2 to close the session.
  #
  # A generated request id expires after 15 minutes of log time, or after 262,144 later commands or
  # 16 MiB of later results, whichever comes first. The cluster rejects an expired id with
  # requestExpired. It rejects an id that is more than 15 minutes in the future with invalidRequest.
  # A user-chosen id contains no time, so a retry after 15 minutes is applied again.
  #
  # To estimate the log time, a client takes the latest value from the leader (in HelloReply,
  # StatusAnswer or ErrorAnswer) and adds the time that has since elapsed on its own clock. A
  # follower reports the log time of its last entry, which can be arbitrarily old.

  command @1 :Data;
  # The input for the state machine, for example a Command of kv.capnp.
}

struct Query {
  # A read-only query, served by the state machine of the receiving node.

  consistency @0 :Consistency;

  maxAgeMs @1 :UInt64;
  # For a stale read: the maximum acceptable age of the node's state, in milliseconds. 0 for no
  # limit.

  query @2 :Data;
  # The input for the state machine, for example a Query of kv.capnp.
}

enum Consistency {
  # The consistency level of a read.

  linearizable @0;
  # The read sees every write that was acknowledged before the read started.

  lease @1;
  # Like linearizable, but relies on the leader lease. It is correct only if clock drift stays
  # within the configured bound.

  stale @2;
  # The read sees the state that the receiving node has applied, which may be out of date.
}

struct Watch {
  # Subscribes to changes. The receiving node serves the watch, even if it is not the leader, and
  # responds with a stream of WatchAnswers. The first WatchAnswer reports the revision at which the
  # watch starts. The node sends it as soon as its state satisfies `consistency`.
  #
  # An ErrorAnswer ends the watch. The client then resumes the watch on another node, after the last
  # revision that it received.

  consistency @0 :Consistency;
  # A linearizable or lease watch starts from a state that includes every write acknowledged before
  # the request. It ends with noQuorum if the node has had no leader for some time. A stale watch
  # starts from the node's applied state, and continues without a leader.

  maxAgeMs @1 :UInt64;
  # For a stale watch: the maximum age of the node's state, in milliseconds. If the state is older,
  # the watch ends with tooStale. 0 for no limit.

  watch @2 :Data;
  # The input for the state machine, for example a Watch of kv.capnp.
}

struct WatchAnswer {
  # A notification for a watch.
  #
  # Since protocol version 8, a WatchAnswer with requestId 0 applies to all active watches on the
  # connection. It only reports their progress, so the next WatchAnswer for a watch supersedes it.

  servedBy @0 :UInt64;
  # The id of the responding node.

  others @1 :Data;
  # The requestIds of further watches on this connection to which this notification also applies.
  # Each id has 8 bytes, little endian.

  result @2 :Data;
  # The output of the state machine, for example a Result of kv.capnp. That Result is either
  # `changes` or `compacted`. A `compacted` result ends the watch.
}

struct ProposeAnswer {
  # The response to a Propose whose command was applied, by this request or by an earlier attempt.

  index @0 :UInt64;
  # The log index of the command.

  term @1 :UInt64;
  # The term of the command's log entry.

  duplicate @2 :Bool;
  # True if an earlier attempt had already applied the command. `result` is then the original
  # result.

  result @3 :Data;
  # The output of the state machine.
}

struct QueryAnswer {
  servedBy @0 :UInt64;
  # The id of the responding node.

  index @1 :UInt64;
  # The node's applied index when it ran the query.

  ageMs @2 :UInt64;
  # For a stale read: the time since the node's state was last known to include all committed
  # entries, in milliseconds, rounded up. 0 for other reads.

  result @3 :Data;
  # The output of the state machine.
}

struct StatusAnswer {
  # A node's view of itself and of the cluster.

  nodeId @0 :UInt64;
  # The id of the responding node.

  role @1 :NodeRole;

  term @2 :UInt64;

  leaderId @3 :UInt64;
  # The id of the current leader, or 0 if this node knows of no leader.

  leaderAddress @4 :Text;
  # HOST:PORT of the leader, or empty if unknown.

  clusterId @5 :Data;
  # 16 bytes. Empty if the node does not belong to a cluster yet.

  clusterName @6 :Text;
  # The cluster name that the operator chose.

  commitIndex @7 :UInt64;
  # The highest log index that this node knows to be committed.

  appliedIndex @8 :UInt64;
  # The index of the last entry that the state machine has applied.

  firstIndex @9 :UInt64;
  # The index of the first entry in the node's log.

  lastIndex @10 :UInt64;
  # The index of the last entry in the node's log.

  logTimeMs @11 :UInt64;
  # The log time (the cluster's own clock), in milliseconds.

  leaderContactAgeMs @12 :UInt64;
  # The time since the last message from a leader, in milliseconds, rounded up. 0 on the leader.

  configurationIndex @13 :UInt64;
  # The log index of the current configuration.

  members @14 :List(StatusMember);
  # The members of the current configuration, sorted by id.

  version @15 :Text;
  # The software version of the node.

  uptimeMs @16 :UInt64;
  # Milliseconds since the process started.

  notes @17 :List(Text);
  # Human-readable notices for the operator, one sentence each.

  snapshotIndex @18 :UInt64;
  # The index of the last entry that the newest snapshot covers, or 0 if there is no snapshot.

  joint @19 :Bool;
  # True while a membership change is in its joint consensus phase.

  promotions @20 :List(Storage.MemberId);
  # The learners that will become voters after they have caught up.

  transferTarget @21 :UInt64;
  # The member to which this leader is transferring leadership, or 0 if there is no transfer.

  alarms @22 :List(Alarm);
  # Problems that need action by an operator. An alarm remains until its cause is fixed.

  format @23 :UInt32;
  # The cluster's data format, starting at 1 (see Configuration in storage.capnp). 0 if the node has
  # no configuration, or if its release supports only format 1.

  formatWaits @24 :List(FormatWait);
  # Set by the leader: the members that block the upgrade to the next format that the leader
  # supports.

  drained @25 :List(Storage.MemberId);
  # The drained members: learners that have temporarily given up their vote.

  activity @26 :Activity;
  # Null unless this is the response to an `activity` request.

  wallTimeMs @27 :UInt64;
  # The system clock of the node's host, in milliseconds since 1970.

  machine @28 :MachineStatus;
  # The state machine versions. Null if no state machine declares versions, on this node or on a
  # peer.

  stuck @29 :List(StuckNode);
  # The nodes that are known to be stuck because their state machine threw an exception. Each of
  # them also has an entry in `alarms`.

  code @30 :Text;
  # The fingerprint of the node's state machine code. See Hello.code in peer.capnp.

  warnings @31 :List(Text);
  # Notices that do not affect the health of the cluster. They are separate from `notes` because
  # a client treats every unknown note as a health problem.

  witness @32 :WitnessStatus;
  # Null if the cluster has no witness.

  spares @33 :List(Storage.MemberId);
  # The spares: standby learners that can be promoted if the cluster needs another voter.

  forkedClusterIds @34 :Data;
  # The ids of other running clusters with the same name that this node has detected, 16 bytes each.

  lastWrite @35 :LastWrite;
  # Null if the node has applied no command and no snapshot.

  applyBehind @36 :List(Storage.MemberId);
  # The members whose state machine lags in applying committed entries. A node reports only itself,
  # except that the leader also reports the other reachable members.

  noteCodes @37 :List(Text);
  # The code of each entry in `notes`, in the same order. The receiver treats an unknown code as
  # "other". Any further codes belong to the first entries in `warnings`.

  outgoingVoters @38 :List(Storage.MemberId);
  # The voters before the current membership change. Set during joint consensus, and until the final
  # configuration entry of the change is committed.

  replacements @39 :List(PendingReplacement);
  # Set by the leader: the unreachable voters that it will replace, earliest first.

  backup @40 :BackupStatus;
  # Null unless the node writes scheduled backups.

  incomingVoters @41 :List(Storage.MemberId);
  # The voters after the current membership change. Set only if outgoingVoters is set.

  withoutSpace @42 :List(Storage.MemberId);
  # Set by the leader: the members that have reported that they cannot store entries.

  revocations @43 :RevocationStatus;
  # Null if the node does not use TLS, or if its release has no revocation list.

  targetVoters @44 :UInt64;
  # The number of voting servers that the node maintains as leader (--voters); 0 if it has none.

  formerClusterIds @45 :Data;
  # The clusters that this cluster was restored or recovered from, as far as this node knows, 16
  # bytes each.

  revisionOffset @46 :UInt64;
  # The difference between the key-value store's revisions and the log indexes.

  emptyMembers @47 :List(Storage.MemberId);
  # The members at whose address a node without data has recently responded to this node.

  runsSql @48 :Bool;
  # True if the node runs the SQL store. False on a witness.

  sqlExtensions @49 :SqlExtensions;
  # Null if the node does not run the SQL store.

  archive @50 :ArchiveStatus;
  # Null on a witness.

  leaderPriority @51 :UInt16;
  # See Peer.SignOfLife.leaderPriority.

  rolledBack @52 :List(Storage.MemberId);
  # Set by the leader: the members that have lost entries which they had acknowledged.

  secret @53 :SecretStatus;
  # Null unless the node has a cluster secret.

  sqlPageCheck @54 :SqlPageCheck;
  # Null if the node does not run the SQL store, or if SQLite has not yet tested the check.

  isEmbedded @55 :Bool;
  # True if an application runs the node. Clients then suggest no start command.
}

struct SqlPageCheck {
  # Whether SQLite verifies the checksum of every page that it reads.

  missingReason @0 :Text;
  # Why the check is not active. Empty if it is active.
}

struct SecretStatus {
  # The source of a node's secret, for the start commands that clients suggest.

  file @0 :Text;
  # The path in --secret-file. Empty if the node has received the secret in another way.
}

struct ArchiveStatus {
  # The settings of a server for the archive of changes.

  enabled @0 :Bool;
  # True if the server writes the archive while it is the leader.
}

struct SqlExtensions {
  # The SQLite extensions that a node loads.

  names @0 :List(Text);
  # Their file names, without directories.
}

struct RevocationStatus {
  # The revocation list that a node has loaded.

  count @0 :UInt32;
  # The number of revoked certificates and tokens.

  digest @1 :Text;
  # Equal on two nodes if their lists have the same ids.

  followsCluster @2 :Bool;
  # Always true: the node enforces the cluster's list too, and not only its own file.
  exceedsList @3 :Bool;
  # True if the node's own file does not fit in the cluster's list, so each node needs a copy.
}

struct PendingReplacement {
  # An unreachable voter that the leader will replace automatically.

  id @0 :UInt64;
  # The node id of the unreachable voter.

  dueInMs @1 :UInt64;
  # Milliseconds until the replacement is due; 0 if it is due.

  hasSpare @2 :Bool;
  # True if a spare (a standby node without a vote) is available to replace the voter.
}

struct BackupStatus {
  # The status of scheduled backups, as seen by one node.

  everyMs @0 :UInt64;
  # The interval between backups, in milliseconds.

  ageMs @1 :UInt64;
  # Milliseconds since the last verified backup of this cluster; 0 unless hasAge is set.

  hasAge @2 :Bool;
  # False if the node knows of no backup.

  keptBytes @3 :UInt64;
  # The size of the last backup if no retention rule deletes backups. Otherwise 0.
}

struct LastWrite {
  # The last command that a node has applied, or the end of its snapshot if no command followed.

  index @0 :UInt64;
  # The log index of that command, or the last index of the snapshot.

  timeMs @1 :UInt64;
  # The time at which the node applied the write, in milliseconds since 1970.

  isReplayed @2 :Bool;
  # True if the write came from a snapshot or from replaying the log at startup. The original write
  # may then be much older than timeMs.
}

struct Call {
  # A request for the SQL store, which only the leader accepts. It can run for minutes, and is not
  # deduplicated. The reply is the `result` of a QueryAnswer, whose other fields are 0.

  request @0 :Data;

  origin @1 :Text;
  # The address of the client, if a node forwards the call. It is used only for display and logs.
}

struct Retire {
  # Permanently stops the receiving node, to resolve a split brain. The node durably records that it
  # is retired, responds, and then stops.

  clusterId @0 :Data;
  # The id of the cluster to retire, 16 bytes. A node of a different cluster rejects the request.
}

struct RetireAnswer {
  # Confirms that the node is retired.

  backupFailure @0 :Text;
  # The reason why the node could not mark the cluster as retired in the backup destination. Empty
  # if that succeeded, or if the node has no backup destination.
}

struct WitnessStatus {
  # The status of the witness (a member without a state machine), as seen by one node. Some fields
  # are set only by the leader, by the witness itself, or by a server (any member except the
  # witness).

  id @0 :UInt64;
  # The node id of the witness.

  isCalled @1 :Bool;
  # True if the witness is active. The leader sets this while it sends entries to the witness,
  # because the servers alone do not form a quorum. The witness sets this while it stores entries.

  isFull @2 :Bool;
  # Set by the leader and by the witness: true if the witness has used all of its space for entries.

  storedBytes @3 :UInt64;
  # Set by the witness: the size of the log entries that it currently stores.

  storeBytesMax @4 :UInt64;
  # Set by the witness: its capacity for log entries. 0 from other nodes.

  storingMs @5 :UInt64;
  # Set by the witness: the span of log time that its stored entries cover, in milliseconds.

  standsInFor @6 :List(Storage.MemberId);
  # Set by the leader while the witness is active: the servers that are unreachable or lagging.

  oneCopySinceMs @7 :UInt64;
  # The last time at which a second server had all committed entries, in milliseconds since 1970.
  # Set only if the responding server is the sole voter and another server is waiting to get its
  # vote. Otherwise 0.

  isOneCopyOlder @8 :Bool;
  # True if this server has not seen a second up-to-date server since it started. oneCopySinceMs is
  # then its start time, and the real time is earlier.

  roundTripMs @9 :UInt64;
  # Set by a server that has been leader: the mean round-trip time of its heartbeats to the witness.

  electionTimeoutMs @10 :UInt64;
  # Set by a server: the election timeout of that server.

  diskFault @11 :UInt16;
  # Set by the witness: the reason why its disk does not accept writes. 0 no fault, 1 read-only, 2
  # full, 3 stalled, 4 any other error. This is not an enum, so that the receiver can treat an
  # unknown value as 4.
}

struct StuckNode {
  # A node that cannot apply a log entry, because its state machine threw an exception.

  nodeId @0 :UInt64;

  index @1 :UInt64;
  # The index of the entry that failed.

  reason @2 :Text;
  # A human-readable description of the entry, its sender and the exception.

  passed @3 :List(Storage.MemberId);
  # The members that are known to have applied the entry successfully.
}

struct MachineStatus {
  # The versions of the application's state machine, as seen by one node.

  version @0 :UInt16;
  # The version that was active at the node's last applied entry.

  oldest @1 :UInt16;
  newest @2 :UInt16;
  # `oldest` and `newest` are the range of versions that the node's state machine supports.

  needed @3 :UInt16;
  # The oldest version that the node needs to load its snapshot and replay its log.

  waits @4 :List(FormatWait);
  # The members that block the upgrade to the next version. Empty if no member supports that
  # version.
}

struct Activity {
  # The recent Raft activity of a node, for live views of the cluster. All ages and remaining times
  # are relative to the moment of the response.

  votedFor @0 :UInt64;
  # The candidate for which the node voted in its current term, or 0 if it has not voted.

  electionTimerLeftMs @1 :UInt64;
  # The time until the node starts an election, unless it receives a message from a leader first.

  electionTimerMs @2 :UInt64;
  # The full duration of the election timer. 0 if no timer is running, as on a leader or a learner.

  termRuns @3 :List(TermRun);
  # The last ranges of the node's log that each have a single term, oldest first.

  messages @4 :List(SentMessage);
  # The latest messages that the node sent to its peers, oldest first. Only a sample if there are
  # many.

  messageCount @5 :UInt64;
  # The number of messages that the node has sent since it started to record its activity.

  commits @6 :List(Commit);
  # Set by the leader: a sample of the entries that were committed in the last second, oldest first.

  usage @7 :Usage;
  # Not set if access rules may apply to the client.
}

struct Usage {
  # The storage that a node uses, and its commit latency since it started.

  dataBytes @0 :UInt64;
  # The size of the log and of the newest snapshot.

  freeBytes @1 :UInt64;
  # The free space on the disk of the data directory. Valid only if `hasFreeBytes` is true.

  timedCommits @2 :UInt64;
  # The number of entries whose commit latency the node has measured as leader.

  timedCommitsUs @3 :UInt64;
  # The sum of those latencies, in microseconds.

  hasFreeBytes @4 :Bool;

  store @5 :StoreUsage;
  # Not set on a witness, or if the state machine is not the key-value store.

  databaseBytes @6 :UInt64;
  # The size of the SQL database. 0 for the other stores.
}

struct StoreUsage {
  # The size of the key-value store.

  usedBytes @0 :UInt64;

  quotaBytes @1 :UInt64;
  # 0 if no quota is set.

  keys @2 :UInt64;
}

struct TermRun {
  # A range of consecutive log entries with the same term. It ends at the next TermRun or at the end
  # of the log. Never add fields to this list element (see StatusMember).

  term @0 :UInt64;

  firstIndex @1 :UInt64;
  # The index of the first entry in the range.
}

struct SentMessage {
  # A message that a node sent to a peer. Never add fields to this list element (see StatusMember).

  number @0 :UInt64;
  # The sequence number among all messages sent since the node started to record its activity. It
  # starts at 1.

  kind @1 :SentMessageKind;

  to @2 :UInt64;
  # The node id of the recipient.

  entries @3 :UInt64;
  # The number of log entries in the message.

  firstIndex @4 :UInt64;
  # The index of the first entry in the message, or 0 if it has no entries.

  isResponse @5 :Bool;
  # True if the message is a response that accepts or rejects a request. See `agrees`.

  agrees @6 :Bool;
  # For a response: true if the sender granted the vote, or accepted the entries or the snapshot.

  ageUs @7 :UInt64;
  # The time since the message was sent, in microseconds.
}

enum SentMessageKind {
  other @0;
  heartbeat @1;
  # An AppendEntries request without entries.

  entries @2;
  answer @3;
  # The response to a heartbeat or to entries.

  vote @4;
  # A RequestVote request or response.

  snapshot @5;
  # A snapshot chunk, or the response that reports the receiver's progress.
}

struct Commit {
  # The commit latency of one log entry. Never add fields to this list element (see StatusMember).

  tookUs @0 :UInt64;
  # The time from appending the entry to the leader's log until committing it, in microseconds.
}

struct FormatWait {
  # A member that blocks an upgrade of the cluster's format or of the state machine version.
  #
  # Never add fields to this struct, because it is a list element.

  id @0 :UInt64;
  # The node id of the member.

  reason @1 :Text;
  # A human-readable explanation of why the member blocks the upgrade, and how to fix that.

  code @2 :Text;
  # The machine-readable reason: "unreachable" or "holds_format". Empty for other reasons, and from
  # releases without reason codes. The receiver ignores an unknown code.
}

enum NodeRole {
  follower @0;
  candidate @1;
  leader @2;
  learner @3;
}

struct Alarm {
  # Reports a node whose state has diverged from the other nodes, or whose state machine is stuck at
  # an entry.

  nodeId @0 :UInt64;
  # The affected node. 0 if the states differ but no majority shows which state is correct.

  index @1 :UInt64;
  # The log index at which the problem was first detected.

  message @2 :Text;
  # A human-readable description of the problem and its fix.
}

struct StatusMember {
  # A member, as seen by the responding node.
  #
  # Never add fields to this struct. It is a list element, and capnp-ts 0.9.3 misreads a list whose
  # elements are shorter than the schema declares. Put new data in a second list instead.

  id @0 :UInt64;

  address @1 :Text;
  # HOST:PORT.

  voter @2 :Bool;
  # True if the member is a voter.

  reachable @3 :Bool;
  # True if the responding node is connected to the member, or is that member.

  matchIndex @4 :UInt64;
  # The last log index that the member is known to have. 0 unless the responding node is the leader.

  version @5 :Text;
  # The software version that the member reported in its handshake, or empty if unknown.
}

struct ErrorAnswer {
  # The response to a request that failed.

  code @0 :ErrorCode;

  applied @1 :Applied;
  # Indicates if the command was applied despite the error.

  message @2 :Text;
  # A human-readable description of the error.

  leaderId @3 :UInt64;
  # The node to which the client should send the request instead, or 0 if unknown.

  leaderAddress @4 :Text;
  # HOST:PORT of the node `leaderId`, or empty if unknown.

  logTimeMs @5 :UInt64;
  # The node's log time in milliseconds. The client uses it to generate a new command id.

  why @6 :List(Text);
  # Human-readable lines that explain why the request was rejected.

  fix @7 :List(Text);
  # Human-readable lines that explain how to fix the problem. They may refer to `raft` CLI commands.
  # May be empty.

  fixInProgram @8 :List(Text);
  # Replacements for the lines of `fix`, worded for library users instead of CLI users. An empty
  # line means that the corresponding line of `fix` applies unchanged. The list is empty if all
  # lines apply unchanged.

  isDenied @9 :Bool;
  # For the code `refused`: true if the client lacks permission for the request.

  lacks @10 :Lack;
  # For the code `refused`: the missing resource or precondition.

  reasonCode @11 :Text;
  # A more specific reason than `code`; see HelloReply.reasonCode.

  reasonArgs @12 :List(Text);
  # The parts of `message` that a client shows separately. `reasonCode` defines their order.
}

enum Lack {
  # The missing resource or precondition that caused a request to be rejected.

  nothing @0;
  room @1;
  # There is not enough space on disk or within the quota.

  share @2;
  # The client has reached a per-client limit.

  upgrade @3;
  # Some nodes run a release that does not support the request.
}

enum ErrorCode {
  # The reason why a request failed. The comment on each code describes how a client should react.
  #
  # Retrying a command with the same commandId is always safe, because the command is applied at
  # most once. Retrying with a new commandId is safe only if this attempt and all earlier attempts
  # failed with `applied` set to `no`.

  notLeader @0;
  # Not applied. Retry immediately at leaderAddress. If that is empty, query the other nodes to find
  # the leader.

  overloaded @1;
  # Not applied, because the node has too many pending requests or is transferring leadership. Retry
  # after a short delay.

  noQuorum @2;
  # Not applied, because no quorum confirmed the leader in time. Retry on another node or later.

  leadershipLost @3;
  # The outcome is unknown: the command is in the log, and the next leader may commit it. Retry on
  # that leader with the same commandId.

  requestExpired @4;
  # The request id is too old, and the cluster will never apply it in the future. If the command was
  # sent before, the outcome of that attempt is unknown. Otherwise, retry with a new id that is
  # based on the logTimeMs of this response.

  tooLarge @5;
  # Not applied, because a size limit was exceeded. A retry cannot succeed.

  invalidRequest @6;
  # Not applied, because the request is malformed or its id is too far in the future. Do not retry
  # it unchanged.

  shutdown @7;
  # Not applied, because the node is shutting down. Retry on another node.

  tooStale @8;
  # A stale read failed, because the node's state is older than maxAgeMs. Retry on another node.

  internal @9;
  # An internal error occurred in the node. Check `applied` for the outcome.

  refused @10;
  # Not applied, because the request is unsafe in the current state of the cluster. `why` and `fix`
  # give the details. Retry after the cause is fixed.

  changeInProgress @11;
  # Not applied, because another membership change is in progress. Retry after that change
  # completes.

  answerForgotten @12;
  # The command was already applied, but its result was too large for the deduplication cache. Do
  # not retry.

  notFound @13;
  # Not applied, because the specified member does not exist.

  sessionExpired @14;
  # The session has expired or never existed, and the cluster will never apply the command in the
  # future. If the command was sent before, the outcome of that attempt is unknown. Otherwise, retry
  # in a new session.
}

enum Applied {
  # Indicates if a failed request has taken effect.

  no @0;
  yes @1;
  unknown @2;
}

struct ChangeMembership {
  # Applies one or more membership changes atomically, using joint consensus (§6 of the Raft paper).
  # Only the leader accepts this request.

  changes @0 :List(MemberChange);
  # Empty if and only if revocationChange is set.

  force @1 :Bool;
  # True to proceed even if too few of the remaining voters are reachable to form a quorum.

  replaces @2 :Data;
  # For rejoin: the instance ids of the member's previous data directories, concatenated, 16 bytes
  # each. An all-zero id matches any directory if the member has no vote. Empty for other actions.

  joinIndex @3 :UInt64;
  # For a node that requests to join: the index of the configuration that previously added the node,
  # or 0. If this is set and the node is not a member, the node was removed, and the leader does not
  # add it again.

  isDrain @4 :Bool;
  # Marks the request as part of a drain, in which a member temporarily gives up its vote. The
  # effect depends on the action:
  # - demote: the members are listed as drained. They become ordinary learners instead if the
  #   leader's release does not support this field, or if the cluster has format 1.
  # - rejoin: a drained member stays drained.
  # - promote: a drained spare is undrained, and remains a spare.

  isWitness @5 :Bool;
  # For rejoin: true if the data directory belongs to a witness.

  isAutomatic @6 :Bool;
  # For remove: true if no operator requested the removal. The node may then rejoin with a new id.

  revocationChange @7 :RevocationChange;
  # Changes or reads the cluster's revocation list, which is part of the configuration. Only an
  # operator may send this, and only to a cluster in format 14 or later.
}

struct RevocationChange {
  # With two empty lists, the request only reads the revocation list.

  add @0 :List(Storage.Revocation);

  remove @1 :List(Storage.Revocation);
  # The names are ignored.
}

struct MemberChange {
  action @0 :MemberAction;

  id @1 :UInt64;
  # The node id of the member. Since protocol version 9, an action that adds a data directory may
  # pass 0 to let the leader choose the id. If the directory is already a member, it keeps its id.
  # Otherwise it gets an id that no member has ever had.

  address @2 :Text;
  # HOST:PORT, for add and setAddress.

  instanceId @3 :Data;
  # For add: the instance id of the member's data directory, 16 bytes. If it is empty, the id is
  # recorded when the node joins.
}

enum MemberAction {
  add @0;
  # Adds a learner that becomes a voter after it has caught up.

  addLearner @1;
  # Adds a learner that is not promoted automatically.

  promote @2;
  # Makes a learner a voter after it has caught up.

  demote @3;
  # Makes a voter a learner.

  remove @4;

  setAddress @5;

  rejoin @6;
  # Moves a member to the new data directory `instanceId`, which replaces one of the directories in
  # ChangeMembership.replaces. The member has no vote until it has caught up. Since protocol version
  # 2.

  addWitness @7;
  # Adds a witness: a member without a state machine, which votes only while the number of other
  # voters is even. Since protocol version 8.

  addSpare @8;
  # Adds a spare: a standby learner that can be promoted if the cluster needs another voter. Since
  # protocol version 9.

  suspend @9;
  # Removes the vote of a member whose data directory `instanceId` is corrupt, until the member has
  # rejoined and caught up. A node that has lost its instance id identifies the member by `address`
  # instead. Since protocol version 9.
}

struct MembershipAnswer {
  # Confirms that a membership change is committed.

  configurationIndex @0 :UInt64;
  # The log index of the resulting configuration.

  givenId @1 :UInt64;
  # The node id that the leader chose, if the request had id 0. Otherwise 0.

  revocations @2 :List(Storage.Revocation);
  # The resulting revocation list, if the request had a revocationChange.
}

struct TransferLeadership {
  # Requests that the leader transfer leadership to another voter.

  target @0 :UInt64;
  # The node id of the transfer target, or 0 for the most up-to-date follower.
}

struct TransferAnswer {
  # Confirms a leadership transfer, and reports the new leader and its term.

  leaderId @0 :UInt64;

  term @1 :UInt64;
}

struct SnapshotAnswer {
  # The response to triggerSnapshot, sent after the snapshot was taken.

  index @0 :UInt64;
  # The index of the last entry that the snapshot covers.
}

struct OpenSnapshot {
  # Opens a snapshot of the node's applied state for download on this connection. The node takes a
  # new snapshot if its newest snapshot is older than that state. Any snapshot that was already open
  # on the connection is closed.

  consistency @0 :Consistency;
  # With linearizable, the snapshot contains every write that was acknowledged before this request,
  # as confirmed by the leader and a quorum. With stale, it contains the entries that this node has
  # applied.
}

struct SnapshotOpened {
  # The response to OpenSnapshot.

  nodeId @0 :UInt64;
  # The id of the node that serves the snapshot.

  snapshotId @1 :Data;
  # 16 bytes.

  clusterId @2 :Data;
  # 16 bytes.

  index @3 :UInt64;
  # The index of the last entry that the snapshot covers.

  term @4 :UInt64;
  # The term of the entry at `index`.

  totalBytes @5 :UInt64;
  # The size of the snapshot file, including its header and trailer.
}

struct ReadSnapshot {
  # Reads a chunk of the snapshot that is open on this connection.

  offset @0 :UInt64;
  # The byte offset in the snapshot file at which to start reading.
}

struct SnapshotData {
  # The response to ReadSnapshot.

  offset @0 :UInt64;
  # The byte offset of `data` in the snapshot file.

  data @1 :Data;
  # 128 KiB of the file. Shorter only at the end of the file, and empty past the end.
}

struct OpenRecording {
  # Opens a recording for `raft rehearse` on this connection. A recording is the node's oldest
  # snapshot from which its log continues, plus the committed entries after that snapshot. The node
  # does not take a new snapshot. Any snapshot or recording that was already open on the connection
  # is closed.
  #
  # The client then reads the snapshot with ReadSnapshot, and the entries with ReadEntries.

  version @0 :UInt64;
  # The oldest state machine version that the client supports. The node skips snapshots of older
  # versions, but never skips its newest snapshot.
}

struct RecordingOpened {
  # The response to OpenRecording.

  nodeId @0 :UInt64;
  # The id of the node that serves the snapshot and the entries.

  snapshotBytes @1 :UInt64;
  # The size of the snapshot file. 0 if there is no snapshot because the entries start at index 1.

  firstIndex @2 :UInt64;
  # The index of the first entry after the snapshot.

  lastIndex @3 :UInt64;
  # The index of the last entry. Less than firstIndex if the recording has no entries.

  logTimeMs @4 :UInt64;
  # The node's current log time, in milliseconds.
}

struct ReadEntries {
  # Reads log entries of the recording that is open on this connection. Only one such request may be
  # pending at a time. The request fails if the entries have been compacted since OpenRecording.

  index @0 :UInt64;
  # The index of the first entry to read.
}

struct EntriesData {
  # The response to ReadEntries: consecutive log entries that start at the requested index.

  data @0 :Data;
  # Complete log records in their on-disk format. At most 1 MiB, unless a single record is larger.
}

struct ReadBlackBox {
  # Reads the flight recorder of the receiving node, which holds the recent inputs and outputs of
  # its Raft core. Any node serves this request, even if the cluster has no leader.

  fromStretch @0 :UInt64;
  # The number of the first stretch to return, or 0 for all. A stretch is a numbered section of the
  # recording that can be decoded independently.
}

struct BlackBoxData {
  # The response to ReadBlackBox: a part of the flight recorder's data. Empty if the node has no
  # flight recorder.

  nextStretch @0 :UInt64;
  # The value of fromStretch for the next request, or 0 if there is no more data.

  bytes @1 :Data;
  # The pages of one or more complete stretches. Each page has 4,096 bytes, in the same format as in
  # the file black_box.
}

struct Events {
  # Requests the events that a node has recorded about itself and its cluster. A node retains the
  # last 1,000 events since it started.

  after @0 :UInt64;
  # Return only events whose number is greater than this value. 0 for all events.

  waitMs @1 :UInt64;
  # The long-poll timeout: how long the node waits for a new event if it has none to return.
}

struct EventsAnswer {
  # The requested events, oldest first. The list is empty if no event occurred within waitMs.

  nodeId @0 :UInt64;
  # The id of the responding node.

  events @1 :List(Event);
}

struct Event {
  # An event, as observed by one node. Several nodes may report the same event. Never add fields to
  # this list element (see StatusMember).

  number @0 :UInt64;
  # An increasing event number. It is derived from the system clock, so it also increases across
  # restarts.

  ageMs @1 :UInt64;
  # The time since the event, in milliseconds, measured with the monotonic clock.

  name @2 :Text;
  # The machine-readable event type, such as "leader" or "snapshot".

  message @3 :Text;
  # A human-readable description of the event.

  details @4 :Text;
  # Additional fields of the event, as a JSON object.
}
