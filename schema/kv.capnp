# The commands, queries and results of the built-in key-value state machine. They travel inside the
# `command`, `query` and `result` of client.capnp, and commands inside log records; the length is
# known there, so they are flat: one segment without a segment table, no far pointers. Readable with
# `capnp decode --flat schema/kv.capnp Command`.
#
# A writer may leave out trailing words that are zero, as Cap'n Proto allows: a put of a key and a
# value without more is the root pointer, two pointers and the bytes.
#
# Keys are 1 byte to 64 KiB, values 0 bytes to 8 MiB; both are any bytes, and keys are ordered byte by
# byte. A revision is the index of the log entry that wrote, plus what raiseRevision has added: at
# most 2^53 - 1, 0 for "never". Where an answer tells an index as its revision, that is added too.
#
# Time is log time in milliseconds: it runs while there is a leader. What expires is gone from the first
# entry on that is applied behind its deadline.
#
# Evolution: union members, enum values and fields are only ever appended. A command that does
# something else than before is a new union member, never a new field of an old one: a build that
# does not know it would skip the field and differ from the others. A leader refuses a command whose
# union member it does not know, and a node that finds one in its log stops. A query like that is
# answered as invalid. A struct that is an element of a list in a command never grows: what may grow
# is behind a pointer of its own. Command, Query and Result keep their sizes.
#
# Several keys are named by `key` and `end`: where `end` is empty the one key, where it is a single
# zero byte all from `key` on, else those from `key` on that are less than `end`.

@0xefeecad7db0360b8;

using Cpp = import "namespace.capnp";
$Cpp.namespace("raft::kv");

struct Command {
  # What changes the state.

  union {
    put :group {
      # Sets a key.

      key @0 :Data;
      value @1 :Data;

      condition @2 :Condition;
      # When to do it; null for always.

      returnPrevious @3 :Bool;
      # Whether to answer with what the key held before.
    }

    delete :group {
      # Removes a key.

      key @4 :Data;

      condition @5 :Condition;
      # When to do it; null for always.
    }

    deletePrefix :group {
      # Removes every key that starts with a prefix.

      prefix @6 :Data;
      # May be empty: every key.

      dryRun @7 :Bool;
      # True to count and change nothing.
    }

    increment :group {
      # Adds to a key that holds a decimal integer; a missing key counts as 0.

      key @8 :Data;

      amount @9 :Int64;
      # From -(2^53 - 1) to 2^53 - 1.
    }

    putExpiring :group {
      # Sets a key that goes away by itself. (A put takes away whatever was to expire the key.)

      key @10 :Data;
      value @11 :Data;

      condition @12 :Condition;
      # When to do it; null for always.

      returnPrevious @13 :Bool;
      # Whether to answer with what the key held before.

      ttlMs @14 :UInt64;
      # How long the key lives, from 1 on; 0 where it lives as long as its lease.

      leaseId @15 :UInt64;
      # The lease that it belongs to; 0 where it has a time of its own.
    }

    leaseGrant :group {
      # Creates a lease, whose id is the index of this command.

      ttlMs @16 :UInt64;
      # How long it lives after each keep-alive, from 1 on.
    }

    leaseKeepAlive :group {
      # Lets a lease live for its full time from now on.

      leaseId @17 :UInt64;
    }

    leaseRevoke :group {
      # Ends a lease and removes its keys.

      leaseId @18 :UInt64;
    }

    transaction :group {
      # Reads and changes several keys at once, or nothing at all.

      compares @19 :List(Compare);
      # Those of all transactions in it, in the order of `operations`.

      operations @20 :List(Operation);
      # The transaction itself, and behind it what it consists of: see Operation.
    }

    compact :group {
      # Forgets the changes before a revision.

      revision @21 :UInt64;
    }

    keepHistory :group {
      # Says how many changes are kept. Where both are 0, none is.

      changesMax @22 :UInt64;
      # The most changes.

      bytesMax @23 :UInt64;
      # The most bytes of them.
    }

    setAccess :group {
      # Says who may do what. Without rules everybody may do what their role allows.

      rules @24 :List(AccessRule);
      # All of them, in place of those that there are.

      revision @25 :UInt64;
      # That of the rules that they replace; 0 where there have been none. Of two who change them at
      # once one is refused.
    }

    setQuota :group {
      # Says how large the store may get.

      quotaBytes @26 :UInt64;
      # The most bytes; 0 for no bound.
    }

    leaseGrantAs :group {
      # Creates a lease, whose id is the index of this command, and gives it another one, of 64 bits,
      # by which clients of etcd's API know it.

      ttlMs @27 :UInt64;
      # How long it lives after each keep-alive, from 1 on.

      etcdIdLow @28 :UInt32;
      etcdIdHigh @29 :UInt32;
      # The other id, not 0, in two's complement.

      remainingSeconds @30 :UInt32;
      # How long it lives at first, for one that comes from elsewhere; 0 for ttlMs.
    }

