import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { inline } from "../../scripts/reference/markdown.ts";
import { REFERENCE_FOLDER, referencePages } from "../../scripts/reference/reference_pages.ts";
import { catalogue } from "../../src/cli/catalogue.ts";
import { shownFlags } from "../../src/cli/line/flag_sections.ts";
import { loadCommands } from "../../src/cli/line/help.ts";
import {
  checkConfigurationFile,
  parseConfigurationFile,
} from "../../src/cli/settings/read_configuration.ts";
import { configurableFields } from "../../src/cli/flags/configuration_file.ts";

const pages = await referencePages();

describe("the generated reference", () => {
  it("is up to date", () => {
    for (const [name, text] of Object.entries(pages)) {
      const stored = readFileSync(new URL(name, REFERENCE_FOLDER), "utf8");
      assert.ok(stored === text, `${name} is stale: run npm run reference`);
    }
  });

  it("names every flag in the section of its command", async () => {
    const sections = pages["cli.md"]!.split("\n### raft ");
    for (const command of await loadCommands(catalogue)) {
      const section = sections.find((text) => text.startsWith(`${command.name}\n`)) ?? "";
      assert.notEqual(section, "", command.name);
      for (const { flag } of shownFlags(command)) {
        assert.match(
          section,
          new RegExp(`^(\\| |\\[Common flags\\][^|]*)\`(-\\w, )?--${flag}[ \`]`, "m"),
        );
      }
    }
  });

  it("gives a rule that names the variable and the file key of every setting", () => {
    for (const { flag, environment, fileKey } of configurableFields()) {
      assert.ok(pages["cli.md"]!.includes(`--${flag}`), flag);
      assert.equal(environment, `RAFT_${flag.toUpperCase().replaceAll("-", "_")}`);
      assert.equal(fileKey.replace(/[A-Z]/g, "-$&").toLowerCase(), flag);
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
