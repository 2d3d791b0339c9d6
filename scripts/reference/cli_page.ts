/**
 * The content of docs/reference/cli.md.
 *
 * @module
 */
import { catalogue } from "../../src/tools/cli/catalogue.ts";
import type { Command } from "../../src/tools/cli/command.ts";
import {
  commandComparisons,
  COMPARISON_HEADING,
  comparisonFor,
} from "../../src/tools/cli/line/command_comparisons.ts";
import { flagSections } from "../../src/tools/cli/line/flag_sections.ts";
import { loadCommands } from "../../src/tools/cli/line/help.ts";
import { usageLine } from "../../src/tools/cli/settings/usage_line.ts";
import { globalSettings } from "../../src/core/config/global_settings.ts";
import { fieldsOf, placeholderOf, visibleFields } from "../../src/core/config/settings.ts";
import { anchorOf, codeBlock, commandLink, inline, paragraph, table } from "./markdown.ts";
import { fieldTable } from "./setting_tables.ts";

/** One line of a description. The syntax lines of `raft txn` are shown verbatim. */
function descriptionBlock(line: string): string {
  const isSyntax = /^(?:if|then|else) /.test(line);
  return isSyntax ? codeBlock("text", line) : paragraph(inline(line));
}

function commandBlocks(command: Command): string[] {
  const positional = fieldsOf(command.arguments);
  const comparison = comparisonFor(command.name);
  const examples = Object.entries(command.examples).map(([line, what]) => `# ${what}\n${line}`);
  return [
    `### raft ${command.name}`,
    paragraph(`${inline(command.summary)}.`),
    codeBlock("text", usageLine(command)),
    ...command.description.split(/\n+/).map(descriptionBlock),
    ...(comparison === undefined
      ? []
      : [`For similar commands, see [${comparison.title}](${anchorOf(comparison.title)}).`]),
    ...(positional.length === 0
      ? []
      : [fieldTable(positional, { heading: "Argument", labelOf: placeholderOf })]),
    ...flagSections(command).flatMap(({ topic, fields }) => [
      ...(topic === null ? [] : [`#### ${topic}`]),
      fieldTable(fields),
    ]),
    "**Examples**",
    codeBlock("sh", examples.join("\n\n")),
  ];
}

export async function cliPage(): Promise<string[]> {
  const headings = [...new Set(catalogue.map(({ heading }) => heading))];
  const chapters = await Promise.all(headings.map(async (heading) => ({
    title: heading === "SQL" ? heading : heading[0] + heading.slice(1).toLowerCase(),
    commands: await loadCommands(catalogue.filter((entry) => entry.heading === heading)),
  })));
  return [
    "# CLI reference",
    paragraph(
      "The `raft` program runs a node or acts as a client. It writes results to standard output, " +
        "and all other messages to standard error. `raft help COMMAND` and `raft man` print the " +
        "same text as this page. `raft help exit-codes` lists the exit codes. For environment " +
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
    "## Global flags",
    paragraph(
      "Every command accepts these flags, before or after the command name. A flag that is " +
        "followed by another flag instead of its value is an error (exit code 2). To pass such " +
        "a word as the value, write `--flag=VALUE`.",
    ),
    fieldTable(visibleFields(globalSettings)),
    ...chapters.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...commands.flatMap(commandBlocks),
    ]),
  ];
}
