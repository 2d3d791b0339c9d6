/** A flag whose value is missing must not consume the next flag. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { catalogue } from "../../../src/cli/catalogue.ts";
import { parseCommandLine, type ParsedLine } from "../../../src/cli/line/parser.ts";
import { globalSettings } from "../../../src/cli/flags/global_settings.ts";
import { fieldsOf } from "../../../src/cli/flags/settings.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

function parse(line: string): Promise<ParsedLine> {
  return parseCommandLine(line.split(" "), catalogue);
}

describe("a flag without its value", () => {
  it("is rejected for every flag of every command", async () => {
    for (const { name, load } of catalogue) {
      const flags = [...fieldsOf((await load()).options), ...fieldsOf(globalSettings)];
      for (const { flag } of flags.filter(({ isSwitch }) => !isSwitch)) {
        const line = `${name} --${flag} --yes`;
        await assert.rejects(parse(line), UsageError, line);
      }
    }
  });

  it("is rejected in every position and spelling", async () => {
    const lines = [
      "del --prefix p --request-id --dry-run",
      "del k --request-id --if-revision=5",
      "del --prefix -q",
      "del --prefix --help",
      "del --prefix p -e --dry-run",
      "del --prefix p -qe --dry-run",
      "--field --dry-run del --prefix p",
      "--field --json get k",
      "member --field --force remove 3",
      "lock --field -q ls",
      "lock name --field --try -- true",
    ];
    for (const line of lines) await assert.rejects(parse(line), UsageError, line);
  });

  it("does not consume a following --dry-run in `raft shell`, so no key is deleted", async () => {
    const host = new FakeHost();
    const script = "put p/1 x\ndel --prefix p/ --request-id --dry-run\n";
    host.standardInput.bytes = new TextEncoder().encode(script);
    const { exit, cluster } = await runLine("shell", { host });
    assert.deepEqual([exit, cluster.items.size], [2, 1]);
  });
});

describe("a value that starts with a dash", () => {
  it("is accepted unless it is a flag of the command", async () => {
    for (const value of ["-", "--", "-5", "-x", "-quiet", "--dry-run", "--json=1", "--version"]) {
      assert.deepEqual((await parse(`get k --default ${value}`)).optionFlags, { default: value });
    }
  });

  it("is always accepted after an equals sign", async () => {
    for (const value of ["--dry-run", "-q", "--prefix", "--prefix=a", ""]) {
      const { optionFlags } = await parse(`del --prefix=${value} --force`);
      assert.deepEqual(optionFlags, { prefix: value, force: true });
    }
  });

  it("is not reported as a missing flag value if it comes after -- or is attached to a short flag", async () => {
    const lines = ["put -- --ttl --json", "lock a -- raft -e --json", "get k -ee --json"];
    for (const line of lines) assert.notEqual((await parse(line)).command, null, line);
  });
});
