/**
 * Forbids built-ins that the oldest supported version of a runtime lacks. Nothing else would catch
 * them: the tests run on newer versions, and the compiler uses the newest `lib` for all files.
 */
import ts from "@typescript/typescript6";
import { type Problem, problemAt, type SourceFile } from "./source_file.ts";

const newBuiltins = new Set(["sumPrecise", "getOrInsert", "getOrInsertComputed"]);

export function checkNewBuiltins(source: SourceFile): Problem[] {
  if (!/^src\/(?!tools\/browser\/)/.test(source.path)) return [];
  return source.nodes.calls.flatMap((node) => {
    if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return [];
    const method = node.expression.name.text;
    if (!newBuiltins.has(method)) return [];
    return [problemAt(source, node, `Do not call ${method}(): a supported runtime lacks it`)];
  });
}
