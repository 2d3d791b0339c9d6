import ts from "typescript";
import { lineOf, type Problem, type SourceFile, walk } from "./source_file.ts";

/** A comment with a note for later and nobody in brackets who will do it. */
const ownerlessNote = /(?:\/\/|\*).*\b(TODO|FIXME|XXX)\b(?!\([^)\s][^)]*\))/;

/** Places that exist on one machine only. */
const machinePath = new RegExp(
  `(?:^|[\\s"'\`(=])(/(?:${["home", "root", "Users", "work"].join("|")})/[\\w.-]+)`,
);

const registryHost = /https?:\/\/registry\.[\w.-]+/;

/** Checks a file line by line. */
function checkLines(
  path: string,
  text: string,
  check: (line: string) => string | undefined,
): Problem[] {
  return text.split("\n").flatMap((line, i) => {
    const message = check(line);
    return message === undefined ? [] : [{ path, line: i + 1, message }];
  });
}

/**
 * Every note for later names an owner or an issue, as in `NOTE(name)`.
 *
 * @param source The file to check.
 */
export function checkNoteOwners(source: SourceFile): Problem[] {
  // This file has to spell the words.
  if (source.path === "scripts/tidy/text_rules.ts") return [];
  return checkLines(source.path, source.text, (line) => {
    const note = ownerlessNote.exec(line)?.[1];
    return note && `Give the ${note} an owner or an issue: want ${note}(name) or ${note}(#1)`;
  });
}

/**
 * No file names a place on somebody's machine, or the host of a package registry.
 *
 * @param path The file.
 * @param text Its contents; any text file will do.
 */
export function checkMachinePaths(path: string, text: string): Problem[] {
  return checkLines(path, text, (line) => {
    const found = machinePath.exec(line)?.[1] ?? registryHost.exec(line)?.[0];
    return found && `Remove "${found}": want a path below the repository or a temporary folder`;
  });
}

/** Parts that are the command line, show its commands to people, or run other programs. */
const speaksInCommands =
  /^src\/(?:advice|backup|browser|config|cli\/|simulator|testing|runtime|observability)|^(?!src\/)/;

/** A feature keeps its messages in a file of this name, next to its code. */
const adviceFile = /_advice\.ts$/;

/** A flag, or a command of `raft`. */
const commandWords = /(?:^|[\s"'`(])--[a-z]|\braft (?:start|member|log|recover|status|wait)\b/;

/**
 * What a program that uses the library may read names no flag: where a flag or a command helps, the
 * sentence belongs in an advice file, which has the words for both.
 *
 * @param source The file to check.
 */
export function checkCommandWords(source: SourceFile): Problem[] {
  if (speaksInCommands.test(source.path) || adviceFile.test(source.path)) return [];
  const problems: Problem[] = [];
  walk(source.tree, (node) => {
    const isText = ts.isStringLiteral(node) || ts.isNoSubstitutionTemplateLiteral(node) ||
      ts.isTemplateHead(node) || ts.isTemplateMiddle(node) || ts.isTemplateTail(node);
    if (!isText || !commandWords.test(node.text)) return;
    const message = `Say "${node.text}" in a *_advice.ts file, in the words of the library as well`;
    problems.push({ path: source.path, line: lineOf(source, node), message });
  });
  return problems;
}

/**
 * No sort without a comparator, because the default one sorts numbers as text.
 *
 * @param source The file to check.
 */
export function checkBareSort(source: SourceFile): Problem[] {
  const problems: Problem[] = [];
  walk(source.tree, (node) => {
    if (!ts.isCallExpression(node) || node.arguments.length > 0) return;
    if (!ts.isPropertyAccessExpression(node.expression)) return;
    const name = node.expression.name.text;
    if (name !== "sort" && name !== "toSorted") return;
    const message = `Pass a comparator to ${name}(): want ${name}((a, b) => a - b) for numbers`;
    problems.push({ path: source.path, line: lineOf(source, node), message });
  });
  return problems;
}

/**
 * Properties have the seed of the slice, or a gate that failed could not be repeated.
 *
 * @param source The file to check.
 */
export function checkSeededProperties(source: SourceFile): Problem[] {
  if (source.path === "tests/fast_check.ts") return [];
  const message = "Import fc from tests/fast_check.ts, which gives it a seed";
  const isImport = (line: string): boolean => /^(?:import|\}).* from "fast-check"/.test(line);
  return checkLines(source.path, source.text, (line) => isImport(line) ? message : undefined);
}
