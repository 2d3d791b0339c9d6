# What peers say to each other: the RPCs of the Raft paper, and the hello that opens every
# connection.
#
# Framing: the standard Cap'n Proto stream framing, unpacked, exactly one segment a message and no
# far pointers, at most 16 MiB a frame and 4 KiB for the first one. A captured stream is readable
# with `capnp decode schema/peer.capnp PeerMessage`.
#
# Every UInt64 is at most 2^53 - 1; a larger one closes the connection. Texts are UTF-8. The ids of
# clusters and data directories are 16 bytes, or empty where they are not known.
#
# Evolution: union members, enum values and fields are only ever appended. A union member or enum
# value that a build does not know closes the connection, so nothing new is sent before the protocol
# versions of both hellos allow it; a field that a build does not know is skipped. No field has a
# default other than zero, false or empty. A struct that is an element of a list gets no more fields
# (the TypeScript library misreads shorter elements): append a second list instead.
#
# Protocol versions, of which HelloReply names the one to speak: 1; 2 with stateHash, and the rejoin of
# client.capnp; 3 with signOfLife and the role `bulk`; 4 with `forwarding` in the hello; 7 with stuck.
# client.capnp says what came for clients.

@0xcf8ae336715091fe;

using Cpp = import "namespace.capnp";
using Storage = import "storage.capnp";
$Cpp.namespace("raft::peer");

struct PeerMessage {
  # The root of every frame between peers. Whoever accepts a connection reads the first frame
  # without knowing who dialed, so ClientMessage has the same layout up to the pointer: checksum and
  # union tag in the first word, this term (there: the request id) in the second, the struct of the
  # union in pointer 0, hello with tag 0 and helloReply with tag 1.

  checksum @0 :UInt32;
  # CRC-32 (zlib) of the whole frame, segment table included, with this field as zero.

  term @1 :UInt64;
  # The sender's currentTerm; of a pre-vote request, and of the answer that grants it, the term that
  # the election would have. 0 in the hello and its reply.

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
    # From protocol version 2 on.
    signOfLife @14 :SignOfLife;
    # From protocol version 3 on, and only to whoever dialed the connection: nothing else but the
    # answer to the hello comes there.
    stuck @15 :Stuck;
    # From protocol version 7 on.
  }
}

struct Hello {
  # The first frame of whoever dials, peer or client.

  magicFirst @0 :UInt32;
  # 0x54464152: the bytes on the wire read "RAFT".

  magicSecond @1 :UInt32;
  # 0x36323032: the bytes on the wire read "2026".

  protocolMin @2 :UInt16;
  # The oldest protocol version that the dialer speaks, from 1 on.

  protocolMax @3 :UInt16;
  # The newest one, at least protocolMin.

  role @4 :Role;
  # What the messages after this one are: PeerMessage or ClientMessage.

  clusterId @5 :Data;
  # The cluster that the dialer belongs to or wants; 16 bytes, or empty where it does not know.

  clusterName @6 :Text;
  # The name that people gave the cluster, for error messages; may be empty.

  nodeId @7 :UInt64;
  # The dialer's id, 0 for a client.

  instanceId @8 :Data;
  # The dialer's data directory, 16 bytes; empty for a client.

  address @9 :Text;
  # HOST:PORT where the dialer is reached; empty for a client.

  targetNodeId @10 :UInt64;
  # The id that the dialer expects to reach, 0 for any.

  configurationIndex @11 :UInt64;
  # The index of the latest configuration that the dialer holds, 0 for a client or where it holds
  # none: who knows a later, committed one without the dialer can tell it that it was removed.

  formatMax @12 :UInt16;
  # The newest format of log, snapshots and state that the dialer reads: see Configuration in
  # storage.capnp. 0 from builds that know the first one only.

  holdsFormat @13 :Bool;
  # True while the cluster's format is to stay as it is, for the dialer's sake.

  forwarding @14 :Forwarding;
  # Of a client: what becomes of its commands, changes of members and transfers where the node does
  # not lead. From protocol version 4 on: whoever sets it gives that as protocolMin.

