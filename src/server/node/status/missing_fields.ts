/**
 * Reports the fields that were added to a typed state machine's initial state without a migration.
 *
 * @module
 */
import type { MachineEdits } from "../../../core/state_machine/machine_edits.ts";
import type { Dependencies } from "../dependencies.ts";
import type { StatusSource } from "./raft_status.ts";

const NAMES_SHOWN_MAX = 10;

function describeMissing(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => JSON.stringify(name)).join(", ");
  return `A snapshot lacked these fields of the initial state: ${shown}` +
    `${names.length > NAMES_SHOWN_MAX ? ", …" : ""}. Handlers read a missing field as undefined. ` +
    "Set the fields in a migration: .version(N, (state) => ({ ...state, FIELD: VALUE }))";
}

export function watchMissingFields(
  { logger, afterApplied }: Dependencies<"logger" | "afterApplied">,
  edits: MachineEdits | undefined,
): StatusSource {
  if (edits === undefined) return {};
  const { fields } = edits;
  let logged: readonly string[] = [];
  afterApplied.add(() => {
    if (fields.missing === logged) return;
    logged = fields.missing;
    if (logged.length > 0) logger.warn(describeMissing(logged), { event: "field_missing" });
  });
  return {
    get notes() {
      if (fields.missing.length === 0) return [];
      return [{ code: "field_missing" as const, message: describeMissing(fields.missing) }];
    },
  };
}
