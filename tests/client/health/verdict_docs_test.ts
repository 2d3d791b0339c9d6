import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { finding } from "../../../src/client/health/finding.ts";
import { DERIVED_CODES } from "../../../src/wire/messages/health_verdict.ts";
import { NOTE_CODES } from "../../../src/base/note_codes.ts";

it("docs/reference/metrics.md lists every reason code with its severity", () => {
  const rows = readFileSync("docs/reference/metrics.md", "utf8")
    .matchAll(/^\| (.+?) \| (critical|warning|info) \|/gm);
  const listed = [...rows].flatMap(([, codes, severity]) =>
    codes!.split(", ").map((code) => `${code} ${severity}`)
  );
  // `other_cluster_fix` is a note with a repair step. It never becomes a finding.
  const expected = [...DERIVED_CODES, ...NOTE_CODES].filter((code) => code !== "other_cluster_fix")
    .map((code) => `\`${code}\` ${finding(code, "").severity}`);
  assert.deepEqual(new Set(listed), new Set(expected));
});
