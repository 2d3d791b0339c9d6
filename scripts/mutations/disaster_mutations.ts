/**
 * Changes that each revert one protection against forks or a lasting loss of voters.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const FORKS = "src/server/node/cluster/fork_watch.ts";
const REPLACEMENT = "src/server/node/cluster/replacement_plan.ts";

const ENTRIES = "src/server/backup/archive/archive_entries.ts";
const FOLLOWER = "src/server/autopilot/restore_follower.ts";
const STARTUP = "src/server/startup/decide_startup.ts";

const mutations: readonly Mutation[] = [
  {
    name: "restore_skips_last_chunk",
    fault: "an automatic restore leaves out the last chunk of the archive",
    file: "src/server/backup/restore/automatic_plan.ts",
    find: "indexAt(archive, Infinity)",
    replace: "indexAt({ ...archive, chunks: archive.chunks.slice(0, -1) }, Infinity)",
  },
  {
    name: "restore_skips_hole",
    fault: "a restore fills a missing or damaged chunk with no-ops, and applies the later chunks",
    file: ENTRIES,
    seedFactor: 2,
    find: "if (chunk.firstIndex > position.lastIncludedIndex + 1) break;",
    replace: `while (chunk.firstIndex > position.lastIncludedIndex + 1) {
      const index = position.lastIncludedIndex += 1;
      const noop = { firstIndex: index, term: position.lastIncludedTerm, timestampMs: logTimeMs };
      const record = encodeEntry(EntryKind.noop, new Uint8Array(), noop).bytes;
      yield { index, timeMs: chunk.timeMs, record };
    }`,
    also: [
      {
        file: ENTRIES,
        find: "import { recordHeader,",
        replace: "let logTimeMs = 0;\nimport { encodeEntry, recordHeader,",
      },
      {
        file: ENTRIES,
        find: "if (!isNew) continue;",
        replace: "logTimeMs = timestampMs;\nif (!isNew) continue;",
      },
    ],
  },
  {
    name: "missing_key_is_damage",
    fault: "a restore treats a chunk whose key is missing as a hole, and omits its entries",
    file: ENTRIES,
    seedFactor: 2,
    find: "if (error instanceof BackupKeyError && chunk.index === backup.index) return null;",
    replace: "if (error instanceof BackupKeyError) return error.message;",
  },
  {
    name: "encryption_marker_ignored",
    fault: "a writer without a key writes plain files although the marker exists",
    file: "src/server/backup/destination/encryption_marker.ts",
    find: "if (isMarked) throw keyRequiredError(clusterName);",
    replace: "",
  },
  {
    name: "foreign_backup_needs_key",
    fault: "the check for foreign backups skips a backup whose key is missing",
    file: "src/server/backup/destination/file_head.ts",
    seedFactor: 2,
    find: "scanner.push(parseLabel(head)?.body ?? head);",
    replace: `const label = parseLabel(head);
    const lacksKey = label && await io.keys.requireKey("", label.keyId).catch(() => true);
    scanner.push(label === null || lacksKey ? head : label.body);`,
  },
  {
    name: "restore_reuses_revisions",
    fault: "a second restore of the same backup issues the revisions of the first one again",
    file: "src/server/backup/restore/restore_backup.ts",
    seedFactor: 5,
    find: "highestRevision + INDEX_LEAP / 2",
    replace: "0",
  },
  {
    name: "recorded_members_not_probed",
    fault: "an empty node probes only its configured addresses before it restores",
    file: "src/server/autopilot/startup_loop.ts",
    find: "recordedClusters(backups).flatMap(({ addresses }) => addresses)",
    replace: "[]",
  },
  {
    name: "restored_without_waiting",
    fault: "an empty node restores immediately although a member is unreachable",
    file: STARTUP,
    find: "if (waitedMs < backups!.restoreAfterMs) addresses.push(address);",
    replace: "",
  },
  {
    name: "restored_despite_new_backups",
    fault: "an empty node restores although the unreachable cluster keeps writing backups",
    file: STARTUP,
    find: "backups!.newBackupAgeMs ?? Infinity",
    replace: "Infinity",
  },
  {
    name: "blocked_restore_not_reported",
    fault: "a cluster reports healthy although competing backups block the automatic restore",
    file: "src/server/backup/schedule/restore_check.ts",
    find: "return this.#conflictNote(latest.clusterIds);",
    replace: "return null;",
  },
  {
    name: "witness_stays_with_lost_cluster",
    fault: "a witness never joins the cluster that was restored from its own",
    file: FOLLOWER,
    find: "if (restoredId !== null) this.clusterToJoin = { restoredId };",
    replace: "",
  },
  {
    name: "witness_follows_stranger",
    fault: "a witness without servers joins any cluster with the same name",
    file: FOLLOWER,
    seedFactor: 2,
    find: "formerClusterIds?.includes(ownId)",
    replace: "true",
  },
  {
    name: "witness_follows_without_waiting",
    fault: "a witness joins a restored cluster before `--restore-after` has passed",
    file: FOLLOWER,
    find: "this.#unreachableMs >= restoreAfterMs",
    replace: "true",
  },
  {
    name: "token_falls_after_fork",
    fault: "the remaining side of a fork issues lower fencing tokens than the other side did",
    file: FORKS,
    find: "if (forks.size === 0) void this.#deps.floor?.raise();",
    replace: "",
  },
  {
    name: "empty_beside_unmarked_snapshots",
    fault: "backups without `.verified` files are ignored, and the cluster starts empty",
    file: "src/server/startup/choose_origin.ts",
    find: "const { latest } = listing;",
    replace: 'const latest = listing.latest === "unusable" ? "none" : listing.latest;',
    also: [{
      file: "src/server/backup/restore/destination_survey.ts",
      find: "await verifyUnmarkedBackups(io, listed, { runtime, cache })",
      replace: "listed",
    }],
  },
  {
    name: "empty_cluster_displaces_backups",
    fault: "a cluster that started while the share was unmounted replaces the real backups",
    file: "src/server/backup/destination/histories.ts",
    find: '  if (origin === "empty") {\n',
    replace: '  if (origin === "empty") {\n    return lineage(others, []);\n',
  },
  {
    name: "interleaved_history_restored",
    fault: "a restore chooses between two clusters that wrote at the same time",
    file: "src/server/backup/destination/histories.ts",
    find: "rivals.length > 1",
    replace: "false",
  },
  {
    name: "learner_outlives_recovery",
    fault: "a learner still counts its failed leader as alive, and keeps running after a recovery",
    file: "src/server/node/cluster/superseded_cluster.ts",
    find: " && leaderContact.ageMs < timeoutMs",
    replace: "",
  },
  {
    name: "joins_any_dialer",
    fault: "an empty node joins any cluster with the same name that connects to it",
    file: STARTUP,
    find: 'return probe.source === "configured" ||',
    replace: "return true ||",
  },
  {
    name: "stranger_joins_recorded_cluster",
    fault: "an empty node with a copy of the backups joins the cluster that they record",
    file: STARTUP,
    find: "membership.addresses.some((address) => address === facts.options.address)",
    replace: "true",
  },
  {
    name: "drill_probes_original",
    fault: "a drill probes the members that the original cluster has recorded",
    file: "src/server/startup/startup_facts.ts",
    find: " && !isDrill(backups)",
    replace: "",
  },
  {
    name: "drill_writes_backups",
    fault: "a drill that restarts without its setting writes to the original's destination",
    file: "src/server/node/backup_service.ts",
    find: "if (isDrillId(identity.clusterId)) {",
    replace: "if (false) {",
  },
  {
    name: "joins_one_of_two_clusters",
    fault: "an empty node joins the first cluster although two cluster ids respond",
    file: STARTUP,
    find: '  if (clusters.length > 1) return wait({ code: "two_clusters", clusters });\n',
    replace: "",
  },
  {
    name: "automatic_restore_retires_original",
    fault: "an automatically restored cluster declares that it has replaced the original",
    file: "src/server/node/cluster/hello_policy.ts",
    find: " && hello.clusterId !== policy.automaticOriginId",
    replace: "",
  },
  {
    name: "original_yields_to_fork",
    fault: "a node with data exits if an automatically restored cluster has its peers' addresses",
    file: "src/server/node/cluster/superseded_cluster.ts",
    find: "if (clusterId !== this.successorId) return null;",
    replace: "",
  },
  {
    name: "client_uses_forked_name",
    fault: "a client sends requests to a name that resolves to two clusters",
    file: "src/client/connections/name_check.ts",
    find: ".size < 2",
    replace: ".size < Infinity",
  },
  {
    name: "clone_not_detected",
    fault: "two processes run as one member, and neither stops",
    file: "src/server/node/peers/peer_service.ts",
    find: "      process: this.#deps.ownProcess.processInfo,\n",
    replace: "",
    also: [{
      file: "src/server/node/raft_node.ts",
      find: "await ownProcess.checkRecordedAddress({ hasResponded: this.#keptAddress !== null });",
      replace: "",
    }],
  },
  {
    name: "fork_not_reported",
    fault: "a node that reaches another cluster with the same name raises no alarm",
    file: FORKS,
    find: "    this.#forks = forks;\n",
    replace: "",
  },
  {
    name: "fork_alarm_never_clears",
    fault: "the fork alarm stays after the other cluster has stopped",
    file: FORKS,
    find: "const forks = new Map<ClusterId, ForkSide>();",
    replace: "const forks = new Map(this.#forks);",
  },
  {
    name: "no_voters_added_beside_witness",
    fault: "a cluster with a witness never promotes a spare",
    file: REPLACEMENT,
    find: "  const plan = unreachable.length === 0",
    replace: "  if (facts.configuration.witness !== undefined) return NOTHING;\n" +
      "  const plan = unreachable.length === 0",
  },
  {
    name: "two_lost_voters_not_replaced",
    fault: "a voter is not replaced while a second one is unreachable, although a quorum is left",
    file: REPLACEMENT,
    find: "if (!isQuorumUp(facts)) {",
    replace: "if (unreachable.length > 1) {",
  },
];

export const disasterMutations: readonly Mutation[] = mutations.map((mutation) => ({
  simulator: "disasters",
  ...mutation,
}));
