# The protocol between nodes: the RPCs of the Raft paper, and the handshake (Hello and HelloReply)
# that opens every connection. The "dialer" is the side that opened the connection.
#
# Messages use the standard Cap'n Proto stream framing, unpacked. Each message has exactly one
# segment and no far pointers. The maximum size is 4 KiB for the first frame of a connection, and 16
# MiB for later frames. To read a captured stream, run:
#
#   capnp decode schema/peer.capnp PeerMessage
#
# Every UInt64 is at most 2^53 - 1. The receiver closes the connection if a value is larger. Text is
# UTF-8. A cluster id or an instance id (the id of a data directory) has 16 bytes, or is empty if it
# is unknown.
#
# Compatibility rules:
# - Union members, enum values and fields may only be appended.
# - The receiver closes the connection if it gets an unknown union member or enum value. Send a new
#   one only if the negotiated protocol version allows it.
# - The receiver ignores unknown fields.
# - The default of every field must be zero, false or empty.
# - Never add fields to a struct that is a list element, because capnp-ts misreads elements that are
#   shorter than the schema declares. Append a second list instead.
#
# tests/released/schema_rules_test.ts compares all schemas with those of each release.
#
# HelloReply reports the negotiated protocol version. These versions extend version 1 for peers (see
# client.capnp for the additions for clients):
# - Version 2 adds stateHash, and the rejoin action of client.capnp.
# - Version 3 adds signOfLife and the role `bulk`.
# - Version 4 adds Hello.forwarding.
# - Version 7 adds stuck.
# - Version 11 adds rulesNotice.
# - Version 12 adds wallClock.

@0xcf8ae336715091fe;

using Cpp = import "namespace.capnp";
using Storage = import "storage.capnp";
$Cpp.namespace("raft::peer");

struct PeerMessage {
  # The root struct of every frame between peers.
  #
  # A node must parse the first frame of a connection before it knows if the dialer is a peer or a
  # client. PeerMessage and ClientMessage therefore share this layout:
  # - The first word holds the checksum and the union tag.
  # - The second word holds `term` (`requestId` in ClientMessage).
  # - Pointer 0 holds the struct of the union member.
  # - hello has tag 0, and helloReply has tag 1.

  checksum @0 :UInt32;
  # CRC-32 (zlib) of the whole frame, including the segment table, computed with this field set to
  # zero.

  term @1 :UInt64;
  # The sender's currentTerm. In a pre-vote request, and in a response that grants the pre-vote, it
  # is the term of the proposed election instead. 0 in hello and helloReply.

  union {
    hello @2 :Hello;
    helloReply @3 :HelloReply;
    requestVoteRequest @4 :RequestVoteRequest;
    requestVoteResponse @5 :RequestVoteResponse;
    appendEntriesRequest @6 :AppendEntriesRequest;
    appendEntriesResponse @7 :AppendEntriesResponse;
    readIndexRequest @8 :ReadIndexRequest;
    readIndexResponse @9 :ReadIndexResponse;
    timeoutNow @10 :Void;
    installSnapshotRequest @11 :InstallSnapshotRequest;
    installSnapshotResponse @12 :InstallSnapshotResponse;
    stateHash @13 :StateHash;
    # Since protocol version 2.
    signOfLife @14 :SignOfLife;
    # Since protocol version 3. Sent only to the dialer of the connection. Apart from helloReply, no
    # other message is sent in that direction.
    stuck @15 :Stuck;
    # Since protocol version 7.
    rulesNotice @16 :RulesNotice;
    # Since protocol version 11.
    wallClock @17 :WallClock;
    # Since protocol version 12.
    leaderRecord @18 :LeaderRecord;
    # Reserved. Only protocol version 12 had this message, and a node rejects it.
  }
}

struct Hello {
  # The handshake request: the first frame that a peer or a client sends after it connects.

  magicFirst @0 :UInt32;
  # 0x54464152: the bytes on the wire read "RAFT".

  magicSecond @1 :UInt32;
  # 0x36323032: the bytes on the wire read "2026".

