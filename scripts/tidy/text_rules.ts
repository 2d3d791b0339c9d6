import ts from "typescript";
import { readImports } from "./imports.ts";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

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
 * No file names a place on somebody's machine, or the host of a package registry.
 *
 * @param path The file.
 * @param text Its contents; any text file will do.
 */
export function checkMachinePaths(path: string, text: string): Problem[] {
  if (!machinePath.test(text) && !registryHost.test(text)) return [];
  return checkLines(path, text, (line) => {
    const found = machinePath.exec(line)?.[1] ?? registryHost.exec(line)?.[0];
    return found && `Remove "${found}": want a path below the repository or a temporary folder`;
  });
}

/** Parts that are the command line, show its commands to people, or run other programs. */
const speaksInCommands =
  /^src\/\w+\/(?:advice|backup|browser|config|cli|simulator|testing|runtime|observability)\b|^(?!src\/)/;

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
  return source.nodes.strings.filter(({ text }) => commandWords.test(text)).map((node) =>
    problemAt(source, node, `Move "${node.text}" to a *_advice.ts file, with a library variant`)
  );
}

/**
 * No sort without a comparator, because the default one sorts numbers as text.
 *
 * @param source The file to check.
 */
export function checkBareSort(source: SourceFile): Problem[] {
  return source.nodes.calls.flatMap((node) => {
    if (node.arguments.length > 0 || !ts.isPropertyAccessExpression(node.expression)) return [];
    const name = node.expression.name.text;
    if (name !== "sort" && name !== "toSorted") return [];
    const message = `Pass a comparator to ${name}(), such as (a, b) => a - b for numbers`;
    return [problemAt(source, node, message)];
  });
}

/**
 * Properties have the seed of the slice, or a gate that failed could not be repeated.
 *
 * @param source The file to check.
 */
export function checkSeededProperties(source: SourceFile): Problem[] {
  if (source.path === "tests/kit/fast_check.ts") return [];
  const message = "Import fc from tests/kit/fast_check.ts, which gives it a seed";
  return readImports(source).filter(({ target }) => target === "fast-check")
    .map(({ node }) => problemAt(source, node, message));
}