  caller @15 :CallerRole;
  callerName @16 :Text;
  # With `done`: whose requests they are, by the certificate that the dialer has seen. Believed only of
  # a dialer that has the certificate of a node.

  machineOldest @17 :UInt16;
  machineNewest @18 :UInt16;
  # Of a node: the versions that its state machine can act as; both 0 where that says none.

  holdsVersion @19 :Bool;
  # True while the version in force is to stay as it is, for the dialer's sake.

  code @20 :Text;
  # Of a node with a state machine of the application's: what tells its code from other code, as
  # "WAY SUM NAME". Sums are compared only where they were made in the same way.

  process @21 :NodeProcess;
  # The dialer's process. Null from clients and from builds without clone detection.

  cloneNotice @22 :ClonePair;
  # Two processes that the dialer has seen with the identity of the answering node, or null.

  cloneAck @23 :ClonePair;
  # Acknowledges the last cloneNotice that the dialer received from the answering node, or null.

  dialedAddress @24 :Text;
  # Of a discovery probe: HOST:PORT as the dialer's configuration has it. Otherwise empty.
}

struct NodeProcess {
  # One run of a node. Copies of a data directory share an instance id, but not a process id.

  id @0 :Data;
  # 16 random bytes, chosen at each start.

  uptimeMs @1 :UInt64;
  # The time since that start, on the monotonic clock of the process.
}

struct ClonePair {
  # Two processes with the same node id and instance id, in the order in which they started.

  earlierId @0 :Data;
  laterId @1 :Data;
  # The process ids, 16 bytes each.

  earlierAddress @2 :Text;
  laterAddress @3 :Text;
  # The addresses that the processes advertise, for messages.

  isConfirmed @4 :Bool;
  # True if both processes have acknowledged the pair. The later process must then exit.
}

enum CallerRole {
  # What the certificate of a client lets it do, whatever the rules of the cluster.

  nobody @0;
  # The client has shown no certificate.
  noRole @1;
  reader @2;
  writer @3;
  operator @4;
}

enum Forwarding {
  # Requests that only the leader can answer, at a node that does not lead.

  none @0;
  # They are refused, and the leader is named.
  wanted @1;
  # The node hands them on to the leader, which the client cannot reach.
  done @2;
  # The dialer is a node that hands them on: they are refused, and never handed on again.
}

enum Role {
  # Who dials.

  peer @0;
  client @1;
  bulk @2;
  # A peer that has a connection as `peer` to the same node, for the large messages alone: so that
  # small ones do not wait for them. From protocol version 3 on, of which the answer to the other
  # hello tells.
}

struct HelloReply {
  # The answer to a hello, from whoever accepted the connection.

  refusal @0 :Refusal;
  # `none` where the connection is accepted; otherwise it is closed after this frame.

  protocol @1 :UInt16;
  # The version to speak: the newest that both know. 0 where there is none.

  reason @2 :Text;
  # What is wrong and how to mend it, for people; empty where accepted.

  clusterId @3 :Data;
  # The cluster of the answering node, 16 bytes; empty while it has no identity.

  clusterName @4 :Text;
  # Its name; may be empty.

  nodeId @5 :UInt64;
  # The id of the answering node.

  instanceId @6 :Data;
  # Its data directory, 16 bytes.

  address @7 :Text;
  # HOST:PORT that it tells others to reach it by.

  logTimeMs @8 :UInt64;
  # Its log time in milliseconds, for the request ids of a client.

  version @9 :Text;
  # The version of its program, for people.

  configurationIndex @10 :UInt64;
  # With removedMember: the index of the committed configuration that the dialer is not part of.

  formatMax @11 :UInt16;
  # The newest format that the answering node reads, as in the hello.

  holdsFormat @12 :Bool;
  # As in the hello.

  etcdUrl @13 :Text;
  # Where the answering node serves the API of etcd, as http://HOST:PORT or https://HOST:PORT; empty
  # for nowhere.

  machineOldest @14 :UInt16;
  machineNewest @15 :UInt16;
  holdsVersion @16 :Bool;
  code @17 :Text;
  # As in the hello.