  protocolMin @2 :UInt16;
  # The oldest protocol version that the dialer supports, at least 1.

  protocolMax @3 :UInt16;
  # The newest protocol version that the dialer supports, at least protocolMin.

  role @4 :Role;
  # Determines the type of all later frames on the connection: PeerMessage or ClientMessage.

  clusterId @5 :Data;
  # The id of the cluster that the dialer belongs to or expects to reach, 16 bytes. Empty if
  # unknown.

  clusterName @6 :Text;
  # The cluster name that the operator chose, for error messages. May be empty.

  nodeId @7 :UInt64;
  # The dialer's node id, or 0 for a client. A removed node also sets it in a client handshake, to
  # receive HelloReply.removal.

  instanceId @8 :Data;
  # The instance id of the dialer's data directory, 16 bytes. Empty for a client.

  address @9 :Text;
  # The dialer's advertised address, as HOST:PORT. Empty for a client.

  targetNodeId @10 :UInt64;
  # The id of the node that the dialer expects to reach, or 0 for any node.

  configurationIndex @11 :UInt64;
  # The log index of the dialer's latest configuration. 0 for a client, or if the dialer has no
  # configuration. If the receiver has a newer committed configuration that excludes the dialer, it
  # can report that the dialer was removed.

  formatMax @12 :UInt16;
  # The newest data format that the dialer can read (see Configuration in storage.capnp). 0 from
  # releases that support only format 1.

  holdsFormat @13 :Bool;
  # True if the dialer postpones upgrades of the cluster's format (`--hold-format`).

  forwarding @14 :Forwarding;
  # For a client: specifies how a node that is not the leader handles commands, membership changes
  # and leadership transfers. Since protocol version 4. A dialer that sets this field must also set
  # protocolMin to 4.

  caller @15 :CallerRole;
  callerName @16 :Text;
  # If `forwarding` is `done`, `caller` and `callerName` identify the original client, from the
  # certificate that it presented to the dialer. The receiver trusts these fields only if the dialer
  # has a node certificate.

  machineOldest @17 :UInt16;
  machineNewest @18 :UInt16;
  # The range of versions that the dialer's state machine supports. Both fields are 0 for a client,
  # or if the state machine declares no versions.

  holdsVersion @19 :Bool;
  # True if the dialer postpones upgrades of the state machine version (`--hold-version`).

  code @20 :Text;
  # A fingerprint of the dialer's state machine code, if the dialer runs a custom state machine. It
  # has the form "WAY SUM NAME": the hashing method, the checksum and a human-readable name. Two
  # checksums are compared only if they have the same method.

  process @21 :NodeProcess;
  # The dialer's process. Null from clients and from builds without clone detection.

  cloneNotice @22 :ClonePair;
  # Reports two processes that the dialer has seen with the identity of the receiving node.
  # Otherwise null.

  cloneAck @23 :ClonePair;
  # Acknowledges the last cloneNotice that the dialer got from the receiving node. Otherwise null.

  dialedAddress @24 :Text;
  # For a discovery probe: the HOST:PORT that was dialed, exactly as it is configured on the dialer.
  # Otherwise empty.

  isAdministrative @25 :Bool;
  # For a client: true if it inspects or manages the cluster. It may then use the connections that
  # are reserved for operators, if its certificate allows that.

  recoveries @26 :List(Storage.Recovery);
  # From a peer: its Identity.recoveries. A node that is being retired sends its retirement to the
  # other side of the split brain, with the role `client`.

  machineKind @27 :UInt16;
  # The kind of the dialer's state machine (see Identity in storage.capnp). 0 from witnesses, and
  # from clients other than joining nodes.

  revocationDigest @28 :Text;
  # From a member that forwards the requests of a client with a credential: the digest of the
  # cluster's revocation list in that member's log. The receiver rejects the requests while its own
  # list differs. Otherwise empty, and from releases before 0.13.0.
}

struct NodeProcess {
  # Identifies one process of a node, to detect clones. Processes that run on copies of one data
  # directory have the same instance id, but different process ids.

  id @0 :Data;
  # 16 random bytes, chosen at each start.

