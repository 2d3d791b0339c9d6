/**
 * Generates the man page from the command declarations.
 *
 * @module
 */
import { globalSettings } from "../flags/global_settings.ts";
import { fieldsOf, placeholderOf, type SettingField, visibleFields } from "../flags/settings.ts";
import type { Catalogue, Command } from "../command.ts";
import { namedExitCodes } from "../errors/exit_codes.ts";
import {
  type CommandComparison,
  commandComparisons,
  COMPARISON_HEADING,
} from "./command_comparisons.ts";
import { type FlagSection, flagSections } from "./flag_sections.ts";
import { flagLabel, flagText, loadCommands, PRECEDENCE } from "./help.ts";
import { usageLine } from "../settings/usage_line.ts";

function escapeTroff(text: string): string {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replaceAll("…", "...")
    // Troff treats a line that starts with a dot or an apostrophe as a control line.
    .replaceAll(/^(?=[.'])/gm, "\\&")
    // deno-lint-ignore no-control-regex
    .replaceAll(/[^\x00-\x7f]/gu, (character) => {
      return `\\[u${character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0")}]`;
    });
}

function paragraphs(text: string): string {
  return text.split("\n\n").map((paragraph) => escapeTroff(paragraph).replaceAll("\n", "\n.br\n"))
    .join("\n.PP\n");
}

function taggedParagraph(term: string, text: string): string {
  return `.TP\n.B ${escapeTroff(term)}\n${escapeTroff(text)}\n`;
}

function flagItems(fields: readonly SettingField[]): string {
  return fields.map((field) => taggedParagraph(flagLabel(field), flagText(field))).join("");
}

function flagPart({ topic, fields }: FlagSection): string {
  return (topic === null ? "" : `.PP\n.I "${escapeTroff(topic)}"\n`) + flagItems(fields);
}

function comparisonPart({ title, rows }: CommandComparison): string {
  const items = rows.map(([name, purpose]) => taggedParagraph(`raft ${name}`, `${purpose}.`));
  return `.SS "${escapeTroff(title)}"\n${items.join("")}`;
}

function commandPart(command: Command): string {
  const examples = Object.entries(command.examples)
    .map(([line, what]) => `${escapeTroff(line)}\n${escapeTroff(`    # ${what}`)}\n`);
  return [
    `.SS "${escapeTroff(usageLine(command)).replaceAll('"', '""')}"\n`,
    `${escapeTroff(`${command.summary}.`)}\n.PP\n${paragraphs(command.description)}\n`,
    ...fieldsOf(command.arguments).map((field) =>
      taggedParagraph(placeholderOf(field), flagText(field))
    ),
    ...flagSections(command).map(flagPart),
    `.PP\n.nf\n${examples.join("")}.fi\n`,
  ].join("");
}

/** Returns the man page in man(7) format. To view it, run `raft man | man -l -`. */
export async function manPage(catalogue: Catalogue, version: string): Promise<string> {
  const headings = [...new Set(catalogue.map(({ heading }) => heading))];
  const parts = await Promise.all(headings.map(async (heading) => {
    const commands = await loadCommands(catalogue.filter((entry) => entry.heading === heading));
    return `.SH "${heading}"\n${commands.map(commandPart).join("")}`;
  }));
  return [
    `.TH RAFT 1 "" "raft ${escapeTroff(version)}" "User Commands"\n`,
    ".SH NAME\nraft \\- a replicated database for SQL, keys, locks and typed state\n",
    ".SH SYNOPSIS\n.B raft\n.I COMMAND\n[\\fIARGUMENT\\fR...] [\\fIFLAG\\fR...]\n",
    ".SH DESCRIPTION\nThe raft program runs a node or acts as a client. It writes results to ",
    "standard output, and all other messages to standard error.\n",
    `.SH "${COMPARISON_HEADING.toUpperCase()}"\n`,
    ...commandComparisons.map(comparisonPart),
    ...parts,
    `.SH "GLOBAL FLAGS"\n${flagItems(visibleFields(globalSettings))}`,
    `.PP\n${escapeTroff(PRECEDENCE)}\n`,
    `.SH "EXIT STATUS"\n${
      namedExitCodes.map(({ code, name, meaning }) =>
        taggedParagraph(`${code} ${name}`, `${meaning}.`)
      ).join(
        "",
      )
    }`,
  ].join("");
}