    raiseRevision :group {
      # Goes on 10^9 above a revision of another store, and forgets all changes before. It does
      # nothing where the last change is half that far above already. Answered with history.

      above @31 :UInt64;
      # At most 10^15.

      despiteKeys @32 :Bool;
      # False to do nothing where there are keys.
    }
  }
}

struct AccessRule {
  # What somebody may do with the keys that start with a prefix. A list element: it never grows.

  may @0 :Permission;

  name @1 :Text;
  # That of a certificate; "*" is anybody who has one.

  prefix @2 :Data;
  # May be empty: every key.

  enum Permission {
    read @0;

    write @1;
    # To read, too.
  }
}

struct Compare {
  # What must hold of each of some keys. One that does not exist has revisions, version and lease 0,
  # and no value: no comparison of that holds.

  target @0 :Target;
  relation @1 :Relation;

  number @2 :UInt64;
  # What is compared with, but for values.

  value @3 :Data;
  # What values are compared with, byte by byte.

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
    # What is found, in relation to what it is compared with.

    equal @0;
    greater @1;
    less @2;
    notEqual @3;
  }
}

struct Operation {
  # A step of a transaction. A transaction within another one is a step as well. In a list each
  # stands in front of its own steps: those for when all its compares hold, then the others.

  union {
    range @0 :Range;
    put @1 :Put;
    delete @2 :Delete;
    transaction @3 :Branches;
  }

  struct Put {
    # Sets a key.

    key @0 :Data;
    value @1 :Data;

    ttlMs @2 :UInt64;
    # How long the key lives, from 1 on; 0 where it has no time of its own.

    leaseId @3 :UInt64;
    # The lease that it belongs to; 0 for none.

    returnPrevious @4 :Bool;
    # Whether to answer with what the key held before.

    keepValue @5 :Bool;
    # To leave the value as it is; the key must exist.

    keepLease @6 :Bool;
    # To leave as it is what is to expire the key; the key must exist.
  }

  struct Delete {
    # Removes keys.

    key @0 :Data;
    end @1 :Data;

    returnPrevious @2 :Bool;
    # Whether to answer with what the keys held before.
  }

  struct Branches {
    # How many compares and steps belong to a transaction, without those of its steps.

    compares @0 :UInt32;
    then @1 :UInt32;
    else @2 :UInt32;
  }
}

struct Range {
  # Reads keys. What is found is filtered, sorted and cut, in this order.

  key @0 :Data;
  end @1 :Data;

  revision @2 :UInt64;
  # Reads them as they were at this revision; 0 for the newest.

  limit @3 :UInt32;
  # The most entries in the answer; 0 for the state machine's own limit.

  orderBy @4 :Order;
  descending @5 :Bool;

  withValues @6 :Bool;
  # Whether entries carry values.

  countOnly @7 :Bool;
  # Whether to leave out all entries.

  revisionMin @8 :UInt64;
  revisionMax @9 :UInt64;
  createRevisionMin @10 :UInt64;
  createRevisionMax @11 :UInt64;
  # Only entries within these bounds; 0 for none.

  withCount @12 :Bool;
  # Whether to count all keys, also where the limit leaves some out: it takes as long as to read them.

  enum Order {
    key @0;
    version @1;
    createRevision @2;
    revision @3;
    value @4;
  }
}

struct Condition {
  # What must hold of the key for a command to take effect.

  union {
    none @0 :Void;
    # Nothing.

    revision @1 :UInt64;
    # Its revision is this one; 0: it does not exist.

    value @2 :Data;
    # It exists and holds exactly these bytes.

    absent @3 :Void;
    # It does not exist.

    present @4 :Void;
    # It exists.
  }
}

struct Query {
  # What reads the state.

  union {
    get :group {
      # One key.

      key @0 :Data;
    }

    list :group {
      # Keys with a prefix, ascending.

      prefix @1 :Data;
      # May be empty: every key.

      after @2 :Data;
      # Only keys greater than this one; empty for all.

      limit @3 :UInt32;
      # The most items in the answer; 0 for the state machine's own limit.

      withValues @4 :Bool;
      # Whether items carry values.
    }

    lease :group {
      # One lease.

      leaseId @5 :UInt64;

      after @6 :Data;
      # Of its keys only those greater than this one; empty for all.

      limit @7 :UInt32;
      # The most keys in the answer; 0 for the state machine's own limit.
    }

