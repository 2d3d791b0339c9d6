# The metadata that a node stores in its data directory, and the payload of configuration entries.
# Log records have their own format: see docs/internals/formats.md.
#
# Each message uses the standard Cap'n Proto stream framing, with one segment and no far pointers.
# The messages contain no checksum, so the code that stores a message adds one.
#
# Every UInt64 is at most 2^53 - 1. Fields may only be appended.

@0xdc109562fa23b5d3;

using Cpp = import "namespace.capnp";
$Cpp.namespace("raft::storage");

struct Identity {
  # The content of the file `identity`, which identifies a node and its cluster. It is written when
  # the data directory is created, and rewritten when a field such as `born` changes.

  formatVersion @0 :UInt32;
  # The format of the data directory, starting at 1. It is at least as high as the format of every
  # configuration in the directory. A node refuses to open a directory with an unsupported format.

  clusterId @1 :Data;
  # 16 bytes. Empty until a joining node has learned the id of its cluster.

  clusterName @2 :Text;
  # The cluster name that the operator chose. May be empty.

  nodeId @3 :UInt64;
  # At least 1.

  instanceId @4 :Data;
  # 16 random bytes that identify this data directory. They are generated once.

  born @5 :Bool;
  # True after the node has completed initialization, which requires a handshake with every node in
  # `members`. Until then, the node does not vote or start elections.

  members @6 :List(Member);
  # The last known members, sorted by id. During bootstrap, a member's instance id is empty until
  # the first handshake with that member. A configuration in the log takes precedence over this
  # list.

  removed @7 :Bool;
  # True after the node was notified of its removal from the cluster. The node never participates
  # again.

  recoveryClusterId @8 :Data;
  # The id of the new cluster, 16 bytes, while a recovery converts this directory into the first
  # member of that cluster. A node refuses to start while this is set. Otherwise empty.

  recoveryInstanceId @9 :Data;
  # The new instance id of this directory, 16 bytes. Set together with recoveryClusterId.

  formerClusterIds @10 :Data;
  # The ids of the clusters that this cluster replaced after they lost their quorum, oldest first,
  # 16 bytes each. If a node of such a cluster connects, it is notified that its cluster was
  # replaced.

  deviatesSince @11 :UInt64;
  # The log index at which this node's state was found to diverge from the majority, or 0 if it has
  # not diverged. A diverged node serves no clients until its data directory is replaced.

  replaces @12 :Data;
  # The instance ids of this node's previous data directories, which the cluster may still have on
  # record. The ids are concatenated, 16 bytes each. Set only while the node is requesting to rejoin
  # with this directory.

  joinIndex @13 :UInt64;
  # The log index of the configuration that added this node at its most recent join, or 0 if it
  # never joined. If an older configuration lists the same node id, it refers to an earlier
  # membership.

  promisesNothing @14 :Bool;
  # True if no leader lease can depend on a promise of this node not to vote. This is the case if
  # lease reads are disabled and all earlier promises have expired. The node then does not need to
  # wait for a promise to expire when it starts.

  promiseMs @15 :UInt16;
  # The longest promise not to vote that this node may have given for a leader lease, in
  # milliseconds. After a start, the node waits this long before it votes. 0 if promisesNothing is
  # set, or if the duration is unknown.

  earlierClusterId @16 :Data;
  # Set if the node started with an empty directory and bootstrapped a new cluster by mistake,
  # although it was a member of an existing cluster. This is the id of the existing cluster, 16
  # bytes. `removed` is also set, so the node never participates again. Otherwise empty.

  earlierMember @17 :Text;
  # The address of a member of the cluster earlierClusterId. Set together with that field.

  renumberTo @18 :UInt64;
  # The index that the last log entry gets at the next start, after this directory became the first
  # member of a new cluster. The renumbering prevents the new cluster from reusing revisions of the
  # old cluster. 0 if no renumbering is pending.

  codes @19 :List(CodeRun);
  # Records which state machine code wrote each range of the log, sorted by index. Used only if the
  # state machine declares no versions.

  isWitness @20 :Bool;
  # True if the node is a witness. A witness has no state machine, and its snapshot contains no data
  # (see SnapshotHeader.isBase). This value never changes. Since format 7.

  isAgreed @21 :Bool;
  # True if all initial members had durably recorded the member list before this directory was
  # created. The node then completes initialization without waiting for handshakes with them.

  keepsDrain @22 :Bool;
  # True if the node's last repair was automatic. If the node was drained before the repair, it
  # requests to stay drained when it rejoins.

