/**
 * Mutations of the rules for disk space.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const OWNER = "src/core/driver/space/disk_space.ts";
const PLAN = "src/core/driver/space/space_plan.ts";

export const spaceMutations: readonly Mutation[] = [
  {
    name: "space_no_reserve",
    fault: "The log leaves no space for the next snapshot.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "plan.waivedReserveBytes ?? usualReserveBytes(plan, state)",
    replace: "0",
  },
  {
    name: "space_no_reserve_for_keys",
    fault: "The log of a key-value store leaves no space for the next snapshot.",
    simulator: "keysSpace",
    file: PLAN,
    find: "plan.waivedReserveBytes ?? usualReserveBytes(plan, state)",
    replace: "0",
  },
  {
    name: "space_no_scratch_margin",
    fault: "The log takes the space that the WAL and the journal have freed.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "Math.max(0, marginBytes - keptScratchBytes)",
    replace: "0",
  },
  {
    name: "space_growth_ignored",
    fault: "A database grows into the space of its next snapshot.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "return headroomBytes - changeBytes < SPACE_RESERVE_BYTES;",
    replace: "return false;",
  },
  {
    name: "space_scratch_kept",
    fault: "A node that rejects writes does not free its WAL and journal.",
    simulator: "sqlSpace",
    file: OWNER,
    find: "if (plan.releasesScratch) void this.#releaseScratch();",
    replace: "",
  },
  {
    name: "space_no_snapshot_when_blocked",
    fault: "A node that rejects writes takes no snapshot, although one fits.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "if (needsSnapshot) return freeBytes >= snapshot.bytesMin;",
    replace: "",
  },
  {
    name: "space_reserve_never_waived",
    fault: "The log keeps the reserve although waiting cannot help.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "const keepsReserve = fits && fitsBesideLog && canWaitingHelp;",
    replace: "const keepsReserve = true;",
  },
  {
    name: "space_overdrawn_admits_all",
    fault: "An overdrawn cluster admits every SQL write.",
    simulator: "sqlSpace",
    file: "src/stores/sql/leader/committer.ts",
    find: "throw new ChangeTooLargeError(OVERDRAWN);",
    replace: "",
  },
  {
    name: "space_overdrawn_admits_keys",
    fault: "An overdrawn cluster admits every write of a key.",
    simulator: "keysSpace",
    file: "src/core/driver/requests/admission.ts",
    find: "this.#options.gate.addsData(commandId, command)",
    replace: "false",
  },
  {
    name: "space_last_segments_taken",
    fault: "Keys fill a disk that they share with other files, until even deletions fail.",
    simulator: "keysSpace",
    file: PLAN,
    find: "if (availableBytes < LAST_SEGMENTS * sizes.segmentBytes) return true;",
    replace: "",
  },
  {
    name: "space_history_kept",
    fault: "The history keeps deleted values, so a deletion frees no space.",
    simulator: "keysSpace",
    file: "src/core/driver/driver_loop.ts",
    find: "this.historyDiscard.request();",
    replace: "",
  },
  {
    name: "space_other_files_restrict",
    fault: "Another program's temporary file makes a node overdrawn.",
    simulator: "sqlSpace",
    file: PLAN,
    find: "missingBytes + marginBytes <= sizes.otherBytes",
    replace: "false",
  },
  {
    name: "space_follower_not_heard",
    fault: "The leader ignores that its followers are overdrawn.",
    simulator: "keysSpace",
    file: "src/server/node/node_parts.ts",
    find: "isOverdrawn: driver()?.diskSpace.isOverdrawn,",
    replace: "",
  },
];
