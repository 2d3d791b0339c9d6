import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { inline } from "../../scripts/reference/markdown.ts";
import { REFERENCE_FOLDER, referencePages } from "../../scripts/reference/reference_pages.ts";
import { catalogue } from "../../src/tools/cli/catalogue.ts";
import {
  checkConfigurationFile,
  parseConfigurationFile,
} from "../../src/tools/cli/settings/read_configuration.ts";
import { configurableFields } from "../../src/core/config/configuration_file.ts";

const pages = await referencePages();

describe("the generated reference", () => {
  it("is up to date", () => {
    for (const [name, text] of Object.entries(pages)) {
      const stored = readFileSync(new URL(name, REFERENCE_FOLDER), "utf8");
      assert.ok(stored === text, `${name} is stale: run npm run reference`);
    }
  });

  it("has a heading for every command and a row for every setting", () => {
    for (const { name } of catalogue) {
      assert.ok(pages["cli.md"]!.includes(`\n### raft ${name}\n`), name);
    }
    for (const { environment, fileKey } of configurableFields()) {
      const cells = `| \`${environment}\` | \`${fileKey}\` |`;
      assert.ok(pages["configuration.md"]!.includes(cells), fileKey);
    }
  });

  it("shows a valid configuration file", () => {
    const example = /```json\n([^`]*)```/.exec(pages["configuration.md"]!)![1]!;
    assert.ok(checkConfigurationFile(parseConfigurationFile("example", example)).includes("peers"));
  });

  it("formats flags as code and links commands", () => {
    assert.equal(
      inline("See raft lock ls (--json), or <a*b>."),
      "See [`raft lock ls`](#raft-lock-ls) (`--json`), or `<a*b>`.",
    );
  });
});
