/**
 * Forbids built-ins that a supported runtime lacks. The compiler uses the newest `lib` for all files,
 * and most tests run only on Bun.
 */
import ts from "@typescript/typescript6";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

const newBuiltins = new Set(["sumPrecise"]);

export function checkNewBuiltins(source: SourceFile): Problem[] {
  if (!/^src\/(?!tools\/browser\/)/.test(source.path)) return [];
  return source.nodes.calls.flatMap((node) => {
    if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return [];
    const method = node.expression.name.text;
    if (!newBuiltins.has(method)) return [];
    return [problemAt(source, node, `Do not call ${method}(): a supported runtime lacks it`)];
  });
}