  uptimeMs @1 :UInt64;
  # The time since the process started, measured with its monotonic clock.

  log @2 :LogState;
  # Null until the node's Raft core has started.
}

struct LogState {
  # The last entry of a node's log, and the last entry that the node knows to be committed.

  lastIndex @0 :UInt64;
  lastTerm @1 :UInt64;
  commitIndex @2 :UInt64;
  commitTerm @3 :UInt64;
}

struct ClonePair {
  # Two processes with the same node id and instance id. The survivor keeps running, and the clone
  # must exit.

  survivorId @0 :Data;
  cloneId @1 :Data;
  # The process ids, 16 bytes each.

  survivorAddress @2 :Text;
  cloneAddress @3 :Text;
  # The advertised addresses of the two processes, for log and error messages.

  isConfirmed @4 :Bool;
  # True if both processes have acknowledged the pair. The clone must then exit.

  isOutdated @5 :Bool;
  # True if the clone started first, but lacks committed entries that the survivor has. Otherwise
  # the clone is the process that started later.
}

enum CallerRole {
  # The role that a client's certificate grants, independently of the cluster's access rules.

  nobody @0;
  # The client presented no certificate.
  noRole @1;
  reader @2;
  writer @3;
  operator @4;
}

enum Forwarding {
  # Specifies how a node that is not the leader handles requests that only the leader can serve.

  none @0;
  # The node rejects the request and reports the current leader.
  wanted @1;
  # The node forwards the request to the leader, because the client cannot reach the leader.
  done @2;
  # The dialer is a node that is already forwarding the request. The receiver rejects the request
  # instead of forwarding it a second time.
}

enum Role {
  # The kind of connection that the dialer opens.

  peer @0;
  client @1;
  bulk @2;
  # A second connection from a peer, used only for large messages so that they do not delay small
  # ones. It requires protocol version 3, which the dialer learns from the HelloReply on its `peer`
  # connection to the same node.
}

struct HelloReply {
  # The handshake response, sent by the node that accepted the connection.

  refusal @0 :Refusal;
  # `none` if the handshake succeeded. Otherwise the node closes the connection after this frame.

  protocol @1 :UInt16;
  # The negotiated protocol version: the newest that both sides support. 0 if they have none in
  # common.

  reason @2 :Text;
  # A human-readable description of the refusal and its fix. Empty if the handshake succeeded.

  clusterId @3 :Data;
  # The cluster id of the responding node, 16 bytes. Empty if it does not belong to a cluster yet.

  clusterName @4 :Text;
  # May be empty.

  nodeId @5 :UInt64;
  # The id of the responding node.

  instanceId @6 :Data;
  # The instance id of the responding node's data directory, 16 bytes.

  address @7 :Text;
  # The advertised address of the responding node, as HOST:PORT.

  logTimeMs @8 :UInt64;
  # The responding node's log time, in milliseconds. Clients use it to generate request ids.

  version @9 :Text;
  # The software version of the responding node, for display.

  configurationIndex @10 :UInt64;
  # For the refusal removedMember: the log index of the committed configuration that excludes the
  # dialer.

  formatMax @11 :UInt16;
  # The newest data format that the responding node can read. See Hello.formatMax.

  holdsFormat @12 :Bool;
  # True if the responding node postpones upgrades of the cluster's format (`--hold-format`).

  etcdUrl @13 :Text;
  # The URL of the responding node's etcd API, as http://HOST:PORT or https://HOST:PORT. Empty if
  # the node does not serve that API.

  machineOldest @14 :UInt16;
  machineNewest @15 :UInt16;
  holdsVersion @16 :Bool;
  code @17 :Text;
  # These four fields describe the responding node's state machine. See the same fields in Hello.

  newcomer @18 :Storage.Newcomer;
  # The bootstrap state of a node that has no id yet, sent with the refusal notReady. Otherwise
  # null. Since protocol version 9.

  process @19 :NodeProcess;
  cloneNotice @20 :ClonePair;
  # `process` identifies the responding node's process. `cloneNotice` reports two processes that it
  # has seen with the dialer's identity. See the same fields in Hello.

