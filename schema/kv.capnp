# The commands, queries and results of the built-in key-value store. They are embedded in the
# `command`, `query` and `result` fields of client.capnp. Commands are also stored in log records.
# The enclosing message or record provides the length, so these messages are flat: they have one
# segment, no segment table and no far pointers. To read one, run:
#
#   capnp decode --flat schema/kv.capnp Command
#
# As Cap'n Proto allows, an encoder may omit trailing zero words of a struct. A put without options
# therefore consists of only the root pointer, two pointers, and the bytes of the key and the value.
#
# A key has 1 byte to 64 KiB, and a value has 0 bytes to 8 MiB. Both may contain arbitrary bytes.
# Keys are ordered bytewise.
#
# A revision is the log index of the write, plus the offset that raiseRevision has added. The offset
# also applies if a result reports a log index as its revision. The maximum revision is 2^53 - 1.
# Revision 0 means "never written".
#
# All times are in milliseconds of log time, the cluster's own clock, which advances only while
# there is a leader. A key or lease expires with the first entry that is applied after its deadline.
#
# The fields `key` and `end` select a range of keys:
# - If `end` is empty, the range contains only `key`.
# - If `end` is a single zero byte, the range contains `key` and all greater keys.
# - Otherwise, the range is [key, end).
#
# Compatibility rules:
# - Union members, enum values and fields may only be appended.
# - New command behaviour needs a new union member, never a new field in an existing member. An
#   older release would ignore the field, and its state would diverge from the other nodes.
# - A leader rejects a command with an unknown union member, and a node that finds such a command in
#   its log stops. A query with an unknown union member gets the result `invalid`.
# - Never add fields to a struct that is a list element in a command. Data that may need more fields
#   goes in a separate struct that the element points to.
# - The sizes of the structs Command, Query and Result must not change.

@0xefeecad7db0360b8;

using Cpp = import "namespace.capnp";
$Cpp.namespace("raft::kv");

struct Command {
  # A write to the key-value store.

  union {
    put :group {
      # Sets a key to a value.

      key @0 :Data;
      value @1 :Data;

      condition @2 :Condition;
      # The precondition for the write, or null for an unconditional write.

      returnPrevious @3 :Bool;
      # True to return the previous value of the key.
    }

    delete :group {
      key @4 :Data;

      condition @5 :Condition;
      # The precondition for the deletion, or null for an unconditional deletion.
    }

    deletePrefix :group {
      # Deletes every key that starts with a prefix.

      prefix @6 :Data;
      # An empty prefix matches every key.

      dryRun @7 :Bool;
      # True to count the matching keys without deleting them.
    }

    increment :group {
      # Adds `amount` to a key whose value is a decimal integer. A missing key counts as 0.

      key @8 :Data;

      amount @9 :Int64;
      # From -(2^53 - 1) to 2^53 - 1.
    }

    putExpiring :group {
      # Sets a key that expires, either after a TTL or with a lease. A later plain put removes the
      # TTL or detaches the lease.

      key @10 :Data;
      value @11 :Data;

      condition @12 :Condition;
      # The precondition for the write, or null for an unconditional write.

      returnPrevious @13 :Bool;
      # True to return the previous value of the key.

      ttlMs @14 :UInt64;
      # The TTL of the key, at least 1. 0 if the key is attached to a lease instead.

      leaseId @15 :UInt64;
      # The lease to attach the key to. 0 if the key has its own TTL instead.
    }

    leaseGrant :group {
      # Creates a lease. The lease id is the log index of this command.

      ttlMs @16 :UInt64;
      # The TTL of the lease, at least 1. Each keep-alive restarts it.
    }

    leaseKeepAlive :group {
      # Renews a lease for its full TTL.

      leaseId @17 :UInt64;
    }

    leaseRevoke :group {
      # Revokes a lease and deletes the keys that are attached to it.

      leaseId @18 :UInt64;
    }

    transaction :group {
      # Reads and writes several keys atomically.

      compares @19 :List(Compare);
      # The comparisons of this transaction and of all nested transactions, in the order in which
      # the transactions appear in `operations`.

      operations @20 :List(Operation);
      # The flattened tree of steps. The first element is this transaction itself. See Operation.
    }

    compact :group {
      # Discards the history of changes before a revision.

      revision @21 :UInt64;
    }

    keepHistory :group {
      # Sets the retention limits for the history of changes. If both are 0, no history is retained.

      changesMax @22 :UInt64;
      # The maximum number of retained changes.

      bytesMax @23 :UInt64;
      # The maximum total size of the retained changes.
    }

