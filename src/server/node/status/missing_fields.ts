/**
 * Reports the fields that were added to a typed state machine's initial state without a migration.
 *
 * For example, new code adds `tags: []` to the initial state. A node that restores an older
 * snapshot has no `tags`, so the application's handlers read undefined. The node logs such
 * _missing_ fields, and shows them in its status. A development server also logs _mismatches_:
 * missing nested fields and changed types.
 *
 * @module
 */
import type { MachineEdits } from "../../../core/state_machine/machine_edits.ts";
import type { Dependencies } from "../dependencies.ts";
import { MISMATCH_FIX } from "../advice/development_advice.ts";
import type { StatusSource } from "./raft_status.ts";

const NAMES_SHOWN_MAX = 10;
const MISMATCHES_SHOWN_MAX = 100;

function describeMissing(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => JSON.stringify(name)).join(", ");
  return `A snapshot lacked these fields of the initial state: ${shown}` +
    `${names.length > NAMES_SHOWN_MAX ? ", …" : ""}. Handlers read a missing field as undefined. ` +
    "Set the fields in a migration: .version(N, (state) => ({ ...state, FIELD: VALUE }))";
}

function describeMismatches(mismatches: readonly string[]): string {
  const shown = mismatches.slice(0, MISMATCHES_SHOWN_MAX);
  if (shown.length < mismatches.length) shown.push(`and ${mismatches.length - shown.length} more`);
  return `The stored state differs from the initial state: ${shown.join("; ")}. ${MISMATCH_FIX}`;
}

/**
 * Logs a warning if fields of a typed state are missing or mismatched. Returns the source of a
 * status note on the missing fields.
 */
export function watchMissingFields(
  { logger, afterApplied }: Dependencies<"logger" | "afterApplied">,
  edits: MachineEdits | undefined,
): StatusSource {
  // Only a typed state machine tracks its fields.
  if (edits === undefined) return {};
  const { fields } = edits;
  // The listener runs whenever entries were applied, but must log each list only once. The state
  // machine replaces these arrays instead of changing them, so a new array means a new list.
  let loggedMissing: readonly string[] = [];
  let loggedMismatches: readonly string[] = [];
  afterApplied.add(() => {
    const { mismatches, missing } = fields;
    if (mismatches.length > 0 && mismatches !== loggedMismatches) {
      loggedMismatches = mismatches;
      logger.warn(describeMismatches(mismatches), { event: "field_missing" });
    }
    if (missing === loggedMissing) return;
    loggedMissing = missing;
    if (missing.length > 0) logger.warn(describeMissing(missing), { event: "field_missing" });
  });
  return {
    get notes() {
      if (fields.missing.length === 0) return [];
      return [{ code: "field_missing" as const, message: describeMissing(fields.missing) }];
    },
  };
}