  cloneAck @21 :ClonePair;
  # Acknowledges Hello.cloneNotice. Otherwise null.

  reasonCode @22 :Text;
  # The machine-readable reason for the refusal: a code from src/base/reason_codes.ts, or "other".
  # The receiver treats an unknown code as "other". Empty from releases without reason codes.

  removal @23 :Removal;
  # The cause of the last removal of node Hello.nodeId, from the responding node's committed
  # configuration.

  machineKind @24 :UInt16;
  # The kind of the responding node's state machine. See Hello.machineKind.
}

enum Removal {
  # The cause of a member's removal.

  unknown @0;
  # No removal is recorded.
  automatic @1;
  operator @2;
}

enum Refusal {
  # The reason why a node rejects a handshake.

  none @0;
  wrongCluster @1;
  wrongInstance @2;
  wrongNode @3;
  unknownMember @4;
  noCommonVersion @5;
  tooManyConnections @6;
  notReady @7;
  removedMember @8;
  formerCluster @9;
  wrongCertificate @10;
  # The dialer's certificate does not belong to the node that the dialer claims to be. TLS only.
}

struct RequestVoteRequest {
  # A candidate's request for a vote (§5.2 of the Raft paper) or for a pre-vote (dissertation §9.6).

  lastLogIndex @0 :UInt64;
  # The index of the candidate's last entry, 0 for an empty log.

  lastLogTerm @1 :UInt64;
  # The term of the candidate's last entry, 0 for an empty log.

  preVote @2 :Bool;
  # True for a pre-vote, which checks if the candidate could win and changes no state on the
  # receiver.

  leadershipTransfer @3 :Bool;
  # True if the election is part of a leadership transfer. The receiver may then vote even though it
  # has recently had contact with a leader (the exception to leader stickiness).
}

struct RequestVoteResponse {
  voteGranted @0 :Bool;
  # True if the sender grants the vote or the pre-vote.

  preVote @1 :Bool;
  # Copied from the request.
}

struct AppendEntriesRequest {
  # Replicates log entries (§5.3 of the Raft paper). A request without entries is a heartbeat.

  prevLogIndex @0 :UInt64;
  # The index of the entry that precedes `entries`, or 0 at the start of the log.

  prevLogTerm @1 :UInt64;
  # The term of the entry at prevLogIndex, or 0 at the start of the log.

  leaderCommit @2 :UInt64;
  # The leader's commitIndex.

  readSequence @3 :UInt64;
  # The number of the leader's current round of leadership confirmation for linearizable reads
  # (dissertation §6.4). The follower's response counts towards the quorum for that round.

  entryCount @4 :UInt32;
  # The number of records in `entries`. 0 if and only if `entries` is empty.

  entries @5 :Data;
  # Concatenated log records in their on-disk format, with consecutive indexes that start at
  # prevLogIndex + 1. Each record is little endian and padded to a multiple of 8 bytes:
  #
  #   offset  type    field
  #        0  UInt32  length of the header and the payload, without the padding
  #        4  UInt32  CRC-32 of the bytes from offset 8 to the length
  #        8  UInt64  index
  #       16  UInt64  term
  #       24  UInt64  log time in milliseconds
  #       32  UInt8   kind: 1 no-op, 2 command, 3 configuration, 4 tick
  #       33          7 zero bytes
  #       40          payload

  session @6 :UInt32;
  # The replication session: the low 32 bits of the index of the configuration that added the
  # follower. Responses echo this value. If a node id is removed and added again, the leader can
  # therefore ignore late responses from the earlier membership.

  provenToken @7 :UInt32;
  # Lets the follower compute the age of its state for stale reads. This is the latest ageToken that
  # the leader received from the follower before a quorum confirmed its leadership. leaderCommit
  # therefore covers every entry that was committed before the follower created the token. 0 for
  # none.

  isNotice @8 :Bool;
  # True if the follower should respond only if it rejects the request. Never set in a request with
  # entries.
}

struct AppendEntriesResponse {
  readSequence @0 :UInt64;
  # The highest readSequence that the follower has received from this leader.

