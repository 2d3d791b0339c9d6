/**
 * The rules of the Raft paper (Ongaro and Ousterhout, extended version) and of Ongaro's
 * dissertation, each with the one test that shows it best.
 *
 * A test is a story in testdata, or "FILE: WORDS": the one whose name holds these words in
 * FILE_test.ts, which is in consensus/ unless it names a folder. paper_test.ts finds each of them.
 */

/** By figure or section. */
export const paper: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "Figure 2, state": {
    "term and vote are durable before an answer": "request_vote: grants its first vote",
    "so is the log": "append_entries: acknowledges only what is durable",
    "nextIndex begins behind the log, matchIndex at 0": "role: becomeLeader appends its no-op",
    "matchIndex only increases": "replication: a shorter one takes nothing back",
  },
  "Figure 2, AppendEntries": {
    "1. false if term < currentTerm": "append_entries: rejects an older term",
    "2. false without prevLogTerm at prevLogIndex": "append_entries: rejects when prevLogTerm",
    "3. a conflict goes with all that follows": "append_entries: truncates from the first entry",
    "4. append what is not in the log": "append_entries: appends what it lacks",
    "5. commit up to leaderCommit or the last new entry": "append_entries: min(leaderCommit",
  },
  "Figure 2, RequestVote": {
    "1. false if term < currentTerm": "request_vote: refuses an older term",
    "2. grant if votedFor is null or the candidate": "request_vote: grants its first vote",
  },
  "Figure 2, rules for servers": {
    "all apply what is committed": "commit: a follower applies what is committed",
    "all follow a newer term": "consensus: a message with a newer term",
    "followers wait anew after AppendEntries": "append_entries: still hears the leader",
    "and after a granted vote": "request_vote: re-arms the election timer",
    "candidates raise the term, vote, and ask all": "election: with a quorum of pre-votes",
    "they lead with the votes of a majority": "request_vote: counts each voter once",
    "they follow a new leader": "election: follows the leader of its own term",
    "they begin anew at a timeout": "election: begins another election",
    "leaders send AppendEntries upon election": "replication: sends its no-op to everybody",
    "and when idle": "replication: heartbeats go on whether or not",
    "they append commands": "own_entries: appends a batch at the end",
    "they send the entries from nextIndex": "replication: sends without waiting for answers",
    "they note a success": "replication: takes what a follower acknowledges",
    "they go back after a refusal": "replication: one round trip for each term",
    "they commit what a majority holds": "commit: commits what a quorum holds",
  },
  "§5.2 Leader election": {
    "servers begin as followers": "consensus: starts as a follower",
    "one vote a term": "request_vote: has given its vote to itself",
    "a split vote ends in a new election": "split_vote.txt",
    "random timeouts make split votes rare": "liveness: split votes end",
  },
  "§5.3 Log replication": {
    "the leader retries until all have everything": "append_entries: the leader sends it again",
    "a committed entry commits all before it": "commit: commits the entries before it",
    "followers learn what is committed": "replication: every log commits everything",
    "their logs become the leader's (Figure 7)": "log_repair.txt",
    "Leader Append-Only": "replication: never overwrites or deletes",
  },
  "§5.4 Safety": {
    "no vote for a log that is less up-to-date": "request_vote: compares the last terms first",
    "Leader Completeness": "liveness: the only up-to-date node wins",
    "older terms are not committed by counting": "commit: is not committed by counting",
    "for such an entry can be overwritten (Figure 8)": "commit: Figure 8",
  },
  "§6 Membership changes": {
    "a change goes through a joint configuration": "joint_change.txt",
    "any server of either configuration may lead": "joint_consensus: any server of either",
    "elections need both majorities": "joint_consensus: an election needs",
    "so does commitment": "joint_consensus: commitment needs",
    "the latest configuration counts, committed or not": "joint_consensus: uses the latest",
    "a crash leaves the old or the joint one": "joint_consensus: a leader that crashes",
    "only who has the committed joint one is elected": "joint_consensus: only a server that has",
    "the new one follows the committed joint one": "joint_consensus: is created only when",
    "then the others can be shut down": "joint_consensus: can be shut down",
    "new servers do not vote at first": "commit: learners are sent everything",
    "they do once they have caught up": "membership_change: is promoted once it has what",
    "a leader that goes does not count itself": "joint_consensus: without counting itself",
    "it steps down when that is committed": "membership_change: goes once it is committed",
    "who hears a leader gives no vote": "request_vote: a follower that hears its leader",
    "so removed servers depose nobody": "joint_consensus: deposes nobody",
  },
  "§7 Log compaction": {
    "each server takes its own snapshots": "driver/snapshots/snapshot_taker: so many entries",
    "only what is applied is discarded": "install_snapshot: only what is applied",
    "its last entry serves the next check": "install_snapshot: checks what comes",
    "it holds the configuration": "driver/snapshots/snapshot_taker: says what the state is",
    "older ones are deleted": "storage/snapshots/snapshot_store: removes older snapshots",
    "who needs discarded entries gets it": "install_snapshot: needs compacted entries",
    "who keeps up does not": "install_snapshot: makes no snapshot necessary",
  },
  "Figure 13, InstallSnapshot": {
    "a chunk is a sign of life": "install_snapshot: a chunk is word of the leader",
    "1. reply at once if term < currentTerm": "install_snapshot: a leader of an older term",
    "2. the first chunk creates the file": "storage/snapshots/snapshot_store: what another sends",
    "3. data is written at its offset": "driver/snapshots/snapshot_exchange: after a gap",
    "4. reply and wait for more": "driver/snapshots/snapshot_exchange: hands every byte over",
    "5. save it, discard older ones": "storage/snapshots/snapshot_store: takes the place of",
    "6. keep a log that has its last entry": "install_snapshot: keeps a log that holds",
    "7. discard any other log": "install_snapshot: replaces a log that conflicts",
    "8. reset the state machine": "driver/snapshots/snapshot_transfer: catch up a follower",
    "and load the configuration": "install_snapshot: takes the configuration",
  },
  "§8 Client interaction": {
    "who does not lead rejects commands": "own_entries: is refused by everybody but a leader",
    "a command is carried out once": "state_machine/exactly_once/command_gate: applies once",
    "clients number their commands": "state_machine/exactly_once/session_gate: a command once",
    "a new leader does not know what is committed": "confirmation_reads: how far that goes",
    "so it commits a no-op first": "confirmation_reads: until its no-op is committed",
    "it hears a majority before a read": "confirmation_reads: once a quorum answered",
    "a deposed one serves nothing": "confirmation_reads: reads fail when who leads changes",
  },
  "Dissertation": {
    "§6.2 a leader without a majority steps down": "election: steps down at the second check",
    "§6.4 readIndex is the commit index at first": "confirmation_reads: the index is taken before",
    "§6.4 one round serves all that have gathered": "confirmation_reads: wait for the next one",
    "§6.4 followers ask the leader for it": "confirmation_reads: a read at any node",
    "§9.6 a term is raised only with pre-votes": "election: a lost election waits",
    "§9.6 who rejoins disrupts nothing": "pre_vote_returns.txt",
  },
};
