/**
 * Mutations of the key-value store: watches, reads of older revisions, the quota and locks.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const storeMutations: readonly Mutation[] = [
  {
    name: "watch_goes_on_too_late",
    fault: "a watch that lost its node leaves out a revision at the next one",
    file: "src/client/key_value/key_value_watch.ts",
    find: "this.#toldTo + 1",
    replace: "this.#toldTo + 2",
  },
  {
    name: "etcd_watch_repeats",
    fault: "a watch of etcd's API whose node had no leader tells a revision twice",
    file: "src/server/gateways/etcd/watches/resuming_watch.ts",
    find: "this.#toldTo + 1",
    replace: "this.#toldTo",
  },
  {
    name: "etcd_revision_split",
    fault: "a watch of etcd's API tells a revision in parts, and that it was whole",
    file: "src/server/gateways/etcd/watches/resuming_watch.ts",
    find: "change.revision <= revision",
    replace: "change.revision > 0 || revision > 0",
  },
  {
    name: "etcd_progress_too_early",
    fault: "progress is told to clients of etcd's API before their watches have heard it all",
    file: "src/server/gateways/etcd/services/watch_service.ts",
    find: "revision = Math.min(revision, watch.progress());",
    replace: "watch.progress();",
  },
  {
    name: "etcd_progress_before_start",
    fault: "a node that lags tells a watch of etcd's API a revision before that of its start",
    file: "src/server/gateways/etcd/services/watch_service.ts",
    seedFactor: 10,
    find: "return request.startRevision <= Math.max(1, revision);",
    replace: "return request.startRevision <= Infinity || revision > 0;",
  },
  {
    name: "older_revision_too_new",
    fault: "what a key held as of an older revision is what it held before its last change",
    file: "src/core/state_machine/key_value/key_value_history.ts",
    find: "while (pages.revision(version) > revision) {",
    replace: "if (pages.revision(version) > revision) {",
  },
  {
    name: "quota_lost",
    fault: "a node that begins with a snapshot does not know the quota of the store",
    file: "src/core/state_machine/key_value/key_value_settings.ts",
    find: "settings.quotaBytes = quotaBytes;",
    replace: "settings.quotaBytes = 0;",
  },
  {
    name: "half_of_an_entry",
    fault: "nodes answer reads while an entry is applied in part",
    file: "src/core/driver/driver_loop.ts",
    find: "return applyLoop.isWhole ?",
    replace: "return !applyLoop.isRestoring ?",
  },
  {
    name: "lock_without_waiting",
    fault: "who waits for a lock takes itself for its holder at once",
    file: "src/client/recipes/lock.ts",
    find: "if (!ahead) return lease",
    replace: "if (!ahead || isPatient) return lease",
  },
];
