import { posix } from "node:path";
import ts from "@typescript/typescript6";
import type { SourceFile } from "./source_file.ts";

/** One import or re-export. */
export interface Import {
  /** The file relative to the root, or the name of a package or built-in. */
  target: string;
  /** Whether the target is a file of this repository. */
  local: boolean;
  /** Whether only types are imported, so that no module is loaded. */
  typeOnly: boolean;
  /** True for `await import("…")`. */
  dynamic: boolean;
  node: ts.Node;
}

function isTypeOnly(node: ts.ImportDeclaration | ts.ExportDeclaration): boolean {
  if (ts.isExportDeclaration(node)) {
    if (node.isTypeOnly) return true;
    const clause = node.exportClause;
    return !!clause && ts.isNamedExports(clause) && clause.elements.every((e) => e.isTypeOnly);
  }
  const clause = node.importClause;
  if (!clause) return false;
  if (clause.isTypeOnly) return true;
  const bindings = clause.namedBindings;
  if (clause.name || !bindings || !ts.isNamedImports(bindings)) return false;
  return bindings.elements.every((element) => element.isTypeOnly);
}

function toImport(
  source: SourceFile,
  node: ts.Node,
  { name, typeOnly }: { readonly name: string; readonly typeOnly: boolean },
): Import {
  const local = name.startsWith(".");
  const target = local ? posix.join(posix.dirname(source.path), name) : name;
  const dynamic = ts.isCallExpression(node);
  return { target, local, typeOnly, dynamic, node };
}

/** Several rules read the imports of each file. */
const cache = new WeakMap<SourceFile, readonly Import[]>();

/** Every import of a file: static, re-exported, and dynamic with a literal name. */
export function readImports(source: SourceFile): readonly Import[] {
  const cached = cache.get(source);
  if (cached !== undefined) return cached;
  const imports: Import[] = [];
  for (const node of source.tree.statements) {
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      const name = (node.moduleSpecifier as ts.StringLiteral).text;
      imports.push(toImport(source, node, { name, typeOnly: isTypeOnly(node) }));
    }
  }
  for (const node of source.nodes.calls) {
    if (node.expression.kind !== ts.SyntaxKind.ImportKeyword) continue;
    const [argument] = node.arguments;
    if (argument && ts.isStringLiteralLike(argument)) {
      imports.push(toImport(source, node, { name: argument.text, typeOnly: false }));
    }
  }
  for (const node of source.nodes.importTypes) {
    if (!ts.isLiteralTypeNode(node.argument)) continue;
    const name = (node.argument.literal as ts.StringLiteral).text;
    imports.push(toImport(source, node, { name, typeOnly: true }));
  }
  cache.set(source, imports);
  return imports;
}
