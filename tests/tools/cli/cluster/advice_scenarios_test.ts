import assert from "node:assert/strict";
import { it } from "node:test";
import { ACTION_CODES, DERIVED_CODES } from "../../../../src/core/wire/messages/health_verdict.ts";
import { NOTE_CODES } from "../../../../src/core/wire/messages/note_codes.ts";
import { scenarios } from "./advice_scenarios.ts";

it("health_advice_test.ts has a scenario for every finding code and every action code", () => {
  const tested = Object.values(scenarios).flatMap(({ advice, findings }) => [advice, ...findings]);
  const untested = [...DERIVED_CODES, ...NOTE_CODES, ...ACTION_CODES]
    .filter((code) => !tested.includes(code));
  // `other_cluster_fix` never becomes a finding, and `other` comes only from another release.
  assert.deepEqual(untested, ["other_cluster_fix", "other"]);
});
