import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Catalogue, declareCommand } from "../../../src/cli/command.ts";
import { parseCommandLine, type ParsedLine } from "../../../src/cli/line/parser.ts";
import { program, settings, text, toggle } from "../../../src/cli/flags/settings.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

/** `hold` runs a program, and its name is a prefix of `hold ls`. */
const commands = ["hold", "hold ls"].map((name) =>
  declareCommand({
    name,
    summary: "",
    description: "",
    examples: {},
    arguments: name === "hold ls" ? settings({}) : settings({
      name: text({ placeholder: "NAME", summary: "" }),
      command: program({ summary: "" }),
    }),
    options: settings({ try: toggle({ summary: "" }) }),
    run: () => Promise.reject(new Error("not to be run")),
  })
);
const catalogue: Catalogue = commands.map((command) => ({
  name: command.name,
  heading: "",
  load: () => Promise.resolve(command),
}));

function parse(line: string): Promise<ParsedLine> {
  return parseCommandLine(line.split(" "), catalogue);
}

describe("parser of a command that runs a program", () => {
  it("passes everything after -- to the program, including flags", async () => {
    const { argumentValues, optionFlags } = await parse("hold a --try -- rm --try -- b");
    assert.deepEqual(argumentValues, { name: "a", command: ["rm", "--try", "--", "b"] });
    assert.deepEqual(optionFlags, { try: true });
  });

  it("allows the program to be omitted", async () => {
    assert.deepEqual((await parse("hold a")).argumentValues, { name: "a" });
  });

  it("rejects a program without --, and -- without a program", async () => {
    const error = await rejectionOf(parse("hold a rm b"), UsageError);
    assert.match(error.message, /Unexpected argument "rm"/);
    assert.match(error.fix.join(), /raft hold … -- rm/);
    await assert.rejects(parse("hold a --"), /Missing command after --/);
    // An unset shell variable expands to an empty argument.
    await assert.rejects(parseCommandLine(["hold", "a", "--", ""], catalogue), /Missing command/);
  });

  it("treats `ls` as a subcommand after the command name, but as the program to run after --", async () => {
    assert.equal((await parse("hold ls")).command?.name, "hold ls");
    assert.equal((await parse("hold -o json ls")).command?.name, "hold ls");
    assert.equal((await parse("hold a -- ls")).command?.name, "hold");
  });
});
