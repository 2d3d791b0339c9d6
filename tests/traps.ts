/**
 * Known ways to get Raft wrong, and what covers each here: 56 traps from the literature and from
 * the issues of other systems, and 16 faults of an earlier implementation (A1 to A16). The names of
 * their tests carry the number: `trap 16: …`, `ancestor A1: …`. traps_test.ts holds them to this.
 */
export interface Trap {
  readonly number: string;
  readonly trap: string;
  /** The files that each hold such a test. */
  readonly tests: readonly string[];
  readonly note?: string;
}

/** By number. */
export const traps: readonly Trap[] = [
  {
    number: "1",
    trap: "commit by counting an entry of an older term (Figure 8)",
    tests: ["tests/consensus/commit_test.ts"],
  },
  { number: "2", trap: "old-term entries stall", tests: ["tests/consensus/commit_test.ts"] },
  {
    number: "3",
    trap: "reply before term and vote are durable",
    tests: [
      "tests/consensus/request_vote_test.ts",
      "tests/storage/directory/hard_state_file_test.ts",
      "tests/driver/effect_order_test.ts",
    ],
  },
  {
    number: "4",
    trap: "vote write overtaken by log write",
    tests: [
      "tests/consensus/append_entries_test.ts",
      "tests/consensus/consensus_test.ts",
      "tests/driver/effect_order_test.ts",
    ],
  },
  {
    number: "5",
    trap: "up-to-date check not lexicographic",
    tests: ["tests/consensus/request_vote_test.ts"],
  },
  {
    number: "6",
    trap: "a higher term grants a vote by itself",
    tests: ["tests/consensus/request_vote_test.ts", "tests/consensus/role_test.ts"],
  },
  {
    number: "7",
    trap: "pre-vote changes state",
    tests: ["tests/consensus/request_vote_test.ts", "tests/consensus/role_test.ts"],
  },
  {
    number: "8",
    trap: "a node stuck at a higher term is ignored for ever",
    tests: ["tests/consensus/election_test.ts"],
  },
  {
    number: "9",
    trap: "stickiness refuses a leadership transfer",
    tests: ["tests/consensus/leadership_transfer_test.ts", "tests/consensus/request_vote_test.ts"],
  },
  {
    number: "10",
    trap: "rolling upgrade with pre-vote",
    tests: [],
    note: "cannot occur: every build speaks the pre-vote, which is part of protocol version 1",
  },
  {
    number: "11",
    trap: "a learner asked for a vote refuses",
    tests: ["tests/consensus/membership_change_test.ts", "tests/consensus/request_vote_test.ts"],
  },
  {
    number: "12",
    trap: "non-voters counted in a quorum",
    tests: [
      "tests/consensus/commit_test.ts",
      "tests/consensus/election_test.ts",
      "tests/consensus/joint_consensus_test.ts",
      "tests/consensus/confirmation_lease_test.ts",
      "tests/consensus/quorum_test.ts",
      "tests/consensus/confirmation_reads_test.ts",
    ],
  },
  {
    number: "13",
    trap: "elections after a paused event loop",
    tests: ["tests/driver/timers_test.ts"],
  },
  {
    number: "14",
    trap: "an id comes back with a wiped disk",
    tests: [
      "tests/consensus/configuration_change_test.ts",
      "tests/consensus/request_vote_test.ts",
      "tests/node/cluster/formation_test.ts",
      "tests/node/port/hello_policy_test.ts",
      "tests/node/cluster/membership_test.ts",
    ],
  },
  { number: "15", trap: "a single node restarts", tests: ["tests/consensus/election_test.ts"] },
  {
    number: "16",
    trap: "`matchIndex` from the follower's last index",
    tests: ["tests/consensus/append_entries_test.ts", "tests/consensus/replication_test.ts"],
  },
  {
    number: "17",
    trap: "follower's commit index beyond what was proved",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "18",
    trap: "heartbeat commits what was not matched",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "19",
    trap: "truncating without a conflict",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "20",
    trap: "truncating what is committed",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "21",
    trap: "a compacted previous index taken for a conflict",
    tests: ["tests/consensus/log_view_test.ts", "tests/consensus/snapshot_base_test.ts"],
  },
  {
    number: "22",
    trap: "numbers sorted as text",
    tests: ["tests/consensus/commit_test.ts", "tests/consensus/quorum_test.ts"],
  },
  {
    number: "23",
    trap: "acknowledged before the sync",
    tests: ["tests/consensus/append_entries_test.ts", "tests/driver/effect_order_test.ts"],
  },
  {
    number: "24",
    trap: "leader counts itself before its sync",
    tests: ["tests/consensus/commit_test.ts", "tests/driver/effect_order_test.ts"],
  },
  {
    number: "25",
    trap: "completion of an overwritten append (ABA)",
    tests: [
      "tests/consensus/append_entries_test.ts",
      "tests/consensus/commit_test.ts",
      "tests/consensus/log_view_test.ts",
    ],
  },
  {
    number: "26",
    trap: "entries that do not follow each other",
    tests: [
      "tests/consensus/append_entries_test.ts",
      "tests/driver/message_intake_test.ts",
      "tests/wire/round_trip_test.ts",
    ],
  },
  {
    number: "27",
    trap: "replication session leaks across remove and re-add",
    tests: ["tests/consensus/install_snapshot_test.ts", "tests/node/cluster/membership_test.ts"],
  },
  {
    number: "28",
    trap: "stale connection after a restart, wrong cluster",
    tests: [
      "tests/node/port/hello_policy_test.ts",
      "tests/node/cluster/membership_test.ts",
      "tests/transport/tcp_transport_test.ts",
    ],
  },
  {
    number: "29",
    trap: "back one entry at a time",
    tests: ["tests/consensus/append_entries_test.ts", "tests/consensus/replication_test.ts"],
  },
  {
    number: "30",
    trap: "unbounded messages and queues",
    tests: [
      "tests/consensus/progress_test.ts",
      "tests/consensus/own_entries_test.ts",
      "tests/consensus/confirmation_reads_test.ts",
      "tests/consensus/replication_test.ts",
      "tests/driver/requests/proposals_test.ts",
      "tests/driver/requests/reads_test.ts",
    ],
  },
  {
    number: "31",
    trap: "commit index and log disagree at start",
    tests: ["tests/consensus/consensus_test.ts"],
  },
  {
    number: "32",
    trap: "single-server change bug",
    tests: ["tests/consensus/membership_change_test.ts"],
  },
  {
    number: "33",
    trap: "configuration not rolled back",
    tests: [
      "tests/consensus/append_entries_test.ts",
      "tests/consensus/membership_change_test.ts",
      "tests/consensus/membership_test.ts",
    ],
  },
  {
    number: "34",
    trap: "configuration at apply or at append",
    tests: [
      "tests/consensus/append_entries_test.ts",
      "tests/consensus/membership_change_test.ts",
      "tests/consensus/membership_test.ts",
    ],
  },
  {
    number: "35",
    trap: "configuration missing from a snapshot",
    tests: [
      "tests/consensus/install_snapshot_test.ts",
      "tests/driver/log_contents_test.ts",
      "tests/driver/snapshots/snapshot_restart_test.ts",
      "tests/driver/snapshots/snapshot_taker_test.ts",
    ],
  },
  {
    number: "36",
    trap: "joint consensus never left",
    tests: ["tests/consensus/membership_change_test.ts"],
  },
  {
    number: "37",
    trap: "removed leader counts itself",
    tests: [
      "tests/consensus/membership_change_test.ts",
      "tests/consensus/quorum_test.ts",
      "tests/node/cluster/membership_test.ts",
    ],
  },
  {
    number: "38",
    trap: "removed or returning node disrupts",
    tests: [
      "tests/consensus/liveness_test.ts",
      "tests/consensus/membership_change_test.ts",
      "tests/consensus/request_vote_test.ts",
      "tests/node/port/hello_policy_test.ts",
      "tests/node/cluster/membership_test.ts",
    ],
  },
  {
    number: "39",
    trap: "ReadIndex before a commit in this term",
    tests: [
      "tests/consensus/confirmation_lease_test.ts",
      "tests/consensus/confirmation_reads_test.ts",
    ],
  },
  {
    number: "40",
    trap: "read confirmed by an older answer",
    tests: ["tests/consensus/confirmation_reads_test.ts", "tests/driver/requests/reads_test.ts"],
  },
  {
    number: "41",
    trap: "read index taken after the confirmation",
    tests: ["tests/consensus/confirmation_reads_test.ts", "tests/driver/requests/reads_test.ts"],
  },
  {
    number: "42",
    trap: "lease reads under pause or drift",
    tests: [
      "tests/consensus/confirmation_lease_test.ts",
      "tests/driver/leader_lease_test.ts",
      "tests/driver/leadership_test.ts",
    ],
  },
  {
    number: "43",
    trap: "stale snapshot message",
    tests: [
      "tests/consensus/install_snapshot_test.ts",
      "tests/storage/stores_test.ts",
      "tests/driver/snapshots/snapshot_taker_test.ts",
    ],
  },
  {
    number: "44",
    trap: "install not atomic with hard state and log",
    tests: [
      "tests/consensus/install_snapshot_test.ts",
      "tests/storage/crash_points_test.ts",
      "tests/storage/stores_test.ts",
      "tests/driver/snapshots/snapshot_restart_test.ts",
      "tests/driver/snapshots/snapshot_transfer_test.ts",
    ],
  },
  {
    number: "45",
    trap: "snapshot chunks mixed up",
    tests: [
      "tests/storage/snapshots/snapshot_crash_test.ts",
      "tests/storage/snapshots/snapshot_store_test.ts",
      "tests/driver/snapshots/snapshot_exchange_test.ts",
    ],
  },
  {
    number: "46",
    trap: "applied index stored apart from the state",
    tests: ["tests/driver/snapshots/snapshot_restart_test.ts"],
    note: "state and applied index come from one snapshot and the log behind it, at each start",
  },
  {
    number: "47",
    trap: "retry after a failed sync",
    tests: [
      "tests/storage/snapshots/snapshot_crash_test.ts",
      "tests/storage/snapshots/snapshot_store_test.ts",
      "tests/driver/effect_order_test.ts",
    ],
  },
  {
    number: "48",
    trap: "torn tail or damage",
    tests: [
      "tests/storage/exhaustive_damage_test.ts",
      "tests/storage/log/log_damage_test.ts",
      "tests/storage/repair/cut_tail_test.ts",
    ],
  },
  {
    number: "49",
    trap: "directory syncs, order of truncation, full disk",
    tests: [
      "tests/storage/crash_points_test.ts",
      "tests/storage/full_disk_test.ts",
      "tests/storage/snapshots/snapshot_store_test.ts",
      "tests/driver/snapshots/snapshot_restart_test.ts",
      "tests/driver/snapshots/snapshot_taker_test.ts",
    ],
  },
  {
    number: "50",
    trap: "live heartbeats over a dead disk",
    tests: [
      "tests/consensus/unfit_to_lead_test.ts",
      "tests/driver/effect_order_test.ts",
      "tests/driver/leadership_test.ts",
      "tests/driver/log_writer_test.ts",
    ],
  },
  {
    number: "51",
    trap: "apply that is not deterministic or throws",
    tests: [
      "tests/state_machine/exactly_once/command_gate_test.ts",
      "tests/state_machine/key_value/key_value_leases_test.ts",
      "tests/state_machine/key_value/key_value_store_test.ts",
      "tests/state_machine/exactly_once/session_gate_test.ts",
    ],
  },
  {
    number: "52",
    trap: "answers lost in a snapshot, or expired by a wall clock",
    tests: [
      "tests/client/exactly_once_test.ts",
      "tests/node/expiry_test.ts",
      "tests/driver/snapshots/snapshot_restart_test.ts",
      "tests/state_machine/exactly_once/deduplication_test.ts",
      "tests/state_machine/key_value/key_value_store_test.ts",
      "tests/state_machine/exactly_once/session_gate_test.ts",
      "tests/state_machine/exactly_once/session_table_test.ts",
    ],
  },
  {
    number: "53",
    trap: "timeout reported as failure",
    tests: ["tests/client/exactly_once_test.ts", "tests/client/raft_client_test.ts"],
  },
  {
    number: "54",
    trap: "locks without fencing",
    tests: ["tests/state_machine/key_value/key_value_leases_test.ts"],
    note: "there are no locks; the revision of a key put with a lease is a log index and fences",
  },
  {
    number: "55",
    trap: "crash by foreign bytes",
    tests: [
      "tests/node/clients/client_service_test.ts",
      "tests/driver/message_intake_test.ts",
      "tests/node/port/port_test.ts",
      "tests/transport/peer_link_test.ts",
      "tests/transport/tcp_transport_test.ts",
      "tests/wire/format/frame_test.ts",
      "tests/e2e/hostile_port_test.ts",
    ],
  },
  {
    number: "56",
    trap: "integers beyond 2^53",
    tests: [
      "tests/state_machine/exactly_once/command_id_test.ts",
      "tests/state_machine/key_value/key_value_store_test.ts",
      "tests/state_machine/snapshot_records_test.ts",
      "tests/wire/round_trip_test.ts",
    ],
  },
  {
    number: "A1",
    trap: "commits any entry by counting",
    tests: ["tests/consensus/commit_test.ts"],
  },
  {
    number: "A2",
    trap: "`matchIndex` is the follower's latest index",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "A3",
    trap: "up-to-date check is not lexicographic",
    tests: ["tests/consensus/request_vote_test.ts"],
  },
  {
    number: "A4",
    trap: "queries without a quorum check",
    tests: ["tests/consensus/confirmation_reads_test.ts"],
  },
  { number: "A5", trap: "no no-op on election", tests: ["tests/consensus/commit_test.ts"] },
  {
    number: "A6",
    trap: "follower's commit index may fall",
    tests: ["tests/consensus/append_entries_test.ts"],
  },
  {
    number: "A7",
    trap: "leader hint set to whoever sent a newer term",
    tests: ["tests/consensus/election_test.ts"],
  },
  {
    number: "A8",
    trap: "an empty proposal panics",
    tests: [
      "tests/consensus/own_entries_test.ts",
      "tests/state_machine/exactly_once/command_gate_test.ts",
      "tests/state_machine/key_value/key_value_store_test.ts",
    ],
  },
  {
    number: "A9",
    trap: "unknown peer, tag or message panics",
    tests: ["tests/node/clients/client_service_test.ts"],
  },
  {
    number: "A10",
    trap: "proposals are not answered on step-down",
    tests: [
      "tests/consensus/own_entries_test.ts",
      "tests/consensus/role_test.ts",
      "tests/node/clients/client_service_test.ts",
      "tests/driver/effect_order_test.ts",
      "tests/driver/requests/proposals_test.ts",
    ],
  },
  {
    number: "A11",
    trap: "a persisted vote breaks a solitary restart",
    tests: ["tests/consensus/election_test.ts"],
  },
  {
    number: "A12",
    trap: "unbounded AppendEntries, one step back at a time",
    tests: ["tests/consensus/own_entries_test.ts", "tests/consensus/replication_test.ts"],
  },
  { number: "A13", trap: "the log is never synced", tests: ["tests/storage/crash_points_test.ts"] },
  {
    number: "A14",
    trap: "compare-and-set on a missing key panics every replica",
    tests: ["tests/state_machine/key_value/key_value_store_test.ts"],
  },
  {
    number: "A15",
    trap: "heartbeats re-armed by answers only",
    tests: ["tests/consensus/replication_test.ts"],
  },
  {
    number: "A16",
    trap: "a retried put may apply twice",
    tests: [
      "tests/client/exactly_once_test.ts",
      "tests/state_machine/exactly_once/command_gate_test.ts",
    ],
  },
];