    setAccess :group {
      # Replaces the access rules. If there are no rules, only a client's role limits its access.

      rules @24 :List(AccessRule);
      # The complete new list of rules.

      revision @25 :UInt64;
      # The expected revision of the current rules, or 0 if rules were never set. If two clients
      # change the rules concurrently, this check rejects one of the changes.
    }

    setQuota :group {
      # Sets the maximum size of the key-value store.

      quotaBytes @26 :UInt64;
      # 0 for no limit.
    }

    leaseGrantAs :group {
      # Creates a lease that also has a 64-bit id for clients of the etcd API. As with leaseGrant,
      # the native lease id is the log index of this command.

      ttlMs @27 :UInt64;
      # The TTL of the lease, at least 1. Each keep-alive restarts it.

      etcdIdLow @28 :UInt32;
      etcdIdHigh @29 :UInt32;
      # The low and high 32 bits of the etcd lease id, in two's complement. The id must not be 0.

      remainingSeconds @30 :UInt32;
      # The initial remaining time of a lease that is imported from another cluster. 0 to use ttlMs.
    }

    raiseRevision :group {
      # Raises the store's revision to `above` + 10^9, where `above` is a revision of another store,
      # and discards all earlier history. Does nothing if the revision of the last change is already
      # at least `above` + 5 * 10^8. The result is `history`.

      above @31 :UInt64;
      # At most 10^15.

      despiteKeys @32 :Bool;
      # If false, the command does nothing unless the store is empty.
    }

    discardHistory @33 :Void;
    # Discards the whole history of changes, including the latest revision. The retention limits
    # stay. The result is `history`. Needs cluster format 14.
  }
}

struct AccessRule {
  # Grants a client access to the keys that start with a prefix. Never add fields to this list
  # element (see Item).

  may @0 :Permission;

  name @1 :Text;
  # The name in the client's certificate. "*" matches any client that has a certificate.

  prefix @2 :Data;
  # An empty prefix matches every key.

  enum Permission {
    read @0;

    write @1;
    # Includes permission to read.
  }
}

struct Compare {
  # A condition of a transaction, which must hold for every key in a range. A missing key has 0 as
  # its revision, createRevision, version and lease. Any comparison with the value of a missing key
  # is false.

  target @0 :Target;
  relation @1 :Relation;

  number @2 :UInt64;
  # The operand for every target except `value`.

  value @3 :Data;
  # The operand for the target `value`. Values are compared bytewise.

  key @4 :Data;
  end @5 :Data;

  enum Target {
    version @0;
    createRevision @1;
    revision @2;
    value @3;
    lease @4;
  }

  enum Relation {
    # The comparison operator. The stored data is on its left side, and the operand on its right.

    equal @0;
    greater @1;
    less @2;
    notEqual @3;
  }
}

struct Operation {
  # One step of a transaction. A step can be a nested transaction. The tree of steps is flattened
  # into a list in pre-order: each transaction is followed by its `then` steps, and then by its
  # `else` steps. The `then` steps run if all comparisons hold, and the `else` steps otherwise.

  union {
    range @0 :Range;
    put @1 :Put;
    delete @2 :Delete;
    transaction @3 :Branches;
  }

  struct Put {
    key @0 :Data;
    value @1 :Data;

    ttlMs @2 :UInt64;
    # The TTL of the key, at least 1. 0 if the key has no TTL of its own.

    leaseId @3 :UInt64;
    # The lease to attach the key to, or 0 for none.

    returnPrevious @4 :Bool;
    # True to return the previous value of the key.

    keepValue @5 :Bool;
    # True to leave the value unchanged. The key must exist.

    keepLease @6 :Bool;
    # True to leave the key's lease or TTL unchanged. The key must exist.
  }

  struct Delete {
    # Deletes a range of keys.

    key @0 :Data;
    end @1 :Data;

    returnPrevious @2 :Bool;
    # True to return the deleted keys with their values.
  }

  struct Branches {
    # The numbers of comparisons, `then` steps and `else` steps of one transaction. The contents of
    # nested transactions are not counted.

    compares @0 :UInt32;
    then @1 :UInt32;
    else @2 :UInt32;
  }
}

struct Range {
  # Reads a range of keys. The store first filters the keys, then sorts them, and then applies the
  # limit.

  key @0 :Data;
  end @1 :Data;

