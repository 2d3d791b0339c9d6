/**
 * The commands of the README and the guides work as printed.
 * `kit/guides/guide_page.ts` describes the format.
 *
 * To see what the commands of one guide print:
 * `GUIDE_DRAFT=1 bun test ./tests/e2e/guides_test.ts -t witness.md`
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { IS_FULL_RUN, shardOf } from "../kit/slice.ts";
import { needsTool } from "../kit/tools.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { needsNamespaces } from "./kit/guides/guide_machines.ts";
import { parseGuide } from "./kit/guides/guide_page.ts";
import { runScenario } from "./kit/guides/run_guide.ts";

const guides = readdirSync("docs/guides").sort((a, b) => a < b ? -1 : 1)
  .map((name) => `docs/guides/${name}`);
const missing = needsNamespaces();

describe("The commands work as printed", () => {
  for (const path of shardOf(["README.md", ...guides])) {
    const scenarios = parseGuide(readFileSync(path, "utf8"));
    if (scenarios.length === 0) it(path, () => assert.fail("The guide has no commands to run"));
    // The other stores would take too long for the extended tier.
    for (const scenario of scenarios.filter(({ store }) => IS_FULL_RUN || store === "keys")) {
      const variant = scenario.store === "keys" ? "" : ` [${scenario.store}]`;
      const options = { skip: missing || needsTool(...scenario.needs), timeout: TEST_TIMEOUT_MS };
      it(`${path} ${scenario.name}`.trim() + variant, options, () => runScenario(scenario));
    }
  }
});