  union {
    accepted :group {
      # The follower's log matches the leader's.

      matchIndex @1 :UInt64;
      # prevLogIndex + entryCount of the request, limited to the entries that are durable on the
      # follower.

      ageToken @8 :UInt32;
      # An opaque token for a time on the follower's clock before it sent this response. The leader
      # returns it in AppendEntriesRequest.provenToken. 0 for none.

      isApplyBehind @9 :Bool;
      # True if the follower's state machine lags so far behind its log that the follower could not
      # serve as leader yet.
    }

    rejected :group {
      # The follower's log has no entry at prevLogIndex with the term prevLogTerm.

      prevLogIndex @2 :UInt64;
      # The prevLogIndex of the rejected request.

      hintIndex @3 :UInt64;
      # The highest index at which the follower's log may still match the leader's log.

      hintTerm @4 :UInt64;
      # The term of the follower's entry at hintIndex.
    }
  }

  session @5 :UInt32;
  # Copied from the request.

  promiseMs @6 :UInt16;
  # The follower promises to grant no vote for this many milliseconds after it received the request,
  # except in a leadership transfer. 0 for no promise. The leader holds its lease while the promises
  # of a quorum are valid.

  storageFull @7 :Bool;
  # True if the follower's disk is full, so that its log can use only the space that is already
  # preallocated.
}

struct ReadIndexRequest {
  # Sent by a follower to the leader, to get the log index that the follower must apply before it
  # serves a linearizable read.

  readId @0 :UInt64;
  # Unique among the requests that this follower has sent since it started.
}

struct ReadIndexResponse {
  readId @0 :UInt64;
  # Copied from the request.

  union {
    unavailable @1 :Void;
    # The responding node is not the leader, or could not confirm its leadership.

    readIndex @2 :UInt64;
    # The follower may serve the read after it has applied this index.
  }
}

struct InstallSnapshotRequest {
  # One chunk of a snapshot (§7 of the Raft paper). The leader sends a snapshot if a follower needs
  # entries that the leader has compacted.

  snapshotId @0 :Data;
  # 16 bytes that identify the snapshot file, so that the follower never combines chunks of
  # different files.

  lastIncludedIndex @1 :UInt64;
  # The index of the last entry that the snapshot covers.

  lastIncludedTerm @2 :UInt64;
  # The term of the entry at lastIncludedIndex.

  totalBytes @3 :UInt64;
  # The size of the whole snapshot file.

  offset @4 :UInt64;
  # The byte offset of this chunk in the snapshot file.

  dataChecksum @5 :UInt32;
  # CRC-32 (zlib) of `data`.

  session @6 :UInt32;
  # The replication session, as in AppendEntriesRequest.

  data @7 :Data;
  # The bytes of the chunk. The leader sends an empty chunk to query how many bytes the follower has
  # already stored.
}

struct InstallSnapshotResponse {
  snapshotId @0 :Data;
  # Copied from the request.

  lastIncludedIndex @1 :UInt64;
  # Copied from the request.

  storedBytes @2 :UInt64;
  # The number of bytes that the follower has stored, from the start of the snapshot. The leader
  # resumes the transfer at this offset.

  session @3 :UInt32;
  # Copied from the request.

  status @4 :SnapshotStatus;
}

enum SnapshotStatus {
  # The state of a snapshot transfer on the follower.

  receiving @0;
  # The follower expects the next chunk at the offset storedBytes.

  installed @1;
  # The follower's log durably matches the leader's log up to lastIncludedIndex.

  refused @2;
  # The follower cannot use the snapshot at present. The leader should retry later, from offset 0.
}

struct StateHash {
  # Hashes of the sender's state immediately after it applied an entry, used to detect divergence.
  # Every node sends its hashes to all other nodes, which compare them with their own. Only the
  # nodes of a typed state machine respond with their own hashes, and resend them after a reconnect.

  index @0 :UInt64;
  # The index of the entry after which the hashes were computed.

  tables @1 :UInt32;
  # The hash of the deduplication cache and the client sessions.