  revision @2 :UInt64;
  # The revision at which to read the keys, or 0 for the latest revision.

  limit @3 :UInt32;
  # The maximum number of entries in the result, or 0 for the store's built-in limit.

  orderBy @4 :Order;
  descending @5 :Bool;

  withValues @6 :Bool;
  # True to include the values in the result.

  countOnly @7 :Bool;
  # True to omit all entries from the result.

  revisionMin @8 :UInt64;
  revisionMax @9 :UInt64;
  createRevisionMin @10 :UInt64;
  createRevisionMax @11 :UInt64;
  # These four fields filter the entries by revision and by createRevision. 0 means no bound.

  withCount @12 :Bool;
  # True to count all keys in the range, including those beyond the limit. Counting the keys takes
  # as long as reading them.

  enum Order {
    key @0;
    version @1;
    createRevision @2;
    revision @3;
    value @4;
  }
}

struct Condition {
  # A precondition on the command's key. The command takes effect only if the condition holds.

  union {
    none @0 :Void;
    # Always holds.

    revision @1 :UInt64;
    # The key must have this revision. 0 means that the key must not exist.

    value @2 :Data;
    # The key must exist and have exactly this value.

    absent @3 :Void;
    # The key must not exist.

    present @4 :Void;
    # The key must exist.
  }
}

struct Query {
  # A read from the key-value store.

  union {
    get :group {
      # Reads one key.

      key @0 :Data;
    }

    list :group {
      # Lists the keys that start with a prefix, in ascending order.

      prefix @1 :Data;
      # An empty prefix matches every key.

      after @2 :Data;
      # The pagination cursor: only greater keys are returned. Empty to start at the first key.

      limit @3 :UInt32;
      # The maximum number of items in the result, or 0 for the store's built-in limit.

      withValues @4 :Bool;
      # True to include the values in the result.
    }

    lease :group {
      # Reads one lease and lists the keys that are attached to it.

      leaseId @5 :UInt64;

      after @6 :Data;
      # The pagination cursor: only greater keys are returned. Empty to start at the first key.

      limit @7 :UInt32;
      # The maximum number of keys in the result, or 0 for the store's built-in limit.
    }

    leases :group {
      # Lists the leases, sorted by id.

      afterId @8 :UInt64;
      # The pagination cursor: only leases with a greater id are returned. 0 to start at the first
      # lease.

      limit @9 :UInt32;
      # The maximum number of leases in the result, or 0 for the store's built-in limit.
    }

    range @10 :Range;
    # Reads a range of keys, optionally at an earlier revision.

    transaction :group {
      # A read-only transaction, encoded like Command.transaction.

      compares @11 :List(Compare);
      operations @12 :List(Operation);
    }

    history @13 :Void;
    # Reads the retention limits and the current size of the history of changes.

    access @14 :Void;
    # Reads the access rules.

    quota @15 :Void;
    # Reads the current size of the store and its quota.
    copy :group {
      # Exports a range of keys in ascending order, with the values, leases and deadlines that are
      # needed to recreate them.
      key @16 :Data;
      end @17 :Data;
      revision @18 :UInt64;
      # `key`, `end` and `revision` have the same meaning as in Range.
    }

    lockKeys :group {
      # Reads the keys of a range that may belong to a lock or to a job of `raft once`, in ascending
      # order and without their values. The result is a range. Release 0.12.0 lacks this query.

      key @19 :Data;
      end @20 :Data;
    }
  }
}

struct Watch {
  # Selects the keys and the kinds of changes that a watch reports.

  key @0 :Data;
  end @1 :Data;

  from @2 :UInt64;
  # The first revision to report, or 0 to report only future changes.

  withPrevious @3 :Bool;
  # True to include the previous value of the key in each change.

  withoutPuts @4 :Bool;
  withoutDeletes @5 :Bool;
  # `withoutPuts` and `withoutDeletes` filter out changes by kind. An expiry counts as a delete.
}

struct Item {
  # A key with its value and metadata.
  #
  # Never add fields to this struct. It is a list element, and capnp-ts 0.9.3 misreads a list whose
  # elements are shorter than the schema declares. Put new data in a second list instead.

  revision @0 :UInt64;
  # The revision of the last write to the key.

  createRevision @1 :UInt64;
  # The revision at which the key was created.

  version @2 :UInt64;
  # The number of writes to the key since it was created, starting at 1.

  key @3 :Data;
  # Empty if the request already specified this key.

  value @4 :Data;
  # Empty if the request did not ask for values.
}

