import ts from "typescript";
import { lineOf, type Problem, type SourceFile, walk } from "./source_file.ts";

const snakeCasePath = /^(?:[a-z0-9]+(?:_[a-z0-9]+)*\/)*_?[a-z0-9]+(?:_[a-z0-9]+)*\.(?:d\.)?tsx?$/;

/** Names that say nothing about what a file is for. */
const emptyNames = new Set(["index.ts", "utils.ts", "util.ts", "helpers.ts", "common.ts"]);

/**
 * Files and folders are named in snake_case after what they hold.
 *
 * @param source The file to check.
 */
export function checkFileName({ path }: SourceFile): Problem[] {
  const name = path.slice(path.lastIndexOf("/") + 1);
  if (emptyNames.has(name)) {
    const message = `Rename "${name}" after its main symbol; a list of exports is mod.ts`;
    return [{ path, line: 1, message }];
  }
  if (snakeCasePath.test(path)) return [];
  return [{ path, line: 1, message: `Rename this file: want snake_case such as frame_reader.ts` }];
}

/**
 * Exported names are listed one by one, so that a review of the list is a review of the interface.
 * entry/ only leads to such lists.
 *
 * @param source The file to check.
 */
export function checkExportStar(source: SourceFile): Problem[] {
  if (source.path.startsWith("entry/")) return [];
  return source.tree.statements.flatMap((statement) => {
    if (!ts.isExportDeclaration(statement)) return [];
    if (statement.exportClause && ts.isNamedExports(statement.exportClause)) return [];
    const message = "Replace `export *`: want the exported names one by one";
    return [{ path: source.path, line: lineOf(source, statement), message }];
  });
}

/** The first words of a comment that begins with a question. */
const questionWord = /^(?:What|Who|Whom|Whose|Which|When|Where|Whether|Why|How)\b/;

/** A verb is told from a plural by the object behind it: "Checks a frame", "Checks of frames". */
const verbWithObject = /^[A-Z][a-z]+s (?:an?|the|its|each|every|one|what|whatever|who|whether)\b/;

/** Verbs that begin no noun phrase here, whatever follows them. */
const plainVerb = new RegExp(
  "^(?:Applies|Asks|Cuts|Decodes|Encodes|Finds|Hands|Holds|Keeps|Lets|Looks|Makes|Opens|Reads|" +
    "Receives|Runs|Says|Sends|Takes|Tells|Turns|Waits|Walks|Writes) (?!of |that )",
);

/**
 * Each file of the source, and each example, begins with a comment that says what it is for. In the
 * source that comment begins with a noun, which names the thing.
 *
 * @param source The file to check.
 */
export function checkOpeningComment({ path, text }: SourceFile): Problem[] {
  if (!/^(?:src|examples)\//.test(path)) return [];
  if (!text.startsWith("/**")) {
    return [{ path, line: 1, message: "Begin with a comment that says what this file is for" }];
  }
  const opening = text.replace(/^\/\*\*[\s*]*/, "");
  const found = questionWord.exec(opening) ?? verbWithObject.exec(opening) ??
    plainVerb.exec(opening);
  if (found === null || !path.startsWith("src/")) return [];
  const message = `Begin with what this file is: "${found[0].trim()}", want a noun`;
  return [{ path, line: 1, message }];
}

/** Whether others can import what a statement declares. */
export function isExported(statement: ts.Statement): boolean {
  if (!ts.canHaveModifiers(statement)) return false;
  const modifiers = ts.getModifiers(statement) ?? [];
  return modifiers.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword);
}

/** The names that a statement declares; one for anything but a list of variables. */
export function declaredNames(statement: ts.Statement): string[] {
  if (ts.isVariableStatement(statement)) {
    return statement.declarationList.declarations.map(({ name }) => name.getText());
  }
  const { name } = statement as { name?: ts.Node };
  return [name?.getText() ?? "default"];
}

/** Tables of messages that somebody else has defined, and documents. */
const foreignMessages = "src/wire/etcd/";

/**
 * Every exported symbol has a JSDoc comment; of overloaded functions, the first. The symbol that a
 * file is named for needs none: the comment that opens the file is about it.
 *
 * @param source The file to check.
 */
export function checkExportDocs(source: SourceFile): Problem[] {
  if (source.path.startsWith("tests/") || source.path.startsWith(foreignMessages)) return [];
  const documented = new Set<string>();
  const plain = (name: string): string => name.replaceAll("_", "").toLowerCase();
  const main = source.text.startsWith("/**") ? plain(/(\w+)\.\w+$/.exec(source.path)![1]!) : null;
  const problems: Problem[] = [];
  for (const statement of source.tree.statements) {
    if (!isExported(statement)) continue;
    const hasDocs = ts.getJSDocCommentsAndTags(statement).length > 0;
    for (const name of declaredNames(statement)) {
      if (hasDocs || plain(name) === main) documented.add(name);
      if (documented.has(name)) continue;
      const message = `Document ${name}: want a JSDoc comment that says what it is for`;
      problems.push({ path: source.path, line: lineOf(source, statement), message });
    }
  }
  return problems;
}

/** Globals that only the runtime adapters may name. */
const runtimeGlobals = new Set(["Deno", "Bun", "process", "Buffer"]);

/** Where the globals of a runtime are at home: its adapters, and what never ships. */
function mayNameRuntime(path: string): boolean {
  const folders = ["src/runtime/", "scripts/", "tests/", "examples/"];
  return folders.some((folder) => path.startsWith(folder));
}

/**
 * Only the runtime adapters name `Deno`, `Bun` and Node's globals.
 *
 * @param source The file to check.
 */
export function checkRuntimeGlobals(source: SourceFile): Problem[] {
  if (mayNameRuntime(source.path)) return [];
  const problems: Problem[] = [];
  walk(source.tree, (node) => {
    if (!ts.isPropertyAccessExpression(node) || !ts.isIdentifier(node.expression)) return;
    const name = node.expression.text;
    if (!runtimeGlobals.has(name)) return;
    const message = `Replace ${name}.${node.name.text}: want a Runtime that is passed in`;
    problems.push({ path: source.path, line: lineOf(source, node), message });
  });
  return problems;
}
