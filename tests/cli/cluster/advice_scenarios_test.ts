import assert from "node:assert/strict";
import { it } from "node:test";
import { type ActionCode, DERIVED_CODES } from "../../../src/wire/messages/health_verdict.ts";
import { NOTE_CODES } from "../../../src/base/note_codes.ts";
import { scenarios } from "./advice_scenarios.ts";

/** The compiler reports a missing code. */
const ACTION_CODES = Object.keys(
  {
    "wait": true,
    "start_node": true,
    "check_node": true,
    "check_network": true,
    "check_client_access": true,
    "check_disk": true,
    "check_backups": true,
    "replace_member": true,
    "remove_member": true,
    "demote_member": true,
    "undrain": true,
    "save_backup": true,
    "clear_alarm": true,
    "recover_cluster": true,
  } satisfies Record<ActionCode, true>,
) as ActionCode[];

it("health_advice_test.ts has a scenario for every finding code and every action code", () => {
  const tested = Object.values(scenarios).flatMap(({ advice, findings }) => [advice, ...findings]);
  const untested = [...DERIVED_CODES, ...NOTE_CODES, ...ACTION_CODES]
    .filter((code) => !tested.includes(code));
  // `other_cluster_fix` never becomes a finding. The other two need a node of another release.
  assert.deepEqual(untested, ["other_cluster_fix", "other"]);
});