struct Entry {
  # A key with its value and metadata. Unlike Item, it includes the lease id.

  revision @0 :UInt64;
  createRevision @1 :UInt64;
  version @2 :UInt64;
  # `revision`, `createRevision` and `version` have the same meaning as in Item.

  leaseId @3 :UInt64;
  # The lease that the key is attached to, or 0 for none.

  key @4 :Data;

  value @5 :Data;
  # Empty if the request did not ask for values.
}

struct Change {
  # One change to a key, as reported by a watch.

  op @0 :Op;

  entry @1 :Entry;
  # The key after the change. For a deletion or an expiry, only `key` and `revision` are set.

  previous @2 :Entry;
  # The key before this revision. Null if the key did not exist, or if withPrevious was not set.
  deadlineHigh @3 :UInt16;
  deadlineLow @4 :UInt32;
  # The high 16 bits and low 32 bits of the log time at which the key's own TTL expires, in
  # milliseconds. 0 if the key has no TTL. The value is split to fit into unused padding, because
  # the size of a list element must not change.

  enum Op {
    put @0;
    delete @1;
    expire @2;
  }
}

struct OperationResult {
  # The result of one step of a transaction. Results are listed in execution order. The result of a
  # transaction comes before the results of its steps.

  union {
    range :group {
      entries @0 :List(Entry);

      count @1 :UInt64;
      # The number of keys in the range, before filters and the limit are applied. 0 if the request
      # did not ask for a count.

      more @2 :Bool;
      # True if the limit truncated the result.
    }

    put :group {
      created @3 :Bool;
      # True if the key did not exist before.

      previous @4 :Entry;
      # The key before the write. Null unless returnPrevious was set and the key existed.
    }

    delete :group {
      count @5 :UInt64;

      previous @6 :List(Entry);
      # The deleted keys, if returnPrevious was set.
    }

    transaction :group {
      succeeded @7 :Bool;
      # True if all comparisons of the transaction held.

      steps @8 :UInt32;
      # The number of step results that belong directly to this transaction. The results inside
      # nested transactions are not counted.
    }
  }
}

struct History {
  # The retention limits and the current size of the history of key changes.

  changesMax @0 :UInt64;
  bytesMax @1 :UInt64;
  # `changesMax` and `bytesMax` are the retention limits.

  changes @2 :UInt64;
  bytes @3 :UInt64;
  # `changes` and `bytes` are the number and the total size of the retained changes.

  keptFrom @4 :UInt64;
  # The oldest retained revision. Watches can start, and keys can be read, at this revision or
  # later.
}

struct Copy {
  # The result of Query.copy: keys in ascending order, with the data that is needed to recreate
  # them.
  entries @0 :List(CopiedEntry);
  more @1 :Bool;
  # True if more keys follow the last entry.
  logTimeMs @2 :UInt64;
  # The current log time.
  changesMax @3 :UInt64;
  bytesMax @4 :UInt64;
  # `changesMax` and `bytesMax` are the retention limits, as in History.
}

struct CopiedEntry {
  # A key with its value and its lease or deadline. Never add fields to this list element (see
  # Item).
  leaseId @0 :UInt64;
  # The lease that the key is attached to, or 0 for none.
  deadlineMs @1 :UInt64;
  # The log time at which the key's own TTL expires, or 0 if the key has no TTL.
  key @2 :Data;
  value @3 :Data;
}

struct Lease {
  # The state of a lease. Never add fields to this list element (see Item).

  id @0 :UInt64;
  # The log index of the command that granted the lease.

  ttlMs @1 :UInt64;
  # The TTL of the lease. Each keep-alive restarts it.

  remainingMs @2 :UInt64;
  # The time until the lease expires unless it is renewed. 0 if the deadline has already passed.

  keyCount @3 :UInt64;
  # The number of keys that are attached to the lease.
}

struct EtcdId {
  # The 64-bit id of a lease in the etcd API, in two's complement. 0 if etcd clients use the native
  # lease id. Never add fields to this list element (see Item).

  low @0 :UInt32;
  high @1 :UInt32;
}

struct Result {
  # The result of a command or a query.