    leases :group {
      # The leases, ascending by id.

      afterId @8 :UInt64;
      # Only those with a greater id; 0 for all.

      limit @9 :UInt32;
      # The most leases in the answer; 0 for the state machine's own limit.
    }

    range @10 :Range;
    # Several keys, also as they were.

    transaction :group {
      # A transaction that writes nothing, as in Command.

      compares @11 :List(Compare);
      operations @12 :List(Operation);
    }

    history @13 :Void;
    # What is kept of the last changes.

    access @14 :Void;
    # Who may do what.

    quota @15 :Void;
    # How large the store is, and may get.
    copy :group {
      # Keys, ascending, with all that it takes to put them back.
      key @16 :Data;
      end @17 :Data;
      revision @18 :UInt64;
      # As in Range.
    }
  }
}

struct Watch {
  # What a client wants to be told of.

  key @0 :Data;
  end @1 :Data;

  from @2 :UInt64;
  # Changes from this revision on; 0 for those after now.

  withPrevious @3 :Bool;
  # Whether to tell what a key held before.

  withoutPuts @4 :Bool;
  withoutDeletes @5 :Bool;
  # What to leave out; expiries count as deletes.
}

struct Item {
  # A key and what is known of it.
  # It gets no more fields, for capnp-ts 0.9.3 reads a list wrongly whose elements are shorter than
  # its schema says: what comes is a second list.

  revision @0 :UInt64;
  # The index that last wrote it.

  createRevision @1 :UInt64;
  # The index that created it.

  version @2 :UInt64;
  # How often it was written since then, from 1 on.

  key @3 :Data;
  # Empty where the question named it.

  value @4 :Data;
  # Empty where it was not asked for.
}

struct Entry {
  # A key and what is known of it.

  revision @0 :UInt64;
  createRevision @1 :UInt64;
  version @2 :UInt64;
  # As in Item.

  leaseId @3 :UInt64;
  # The lease that it belongs to; 0 for none.

  key @4 :Data;

  value @5 :Data;
  # Empty where it was not asked for.
}

struct Change {
  # What became of a key at a revision.

  op @0 :Op;

  entry @1 :Entry;
  # What the key holds since; where it went, only `key` and `revision` are set.

  previous @2 :Entry;
  # What it held before that revision; null where it did not exist or that was not asked for.
  deadlineHigh @3 :UInt16;
  deadlineLow @4 :UInt32;
  # The log time in milliseconds at which the key ends by a time of its own; 0 for none. In what
  # room there is, as a list element never grows.

  enum Op {
    put @0;
    delete @1;
    expire @2;
  }
}

struct OperationResult {
  # What a step of a transaction found, in the order in which the steps were taken. That of a
  # transaction stands in front of those of its steps.

  union {
    range :group {
      entries @0 :List(Entry);

      count @1 :UInt64;
      # How many keys there are, before filters and limit; 0 where that was not asked for.

      more @2 :Bool;
      # True if the limit left some out.
    }

    put :group {
      created @3 :Bool;
      # True if the key did not exist before.

      previous @4 :Entry;
      # What it held before, where that was asked for and it existed; else null.
    }

    delete :group {
      count @5 :UInt64;

      previous @6 :List(Entry);
      # What was removed, where that was asked for.
    }

    transaction :group {
      succeeded @7 :Bool;
      # Whether all its compares held.

      steps @8 :UInt32;
      # How many results belong to it, without those of its steps.
    }
  }
}

struct History {
  # What is kept of the last changes.

  changesMax @0 :UInt64;
  bytesMax @1 :UInt64;
  # The most that is kept.

  changes @2 :UInt64;
  bytes @3 :UInt64;
  # How much is kept.

  keptFrom @4 :UInt64;
  # Changes from this revision on are kept, and keys can be read as they were at it and later.
}

struct Copy {
  # Keys, ascending, with all that it takes to put them back.
  entries @0 :List(CopiedEntry);
  more @1 :Bool;
  # True if there is more behind the last one.
  logTimeMs @2 :UInt64;
  # The log time now.
  changesMax @3 :UInt64;
  bytesMax @4 :UInt64;
  # As in History.
}

struct CopiedEntry {
  # A key, and what ends it. A list element: it never grows.
  leaseId @0 :UInt64;
  # The lease that it belongs to; 0 for none.
  deadlineMs @1 :UInt64;
  # The log time at which it ends by a time of its own; 0 for none.
  key @2 :Data;
  value @3 :Data;
}

struct Lease {
  # A lease and what is known of it. A list element: it never grows.

  id @0 :UInt64;
  # The index of the command that granted it.

  ttlMs @1 :UInt64;
  # How long it lives after each keep-alive.

  remainingMs @2 :UInt64;
  # How long it still lives unless it is kept alive; 0 where its end is due.