  newcomer @18 :Storage.Newcomer;
  # With notReady, of a node that has no id yet; else null. From protocol version 9 on.

  process @19 :NodeProcess;
  cloneNotice @20 :ClonePair;
  # As in the hello, with the roles exchanged.

  cloneAck @21 :ClonePair;
  # Acknowledges the cloneNotice of the hello, or null.

  reasonCode @22 :Text;
  # The reason for programs: a code of src/base/reason_codes.ts, or "other". The receiver treats an
  # unknown code as "other". Empty if the sender is a version without reason codes.
}

enum Refusal {
  # Why a connection is refused.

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
  # The certificate of the dialer is not that of the node that it says it is. Said with TLS only.
}

struct RequestVoteRequest {
  # §5.2: a candidate asks for a vote, or (dissertation §9.6) whether it would get one.

  lastLogIndex @0 :UInt64;
  # The index of the candidate's last entry, 0 for an empty log.

  lastLogTerm @1 :UInt64;
  # The term of that entry, 0 for an empty log.

  preVote @2 :Bool;
  # True if this is a question that changes nobody's state.

  leadershipTransfer @3 :Bool;
  # True if the leader asked for this election: it passes stickiness.
}

struct RequestVoteResponse {
  # The answer to a RequestVoteRequest.

  voteGranted @0 :Bool;
  # Whether the candidate has, or would have, the vote.

  preVote @1 :Bool;
  # The preVote of the request.
}

struct AppendEntriesRequest {
  # §5.3: entries to append, or none as a heartbeat.

  prevLogIndex @0 :UInt64;
  # The index of the entry before the first one here, 0 at the start of the log.

  prevLogTerm @1 :UInt64;
  # The term of that entry, 0 at the start of the log.

  leaderCommit @2 :UInt64;
  # The leader's commitIndex.

  readSequence @3 :UInt64;
  # The round of leadership confirmation that an answer counts for (dissertation §6.4).

  entryCount @4 :UInt32;
  # How many records `entries` holds; 0 if and only if it is empty.

  entries @5 :Data;
  # Whole log records, one after the other, as they lie on disk: little endian, each padded to a
  # multiple of 8 bytes, consecutive indexes from prevLogIndex + 1 on.
  #    0  UInt32  length, header and payload, without the padding
  #    4  UInt32  CRC-32 of the bytes from offset 8 to the length
  #    8  UInt64  index
  #   16  UInt64  term
  #   24  UInt64  log time in milliseconds
  #   32  UInt8   kind: 1 no-op, 2 command, 3 configuration, 4 tick
  #   33          7 zero bytes
  #   40          payload

  session @6 :UInt32;
  # The replication session: the low 32 bits of the index of the configuration that added the
  # follower. Answers repeat it, so that those to an earlier membership of the same id are told.

  provenToken @7 :UInt32;
  # The latest ageToken of this follower for which leaderCommit covers all that was committed before
  # it was made: after it came, a quorum confirmed the leader. 0 for none.

  isNotice @8 :Bool;
  # Only a follower that refuses the request answers it. Never set with entries. Who does not know
  # this field answers, which does no harm.
}

struct AppendEntriesResponse {
  # The answer to an AppendEntriesRequest.

  readSequence @0 :UInt64;
  # The largest readSequence of this leader that the follower has seen.

  union {
    accepted :group {
      # The follower's log matches the leader's.

      matchIndex @1 :UInt64;
      # prevLogIndex + entryCount of that request, as far as it is durable.

      ageToken @8 :UInt32;
      # Names a moment on the follower's own clock, before this answer: see provenToken. 0 for none.

      isApplyBehind @9 :Bool;
      # The follower's state machine is behind, so it could not serve as a leader yet.
    }

    rejected :group {
      # The follower's log does not hold (prevLogIndex, prevLogTerm).

      prevLogIndex @2 :UInt64;
      # The prevLogIndex that was refused.

      hintIndex @3 :UInt64;
      # The largest index that may match.

      hintTerm @4 :UInt64;
      # The follower's term at hintIndex.
    }
  }

