import { posix } from "node:path";
import ts from "@typescript/typescript6";
import { readImports } from "./imports.ts";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

function isExported(statement: ts.Statement): boolean {
  if (!ts.canHaveModifiers(statement)) return false;
  const modifiers = ts.getModifiers(statement) ?? [];
  return modifiers.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword);
}

function declaredNames({ tree }: SourceFile, statement: ts.Statement): string[] {
  if (ts.isVariableStatement(statement)) {
    return statement.declarationList.declarations.map(({ name }) => name.getText(tree));
  }
  const { name } = statement as { name?: ts.Node };
  return [name?.getText(tree) ?? "default"];
}

/** The names that a file imports, as `path#name`, or as `path#*` if it can use any export. */
function usedNames(source: SourceFile): string[] {
  const taken = readImports(source).filter(({ dynamic }) => dynamic).map(({ target }) => target);
  const names = taken.map((target) => `${target}#*`);
  for (const statement of source.tree.statements) {
    if (!ts.isImportDeclaration(statement) && !ts.isExportDeclaration(statement)) continue;
    const { moduleSpecifier } = statement;
    if (moduleSpecifier === undefined || !ts.isStringLiteral(moduleSpecifier)) continue;
    const target = posix.join(posix.dirname(source.path), moduleSpecifier.text);
    const clause = ts.isImportDeclaration(statement)
      ? statement.importClause?.namedBindings
      : statement.exportClause;
    if (clause === undefined || !(ts.isNamedImports(clause) || ts.isNamedExports(clause))) {
      names.push(`${target}#*`);
    } else {
      const listed = clause.elements.map(({ name, propertyName }) => (propertyName ?? name).text);
      names.push(...listed.map((name) => `${target}#${name}`));
    }
  }
  return names;
}

/**
 * Reports exported values that no file imports. Types are exempt, because a signature may need
 * them.
 */
export function checkUnusedExports(sources: readonly SourceFile[]): Problem[] {
  const taken = new Set(["mod.ts#*", ...sources.flatMap(usedNames)]);
  // Examples are exempt, because they are standalone programs for users to copy.
  const closed = sources.filter(({ path }) =>
    !taken.has(`${path}#*`) && !path.startsWith("examples/")
  );
  return closed.flatMap((source) =>
    source.tree.statements.flatMap((statement) => {
      const isType = ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement);
      if (isType || !isExported(statement)) return [];
      return declaredNames(source, statement)
        .filter((name) => !taken.has(`${source.path}#${name}`))
        .map((name) => problemAt(source, statement, `Do not export "${name}": no file imports it`));
    })
  );
}

/**
 * Forbids `export *`, which would hide unused exports and could make internal names public. The
 * files in entry/ and the re-export of client.ts in mod.ts are exempt, because they only forward
 * explicit export lists.
 */
export function checkExportStar(source: SourceFile): Problem[] {
  if (source.path.startsWith("entry/")) return [];
  return source.tree.statements.flatMap((statement) => {
    if (!ts.isExportDeclaration(statement)) return [];
    if (statement.exportClause && ts.isNamedExports(statement.exportClause)) return [];
    const isClientEntry = statement.getText(source.tree) === 'export * from "./client.ts";';
    if (source.path === "mod.ts" && isClientEntry) return [];
    return [problemAt(source, statement, "Replace `export *` with a list of the exported names")];
  });
}
