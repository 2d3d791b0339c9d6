/**
 * The content of docs/reference/cli.md.
 *
 * @module
 */
import { catalogue } from "../../src/cli/catalogue.ts";
import type { Command } from "../../src/cli/command.ts";
import {
  commandComparisons,
  COMPARISON_HEADING,
  comparisonFor,
} from "../../src/cli/line/command_comparisons.ts";
import { flagSections, shownFlags } from "../../src/cli/line/flag_sections.ts";
import { loadCommands } from "../../src/cli/line/help.ts";
import { usageLine } from "../../src/cli/settings/usage_line.ts";
import { globalSettings } from "../../src/cli/flags/global_settings.ts";
import {
  fieldsOf,
  placeholderOf,
  type SettingField,
  visibleFields,
} from "../../src/cli/flags/settings.ts";
import { anchorOf, codeBlock, commandLink, inline, paragraph, table } from "./markdown.ts";
import { fieldTable } from "./setting_tables.ts";

/** One line of a description. The syntax lines of `raft txn` are shown verbatim. */
function descriptionBlock(line: string): string {
  const isSyntax = /^(?:if|then|else) /.test(line);
  return isSyntax ? codeBlock("text", line) : paragraph(inline(line));
}

/** A flag that this many commands describe in the same words is described only once. */
const SHARED_FLAG_COMMANDS_MIN = 5;

/** `raft help` has all examples of a command. */
const EXAMPLES_MAX = 3;

/** Returns the shared flags, each under the text that describes it. */
function sharedFlagsOf(commands: readonly Command[]): Map<string, SettingField> {
  const flags = commands.flatMap(shownFlags).map((field) => [fieldTable([field]), field] as const);
  const countOf = (text: string): number => flags.filter(([other]) => other === text).length;
  return new Map(flags.filter(([text]) => countOf(text) >= SHARED_FLAG_COMMANDS_MIN));
}

/** A table of the command's own flags, and the names of the flags that are described elsewhere. */
function flagBlocks(fields: readonly SettingField[], common: ReadonlySet<string>): string[] {
  const own = fields.filter((field) => !common.has(fieldTable([field])));
  const names = fields.filter((field) => !own.includes(field)).map(({ flag }) => `\`--${flag}\``);
  return [
    ...(own.length === 0 ? [] : [fieldTable(own)]),
    ...(names.length === 0
      ? []
      : [paragraph(`[Common flags](#common-flags): ${names.join(", ")}`)]),
  ];
}

/** The first examples that show more than the command's name and JSON output. */
function exampleBlocks({ name, examples }: Command): string[] {
  const shown = Object.entries(examples)
    .filter(([line]) => line.replace(/ (-o json|--json)$/, "") !== `raft ${name}`)
    .slice(0, EXAMPLES_MAX)
    .map(([line, what]) => `# ${what}\n${line}`);
  return shown.length === 0 ? [] : ["**Examples**", codeBlock("sh", shown.join("\n\n"))];
}

/** Omits a lone argument such as "KEY: The key", which the usage line already explains. */
function argumentBlocks(command: Command): string[] {
  const fields = fieldsOf(command.arguments);
  const isObvious = fields.length === 1 &&
    /^The (key|\w+ id|(id|name) of the \w+)$/.test(fields[0]!.summary);
  if (fields.length === 0 || isObvious) return [];
  return [fieldTable(fields, { heading: "Argument", labelOf: placeholderOf })];
}

function commandBlocks(command: Command, common: ReadonlySet<string>): string[] {
  const comparison = comparisonFor(command.name);
  return [
    `### raft ${command.name}`,
    paragraph(`${inline(command.summary)}.`),
    codeBlock("text", usageLine(command)),
    ...command.description.split(/\n+/).map(descriptionBlock),
    ...(comparison === undefined
      ? []
      : [`For similar commands, see [${comparison.title}](${anchorOf(comparison.title)}).`]),
    ...argumentBlocks(command),
    ...flagSections(command).flatMap(({ topic, fields }) => [
      ...(topic === null ? [] : [`#### ${topic}`]),
      ...flagBlocks(fields, common),
    ]),
    ...exampleBlocks(command),
  ];
}

export async function cliPage(): Promise<string[]> {
  const headings = [...new Set(catalogue.map(({ heading }) => heading))];
  const chapters = await Promise.all(headings.map(async (heading) => ({
    title: heading === "SQL" ? heading : heading[0] + heading.slice(1).toLowerCase(),
    commands: await loadCommands(catalogue.filter((entry) => entry.heading === heading)),
  })));
  const globalFlags = visibleFields(globalSettings);
  const sharedFlags = sharedFlagsOf(chapters.flatMap(({ commands }) => commands));
  const common = new Set([
    ...globalFlags.map((field) => fieldTable([field])),
    ...sharedFlags.keys(),
  ]);
  return [
    "# CLI reference",
    paragraph(
      "The `raft` program runs a node or acts as a client. It writes results to standard output, " +
        "and all other messages to standard error. `raft help COMMAND` and `raft man` print the " +
        "same text as this page, with more examples. `raft help exit-codes` lists the exit codes. " +
        "For environment " +
        "variables, the `--config` file and units, see [Configuration](configuration.md).",
    ),
    table(
      ["Topic", "Commands"],
      chapters.map(({ title, commands }) => [
        `[${title}](${anchorOf(title)})`,
        commands.map(({ name }) => `[\`${name}\`](${anchorOf(`raft ${name}`)})`).join(", "),
      ]),
    ),
    `## ${COMPARISON_HEADING}`,
    ...commandComparisons.flatMap(({ title, rows }) => [
      `### ${title}`,
      table(["Command", "Purpose"], rows.map(([name, text]) => [commandLink(name), inline(text)])),
    ]),
    "## Common flags",
    "### Global flags",
    paragraph(
      "Every command accepts these flags, before or after the command name. A flag that is " +
        "followed by another flag instead of its value is an error (exit code 2). To pass such " +
        "a word as the value, write `--flag=VALUE`.",
    ),
    fieldTable(globalFlags),
    "### Flags of several commands",
    "Each command names those that it accepts.",
    fieldTable([...sharedFlags.values()]),
    ...chapters.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...commands.flatMap((command) => commandBlocks(command, common)),
    ]),
  ];
}