  keyCount @3 :UInt64;
  # How many keys belong to it.
}

struct EtcdId {
  # The id by which clients of etcd's API know a lease, where that is another one than its own; else
  # 0. In two's complement. A list element: it never grows.

  low @0 :UInt32;
  high @1 :UInt32;
}

struct Result {
  # The answer to a command or a query.

  revision @0 :UInt64;
  # Of put and increment: the revision that they made. Of delete and deletePrefix: the index of the
  # command. Of get: the revision of the key, 0 where it does not exist. Of list: the last index that
  # was applied. Of conditionFailed: the revision of the key, 0 where it does not exist. Of invalid: 0.
  # Of lease, leases, leaseNotFound and leaseIdTaken: the last index that was applied, which is that
  # of a command.
  # Of transaction: the revision that it made; where it changed nothing, that of the last change, as
  # of range, history, compacted and keyNotFound. Of futureRevision: the last one that there is. Of
  # changes: all up to and with this revision has been told.

  union {
    put :group {
      # The key was set.

      created @1 :Bool;
      # True if it did not exist before.

      previous @2 :Item;
      # What it held before, where that was asked for and it existed; else null.
    }

    delete :group {
      # Keys were removed.

      count @3 :UInt64;
      # How many, 0 where there were none.
    }

    increment :group {
      # The key was counted up or down.

      value @4 :Int64;
      # What it holds now, from -(2^53 - 1) to 2^53 - 1.
    }

    conditionFailed :group {
      # The condition did not hold and nothing was changed.

      current @5 :Item;
      # What the key holds; null where it does not exist.
    }

    invalid @6 :Text;
    # The command or query cannot be carried out, and why: it changed nothing.

    get :group {
      # One key.

      found @7 :Bool;
      # Whether it exists.

      createRevision @8 :UInt64;
      # The index that created it.

      version @9 :UInt64;
      # How often it was written since then, from 1 on.

      value @10 :Data;
      # What it holds.
    }

    list :group {
      # Keys, ascending.

      items @11 :List(Item);
      # What was found, as much as the limits allow.

      more @12 :Bool;
      # True if there is more behind the last item.
    }

    lease :group {
      # One lease: as it is now, or as the command left it.

      lease @13 :Lease;

      items @14 :List(Item);
      # Its keys without their values, ascending, where a query asked for them.

      more @15 :Bool;
      # True if there are more behind the last item.

      etcdIdLow @34 :UInt32;
      etcdIdHigh @35 :UInt32;
      # As in EtcdId.
    }

    leases :group {
      # Leases, ascending by id.

      leases @16 :List(Lease);
      # What was found, as much as the limits allow.

      more @17 :Bool;
      # True if there is more behind the last one.

      etcdIds @36 :List(EtcdId);
      # One for each lease; empty where none has another id.
    }

    leaseNotFound :group {
      # There is no such lease, and nothing was changed.

      leaseId @18 :UInt64;
    }

    range :group {
      # Keys, in the order that was asked for.

      entries @19 :List(Entry);

      count @20 :UInt64;
      # How many keys there are, before filters and limit; 0 where that was not asked for.

      more @21 :Bool;
      # True if the limit left some out.
    }

    transaction @22 :List(OperationResult);
    # What a transaction found; its own result is the first.

    history @23 :History;
    # What is kept of the last changes: as it is, or as a command left it.

    compacted :group {
      # The revision that was asked for is no longer kept, and nothing was changed.

      keptFrom @24 :UInt64;
      # The first one that is.
    }

    futureRevision @25 :Void;
    # There has been no such revision yet, and nothing was changed.

    keyNotFound :group {
      # A key whose value or lease was to be kept does not exist, and nothing was changed.

      key @26 :Data;
    }

    changes @27 :List(Change);
    # What a watch tells, in order. The changes of one revision may be spread over several of these
    # results; `revision` gets there with the last one.

    access @28 :List(AccessRule);
    # Who may do what. `revision` is that of the command that said so, 0 where there was none.

    quota :group {
      # How large the store is, and may get.

      quotaBytes @29 :UInt64;
      # The most bytes; 0 for no bound.

      usedBytes @30 :UInt64;
      # What it takes: keys and values with what surrounds them.

      isFull @31 :Bool;
      # Whether writes are refused: from the quota on, until a twentieth of it is free.
    }

    leaseIdTaken :group {
      # A number names another lease already, and nothing was changed: the id that the new one was to
      # have, or the index of the command. Then it is to be sent again, as a new one.

      etcdIdLow @32 :UInt32;
      etcdIdHigh @33 :UInt32;
    }
    copy @37 :Copy;
    # Keys to put back. `revision` is that of the last change.
  }
}
