/** Every code that a user can encounter is explained in the reference pages. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { namedExitCodes } from "../src/cli/errors/exit_codes.ts";
import { alarms } from "../src/server/observability/metric_catalogue.ts";
import { DERIVED_CODES } from "../src/wire/messages/health_verdict.ts";
import { NOTE_CODES } from "../src/base/note_codes.ts";

function read(path: string): string {
  return readFileSync(path, "utf8");
}

/** The first group of each match. Fails if the pattern no longer finds anything. */
function extract(text: string, pattern: RegExp): string[] {
  const found = Array.from(text.matchAll(pattern), ([, code]) => code!);
  assert.notEqual(found.length, 0, `No match for ${pattern}`);
  return found;
}

function assertListed(text: string, codes: readonly string[]): void {
  assert.deepEqual(codes.filter((code) => !text.includes(`\`${code}\``)), []);
}

describe("docs/reference/errors.md", () => {
  const page = read("docs/reference/errors.md");

  it("lists every exit code with its name", () => {
    const rows = namedExitCodes.map(({ code, name }) => `| ${code} | \`${name}\` |`);
    assert.deepEqual(rows.filter((row) => !page.includes(row)), []);
  });

  it("lists the code of every error class", () => {
    const sources = readdirSync("src", { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".ts")).map((path) => read(`src/${path}`)).join("\n");
    const listed = extract(page, /^\| (`\w+`) \| `\w+Error` \|/gm).join();
    assertListed(listed, extract(sources, /readonly code = "(\w+)"/g));
  });
});

describe("docs/reference/troubleshooting.md", () => {
  const page = read("docs/reference/troubleshooting.md");

  /** The list items with this label, from all entries of the page. */
  function itemsOf(label: string): string {
    return extract(page, new RegExp(`^- \\*\\*${label}s?:\\*\\* (.*(?:\\n  .*)*)`, "gm")).join();
  }

  it("has an entry for every reason code of an error", () => {
    // These codes exist only as a union type, so the test reads them from the source.
    assertListed(
      itemsOf("Reason code"),
      extract(read("src/base/reason_codes.ts"), /^ +\| "(\w+)"/gm),
    );
  });

  it("has an entry for every reason code of the health report", () => {
    // `other_cluster_fix` is a step of the fix for `other_cluster`, and is never a finding.
    const codes = [...DERIVED_CODES, ...NOTE_CODES].filter((code) => code !== "other_cluster_fix");
    assertListed(itemsOf("Reason code"), codes);
  });

  it("has an entry for every alarm", () => {
    assertListed(itemsOf("Alarm"), alarms.map(({ name }) => name));
  });

  it("has an entry for every alert rule", () => {
    assertListed(itemsOf("Alert"), extract(read("ops/raft_alerts.yml"), /- alert: (\w+)/g));
  });
});
