/**
 * The health message and the error of a node whose next snapshot does not fit on its disk.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import { SHORT_COMMAND_BYTES_MAX } from "../../../base/limits.ts";
import type { Note } from "../../../base/note_codes.ts";
import { formatSize } from "../../../base/text/units.ts";
import type { Store } from "../../state_machine/store.ts";
import { SEE_STATUS_FIX } from "../driver_advice.ts";

const OTHER_FILES_FIX = "remove other files from the disk";

const RESTRICTION = "the cluster accepts only writes that free space, until it can compact its log";

/** The note of a leader that restricts writes. The overdrawn nodes report the way out. */
export const RESTRICTED_NOTE: Note = { code: "store_full", message: RESTRICTION };

/** Returns how to make the next snapshot fit. */
function snapshotSpaceFix(hasDatabase: boolean): string {
  return hasDatabase
    ? "repeat an interrupted VACUUM or import, or delete data and run VACUUM, or enlarge the disk"
    : "delete data, or enlarge the disk";
}

interface MissingSpace {
  readonly availableBytes: number;
  readonly headroomBytes: number;
  readonly otherBytes: number;
  readonly isOverdrawn: boolean;
  readonly hasDatabase: boolean;
}

/** Returns the health message of a node whose next snapshot does not fit. */
export function describeMissingSpace(space: MissingSpace): string {
  const { availableBytes, headroomBytes, otherBytes } = space;
  const sizes = `the next snapshot needs ${formatSize(availableBytes - headroomBytes)}, and only ` +
    `${formatSize(Math.max(0, availableBytes))} is available`;
  const hasOtherFiles = otherBytes >= -headroomBytes;
  const cause = hasOtherFiles ? "other files and its own have" : "its own files have";
  const effect = space.isOverdrawn
    ? `the node is overdrawn, because ${cause} used that space`
    : "the log cannot be compacted, so writes will fill the disk";
  const otherFiles = hasOtherFiles ? `${OTHER_FILES_FIX}, or ` : "";
  return `${sizes}: ${effect}; ${otherFiles}${snapshotSpaceFix(space.hasDatabase)}`;
}

/** Returns the error for a write that an overdrawn cluster does not admit. */
export function overdrawnError(store: Pick<Store, "addsData" | "database">): RefusedError {
  const hasDatabase = store.database !== null;
  const shortCommands = `a command counts as such a write if it has at most ${
    formatSize(SHORT_COMMAND_BYTES_MAX)
  }`;
  return new RefusedError(
    "The write was not applied because the disks have no space for the next snapshot",
    store.addsData === null ? [RESTRICTION, shortCommands] : [RESTRICTION],
    {
      fix: [SEE_STATUS_FIX, `${OTHER_FILES_FIX}, or ${snapshotSpaceFix(hasDatabase)}`],
      lacks: "room",
    },
  );
}