  revision @0 :UInt64;
  # The meaning of this field depends on the union member:
  # - put, increment: the revision of the write.
  # - delete (from delete or deletePrefix): the index of the command.
  # - get, conditionFailed: the revision of the key, or 0 if the key does not exist.
  # - list: the last applied index.
  # - invalid: 0.
  # - lease, leases, leaseNotFound, leaseIdTaken: the last applied index. For a command, this is the
  #   index of that command.
  # - transaction: the revision of the write. If the transaction changed nothing, the revision of
  #   the store's last change.
  # - range, history, compacted, keyNotFound: the revision of the store's last change.
  # - futureRevision: the latest revision that exists.
  # - changes: the watch has reported all changes up to and including this revision.

  union {
    put :group {
      # The key was set.

      created @1 :Bool;
      # True if the key did not exist before.

      previous @2 :Item;
      # The key before the write. Null unless returnPrevious was set and the key existed.
    }

    delete :group {
      # The result of delete or deletePrefix.

      count @3 :UInt64;
      # The number of deleted keys, which may be 0.
    }

    increment :group {
      value @4 :Int64;
      # The new value of the key, from -(2^53 - 1) to 2^53 - 1.
    }

    conditionFailed :group {
      # The command's condition did not hold. Nothing was changed.

      current @5 :Item;
      # The current state of the key, or null if the key does not exist.
    }

    invalid @6 :Text;
    # An error message that explains why the command or query is invalid. Nothing was changed.

    get :group {
      found @7 :Bool;
      # True if the key exists.

      createRevision @8 :UInt64;
      # The revision at which the key was created.

      version @9 :UInt64;
      # The number of writes to the key since it was created, starting at 1.

      value @10 :Data;
    }

    list :group {
      items @11 :List(Item);
      # The matching keys in ascending order, up to the limits on the result.

      more @12 :Bool;
      # True if more keys follow the last item.
    }

    lease :group {
      # The current state of one lease. For a command, this is the state after the command.

      lease @13 :Lease;

      items @14 :List(Item);
      # For a query: the keys that are attached to the lease, in ascending order and without values.

      more @15 :Bool;
      # True if more keys follow the last item.

      etcdIdLow @34 :UInt32;
      etcdIdHigh @35 :UInt32;
      # The low and high 32 bits of the lease's id in the etcd API. See EtcdId.
    }

    leases :group {
      leases @16 :List(Lease);
      # The leases, sorted by id, up to the limits on the result.

      more @17 :Bool;
      # True if more leases follow the last one in the list.

      etcdIds @36 :List(EtcdId);
      # The etcd id of each element of `leases`, in the same order. Empty if none of these leases
      # has a separate etcd id.
    }

    leaseNotFound :group {
      # The lease does not exist. Nothing was changed.

      leaseId @18 :UInt64;
    }

    range :group {
      # The result of a Range query, with the entries in the requested order.

      entries @19 :List(Entry);

      count @20 :UInt64;
      # The number of keys in the range, before filters and the limit are applied. 0 if the request
      # did not ask for a count.

      more @21 :Bool;
      # True if the limit truncated the result.
    }

    transaction @22 :List(OperationResult);
    # The results of a transaction and its steps. The first element is for the transaction itself.

    history @23 :History;
    # The current state of the history of changes. For a command, this is the state after the
    # command.

    compacted :group {
      # The requested revision has been compacted. Nothing was changed.

      keptFrom @24 :UInt64;
      # The oldest revision that is still available.
    }

    futureRevision @25 :Void;
    # The requested revision does not exist yet. Nothing was changed.

    keyNotFound :group {
      # A put with keepValue or keepLease refers to a key that does not exist. Nothing was changed.

      key @26 :Data;
    }

    changes @27 :List(Change);
    # The changes that a watch reports, in order. The changes of one revision may be split across
    # several results. `revision` advances to that revision only in the last of those results.

    access @28 :List(AccessRule);
    # The access rules. `revision` is the revision at which they were set, or 0 if they were never
    # set.

    quota :group {
      # The current size of the store and its quota.

      quotaBytes @29 :UInt64;
      # 0 for no limit.

      usedBytes @30 :UInt64;
      # The total size of all keys and values, including their overhead.

      isFull @31 :Bool;
      # True if the store rejects writes. This starts when the store reaches its quota, and ends
      # when 5% of the quota is free again.
    }

    leaseIdTaken :group {
      # The lease was not granted, because another lease already has the id given here. Nothing was
      # changed. The conflicting id is either the requested etcd id or the log index of the command.
      # In the second case, the client should retry with a new command id, which gets a new index.

      etcdIdLow @32 :UInt32;
      etcdIdHigh @33 :UInt32;
    }
    copy @37 :Copy;
    # Exported keys. `revision` is the revision of the store's last change.
  }
}