  tablesVersion @2 :UInt32;
  # The version of the algorithm for the hash `tables`, starting at 1. Hashes with different
  # versions are not compared. 0 if the message has no hashes, and only reports `index`.

  machine @3 :UInt32;
  # The hash of the state machine's state, or 0 if the state machine provides no hash.

  machineVersion @4 :UInt32;
  # The version of the algorithm for the hash `machine`, starting at 1. 0 if the state machine
  # provides no hash.

  deviatesSince @5 :UInt64;
  # The log index at which the sender's state was found to diverge from the majority, or 0 if it has
  # not diverged. The value remains set until the sender's data directory is replaced.

  origin @6 :UInt32;
  # If `machine` covers a history of writes: the hash of the state at which that history starts.
  # 0 for the initial state, and for other state machines.
}

struct Stuck {
  # Reports that the sender's state machine threw an exception at a log entry, and that the sender
  # has stopped applying entries. The sender repeats this message several times per election
  # timeout. A node that has applied the entry responds with a StateHash.

  index @0 :UInt64;
  # The index of the entry that failed.

  reason @1 :Text;
  # A human-readable description of the entry, its sender and the exception.

  passedBy @2 :UInt64;
  # The id of a node that is known to have applied the entry successfully, even if that node has
  # since failed or left. 0 for none.

  recordedHash @3 :UInt64;
  # If the sender has the wrong write hash at the entry: the expected hash, plus 1. Otherwise 0.
}

struct LeaderRecord {
  # Reserved: see PeerMessage.leaderRecord.

  origin @0 :UInt32;
  # See StateHash.origin.

  ranges @1 :List(LedRange);
  # In the order of the log.
}

struct LedRange {
  # The first and the last entry that the sender applied as the leader of one term, and its write
  # hash after each. Never add fields to this struct, because it is a list element.

  firstIndex @0 :UInt64;
  lastIndex @1 :UInt64;
  firstHash @2 :UInt32;
  lastHash @3 :UInt32;
}

struct RulesNotice {
  # A leader that uses TLS sends this to the witness after an election, a reconnect and a change of
  # the access rules. There is no response.

  hasRules @0 :Bool;
  # False only if the newest rule set in the leader's snapshot and log is empty.
}

struct WallClock {
  # A node with a typed state machine sends this to every member, after a connect and periodically.

  wallMs @0 :UInt64;
  # The sender's wall clock, in milliseconds since the Unix epoch.

  isResponse @1 :Bool;
  # If false, the receiver responds with its own clock.
}

struct SignOfLife {
  # A keepalive, sent by the node that accepted a peer connection. The dialer uses it to detect a
  # dead or stalled connection. It is sent twice per election timeout, and more often while a lot of
  # data is arriving.

  receivedBytes @0 :UInt64;
  # The total number of bytes received on this connection after the Hello.

  intervalMs @1 :UInt32;
  # The maximum time until the next keepalive on a healthy connection, in milliseconds.

  acceptance @2 :UInt16;
  # Whether the sender accepts new connections. 0: it does. 1: it is full
  # of clients, and accepts only nodes and operators. 2: it accepts none, because its certificate is
  # not valid. A receiver treats any other value as 0.

  diskScale @3 :UInt16;
  # The disk space that the data directory of a SQL server can use: 2^(diskScale / 1024) bytes.
  # 0: the space is unknown.

  # The fields below fill a third word. The sender omits that word unless it knows a member whose
  # leader priority is not normal, or it is overdrawn.

  leaderPriority @4 :UInt16;
  # The sender's --leader-priority. 0: normal. 1: low. 2: high. A receiver treats any other value
  # as 0.

  connectedVoters @5 :UInt16;
  # The number of other voters that the sender is connected to.

  declinesLeadership @6 :Bool;
  # True if the sender must not be made the leader because of its priority.

  isOverdrawn @7 :Bool;
  # True if the sender's log has taken the disk space of its next snapshot. False from an older
  # release.

  lacksMemory @8 :Bool;
  # True if the sender has too little free memory to take over leadership. False from an older
  # release.
}