  automaticOriginId @23 :Data;
  # The id in formerClusterIds whose backup was restored automatically, without an operator, 16
  # bytes. That cluster may still be running, so this node does not instruct its nodes to stop.
  # Otherwise empty.

  isRetired @24 :Bool;
  # True if an operator has retired the whole cluster to resolve a split brain. `removed` is also
  # set.

  isRemovedByOperator @25 :Bool;
  # True if the cluster recorded that an operator removed the node. The node then does not rejoin
  # with a new id. `removed` is also set.

  knowsRules @26 :Bool;
  # True if the node is a witness, and its last leader has reported whether access rules exist.

  hasRules @27 :Bool;
  # The value that the leader reported. False unless knowsRules is set.

  forkRevision @28 :UInt64;
  # If not 0, the other side of a fork may have issued revisions up to this one. After the fork has
  # ended, the cluster raises its revision above it.

  recoveries @29 :List(Recovery);
  # The latest recoveries that this node knows of, oldest first.

  machineKind @30 :UInt16;
  # The kind of state machine that the data belongs to: 1 for the key-value store, 2 for a custom
  # state machine, 3 for the SQL store. 0 on a witness, or if unknown. An older release drops it
  # when it writes the file.
}

struct Recovery {
  # An operation that can lose acknowledged writes: a recovery, a restore, or the retirement of one
  # side of a split brain. It is used for events, health and incident reports.
  #
  # Never add fields to this struct, because it is a list element. Releases 0.4.0 and 0.5.0 write
  # it without lostFromMs and lostToMs, so a reader must accept both sizes.

  event @0 :RecoveryEvent;

  clusterId @1 :Data;
  # The id of the new cluster, or of the retired cluster, 16 bytes.

  formerClusterId @2 :Data;
  # The id of the cluster whose data was recovered or restored, 16 bytes. Empty for a retirement.

  nodeId @3 :UInt64;
  # The node that performed the operation, or 0 if it is unknown.

  index @4 :UInt64;
  # The last log index of the old cluster that was kept.

  timeMs @5 :UInt64;
  # The Unix time of the operation, in milliseconds.

  isAutomatic @6 :Bool;
  # True for a restore without an operator.

  lostFromMs @7 :UInt64;
  # The start of the period whose archived writes an automatic restore could not apply, or 0.

  lostToMs @8 :UInt64;
  # The end of that period, or 0. Both are Unix times in milliseconds.
}

enum RecoveryEvent {
  # The kind of a Recovery.

  recovered @0;
  restored @1;
  retired @2;
}

struct Newcomer {
  # The bootstrap state of an uninitialized node, which has no node id yet. It is stored in the file
  # `newcomer` and sent in HelloReply.

  instanceId @0 :Data;
  # 16 random bytes. They become Identity.instanceId after the node gets an id.

  founders @1 :List(Member);
  # The initial members with which this node proposes to bootstrap a cluster, sorted by id. Empty if
  # it has no proposal.

  isWritten @2 :Bool;
  # True if the node has durably recorded `founders`. It then never bootstraps a different cluster.

  restores @3 :Bool;
  # True if the first node in `founders` restores a backup, and the other nodes then join that node.

  knownClusterId @4 :Data;
  # The id of an existing cluster with the same name that this node has discovered, 16 bytes. If it
  # is set, the node never bootstraps a cluster. Otherwise empty.

  formatMax @5 :UInt16;
  # The newest format in which this node can bootstrap a cluster, or 0 for format 8. It never
  # changes for an instance id.

  firstFormat @6 :UInt16;
  # The lowest formatMax among `founders`, or 0 for format 8. The new cluster starts in this format.
}

struct CodeRun {
  # A range of the log that was written with one build of the application's state machine code.

  firstIndex @0 :UInt64;
  # The index of the first entry in the range. The range ends at the start of the next CodeRun.

  code @1 :Text;
  # The fingerprint of the state machine code. See Hello.code in peer.capnp.
}

struct Member {
  # A node that is listed in a configuration.
  #
  # Never add fields to this struct. It is a list element, and capnp-ts 0.9.3 misreads a list whose
  # elements are shorter than the schema declares. Put new data in a second list instead.

  id @0 :UInt64;
  # The node id, at least 1.

  address @1 :Text;
  # The HOST:PORT at which peers and clients connect to the node.

  instanceId @2 :Data;
  # The instance id of the node's data directory, 16 bytes. Empty if it is not known yet.
}

struct MemberId {
  # A node id, wrapped in a struct for use as a list element.

  id @0 :UInt64;
}

struct HardState {
  # The Raft state that must survive a crash in addition to the log (Figure 2 of the Raft paper).

  currentTerm @0 :UInt64;
  # The latest term that the node has seen. Initially 0.