  session @5 :UInt32;
  # The session of the request.

  promiseMs @6 :UInt16;
  # For how long after the request the follower grants no vote but one that its leader asked for,
  # in milliseconds; 0 for no promise. A leader holds a lease while a quorum's promises last.

  storageFull @7 :Bool;
  # The follower's disk is full: its log has no room for more than it has prepared for.
}

struct ReadIndexRequest {
  # A follower asks the leader for the index that a linearizable read must wait for.

  readId @0 :UInt64;
  # Unique among the requests of this follower since it started.
}

struct ReadIndexResponse {
  # The answer to a ReadIndexRequest.

  readId @0 :UInt64;
  # The readId of the request.

  union {
    unavailable @1 :Void;
    # Not the leader, or leadership was not confirmed.

    readIndex @2 :UInt64;
    # The index to wait for.
  }
}

struct InstallSnapshotRequest {
  # §7: a chunk of a snapshot, for a follower that needs entries which the leader has compacted.

  snapshotId @0 :Data;
  # 16 bytes that name the snapshot file: chunks of different files do not fit together.

  lastIncludedIndex @1 :UInt64;
  # The last entry that the snapshot covers.

  lastIncludedTerm @2 :UInt64;
  # The term of that entry.

  totalBytes @3 :UInt64;
  # The length of the whole snapshot.

  offset @4 :UInt64;
  # Where this chunk starts in it.

  dataChecksum @5 :UInt32;
  # CRC-32 (zlib) of `data`.

  session @6 :UInt32;
  # The replication session, as in AppendEntriesRequest.

  data @7 :Data;
  # The bytes of the chunk; empty to ask how much the follower has stored.
}

struct InstallSnapshotResponse {
  # The answer to an InstallSnapshotRequest.

  snapshotId @0 :Data;
  # The snapshotId of the request.

  lastIncludedIndex @1 :UInt64;
  # The lastIncludedIndex of the request.

  storedBytes @2 :UInt64;
  # How much of that snapshot the follower has, from its start on: where to go on.

  session @3 :UInt32;
  # The session of the request.

  status @4 :SnapshotStatus;
  # How far the follower is.
}

enum SnapshotStatus {
  # How far a follower is with a snapshot.

  receiving @0;
  # It wants the bytes from storedBytes on.

  installed @1;
  # Its log is equal to the leader's up to lastIncludedIndex, durably.

  refused @2;
  # It cannot use it now: send it again, from the start and later.
}

struct StateHash {
  # What the sender's state was right after it applied an entry: every node tells every other one, and
  # each compares. Nothing answers it, and a lost one is not sent again.

  index @0 :UInt64;
  # The entry.

  tables @1 :UInt32;
  # The hash of the remembered answers and of the sessions.

  tablesVersion @2 :UInt32;
  # How that hash is made, from 1 on: those of different versions are not compared.

  machine @3 :UInt32;
  # The hash of the state machine's state, 0 where the machine gives none.

  machineVersion @4 :UInt32;
  # How that hash is made, from 1 on; 0 where the machine gives none.

  deviatesSince @5 :UInt64;
  # The entry at which the sender's state was found to differ from that of a majority; 0 where it was
  # not. It stays until the sender's data directory was replaced.
}

struct Stuck {
  # The sender's state machine has failed at an entry: it applies nothing more, and says so several
  # times in an election timeout. Who has applied that entry answers with a StateHash.

  index @0 :UInt64;
  # The entry.

  reason @1 :Text;
  # What the entry is, who sent it, and what the machine threw, for people.

  passedBy @2 :UInt64;
  # A node that is known to have applied that entry once, whatever became of it; 0 for none.
}

struct SignOfLife {
  # Whoever accepted a connection of a peer says that it is there, and what has come in: twice in an
  # election timeout, more often while much comes in. Who dialed judges the connection by that.

  receivedBytes @0 :UInt64;
  # All that came on this connection behind the hello.

  intervalMs @1 :UInt32;
  # The next one comes within so many milliseconds, unless something is wrong.
}
