/**
 * Mutations of the key-value store: watches, reads of older revisions, the quota and locks.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const storeMutations: readonly Mutation[] = [
  {
    name: "watch_goes_on_too_late",
    fault: "a watch skips a revision when it resumes on another node",
    file: "src/client/key_value/key_value_watch.ts",
    find: "this.#receivedRevision + 1",
    replace: "this.#receivedRevision + 2",
  },
  {
    name: "etcd_watch_repeats",
    fault: "an etcd watch delivers a revision twice after its node had no leader",
    file: "src/server/gateways/etcd/watches/resuming_watch.ts",
    find: "this.#deliveredRevision + 1",
    replace: "this.#deliveredRevision",
  },
  {
    name: "etcd_revision_split",
    fault: "an etcd watch delivers part of a revision and reports it as complete",
    file: "src/server/gateways/etcd/watches/resuming_watch.ts",
    find: "change.revision <= revision",
    replace: "change.revision > 0 || revision > 0",
  },
  {
    name: "etcd_progress_too_early",
    fault: "an etcd progress notification is sent before the watches have received all events",
    file: "src/server/gateways/etcd/services/watch_service.ts",
    find: "revision = Math.min(revision, watch.pollProgress());",
    replace: "watch.pollProgress();",
  },
  {
    name: "etcd_progress_before_start",
    fault: "a lagging node reports progress at a revision before the start of an etcd watch",
    file: "src/server/gateways/etcd/services/watch_service.ts",
    seedFactor: 10,
    find: "return request.startRevision <= Math.max(1, revision);",
    replace: "return request.startRevision <= Infinity || revision > 0;",
  },
  {
    name: "older_revision_too_new",
    fault: "a read at an older revision goes back by at most one change of the key",
    file: "src/stores/key_value/key_value_history.ts",
    find: "while (pages.revision(version) > revision) {",
    replace: "if (pages.revision(version) > revision) {",
  },
  {
    name: "quota_lost",
    fault: "a node loses the store's quota when it restores a snapshot",
    file: "src/stores/key_value/key_value_settings.ts",
    find: "settings.quotaBytes = quotaBytes;",
    replace: "settings.quotaBytes = 0;",
  },
  {
    name: "half_of_an_entry",
    fault: "a node serves reads while an entry is partially applied",
    file: "src/core/driver/driver_loop.ts",
    find: "return applyLoop.isReadable ?",
    replace: "return !applyLoop.isRestoring ?",
  },
  {
    name: "lock_without_waiting",
    fault: "a client that should wait for a lock acquires it immediately",
    file: "src/client/recipes/lock.ts",
    find: "if (blockers.length === 0) return lease",
    replace: "if (blockers.length === 0 || isBlocking) return lease",
  },
  {
    name: "semaphore_ignores_other_limits",
    fault: "a contender applies only its own limit, and not those of the holders",
    file: "src/client/recipes/lock.ts",
    find: "smallestLimit = Math.min(smallestLimit, limit);",
    replace: "smallestLimit = limit;",
  },
];