  votedFor @1 :UInt64;
  # The candidate for which the node voted in currentTerm, or 0 if it has not voted.
}

struct Configuration {
  # The cluster membership (§6 of the Raft paper). This is the payload of a configuration entry.

  voters @0 :List(Member);
  # Sorted by id. During joint consensus, these are the new voters.

  votersOld @1 :List(Member);
  # The old voters during joint consensus. Otherwise empty.

  learners @2 :List(Member);
  # The members that receive the log but do not vote.

  promotions @3 :List(MemberId);
  # The ids of the learners that the leader will promote to voters after they have caught up,
  # sorted.

  format @4 :UInt32;
  # The data format of the following log entries, of snapshots and of the state. 0 means format 1.
  # The format never decreases, and it increases only after every member can read the next format.
  #
  # Format 1 writes neither this field nor the fields below it. A configuration in format 1
  # therefore has no data section and four pointers.

  drained @5 :List(MemberId);
  # The ids of the drained members, sorted. They are learners that have temporarily given up their
  # vote. Since format 2.

  machineVersion @6 :UInt16;
  # The version of the application's state machine that applies the following entries and writes
  # snapshots. 0 means version 1. The version never decreases, and it increases only after every
  # member supports the next version. Since format 6.

  firstMachineVersion @7 :UInt16;
  # The state machine version that created the cluster's initial state. 0 means version 1. This
  # field is read only from the first configuration whose machineVersion is greater than 1. Since
  # format 6.

  witness @8 :UInt64;
  # The id of the witness (the member without a state machine), or 0 for none. Since format 7. In
  # earlier formats, the data section has at most one word.

  spares @9 :List(MemberId);
  # The ids of the spares, sorted. A spare is a standby learner that can be promoted if the cluster
  # needs another voter. Since format 8. A configuration in format 7 has two data words and five
  # pointers.

  lastId @10 :UInt64;
  # The highest node id that any member has had since the upgrade to format 8. The leader assigns
  # new ids above it, so that no id is reused. 0 if a current member still has that id. Since format
  # 8.

  removedAutomatically @11 :List(MemberId);
  removedByOperator @12 :List(MemberId);
  # The ids of the most recently removed members, oldest first, by the cause of their removal. These
  # lists are optional in format 8 and later: an older release ignores them, and omits them from the
  # configurations that it writes. A configuration without them has six pointers.

  seed @13 :Text;
  wallMs @14 :UInt64;
  isAgreed @15 :Bool;
  # The random seed and the date for the upgrade function of a typed state machine. isAgreed is true
  # if the clocks of a majority confirmed the date. Only a log entry can have these fields. Since
  # format 10. A configuration without them has at most three data words and eight pointers.

  revocations @16 :List(Revocation);
  # The certificates and tokens that every member rejects, oldest first. Since format 14. A
  # configuration without them has at most nine pointers.
}

struct Revocation {
  # An entry of the cluster's revocation list.

  id @0 :Text;
  # "key:" and the SHA-256 of a public key, the serial number of a certificate, or the id of a
  # token, in lowercase hexadecimal digits.

  name @1 :Text;
  # The name of the holder, or empty if it is unknown.

  source @2 :Data;
  # The instance id of the node whose own revocation file lists the id, 16 bytes. Empty if an
  # operator added the entry.
}

struct SnapshotHeader {
  # The first frame of a snapshot file. It describes the part of the log that the snapshot covers.

  formatVersion @0 :UInt32;
  # The format of the snapshot, starting at 1. A node rejects a snapshot with an unsupported format.

  clusterId @1 :Data;
  # The id of the cluster in which the snapshot was taken, 16 bytes.

  snapshotId @2 :Data;
  # 16 random bytes, generated when the snapshot was taken.

  lastIncludedIndex @3 :UInt64;
  # The index of the last entry that the snapshot covers.

  lastIncludedTerm @4 :UInt64;
  # The term of the entry at lastIncludedIndex.

  logTimeMs @5 :UInt64;
  # The log time of the entry at lastIncludedIndex, in milliseconds.

  configurationIndex @6 :UInt64;
  # The index of the log entry that contained `configuration`.

  configuration @7 :Configuration;
  # The latest configuration at or before lastIncludedIndex.

  isBase @8 :Bool;
  # True if this is a witness's snapshot, called a base. A base records only a log position and
  # contains no state, so a state machine must never be restored from it. Its logTimeMs may be later
  # than the log time of the entry at lastIncludedIndex. Since format 7.

  usesTls @9 :Bool;
  # True if the node that took the snapshot used TLS. It affects only the advice after a restore.
}
